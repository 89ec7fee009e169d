//! What connectors and tasks do: statuses, restarts, and the topics in use.

use std::ops::Range;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use mainstem_access::{Caller, Operation, Permissions, Resource};
use mainstem_client::{ClientError, OffsetSpec};
use mainstem_jobs::TopicPartition;
use mainstem_plugin::Direction;
use mainstem_stdx::lock;
use mainstem_web::{Json, Path, Query};
use serde_json::{Value, json};

use super::{Call, Reply, VERSION, existing, find, find_or, kind};
use crate::error::RequestError;
use crate::limits::{LAG_COUNT_TIME, LAGS_COUNTED_MAX};
use crate::ownership::Audience;
use crate::plan::{Plan, check};
use crate::service::Service;
use crate::topics::configs::{self, Definition, Restart};
use crate::topics::statuses::{self, Report};
use crate::topics::{TaskId, Topics};

pub(super) async fn connector(call: Call, Path(name): Path<String>) -> Reply {
    let (topics, definition) = find_or(&call, &name, RequestError::NoStatus).await?;
    Ok(Json(describe(&call, &topics, &name, &definition)))
}

pub(super) async fn task(call: Call, Path((name, index)): Path<(String, usize)>) -> Reply {
    let task = TaskId::new(&name, index);
    match find(&call, &name).await {
        Ok((topics, definition)) if index < definition.tasks() => {
            Ok(Json(describe_task(&call, &topics, &task, &definition)))
        }
        Ok(_) | Err(RequestError::NoConnector(_)) => Err(RequestError::NoTask(task.to_string())),
        Err(error) => Err(error),
    }
}

pub(super) async fn restart(call: Call, Path(name): Path<String>, query: Query) -> Reply<Response> {
    let (topics, definition) = find_or(&call, &name, RequestError::NoConnectorToRestart).await?;
    let (includes_tasks, only_failed) = (query.flag("includeTasks"), query.flag("onlyFailed"));
    let mut status = describe(&call, &topics, &name, &definition);
    // Apart from its tasks, a connector has nothing to restart.
    if includes_tasks {
        let entry = configs::restart(
            &name,
            if only_failed {
                Restart::Failed
            } else {
                Restart::All
            },
        );
        topics
            .change(|configs| existing(configs, &name).map(|_| vec![entry.clone()]))
            .await?;
        call.audit("connector.restart", &name);
        restarting(&mut status["connector"], only_failed);
        status["tasks"]
            .as_array_mut()
            .into_iter()
            .flatten()
            .for_each(|task| restarting(task, only_failed));
    }
    Ok(match includes_tasks || only_failed {
        true => (StatusCode::ACCEPTED, Json(status)).into_response(),
        false => StatusCode::NO_CONTENT.into_response(),
    })
}

/// The response shows the plan of the restart, however fast the workers are.
fn restarting(status: &mut Value, only_failed: bool) {
    if !only_failed || status["state"] == json!(statuses::State::Failed) {
        status["state"] = json!(statuses::State::Restarting);
    }
}

