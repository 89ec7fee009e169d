//! The partitions that a task of a sink reads, and where it continues in each.
//!
//! A position in the sink wins over the offset of the consumer group. A group knows only the names of topics, so each partition also has a
//! [`Mark`] in the topic of offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use mainstem_access::{Operation, Resource};
use mainstem_jobs::{Log, LogError, Place, Topic};
use mainstem_plugin::{Partition, Position};
use mainstem_protocol::Str;
use mainstem_protocol::hash::murmur2;
use serde_json::Value as Json;

use super::{Task, TaskError, lock};
use crate::limits::LETTERS_REMEMBERED;
use crate::topics::Entry;
use crate::topics::offsets::{Object, Offsets};

/// What the runtime keeps about a partition of a sink.
#[derive(Default)]
pub(super) struct Mark {
    /// The topic that the group's offset belongs to.
    topic_id: String,
    /// Offsets after the committed position that have a dead letter. After a crash, they get no second one.
    letters: BTreeSet<i64>,
    is_changed: bool,
}

impl Mark {
    fn parse(stored: &Object) -> Self {
        let text = |field| stored.get(field).and_then(Json::as_str).unwrap_or_default();
        let letters = text("dead_letters")
            .split(',')
            .filter_map(|offset| offset.parse().ok());
        Self {
            topic_id: text("topic_id").to_owned(),
            letters: letters.collect(),
            is_changed: false,
        }
    }

    fn encode(&self) -> Object {
        let letters: Vec<String> = self.letters.iter().map(i64::to_string).collect();
        let fields = [
            ("topic_id", self.topic_id.clone()),
            ("dead_letters", letters.join(",")),
        ];
        fields
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value.into()))
            .collect()
    }

    /// False if the offset has a dead letter already.
    pub(super) fn add_letter(&mut self, offset: i64) -> bool {
        if self.letters.contains(&offset) {
            return false;
        }
        if self.letters.len() < LETTERS_REMEMBERED {
            self.is_changed = self.letters.insert(offset);
        }
        true
    }
}

