//! `mainstem cluster telemetry`: keeps one subscription to client metrics (KIP-714).

use mainstem_broker::kept_client_metrics;
use mainstem_client::{ConfigChange, ConfigTarget};
use serde_json::json;

use crate::cli::{Global, TelemetryCommand};
use crate::commands::connect;
use crate::failure::Failure;
use crate::output::{Column, rows, say};

const SUBSCRIPTION: &str = "mainstem";

pub(super) async fn run(global: &Global, command: TelemetryCommand) -> Result<(), Failure> {
    let (values, done) = match command {
        TelemetryCommand::On { interval, clients } => {
            if clients.as_ref().is_some_and(|it| it.contains(',')) {
                let hint = "separate ids with |, as in --clients \"billing|shop-.*\"";
                return Err(Failure::usage(
                    "the expression of --clients can't contain a comma",
                    hint,
                ));
            }
            let values = [
                Some(kept_client_metrics().collect::<Vec<_>>().join(",")),
                Some(interval.as_millis().to_string()),
                clients.map(|pattern| format!("client_id={pattern}")),
            ];
            (
                values,
                "telemetry is on; clients that started while it was off report after their restart",
            )
        }
        TelemetryCommand::Status => return status(global).await,
        TelemetryCommand::Off => ([None, None, None], "telemetry is off"),
    };
    let names = ["metrics", "interval.ms", "match"].map(str::to_owned);
    let changes = names
        .into_iter()
        .zip(values)
        .map(|(name, value)| match value {
            Some(value) => ConfigChange::Set(name, value),
            None => ConfigChange::Delete(name),
        });
    let target = ConfigTarget::Telemetry(SUBSCRIPTION.to_owned());
    let cluster = connect(global).await?;
    cluster
        .alter_configs(&target, &changes.collect::<Vec<_>>(), false)
        .await?;
    say(global, done);
    Ok(())
}

async fn status(global: &Global) -> Result<(), Failure> {
    let target = ConfigTarget::Telemetry(SUBSCRIPTION.to_owned());
    let entries = connect(global).await?.configs(&target, None).await?;
    let value = |name: &str| {
        let entry = entries
            .iter()
            .find(|it| it.name == name && !it.is_default)?;
        entry.value.as_deref()
    };
    let columns = [
        Column("TELEMETRY", "telemetry", false),
        Column("INTERVAL (MS)", "interval_ms", true),
        Column("MATCH", "match", false),
    ];
    let state = value("metrics").map_or("off", |_| "on");
    let interval_ms = value("interval.ms").and_then(|ms| ms.parse::<i32>().ok());
    let row = vec![json!(state), json!(interval_ms), json!(value("match"))];
    Ok(rows(global, &columns, &[row])?)
}
