//! The partitions that a task of a sink reads, and where it continues in each.
//!
//! A position in the sink wins over the offset of the consumer group. A group knows only the names of topics, so each partition also has a
//! [`Mark`] in the topic of offsets. The group's commits have the leader epochs.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_access::{Operation, Resource};
use mainstem_client::Record;
use mainstem_jobs::limits::OFFSETS_AGE;
use mainstem_jobs::{
    CommitRange, InputPosition, Inputs, JobLog, LogTopic, Moment, OffsetStore, PositionOverride,
    TopicPartition,
};
use mainstem_problem::{Problem, ProblemKind};
use mainstem_protocol::Str;
use mainstem_protocol::hash::murmur2;
use serde_json::Value as Json;

use super::letters::Rejection;
use super::outbox::Outbox;
use super::{Task, TaskError, lock, since};
use crate::limits::LETTERS_REMEMBERED;
use crate::topics::offsets::{Object, Offsets};

/// What the runtime keeps about a partition of a sink.
#[derive(Default)]
struct Mark {
    /// The topic that the group's offset belongs to.
    topic_id: String,
    /// Offsets after the committed position that have a dead letter. After a crash, they get no second one.
    letters: BTreeSet<i64>,
    extent: Option<CommitRange>,
    /// True once the sink has stored a position itself. From then on, the group's offset says nothing about a target without one.
    is_kept: bool,
    /// The last warning about lost records, after the [`Task::run`] that it belongs to and a space.
    loss: Option<String>,
    is_changed: bool,
}

impl Mark {
    fn new(topic: &LogTopic) -> Self {
        Self {
            topic_id: topic.id.to_string(),
            is_changed: true,
            ..Self::default()
        }
    }

