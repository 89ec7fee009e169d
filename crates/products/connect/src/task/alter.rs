//! Changes the offsets of a stopped connector. A sink that keeps positions gets the new ones, too: they win over the group's.
//!
//! A source releases what the removed offsets stand for.

use std::collections::BTreeMap;

use mainstem_jobs::{InputPosition, JobLog, Outlet, TopicPartition};
use mainstem_plugin::{Direction, SourceOffset};
use mainstem_problem::{Problem, ProblemKind};

use super::inputs::find_inputs;
pub(crate) use super::inputs::partition_key;
use super::outbox::Outbox;
use super::{Task, TaskError, lock};
use crate::topics::offsets::Object;

/// The offset of a partition that has none.
const UNSET: i64 = -1;

/// New offsets. `None` removes one.
pub(crate) enum Alteration {
    /// Removes all of them.
    Reset,
    /// Like `Reset`, but they stay if the source can't release what they stand for. A new connector with the same name can then continue.
    Release,
    Source(Vec<(Object, Option<Object>)>),
    Sink(BTreeMap<TopicPartition, Option<i64>>),
}

/// `task` must be the only one, so that it has all partitions.
pub(crate) async fn run(
    task: &Task,
    log: &mut impl JobLog,
    alteration: Alteration,
) -> Result<(), TaskError> {
    let [offsets, ..] = task.claim(log).await?;
    if let (Alteration::Release, Some(delete)) = (&alteration, task.delete) {
        if !task.is_drill {
            delete(task.context(), offsets.all()).await?;
        }
        return Ok(());
    }
    let changes: Vec<_> = match &alteration {
        Alteration::Reset | Alteration::Release => offsets
            .all()
            .into_iter()
            .map(|stored| (stored.partition, None))
            .collect(),
        Alteration::Source(changes) => changes.clone(),
        // Without its mark, a record that is read again gets a new dead letter.
        Alteration::Sink(changes) => changes
            .keys()
            .map(|place| (partition_key(place), None))
            .collect(),
    };
    if let Some(release) = task.release.filter(|_| !task.is_drill) {
        let mut removed = offsets.all();
        removed
            .retain(|SourceOffset { partition, .. }| changes.contains(&(partition.clone(), None)));
        match release(task.context(), removed).await {
            Ok(()) => {}
            Err(error) if matches!(alteration, Alteration::Release) => return Err(error.into()),
            Err(error) => {
                let warning = task.describe(&error);
                tracing::warn!(task = %task.id, "{warning}");
                lock(&task.notes).warning =
                    Some(Problem::new(ProblemKind::ConnectorWarning, warning));
            }
        }
    }
    move_sink(task, log, alteration).await?;
    let entries: Vec<_> = changes
        .into_iter()
        .map(|(partition, offset)| offsets.entry(&partition, offset))
        .collect();
    Outbox::default().commit(task, log, &entries).await
}

async fn move_sink(
    task: &Task,
    log: &mut impl JobLog,
    alteration: Alteration,
) -> Result<(), TaskError> {
    let Direction::Sink(start) = task.plan.connector.direction else {
        return Ok(());
    };
    let (topics, group) = (find_inputs(task, log).await?, task.plan.group());
    let mut moved: BTreeMap<TopicPartition, i64> = match &alteration {
        Alteration::Sink(changes) => changes
            .iter()
            .map(|(place, next)| (place.clone(), next.unwrap_or(UNSET)))
            .collect(),
        _ => topics
            .values()
            .flat_map(|topic| {
                topic
                    .partitions
                    .keys()
                    .map(|index| (topic.name.clone(), *index))
            })
            .map(|place| (place, UNSET))
            .collect(),
    };
    let mut positions = Vec::new();
    for (place, &next) in &moved {
        let topic = topics
            .get(&place.0)
            .filter(|topic| topic.partitions.contains_key(&place.1))
            .ok_or_else(|| TaskError::NoPartition {
                topic: place.0.clone(),
                partition: place.1,
            })?;
        positions.push(InputPosition {
            topic_id: topic.id.clone(),
            topic: topic.name.clone(),
            partition: place.1,
            next,
        });
    }
    // The target may be production's.
    if !task.is_drill {
        let mut sink = Outlet::new(start(task.context()).await?, false);
        let mut kept = sink.claim(&topics).await?;
        if !kept.is_empty() {
            kept.retain(|kept| !moved.contains_key(&(kept.topic.clone(), kept.partition)));
            sink.commit(&[kept, positions].concat()).await?;
        }
    }
    if matches!(alteration, Alteration::Reset) {
        moved = log
            .committed(&group)
            .await?
            .into_keys()
            .map(|place| (place, UNSET))
            .collect();
    }
    if !moved.is_empty() {
        log.publish(&group, &moved).await?;
    }
    Ok(())
}