pub(super) async fn restart_task(
    call: Call,
    Path((name, index)): Path<(String, usize)>,
) -> Reply<StatusCode> {
    let (topics, _) = find_or(&call, &name, RequestError::NoConnectorToRestart).await?;
    topics
        .change(|configs| match index < existing(configs, &name)?.tasks() {
            true => Ok(vec![configs::restart(&name, Restart::Task(index))]),
            false => Err(RequestError::NoTaskToRestart(
                TaskId::new(&name, index).to_string(),
            )),
        })
        .await?;
    call.audit("connector.restart", &name);
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn topics(call: Call, Path(name): Path<String>) -> Reply {
    let used = call.service.topics().await?.map(|topics| {
        topics
            .statuses
            .read(|statuses| statuses.topics(&name).clone())
    });
    let mut used = used.unwrap_or_default();
    used.retain(|topic| {
        call.rights
            .allows(Operation::Describe, Resource::topic(topic))
    });
    Ok(Json(json!({name: {"topics": used}})))
}

pub(super) async fn reset_topics(call: Call, Path(name): Path<String>) -> Reply<StatusCode> {
    if let Some(topics) = call.service.topics().await? {
        // These topics decide who sees the connector.
        for topic in topics
            .statuses
            .read(|statuses| statuses.topics(&name).clone())
        {
            if !call
                .rights
                .allows(Operation::Describe, Resource::topic(&topic))
            {
                return Ok(StatusCode::ACCEPTED);
            }
        }
        call.audit("connector.topics.reset", &name);
        topics
            .report(
                &topics
                    .statuses
                    .read(|statuses| statuses.reset_topics(&name)),
            )
            .await?;
    }
    Ok(StatusCode::ACCEPTED)
}

/// The status, and what else a person wants to know.
pub(super) async fn summary(call: Call, Path(name): Path<String>) -> Reply {
    let (topics, definition) = find(&call, &name).await?;
    let mut summary = describe(&call, &topics, &name, &definition);
    mark_warnings(&mut summary, &call, &topics, &name, &definition);
    add_counters(&mut summary, &call.service, &name, definition.tasks());
    let checked = check(&call.service.environment, &definition.properties);
    if let Some(owner) = definition.runs_as.as_deref().and_then(Caller::parse) {
        summary["owner"] = owner.principal.as_str().into();
    }
    summary["warnings"] = json!(checked.warnings);
    if let Ok(plan) = checked.plan {
        summary["class"] = plan.connector.alias.into();
        summary["guarantee"] = (plan.connector.guarantee)(&plan.config).name().into();
        if definition.tasks() > 1
            && (call.service.options.extras)(plan.connector).applies_transactions
        {
            summary["consistency"] = "each task commits by itself; set tasks.max=1 to apply the transactions of a captured database whole".into();
        }
        summary["dead_letter_topic"] = plan
            .dead_letters()
            .map(|topic| plan.secrets.restore_placeholders(&topic))
            .into();
        if matches!(plan.connector.direction, Direction::Sink(_)) {
            let (lag, missing) = progress(&topics, &plan, &call.rights).await?;
            summary["lag"] = lag.into();
            summary["missing_topics"] = missing
                .iter()
                .map(|topic| plan.secrets.restore_placeholders(topic))
                .collect();
        }
    }
    Ok(Json(summary))
}

/// Tells warnings from retries, and adds the problems and the last comparison. The standard status can't, because strict clients refuse unknown fields.
fn mark_warnings(
    summary: &mut Value,
    call: &Call,
    topics: &Topics,
    name: &str,
    definition: &Definition,
) {
    for index in 0..definition.tasks() {
        let task = TaskId::new(name, index);
        let report = topics
            .statuses
            .read(|statuses| statuses.current(&task, definition));
        if report.is_warning {
            summary["tasks"][index]["is_warning"] = true.into();
        }
        let hide = |text: &str| {
            let audience = Audience::of(topics, name, definition);
            call.show_trace(&audience, definition, text.to_owned())
        };
        if !report.problems.is_empty() {
            let problems = report
                .problems
                .into_iter()
                .map(|it| json!(it.hiding(&hide)));
            summary["tasks"][index]["problems"] = problems.collect();
        }
        if let Some(outcome) = report.reconciled {
            summary["reconciled"] = json!(outcome.hiding(&hide));
        }
    }
}

/// A worker has only the counters of its own tasks. It adds none if another worker runs a part of the connector.
fn add_counters(summary: &mut Value, service: &Service, name: &str, tasks: usize) {
    let metrics = lock(&service.metrics);
    let own = || metrics.iter().filter(|task| task.connector == name);
    if own().count() == tasks {
        summary["read"] = own().map(|task| task.read).sum::<u64>().into();
        summary["written"] = own().map(|task| task.written).sum::<u64>().into();
        summary["bad_records"] = own().map(|task| task.bad_records).sum::<u64>().into();
        summary["dropped"] = own().map(|task| task.dropped).sum::<u64>().into();
        summary["committed_at"] = own().filter_map(|task| task.committed_at).max().into();
    }
}

/// The lag of a sink, and the topics that it waits for.
async fn progress<'a>(
    topics: &Topics,
    plan: &'a Plan,
    rights: &Permissions,
) -> Reply<(u64, Vec<&'a str>)> {
    let cluster = &topics.cluster;
    let mut read = cluster.topics().await?;
    read.retain(|topic| {
        !topic.is_internal && !topics.names.contains(&topic.name) && plan.reads(&topic.name)
    });
    read.retain(|topic| rights.allows(Operation::Describe, Resource::topic(&topic.name)));
    let mut missing = plan.transport.list("topics");
    missing.retain(|name| read.iter().all(|topic| topic.name != *name));
    let places = read.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|partition| (topic.name.as_str().into(), partition.index))
    });
    let places: Vec<_> = places.collect();
    let committed = cluster.committed(&plan.group()).await?;
    let starts = cluster.offsets(&places, OffsetSpec::Earliest).await?;
    let ends = cluster.offsets(&places, OffsetSpec::Latest).await?;
    let unread = ends.iter().filter_map(|(place, end)| {
        let next = *starts.get(place).max(committed.get(place))?;
        (next < *end).then(|| (place.clone(), next..*end))
    });
    Ok((records_in(topics, unread.collect()).await, missing))
}

/// Leaves out the markers and aborted records that it finds in time. Each other offset is taken for a record.
async fn records_in(topics: &Topics, unread: Vec<(TopicPartition, Range<i64>)>) -> u64 {
    let offsets = unread
        .iter()
        .map(|(_, range)| range.end.abs_diff(range.start));
    let mut records: u64 = offsets.sum();
    let count = async {
        for ((topic, partition), range) in unread.into_iter().take(LAGS_COUNTED_MAX) {
            let found = topics.observer().await?.unread(&topic, partition, range);
            records -= found.await?.gaps;
        }
        Ok::<_, ClientError>(())
    };
    if let Ok(Err(error)) = tokio::time::timeout(LAG_COUNT_TIME, count).await {
        tracing::debug!(%error, "can't count the unread records of a sink");
    }
    records
}

pub(super) fn describe(call: &Call, topics: &Topics, name: &str, definition: &Definition) -> Value {
    let connector = topics
        .statuses
        .read(|statuses| statuses.connectors.get(name).cloned());
    let tasks: Value = (0..definition.tasks())
        .map(|index| describe_task(call, topics, &TaskId::new(name, index), definition))
        .collect();
    json!({"name": name, "connector": with_report(json!({}), connector.unwrap_or_default()), "tasks": tasks, "type": kind(&call.service, &definition.properties)})
}

fn describe_task(call: &Call, topics: &Topics, task: &TaskId, definition: &Definition) -> Value {
    let mut report = topics
        .statuses
        .read(|statuses| statuses.current(task, definition));
    report.trace = report.trace.map(|trace| {
        call.show_trace(
            &Audience::of(topics, &task.connector, definition),
            definition,
            trace,
        )
    });
    with_report(json!({"id": task.index}), report)
}

fn with_report(mut status: Value, report: Report) -> Value {
    status["state"] = json!(report.state);
    status["worker_id"] = report.worker_id.into();
    if let Some(trace) = report.trace {
        status["trace"] = trace.into();
    }
    status["version"] = VERSION.into();
    status
}