    fn parse(stored: &Object) -> Self {
        let text = |field| stored.get(field).and_then(Json::as_str).unwrap_or_default();
        let letters = text("dead_letters")
            .split(',')
            .filter_map(|offset| offset.parse().ok());
        Self {
            topic_id: text("topic_id").to_owned(),
            letters: letters.collect(),
            extent: CommitRange::parse(text("extent")),
            is_kept: stored.contains_key("in_target"),
            loss: Some(text("loss").to_owned()).filter(|it| !it.is_empty()),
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
            .chain(self.extent.as_ref().map(|it| ("extent", it.to_string())))
            .chain(self.is_kept.then(|| ("in_target", "true".to_owned())))
            .chain(self.loss.clone().map(|it| ("loss", it)))
            .map(|(name, value)| (name.to_owned(), value.into()))
            .collect()
    }

    /// Moves `next` if its records are gone, and warns of that until the user restarts the task.
    fn resume(&mut self, task: &Task, next: &mut i64, jump: Option<&PositionOverride>) {
        let run = format!("{} ", task.run);
        if let Some(jump) = jump {
            let warning = task.describe(&jump.warning);
            tracing::warn!(task = %task.id, "{warning}");
            (*next, self.is_changed) = (jump.next, true);
            // Those offsets belong to other records now.
            (self.letters, self.extent) = (BTreeSet::new(), None);
            self.loss = Some(format!("{run}{warning}"));
        }
        if let Some(warning) = self.loss.as_ref().and_then(|it| it.strip_prefix(&run)) {
            lock(&task.notes).warning = Some(Problem::new(ProblemKind::RecordsLost, warning));
        }
    }

    fn was_kept(mark: Option<&Self>, says_group: bool) -> bool {
        mark.map_or(says_group, |it| it.is_kept)
    }

    /// False if the offset has a dead letter already.
    fn add_letter(&mut self, offset: i64) -> bool {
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
pub(crate) fn partition_key((topic, partition): &TopicPartition) -> Object {
    let fields = [
        ("kafka_partition", Json::from(*partition)),
        ("kafka_topic", topic.as_str().into()),
    ];
    fields
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

/// Finds the topics of a task, each with only the partitions of this task. They depend only on names and numbers, so tasks needn't agree on anything.
pub(super) async fn find_inputs(
    task: &Task,
    log: &mut impl JobLog,
) -> Result<BTreeMap<Str, LogTopic>, TaskError> {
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
    let mut topics = BTreeMap::new();
    for (name, mut topic) in log.find_all(&names).await? {
        let mut owners = (0..task.tasks)
            .cycle()
            .skip(murmur2(name.as_bytes()) as usize % task.tasks);
        topic
            .partitions
            .retain(|_, _| owners.next() == Some(task.id.index));
        if !topic.partitions.is_empty() {
            topics.insert(name, topic);
        }
    }
    Ok(topics)
}

/// The book of a sink connector: its consumer group, and a mark for each partition.
pub(super) struct Marks<'a> {
    task: &'a Task,
    offsets: &'a Offsets,
    inputs: Inputs,
    marks: BTreeMap<TopicPartition, Mark>,
    letters: Outbox,
    published_at: i64,
    keeps_positions: bool,
}

impl<'a> Marks<'a> {
    /// Decides where each partition continues, and starts to read there. `kept` are the sink's own positions.
    pub(super) async fn open(
        task: &'a Task,
        log: &mut impl JobLog,
        topics: BTreeMap<Str, LogTopic>,
        (kept, keeps_positions): (&[InputPosition], bool),
        offsets: &'a Offsets,
    ) -> Result<Self, TaskError> {
        let (group, stored) = (task.plan.group(), offsets.all());
        let (shared, mut epochs) = (
            log.committed(&group).await?,
            log.committed_epochs(&group).await?,
        );
        let in_target = log.positions_in_target(&group).await?;
        let (mut marks, mut wanted) = (BTreeMap::new(), BTreeMap::new());
        let transport = &task.plan.transport;
        let starts_late = transport.text("consumer.override.auto.offset.reset") == "latest";
        for topic in topics.values() {
            for (&index, range) in &topic.partitions {
                let place = (topic.name.clone(), index);
                let key = partition_key(&place);
                let mark = stored.iter().find(|mark| mark.partition == key);
                let mark = mark.map(|mark| Mark::parse(&mark.offset));
                let mut own = kept.iter();
                let own = own.find(|it| it.topic == topic.name && it.partition == index);
                let is_replaced = mark.as_ref().is_some_and(|it| *it.topic_id != *topic.id);
                // Without a mark, the group's offset may have come through a mirror.
                let was_kept = Mark::was_kept(mark.as_ref(), in_target.contains(&place));
                let is_new_target = keeps_positions && own.is_none() && was_kept;
                let is_void = is_replaced || is_new_target;
                let mut mark = mark.filter(|_| !is_void).unwrap_or(Mark::new(topic));
                mark.is_changed |=
                    std::mem::replace(&mut mark.is_kept, own.is_some()) != own.is_some();
                if is_void {
                    epochs.remove(&place);
                }
                if is_new_target {
                    tracing::warn!(task = %task.id, "the target has no position for {}-{index}, so it gets the partition from its start", topic.name);
                }
                let shared = match is_void {
                    true => Some(range.start),
                    false => shared.get(&place).copied(),
                };
                let mut known = [own.map(|own| own.next), shared].into_iter().flatten();
                let first = if starts_late { range.end } else { range.start };
                wanted.insert(
                    place.clone(),
                    known.find(|next| *next >= 0).unwrap_or(first),
                );
                marks.insert(place, mark);
            }
        }
        let ends = PositionOverride::history_ends(log, &topics, &wanted, &epochs).await?;
        let mut falls = Vec::new();
        for ((place, next), mark) in wanted.iter_mut().zip(marks.values_mut()) {
            let range = &topics[&place.0].partitions[&place.1];
            let jump = PositionOverride::of(place, range, *next, ends.get(place).copied());
            if let Some(gap) = jump.as_ref().and_then(|it| it.unconfirmed_gap(&shared)) {
                return Err(TaskError::Overtaken(gap));
            }
            mark.resume(task, next, jump.as_ref());
            falls.extend(jump.filter(PositionOverride::goes_back));
        }
        let mut book = Self {
            task,
            offsets,
            inputs: Inputs::at(log, topics, wanted.clone()),
            marks,
            letters: Outbox::default(),
            published_at: 0,
            keeps_positions,
        };
        book.inputs.falls = falls;
        // In this order: a new mark vouches for the group's offset.
        book.store(log, &wanted).await?;
        book.write_letters(log, false).await?;
        Ok(book)
    }
}

impl OffsetStore for Marks<'_> {
    type Error = TaskError;
    type Cause = Rejection;
    const COUNTS_LETTERS: bool = false;

    fn inputs(&mut self) -> &mut Inputs {
        &mut self.inputs
    }

    async fn look(&mut self, log: &mut impl JobLog) -> Result<bool, TaskError> {
        let found = find_inputs(self.task, log).await?;
        Ok(self.inputs.update(log, found))
    }

    fn note_read(&mut self, records: &[Record], now: i64) {
        let runs = records.chunk_by(|left, right| left.topic == right.topic);
        let topics = runs.map(|run| (run[0].topic.clone(), now));
        lock(&self.task.notes).topics.extend(topics);
    }

    fn reject(&mut self, record: &Record, cause: Rejection, _: Moment) -> Result<(), TaskError> {
        if !self.task.plan.tolerates_errors() {
            return Err(cause.fatal(&record.topic, Some((record.partition, record.offset))));
        }
        let mark = self
            .marks
            .get_mut(&(record.topic.clone(), record.partition));
        if mark.is_none_or(|mark| mark.add_letter(record.offset)) {
            cause.tolerate(self.task, record, &mut self.letters);
        }
        Ok(())
    }

    fn extent(&self, place: &TopicPartition) -> Option<CommitRange> {
        self.marks.get(place)?.extent.clone()
    }

    fn set_extent(&mut self, place: &TopicPartition, extent: CommitRange) {
        if let Some(mark) = self.marks.get_mut(place) {
            (mark.extent, mark.is_changed) = (Some(extent), true);
        }
    }

    /// Even without letters, this fails if a topic was replaced while it was read.
    async fn write_letters(
        &mut self,
        log: &mut impl JobLog,
        must_prove: bool,
    ) -> Result<(), TaskError> {
        let mut entries = Vec::new();
        for (at, (place, mark)) in self.marks.iter_mut().enumerate() {
            // The cluster refuses any mark if another worker has taken over the task.
            if std::mem::take(&mut mark.is_changed) || (must_prove && at == 0) {
                entries.push(
                    self.offsets
                        .entry(&partition_key(place), Some(mark.encode())),
                );
            }
        }
        self.letters.commit(self.task, log, &entries).await
    }

    async fn write_epochs(
        &mut self,
        log: &mut impl JobLog,
        stored: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), TaskError> {
        self.store(log, stored).await
    }

    fn note_committed(&mut self) {
        for mark in self.marks.values_mut().filter(|_| self.keeps_positions) {
            mark.is_changed |= !std::mem::replace(&mut mark.is_kept, true);
        }
    }

    async fn store(
        &mut self,
        log: &mut impl JobLog,
        stored: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), TaskError> {
        for (mark, next) in self.marks.values_mut().zip(stored.values()) {
            mark.letters = mark.letters.split_off(next);
        }
        // A target may be replaced at any time, so the mark must know of its position before the group has it.
        if self.keeps_positions
            && self.published_at > 0
            && self.marks.values().any(|it| it.is_changed)
        {
            self.write_letters(log, false).await?;
        }
        if self.marks.values().any(|it| it.is_kept) {
            log.note_positions_in_target();
        }
        if !stored.is_empty() {
            log.publish(&self.task.plan.group(), stored).await?;
        }
        self.published_at = log.now();
        Ok(())
    }

    async fn publish(
        &mut self,
        log: &mut impl JobLog,
        stored: &BTreeMap<TopicPartition, i64>,
        _: bool,
    ) -> Result<bool, TaskError> {
        if since(log, self.published_at) >= OFFSETS_AGE {
            self.write_letters(log, true).await?;
            self.store(log, stored).await?;
        }
        Ok(true)
    }
}
