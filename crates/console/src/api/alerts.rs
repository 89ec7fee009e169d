//! Alerts, their rules and silences.

use axum::extract::State;
use mainstem_monitor::alerts::{
    Alert, Rule, RuleDefinition, RuleOrigin, RuleStore, Silence, StoreError, threshold_examples,
};
use mainstem_monitor::{Metric, SubjectKind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Console;
use crate::http::{ApiError, Json, Path, Routes};

pub(super) fn routes(routes: Routes) -> Routes {
    routes
        .get(
            "/api/alerts",
            "List the firing and pending alerts, worst first.",
            active,
        )
        .get(
            "/api/alerts/history",
            "List the resolved alerts, newest first.",
            history,
        )
        .get(
            "/api/alerts/rules",
            "List the rules, and the metrics that they can watch.",
            rules,
        )
        .post(
            "/api/alerts/rules",
            "Create a rule, or change the given keys of one.",
            put_rule,
        )
        .delete(
            "/api/alerts/rules/{rule}",
            "Delete a stored rule, or the stored changes to another.",
            delete_rule,
        )
        .post(
            "/api/alerts/silences",
            "Start, change or end a silence.",
            silence,
        )
}

#[derive(Serialize, JsonSchema)]
struct ActiveAlerts {
    alerts: Vec<Alert>,
    /// The silences that haven't ended.
    silences: Vec<Silence>,
    /// The log, and the number and host of each webhook.
    receivers: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
struct AlertHistory {
    alerts: Vec<Alert>,
}

#[derive(Serialize, JsonSchema)]
struct AlertRules {
    rules: Vec<Rule>,
    metrics: Vec<AlertMetric>,
}

#[derive(Serialize, JsonSchema)]
struct AlertMetric {
    metric: Metric,
    kind: SubjectKind,
    description: &'static str,
    /// Examples of thresholds.
    examples: &'static str,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewSilence {
    /// The name of the rule. `*` stands for any text.
    rule: String,
    /// The subject. `*` stands for any text.
    subject: String,
    /// How long the silence lasts. 0 ends it.
    seconds: u32,
    #[serde(default)]
    comment: String,
}

async fn active(State(console): State<Console>) -> Result<Json<ActiveAlerts>, ApiError> {
    // This keeps the alerts fresh. An unreachable cluster is one of them, not an error.
    let _ = console.snapshot().await;
    let alerts = console.monitor().alerts();
    Ok(Json(ActiveAlerts {
        alerts: alerts.active(),
        silences: alerts.silences(),
        receivers: alerts.receivers(),
    }))
}

async fn history(State(console): State<Console>) -> Result<Json<AlertHistory>, ApiError> {
    Ok(Json(AlertHistory {
        alerts: console.monitor().alerts().history(),
    }))
}

async fn rules(State(console): State<Console>) -> Result<Json<AlertRules>, ApiError> {
    let metrics = Metric::ALL.iter().map(|&metric| AlertMetric {
        metric,
        kind: metric.kind(),
        description: metric.description(),
        examples: threshold_examples(metric.unit()),
    });
    Ok(Json(AlertRules {
        rules: console.monitor().alerts().rules().all().to_vec(),
        metrics: metrics.collect(),
    }))
}

async fn put_rule(
    State(console): State<Console>,
    Json(change): Json<RuleDefinition>,
) -> Result<Json<AlertRules>, ApiError> {
    let checked = console
        .monitor()
        .alerts()
        .rules()
        .add(change.clone(), RuleOrigin::Stored);
    checked.map_err(|error| ApiError::bad_request("The rule isn't valid.").why(error))?;
    write(&console, async |store| {
        let stored = store
            .rules()
            .into_iter()
            .find(|rule| rule.name == change.name);
        store
            .put_rule(&change.over(stored.unwrap_or_default()))
            .await
    })
    .await?;
    rules(State(console)).await
}

async fn delete_rule(
    State(console): State<Console>,
    Path(name): Path<String>,
) -> Result<Json<AlertRules>, ApiError> {
    let known = console.monitor().alerts().rules();
    let rule = known.all().iter().find(|rule| rule.name == name);
    let rule = rule.ok_or_else(|| ApiError::not_found(format!("There is no rule {name}.")))?;
    if !rule.origins.contains(&RuleOrigin::Stored) {
        return Err(ApiError::conflict(format!(
            "The rule {name} is built in, or comes from the rules file."
        ))
        .remedy("Disable it instead."));
    }
    write(&console, async move |store| store.delete_rule(&name).await).await?;
    rules(State(console)).await
}

async fn silence(
    State(console): State<Console>,
    Json(new): Json<NewSilence>,
) -> Result<Json<Silence>, ApiError> {
    let now_ms = mainstem_client::when::now_ms();
    let until_ms = now_ms + i64::from(new.seconds) * 1_000;
    let silence = Silence {
        rule: new.rule,
        subject: new.subject,
        until_ms,
        comment: new.comment,
    };
    let stored = silence.clone();
    write(&console, async move |store| {
        store.put_silence(&stored, now_ms).await
    })
    .await?;
    Ok(Json(silence))
}

/// Changes the store, and evaluates the rules so that the next read shows the effect.
async fn write<F>(console: &Console, change: impl FnOnce(RuleStore) -> F) -> Result<(), ApiError>
where
    F: Future<Output = Result<(), StoreError>>,
{
    let cluster = console.cluster().await?;
    let store = RuleStore::create(&cluster)
        .await
        .map_err(|error| refused(error.into()))?;
    change(store).await.map_err(refused)?;
    // The change is stored even if this fails. Then it applies with the next sample.
    let _ = console.monitor().refresh().await;
    Ok(())
}

fn refused(error: StoreError) -> ApiError {
    let what = "The change can't be stored.";
    match error {
        StoreError::TooLarge | StoreError::Full => ApiError::bad_request(what).why(error),
        StoreError::Table(_) => ApiError::unavailable(what).why(error).remedy("Try again."),
    }
}