/// How the REST API and the topic of offsets name a partition of a sink.
pub(crate) fn partition_key((topic, partition): &Place) -> Object {
    let fields = [
        ("kafka_partition", Json::from(*partition)),
        ("kafka_topic", topic.as_str().into()),
    ];
    fields
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

pub(super) struct Input {
    pub(super) partition: Arc<Partition>,
    /// Its offsets at the last look.
    range: Range<i64>,
    /// The offset after the last processed record.
    pub(super) next: i64,
    /// Where a new start would continue.
    committed: i64,
    pub(super) mark: Mark,
}

pub(super) struct Inputs {
    topics: BTreeMap<Str, Topic>,
    pub(super) places: BTreeMap<Place, Input>,
}

impl Inputs {
    /// Finds the partitions of a task. They depend only on names and numbers, so tasks needn't agree on anything.
    pub(super) async fn find(task: &Task, log: &mut impl Log) -> Result<Self, TaskError> {
        task.plan.permit(&task.rights)?;
        let mut names = match task.plan.pattern {
            Some(_) => log.topics().await?,
            None => task
                .plan
                .transport
                .list("topics")
                .into_iter()
                .map(Str::from)
                .collect(),
        };
        // A broad pattern mustn't copy the passwords of other connectors, or its own offsets.
        names.retain(|name| task.plan.reads(name) && !task.names.contains(name));
        names.retain(|name| task.rights.allows(Operation::Read, Resource::topic(name)));
        let mut inputs = Self {
            topics: BTreeMap::new(),
            places: BTreeMap::new(),
        };
        for name in names {
            let Some(topic) = log.find(&name).await? else {
                continue;
            };
            let owners = (0..task.tasks)
                .cycle()
                .skip(murmur2(name.as_bytes()) as usize % task.tasks);
            for ((&index, range), _) in topic
                .partitions
                .iter()
                .zip(owners)
                .filter(|(_, owner)| *owner == task.id.index)
            {
                let partition = Arc::new(Partition {
                    topic: name.as_str().into(),
                    topic_id: topic.id.as_str().into(),
                    index,
                });
                let input = Input {
                    partition,
                    range: range.clone(),
                    next: range.start,
                    committed: range.start,
                    mark: Mark::default(),
                };
                inputs.places.insert((name.clone(), index), input);
            }
            inputs.topics.insert(name, topic);
        }
        Ok(inputs)
    }

    pub(super) fn partitions(&self) -> Vec<Arc<Partition>> {
        self.places
            .values()
            .map(|input| input.partition.clone())
            .collect()
    }

    /// Decides where each partition continues, and starts to read there. `kept` are the sink's own positions.
    pub(super) async fn seek(
        &mut self,
        task: &Task,
        log: &mut impl Log,
        kept: &[Position],
        offsets: &Offsets,
    ) -> Result<(), LogError> {
        let (group, marks) = (log.committed(&task.plan.group()).await?, offsets.all());
        let starts_late = task
            .plan
            .transport
            .text("consumer.override.auto.offset.reset")
            == "latest";
        for (place, input) in &mut self.places {
            let key = partition_key(place);
            let mark = marks
                .iter()
                .find(|mark| mark.partition == key)
                .map(|mark| Mark::parse(&mark.offset));
            let is_replaced = mark
                .as_ref()
                .is_some_and(|mark| *mark.topic_id != *input.partition.topic_id);
            let new_mark = Mark {
                topic_id: input.partition.topic_id.to_string(),
                is_changed: true,
                ..Mark::default()
            };
            input.mark = mark.filter(|_| !is_replaced).unwrap_or(new_mark);

            let Range { start, end } = input.range;
            let own = kept
                .iter()
                .find(|kept| kept.partition == input.partition)
                .map(|kept| kept.next);
            let shared = if is_replaced {
                Some(start)
            } else {
                group.get(place).copied()
            };
            let stored = [own, shared].into_iter().flatten().find(|next| *next >= 0);
            let wanted = stored.unwrap_or(if starts_late { end } else { start });
            input.next = wanted.clamp(start, end.max(start));
            input.committed = input.next;
            if input.next != wanted {
                let (topic, index) = place;
                let warning = format!(
                    "{topic}-{index} has offsets {start} to {end}, and the sink needs {wanted}: it continues at {}",
                    input.next
                );
                // The status loses it at the next restart, and skipped records must leave a trace.
                let warning = task.describe(&warning);
                tracing::warn!(task = %task.id, "{warning}");
                lock(&task.notes).warning = Some(warning);
            }
        }
        log.assign(&self.topics, &self.committed());
        Ok(())
    }

    /// Takes the log ends of a newer look. False if it found other partitions.
    pub(super) fn update(&mut self, found: Self) -> bool {
        let is_same = self.partitions() == found.partitions();
        if is_same {
            self.places
                .values_mut()
                .zip(found.places.into_values())
                .for_each(|(input, found)| input.range = found.range);
        }
        is_same
    }

    /// Moves past transaction markers and aborted records.
    pub(super) fn advance(&mut self, log: &impl Log) {
        for (place, input) in &mut self.places {
            input.next = log.positions().get(place).copied().unwrap_or(input.next);
        }
    }

    pub(super) fn positions(&self) -> Vec<Position> {
        self.places
            .values()
            .map(|input| Position {
                partition: input.partition.clone(),
                next: input.next,
            })
            .collect()
    }

    /// Called when the sink has stored everything, except what it holds.
    pub(super) fn commit(&mut self, held: &[Position]) {
        for input in self.places.values_mut() {
            let held = held.iter().find(|held| held.partition == input.partition);
            input.committed = held.map_or(input.next, |held| held.next);
            input.mark.letters = input.mark.letters.split_off(&input.committed);
        }
    }

    pub(super) fn committed(&self) -> BTreeMap<Place, i64> {
        self.places
            .iter()
            .map(|(place, input)| (place.clone(), input.committed))
            .collect()
    }

    pub(super) fn is_committed(&self) -> bool {
        self.places
            .values()
            .all(|input| input.next == input.committed)
    }

    pub(super) fn lag(&self) -> u64 {
        self.places
            .values()
            .map(|input| (input.range.end.max(input.next) - input.committed).unsigned_abs())
            .sum()
    }

    /// Has a mark written again. The cluster refuses that if another worker has taken over the task.
    pub(super) fn renew_a_mark(&mut self) {
        if let Some(input) = self.places.values_mut().next() {
            input.mark.is_changed = true;
        }
    }

    /// The marks that have changed since the last call.
    pub(super) fn take_marks(&mut self, offsets: &Offsets) -> Vec<Entry> {
        let changed = self
            .places
            .iter_mut()
            .filter_map(|(place, Input { mark, .. })| {
                std::mem::take(&mut mark.is_changed)
                    .then(|| offsets.entry(&partition_key(place), Some(mark.encode())))
            });
        changed.collect()
    }
}
