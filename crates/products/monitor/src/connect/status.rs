//! Turns Connect's responses into a [`Connector`].

use std::collections::BTreeSet;

use mainstem_jobs::reconcile::ReconcileOutcome;
use mainstem_problem::Problem;
use mainstem_stdx::HIDDEN;
use serde::Deserialize;
use serde_json::Value;

use super::limits::ERROR_CHARS_MAX;
use super::secrets::SecretConfig;
use super::{items, text};
use crate::model::{Connector, ConnectorKind, ConnectorState, ConnectorTask};

/// The options that name the external system, best first.
const TARGETS: &str = "connection.url connection.uri database.hostname s3.bucket.name iceberg.tables http.api.url http.url mqtt.server.uri redis.uri redis.host clickhouse.url hostname url file";

/// `status` is a summary or a standard status. `used` lists the topics that Connect has tracked.
pub(super) fn describe(
    name: &str,
    config: &SecretConfig,
    status: &Value,
    used: &Value,
) -> Connector {
    let option = |name: &str| {
        config
            .shown()
            .get(name)
            .filter(|value| !["", HIDDEN].contains(&value.as_str()))
            .cloned()
    };
    let field = |name: &str| status[name].as_str().map(str::to_owned);
    let own = task(&status["connector"], config);
    let tasks: Vec<_> = items(&status["tasks"])
        .map(|status| task(status, config))
        .collect();
    let kind = ConnectorKind::deserialize(&status["type"]).unwrap_or_default();
    let named = ["topics", "topic", "kafka.topic"]
        .into_iter()
        .find_map(option)
        .unwrap_or_default();
    // Connect keeps tracking a topic that a sink no longer reads.
    let used = items(used).map(text).filter(|_| option("topics").is_none());
    let topics: BTreeSet<_> = named
        .split(',')
        .map(str::trim)
        .chain(used)
        .filter(|topic| !topic.is_empty())
        .collect();
    let missing = items(&status["missing_topics"])
        .map(|topic| format!("The topic {} doesn't exist yet.", text(topic)));
    Connector {
        name: name.to_owned(),
        class: field("class")
            .or_else(|| option("connector.class"))
            .unwrap_or_default(),
        kind,
        state: connector_state(status),
        error: own
            .error
            .or_else(|| tasks.iter().find_map(|task| task.error.clone())),
        problems: problems(status, config),
        tasks,
        topics: topics.into_iter().map(str::to_owned).collect(),
        target: TARGETS.split(' ').find_map(|name| config.place(name)),
        group: (kind == ConnectorKind::Sink).then(|| {
            option("consumer.override.group.id").unwrap_or_else(|| format!("connect-{name}"))
        }),
        lag: status["lag"].as_u64(),
        guarantee: field("guarantee"),
        committed_at_ms: status["committed_at"].as_i64(),
        dead_letters: status["bad_records"].as_u64(),
        dead_letter_topic: field("dead_letter_topic")
            .or_else(|| option("errors.deadletterqueue.topic.name")),
        reconciled: ReconcileOutcome::deserialize(&status["reconciled"])
            .ok()
            .map(Into::into),
        warnings: items(&status["warnings"])
            .map(|warning| config.hide(text(warning)))
            .chain(missing)
            .collect(),
        ..Connector::default()
    }
}

fn problems(status: &Value, config: &SecretConfig) -> Vec<Problem> {
    let stored = items(&status["tasks"]).flat_map(|task| items(&task["problems"]));
    let problems = stored.flat_map(Problem::deserialize);
    problems
        .map(|it| it.hiding(&|text| config.hide(text)))
        .collect()
}

fn task(status: &Value, config: &SecretConfig) -> ConnectorTask {
    let error = status["trace"]
        .as_str()
        .map(|trace| config.hide(trace).chars().take(ERROR_CHARS_MAX).collect());
    ConnectorTask {
        id: status["id"].as_u64().unwrap_or_default(),
        state: part_state(status),
        worker: status["worker_id"]
            .as_str()
            .filter(|worker| !worker.is_empty())
            .map(str::to_owned),
        error,
    }
}

/// The state of a task, or of a connector without its tasks. Only a summary tells a warning from a retry.
pub fn part_state(part: &Value) -> ConnectorState {
    match text(&part["state"]) {
        "RUNNING" if part["trace"].is_string() && part["is_warning"] != true => {
            ConnectorState::Retrying
        }
        "RUNNING" => ConnectorState::Running,
        "RESTARTING" => ConnectorState::Restarting,
        "PAUSED" => ConnectorState::Paused,
        "STOPPED" => ConnectorState::Stopped,
        "FAILED" => ConnectorState::Failed,
        _ => ConnectorState::Unassigned,
    }
}

/// The state of a connector with its tasks. Connect calls a connector running even if all its tasks have failed.
pub fn connector_state(status: &Value) -> ConnectorState {
    use ConnectorState::{Failed, Restarting, Retrying, Running, Unassigned};
    let own = part_state(&status["connector"]);
    let worst = [Failed, Retrying, Unassigned, Restarting]
        .into_iter()
        .find(|state| items(&status["tasks"]).any(|task| part_state(task) == *state));
    worst.filter(|_| own == Running).unwrap_or(own)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_standard_status_shows_the_worst_task_without_secrets() {
        let config = SecretConfig::new(&json!({"password": "s3cr3t"}), &[]);
        for (own, task, state, up) in [
            ("RUNNING", "FAILED", ConnectorState::Failed, 0.0),
            ("RUNNING", "RUNNING", ConnectorState::Retrying, 0.0),
            ("PAUSED", "FAILED", ConnectorState::Paused, 1.0),
        ] {
            let tasks = json!([{"state": "RUNNING"}, {"state": task, "trace": "bad s3cr3t"}]);
            let status = json!({"connector": {"state": own}, "tasks": tasks});
            let found = describe("a", &config, &status, &Value::Null);
            assert_eq!((found.state, found.lag), (state, None));
            assert_eq!(found.error.as_deref(), Some("bad [hidden]"));
            assert_eq!(
                Vec::from_iter(found.samples().map(|sample| sample.2)),
                [up, 0.0]
            );
        }
    }

    #[test]
    fn a_task_with_a_warning_is_running_and_shows_the_warning() {
        let tasks =
            json!([{"state": "RUNNING", "trace": "a table is missing", "is_warning": true}]);
        let status = json!({"connector": {"state": "RUNNING"}, "tasks": tasks});
        let found = describe(
            "a",
            &SecretConfig::new(&json!({}), &[]),
            &status,
            &Value::Null,
        );
        assert_eq!(found.state, ConnectorState::Running);
        assert_eq!(found.error.as_deref(), Some("a table is missing"));
        assert_eq!(found.flaws().worst(), Some("reports a problem"));
    }
}
