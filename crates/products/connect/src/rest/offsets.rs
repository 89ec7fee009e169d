//! `/connectors/{name}/offsets` (KIP-875).

use std::sync::{Arc, Mutex};

use mainstem_access::{Operation, Resource};
use mainstem_jobs::{ClusterLog, TopicPartition};
use mainstem_stdx::lock;
use mainstem_web::{Json, Path};
use serde::Deserialize;
use serde_json::{Value, json};

use super::declared::{Edit, check_undeclared};
use super::{Call, Reply, find, kind};
use crate::error::RequestError;
use crate::limits::REQUEST_TIME;
use crate::ownership::Audience;
use crate::plan::{GROUP, group};
use crate::task::alter::{self, Alteration, partition_key};
use crate::task::{Notes, Task};
use crate::topics::configs::Target;
use crate::topics::offsets::{Object, Offsets};
use crate::topics::{Follower, TaskId};

#[derive(Deserialize)]
pub(super) struct Changes {
    #[serde(default)]
    offsets: Vec<Change>,
}

#[derive(Deserialize)]
struct Change {
    partition: Object,
    offset: Option<Object>,
}

impl Change {
    fn of_source(self) -> Reply<(Object, Option<Object>)> {
        let is_nested = |object: &Object| {
            object
                .values()
                .any(|value| value.is_array() || value.is_object())
        };
        match is_nested(&self.partition) || self.offset.as_ref().is_some_and(is_nested) {
            true => Err(RequestError::Body(
                "Offsets may only contain primitive types as values",
            )),
            false => Ok((self.partition, self.offset)),
        }
    }

    fn of_sink(self) -> Reply<(TopicPartition, Option<i64>)> {
        let number = |value: &Value| {
            value
                .as_i64()
                .or_else(|| value.as_str()?.parse().ok())
                .filter(|number| *number >= 0)
        };
        let topic = self.partition.get("kafka_topic").and_then(Value::as_str);
        let index = self
            .partition
            .get("kafka_partition")
            .and_then(number)
            .and_then(|index| i32::try_from(index).ok());
        let (Some(topic), Some(index)) = (topic, index) else {
            return Err(RequestError::Body(
                "The partition for a sink connector offset must contain the keys 'kafka_topic' and 'kafka_partition'",
            ));
        };
        let invalid = RequestError::Body(
            "The offset for a sink connector should either be null or contain the key 'kafka_offset'",
        );
        let next = self
            .offset
            .map(|offset| offset.get("kafka_offset").and_then(number).ok_or(invalid));
        Ok(((topic.into(), index), next.transpose()?))
    }
}

pub(super) async fn get(call: Call, Path(name): Path<String>) -> Reply {
    let (topics, definition) = find(&call, &name).await?;
    let offsets: Value = if kind(&call.service, &definition.properties) == "sink" {
        let group = group(&name, definition.properties.get(GROUP).map(String::as_str));
        call.rights
            .require(Operation::Describe, Resource::group(&group))?;
        let committed =
            topics
                .cluster
                .committed(&group)
                .await?
                .into_iter()
                .filter(|((topic, _), next)| {
                    *next >= 0
                        && call
                            .rights
                            .allows(Operation::Describe, Resource::topic(topic))
                });
        committed.map(|(place, next)| json!({"partition": partition_key(&place), "offset": {"kafka_offset": next}})).collect()
    } else {
        // The offsets of a source may be values of its records.
        Audience::of(&topics, &name, &definition).require(&call.rights, Operation::Read)?;
        let stored =
            Follower::open(&topics.cluster, &topics.names.offsets, Offsets::new(&name)).await?;
        stored.reach(mainstem_client::OffsetSpec::Latest).await?;
        stored.read(Offsets::check_readable)?;
        stored
            .read(Offsets::all)
            .iter()
            .map(|found| json!({"partition": found.partition, "offset": found.offset}))
            .collect()
    };
    Ok(Json(json!({"offsets": offsets})))
}

pub(super) async fn patch(
    call: Call,
    Path(name): Path<String>,
    Json(changes): Json<Changes>,
) -> Reply {
    if changes.offsets.is_empty() {
        return Err(RequestError::Body(
            "Partitions / offsets need to be provided for an alter offsets request",
        ));
    }
    let (_, definition) = find(&call, &name).await?;
    let changes = changes.offsets.into_iter();
    let alteration = match kind(&call.service, &definition.properties) {
        "sink" => Alteration::Sink(changes.map(Change::of_sink).collect::<Reply<_>>()?),
        _ => Alteration::Source(changes.map(Change::of_source).collect::<Reply<_>>()?),
    };
    Ok(success("altered", alter(&call, name, alteration).await?))
}

pub(super) async fn reset(call: Call, Path(name): Path<String>) -> Reply {
    Ok(success(
        "reset",
        alter(&call, name, Alteration::Reset).await?,
    ))
}

fn success(how: &str, warning: Option<String>) -> Json<Value> {
    let message = format!("The offsets for this connector have been {how} successfully");
    Json(match warning {
        Some(warning) => json!({"message": message, "warning": warning}),
        None => json!({"message": message}),
    })
}

/// Returns a warning if something is left in the other system.
pub(super) async fn alter(
    call: &Call,
    connector: String,
    alteration: Alteration,
) -> Reply<Option<String>> {
    let (topics, definition) = find(call, &connector).await?;
    check_undeclared(call, &connector, &definition, Edit::Offsets)?;
    if definition.target != Target::Stopped {
        return Err(RequestError::NotStopped(connector));
    }
    // A task commits once more when it stops.
    topics
        .statuses
        .wait_for(|statuses| !statuses.has_tasks(&connector))
        .await?;
    topics.fence(&connector, definition.unfenced_tasks).await?;
    call.audit("connector.offsets", &connector);
    let work = async move |task: &Task, log: &mut ClusterLog| {
        tokio::time::timeout(REQUEST_TIME, alter::run(task, log, alteration))
            .await
            .map_err(RequestError::from)?
    };
    let notes = Arc::<Mutex<Notes>>::default();
    let job = crate::worker::spawn(
        &call.service,
        (TaskId::new(&connector, 0), 1),
        definition,
        notes.clone(),
        work,
    );
    // The job goes on if the client disconnects. Dropping it would block this thread.
    let ended = tokio::spawn(async {
        let job = job.map_err(|error| error.to_string())?;
        job.status().end().await;
        job.status().failure().map_or(Ok(()), Err)
    });
    let ended = ended.await.unwrap_or_else(|error| Err(error.to_string()));
    ended.map_err(|cause| RequestError::Offsets { connector, cause })?;
    Ok(lock(&notes).warning.take().map(|it| it.cause))
}
