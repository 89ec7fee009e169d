//! Alerts, their rules and silences.

use mainstem_monitor::alerts::{
    Alert, RULES_TOPIC, Rule, RuleDefinition, RuleOrigin, RuleStore, Silence, StoreError,
    threshold_examples,
};
use mainstem_monitor::{Metric, SubjectKind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::console::UserConsole;
use crate::http::{ApiError, Json, Need, Path, Routes};

pub(super) fn routes(routes: Routes) -> Routes {
    routes
        .get(
            "/api/alerts",
            Need::Login,
            "List the firing and pending alerts, worst first.",
            active,
        )
        .get(
            "/api/alerts/history",
            Need::Login,
            "List the resolved alerts, newest first.",
            history,
        )
        .get(
            "/api/alerts/rules",
            Need::Login,
            "List the rules, and the metrics that they can watch.",
            rules,
        )
        .post(
            "/api/alerts/rules",
            Need::Transaction(RULES_TOPIC),
            "Create a rule, or change the given keys of one.",
            put_rule,
        )
        .delete(
            "/api/alerts/rules/{rule}",
            Need::Transaction(RULES_TOPIC),
            "Delete a stored rule, or the stored changes to another.",
            delete_rule,
        )
        .post(
            "/api/alerts/silences",
            Need::Transaction(RULES_TOPIC),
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

async fn active(console: UserConsole) -> Result<Json<ActiveAlerts>, ApiError> {
    // This keeps the alerts fresh. An unreachable cluster is one of them, not an error.
    let _ = console.snapshot().await;
    Ok(Json(ActiveAlerts {
        alerts: console.active_alerts(),
        silences: console.silences(),
        receivers: console.receivers(),
    }))
}

async fn history(console: UserConsole) -> Result<Json<AlertHistory>, ApiError> {
    Ok(Json(AlertHistory {
        alerts: console.alert_history(),
    }))
}

async fn rules(console: UserConsole) -> Result<Json<AlertRules>, ApiError> {
    let metrics = Metric::ALL.iter().map(|&metric| AlertMetric {
        metric,
        kind: metric.kind(),
        description: metric.description(),
        examples: threshold_examples(metric.unit()),
    });
    Ok(Json(AlertRules {
        rules: console.rules(),
        metrics: metrics.collect(),
    }))
}

async fn put_rule(
    console: UserConsole,
    Json(change): Json<RuleDefinition>,
) -> Result<Json<AlertRules>, ApiError> {
    console.check_rule(&change)?;
    let (name, after) = (change.name.clone(), serde_json::to_string(&change).ok());
    write(&console, async |store| {
        let stored = store
            .rules()
            .into_iter()
            .find(|rule| rule.name == change.name);
        let rule = change.over(stored.unwrap_or_default());
        store.put_rule(&rule, console.rights().caller()).await
    })
    .await?;
    console.audit("alert.rule.put", &name, after);
    rules(console).await
}

async fn delete_rule(
    console: UserConsole,
    Path(name): Path<String>,
) -> Result<Json<AlertRules>, ApiError> {
    let known = console.rules();
    let rule = known.iter().find(|rule| rule.name == name);
    let rule = rule.ok_or_else(|| ApiError::not_found(format!("There is no rule {name}.")))?;
    if !rule.origins.contains(&RuleOrigin::Stored) {
        return Err(ApiError::conflict(format!(
            "The rule {name} is built in, or comes from the rules file."
        ))
        .remedy("Disable it instead."));
    }
    write(&console, async |store| store.delete_rule(&name).await).await?;
    console.audit("alert.rule.delete", &name, None);
    rules(console).await
}

async fn silence(
    console: UserConsole,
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
    console.audit(
        "alert.silence",
        &silence.rule,
        serde_json::to_string(&silence).ok(),
    );
    Ok(Json(silence))
}

/// Changes the store, and evaluates the rules so that the next read shows the effect.
async fn write<F>(
    console: &UserConsole,
    change: impl FnOnce(RuleStore) -> F,
) -> Result<(), ApiError>
where
    F: Future<Output = Result<(), StoreError>>,
{
    let cluster = console.rules_cluster().await?;
    let store = RuleStore::create(&cluster)
        .await
        .map_err(|error| refused(error.into()))?;
    change(store).await.map_err(refused)?;
    console.refresh().await;
    Ok(())
}

fn refused(error: StoreError) -> ApiError {
    let what = "The change can't be stored.";
    match error {
        StoreError::TooLarge | StoreError::Full => ApiError::bad_request(what).why(error),
        StoreError::Unreadable { .. } => ApiError::conflict(what).why(error),
        StoreError::Table(_) => ApiError::unavailable(what).why(error).remedy("Try again."),
    }
}
