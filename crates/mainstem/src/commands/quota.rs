//! `mainstem quota …`: quotas, on Mainstem and on Apache Kafka.

use mainstem_client::QuotaEntity;
use mainstem_stdx::units::{GIB, KIB, MIB, Suffix};
use serde_json::{Value, json};

use super::connect;
use crate::cli::{Global, QuotaCommand};
use crate::failure::Failure;
use crate::output::{Column, bytes, rows, say};

const KINDS: [&str; 3] = ["user", "client-id", "ip"];
const UNITS: [Suffix; 4] = [KIB, MIB, GIB, ("", 1.0)];

pub(crate) async fn run(global: &Global, command: QuotaCommand) -> Result<(), Failure> {
    match command {
        QuotaCommand::Set { who, limits } => {
            let changes = limits.iter().map(|text| limit(text));
            let (entity, changes) = (entity(&who)?, changes.collect::<Result<Vec<_>, _>>()?);
            connect(global)
                .await?
                .alter_quotas(&entity, &changes)
                .await?;
            say(global, &format!("quotas of {who} set"));
            Ok(())
        }
        QuotaCommand::List => list(global).await,
        QuotaCommand::Delete { who, keys } => {
            let (entity, cluster) = (entity(&who)?, connect(global).await?);
            let mut quotas = cluster.quotas().await?;
            quotas
                .retain(|one| one.entity == entity && (keys.is_empty() || keys.contains(&one.key)));
            if quotas.is_empty() {
                let hint = "list the quotas: mainstem quota list";
                return Err(Failure::with_hint(format!("{who} has no such quota"), hint));
            }
            let changes: Vec<_> = quotas.into_iter().map(|one| (one.key, None)).collect();
            cluster.alter_quotas(&entity, &changes).await?;
            say(global, &format!("quotas of {who} deleted"));
            Ok(())
        }
    }
}

async fn list(global: &Global) -> Result<(), Failure> {
    let quotas = connect(global).await?.quotas().await?;
    if quotas.is_empty() {
        say(
            global,
            "there are no quotas yet   ·   set one: mainstem quota set user:NAME producer_byte_rate=10MiB",
        );
    }
    let columns = [
        Column("WHO", "entity", false),
        Column("QUOTA", "key", false),
        Column("LIMIT", "value", true),
    ];
    let table = quotas.iter().map(|quota| {
        let value = match quota.value {
            rate if quota.key.ends_with("_byte_rate") => bytes(global, rate as i64),
            whole if whole.fract() == 0.0 => Value::from(whole as i64),
            other => Value::from(other),
        };
        vec![json!(words(&quota.entity)), json!(quota.key), value]
    });
    Ok(rows(global, &columns, &table.collect::<Vec<_>>())?)
}

/// Reads `user:alice,client-id:batch`. The names of certificates contain commas, so only this comma separates.
fn entity(text: &str) -> Result<QuotaEntity, Failure> {
    let parts = match text.find(",client-id") {
        Some(at) => vec![&text[..at], &text[at + 1..]],
        None => vec![text],
    };
    let part = |part: &str| {
        let (kind, name) = part
            .split_once(':')
            .map_or((part, None), |(kind, name)| (kind, Some(name)));
        let is_valid = KINDS.contains(&kind) && !name.is_some_and(|name| name.contains(",user"));
        is_valid.then(|| (kind.to_owned(), name.map(str::to_owned)))
    };
    parts
        .into_iter()
        .map(part)
        .collect::<Option<_>>()
        .ok_or_else(|| {
            Failure::usage(
                format!("{text:?} doesn't say whom the quota is for"),
                "write user:NAME, client-id:NAME, user:NAME,client-id:NAME or ip:ADDRESS",
            )
        })
}

/// The form that [`entity`] reads.
fn words(entity: &QuotaEntity) -> String {
    let parts = entity.iter().rev().map(|(kind, name)| match name {
        Some(name) => format!("{kind}:{name}"),
        None => kind.clone(),
    });
    parts.collect::<Vec<_>>().join(",")
}

fn limit(text: &str) -> Result<(String, Option<f64>), Failure> {
    let parsed = text.split_once('=').and_then(|(key, value)| {
        let mut units = UNITS.iter();
        let (number, factor) =
            units.find_map(|(unit, factor)| Some((value.strip_suffix(unit)?, factor)))?;
        let value = number.parse::<f64>().ok()? * factor;
        Some((key.to_owned(), Some(value)))
    });
    parsed.ok_or_else(|| {
        Failure::usage(
            format!("{text:?} is not KEY=NUMBER"),
            "for example: producer_byte_rate=10MiB",
        )
    })
}
