//! Event time: the watermark of each partition, and that of the job. Watermarks are microseconds since 1970.
//!
//! A job has two watermarks. The *early* one is the lowest one of the partitions that aren't idle. If all are idle, it is the highest one, so the
//! order in which they became idle doesn't matter. The other one closes windows and frees state. It also waits for idle partitions, unless the
//! job [skips](IdlePartitions) them. See `docs/adr/0090-quiet-partitions-and-wrong-clocks.md`.
//!
//! Example: one partition has been quiet since 10:00, and another is at 10:05. The early watermark is 10:05, and the watermark is 10:00.
//!
//! Invariants: neither falls while the job runs. The watermark never passes the early one, and that never passes the newest data.

mod doubts;
mod partition;
pub(crate) mod progress;
mod settle;
mod stored;
pub(crate) mod upstream;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mainstem_client::BorrowedRecord;
use mainstem_protocol::Str;

use crate::clock::progress::InputPosition;
use crate::clock::upstream::Relay;
use crate::limits::{AHEAD_BYTES, CLOCK_SKEW, EMPTY_PARTITION_SPAN, PARTITION_AHEAD_BYTES_MIN};
use crate::log::{LogTopic, TopicPartition};
pub use doubts::EventStamp;
use partition::Partition;
pub(crate) use settle::{Read, Settling};

/// What an idle partition means for the watermark. The later variants hold back more results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum IdlePartitions {
    /// It holds nothing back, so its next events can be late. Such a job doesn't wait for proof of a leap either.
    #[default]
    Skipped,
    /// It holds back only the state. If it has never had an event, it does so by [`EMPTY_PARTITION_SPAN`].
    Kept,
    /// It holds back the results, unless it has never had an event.
    Awaited,
}

/// How a job follows event time. By default it doesn't.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timing {
    /// The streams whose partitions have watermarks.
    pub topics: Vec<Str>,
    /// A partition is idle if it is read to its end and had no event for this long. `None`: never.
    pub idle: Option<Duration>,
    pub idle_partitions: IdlePartitions,
    /// Those of `topics` that are written in the order of event time, across all their partitions.
    pub sorted: Vec<Str>,
    /// True if an event time after the wall clock is in doubt.
    pub doubts_future: bool,
    /// A topic isn't idle before its first event, unless the others are too far ahead. For jobs whose results never wait for the watermark.
    pub awaits_first_events: bool,
    /// The jobs that events pass on their way to `topics`, writers first. Silence counts only as far as they have caught up.
    pub relays: Vec<Relay>,
}

/// Where a job is in event time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventTime {
    /// In microseconds since 1970.
    pub watermark: Option<i64>,
    /// The partition that holds the watermark back while others are ahead.
    pub waits_for: Option<TopicPartition>,
    /// Late records since the job was created.
    pub late: u64,
}

/// The time of a step. Its changes are committed with the step, or dropped with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clock {
    timing: Timing,
    now: i64,
    /// When the log ends were found.
    looked_at: i64,
    watermark: i64,
    early: i64,
    /// Sorted by place.
    partitions: Vec<Partition>,
    /// The partition of the last record. The next record probably has the same.
    last: usize,
}

/// For the body.
impl Clock {
    /// The watermark before the first event.
    pub const START: i64 = i64::MIN;

    /// A clock without partitions. `now` is in milliseconds since 1970.
    pub fn at(now: i64) -> Self {
        Self {
            timing: Timing::default(),
            now,
            looked_at: now,
            watermark: Self::START,
            early: Self::START,
            partitions: Vec::new(),
            last: 0,
        }
    }

    /// The wall clock, in milliseconds since 1970.
    pub fn now(&self) -> i64 {
        self.now
    }

    /// The watermark of the job. Only [`Self::advance`] changes it.
    pub fn watermark(&self) -> i64 {
        self.watermark
    }

    /// The watermark without the idle partitions. It starts again at [`Self::watermark`] after a restart.
    pub fn early(&self) -> i64 {
        self.early
    }

    /// Makes the job wait for a partition.
    pub fn add(&mut self, (topic, index): TopicPartition) {
        self.partition(&topic, index);
    }

    /// Passes an event to its partition. Returns the watermark that decides whether it is late.
    ///
    /// That is the watermark of its own partition, so it doesn't depend on how partitions interleave. The job's watermark is only higher
    /// if the job hasn't waited for the partition.
    pub fn judge(&mut self, record: &BorrowedRecord<'_>, event: EventStamp) -> i64 {
        let (now, least) = (self.now, self.watermark);
        let present = now.saturating_add(ms(CLOCK_SKEW)).saturating_mul(1000);
        let is_future = self.timing.doubts_future && event.time() > present;
        let doubts_leaps = self.timing.idle_partitions != IdlePartitions::Skipped;
        let partition = self.partition(record.topic, record.partition);
        if let Some((_, looked_at)) = partition.old_end.take_if(|it| it.0 <= record.offset) {
            partition.settle(looked_at);
        }
        if is_future {
            partition.doubts.add_future(event);
            return partition.watermark.max(least);
        }
        partition.doubts.future = None;
        if doubts_leaps {
            if let Some(earlier) = partition.doubts.refute(event) {
                partition.go_back(earlier);
            }
            let from = partition.watermark;
            partition.doubts.add(from, event, (record.offset, now));
        }
        let before = partition.observe(event.watermark, record.size(), now);
        self.note_event(record.topic, before)
    }

    /// The same for a watermark that is beyond doubt.
    pub fn observe(&mut self, record: &BorrowedRecord<'_>, watermark: i64) -> i64 {
        let now = self.now;
        let partition = self.partition(record.topic, record.partition);
        partition.doubts.leaps.clear();
        let before = partition.observe(watermark, record.size(), now);
        self.note_event(record.topic, before)
    }

    fn note_event(&mut self, topic: &Str, before: i64) -> i64 {
        // The first burst can come just before the other partitions would be idle.
        if before.max(self.early) == Self::START && self.started_partitions(topic) == 1 {
            self.wake_all();
        }
        before.max(self.watermark)
    }

    /// Moves both watermarks of the job, and returns [`Self::watermark`]. Call it once in each step, after its last event.
    pub fn advance(&mut self) -> i64 {
        self.settle_doubts();
        self.find_idle();
        let trusted = self.partitions.iter().map(Partition::trusted);
        let reached = self.slowest().map(Partition::trusted).or(trusted.max());
        self.early = self.early.max(reached.unwrap_or(Self::START));
        let has_empty = self.partitions.iter().any(|it| it.watermark == Self::START);
        let most = match self.timing.idle_partitions {
            IdlePartitions::Kept if has_empty => {
                self.early.saturating_sub(ms(EMPTY_PARTITION_SPAN) * 1000)
            }
            _ => self.early,
        };
        let held = self.holder().map_or(most, |(at, _)| at.min(most));
        self.watermark = self.watermark.max(held);
        // Only reading can end the doubt about a leap, so it must not pause its partition.
        let active = self.partitions.iter().filter(|it| !it.is_idle);
        let pace = active.map(|it| it.watermark).min().unwrap_or(Self::START);
        for partition in &mut self.partitions {
            partition.release(self.early.max(pace));
        }
        self.watermark
    }

    fn settle_doubts(&mut self) {
        for partition in &mut self.partitions {
            if self.timing.sorted.contains(&partition.place.0) {
                partition.doubts.leaps.clear();
            }
            if partition.is_at_end {
                partition.settle(self.looked_at);
            }
        }
    }

    /// The slowest partition that the watermark waits for, and how far it lets the watermark go.
    fn holder(&self) -> Option<(i64, &Partition)> {
        let waits = self.timing.idle_partitions != IdlePartitions::Skipped;
        let topics = self
            .partitions
            .chunk_by(|it, next| it.place.0 == next.place.0);
        let held = topics.flat_map(|own| {
            let is_sorted = self.timing.sorted.contains(&own[0].place.0);
            let newest = own.iter().map(Partition::trusted).max();
            own.iter().filter_map(move |it| {
                if !it.is_idle {
                    return Some((it.trusted(), it));
                }
                // In a sorted topic, no partition gets an event before the newest one.
                let at = newest.filter(|_| is_sorted).unwrap_or(it.trusted());
                (waits && at > Self::START).then_some((at, it))
            })
        });
        held.min_by_key(|(at, _)| *at)
    }

    fn partition(&mut self, topic: &Str, index: i32) -> &mut Partition {
        let order = |known: &Partition| (&known.place.0, known.place.1).cmp(&(topic, index));
        let last = self.partitions.get(self.last);
        if last.is_none_or(|last| order(last).is_ne()) {
            self.last = self
                .partitions
                .binary_search_by(order)
                .unwrap_or_else(|at| {
                    let new = Partition::new((topic.clone(), index), self.now);
                    self.partitions.insert(at, new);
                    at
                });
        }
        &mut self.partitions[self.last]
    }

    fn find_idle(&mut self) {
        let awaited = self.awaited_topics();
        let was_silent = self.slowest().is_none();
        let since = self
            .timing
            .idle
            .map(|idle| self.looked_at.saturating_sub(ms(idle)));
        for partition in &mut self.partitions {
            let is_quiet = since.is_some_and(|since| partition.active_at <= since);
            partition.is_idle =
                partition.is_at_end && is_quiet && !awaited.contains(&partition.place.0);
        }
        // After a silence, a burst reaches one partition first. Alone, that one would make the records of all others late.
        if was_silent && self.slowest().is_some() {
            self.wake_all();
        }
    }

    /// Gives every partition the whole idle time again.
    fn wake_all(&mut self) {
        for partition in &mut self.partitions {
            (partition.is_idle, partition.active_at) = (false, self.now);
        }
    }

    /// How many partitions of a topic have had an event.
    fn started_partitions(&self, topic: &Str) -> usize {
        let own = self
            .partitions
            .iter()
            .filter(|known| known.place.0 == *topic);
        own.filter(|known| known.watermark > Self::START).count()
    }

    /// See [`Timing::awaits_first_events`].
    fn awaited_topics(&self) -> Vec<Str> {
        let waits =
            self.timing.awaits_first_events && self.early == Self::START && self.ahead().is_empty();
        let topics = self.timing.topics.iter();
        topics
            .filter(|topic| waits && self.started_partitions(topic) == 0)
            .cloned()
            .collect()
    }

    /// `None` if all partitions are idle.
    fn slowest(&self) -> Option<&Partition> {
        let active = self.partitions.iter().filter(|known| !known.is_idle);
        active.min_by_key(|partition| partition.trusted())
    }

    fn highest(&self) -> i64 {
        let watermarks = self.partitions.iter().map(|known| known.watermark);
        watermarks.max().unwrap_or(Self::START)
    }
}

/// For the runtime.
impl Clock {
    pub(crate) fn set_timing(&mut self, timing: Timing) {
        self.timing = timing;
    }

    /// True if the job follows event time.
    pub(crate) fn is_used(&self) -> bool {
        !self.timing.topics.is_empty()
    }

    /// Prepares a step that ends at `positions`. `topics` have the log ends as of `looked_at`.
    pub(crate) fn survey(
        &mut self,
        now: i64,
        (topics, looked_at): (&BTreeMap<Str, LogTopic>, i64),
        positions: Vec<InputPosition>,
    ) {
        // The wall clock can go back.
        (self.now, self.looked_at) = (now, looked_at.min(now));
        for position in positions {
            if !self.timing.topics.contains(&position.topic) {
                continue;
            }
            let topic = topics.get(&position.topic);
            let range = topic.and_then(|topic| topic.partitions.get(&position.partition));
            let partition = self.partition(&position.topic, position.partition);
            partition.is_at_end = range.is_some_and(|range| position.next >= range.end);
            if partition.old_end.is_none() && !partition.doubts.is_empty() {
                partition.old_end = range.map(|it| (it.end, looked_at.min(now)));
            }
            partition.active_at = partition.active_at.min(now);
            for leap in &mut partition.doubts.leaps {
                leap.at = leap.at.min(now);
            }
        }
    }

    /// Drops the partitions of topics that were replaced. They start again as new ones.
    pub(crate) fn retain(&mut self, is_same: impl Fn(&Str) -> bool) {
        self.partitions.retain(|known| is_same(&known.place.0));
    }

    /// True if a step without records would change something.
    pub(crate) fn is_due(&self) -> bool {
        let mut advanced = self.clone();
        advanced.advance();
        advanced != *self
    }

    /// True if only a record can change something, however much time passes.
    pub(crate) fn is_still(&self) -> bool {
        (self.timing.idle.is_none() || self.slowest().is_none())
            && self.partitions.iter().all(|it| it.doubts.is_empty())
    }

    /// The partitions that are too far ahead to be read. The slowest one is never among them, so the job can always go on.
    pub(crate) fn ahead(&self) -> BTreeSet<TopicPartition> {
        let share = AHEAD_BYTES / self.partitions.len().max(1);
        let limit = share.max(PARTITION_AHEAD_BYTES_MIN);
        let ahead = self
            .partitions
            .iter()
            .filter(|known| known.bytes_ahead() >= limit);
        ahead.map(|partition| partition.place.clone()).collect()
    }

    /// The watermark that the job's results follow.
    pub(crate) fn reported(&self) -> i64 {
        match self.timing.idle_partitions {
            IdlePartitions::Kept => self.early,
            IdlePartitions::Skipped | IdlePartitions::Awaited => self.watermark,
        }
    }

    /// The partition that holds it back while others are ahead.
    pub(crate) fn waits_for(&self) -> Option<&TopicPartition> {
        let (at, partition) = match self.timing.idle_partitions {
            IdlePartitions::Kept => self.slowest().map(|it| (it.trusted(), it))?,
            IdlePartitions::Skipped | IdlePartitions::Awaited => self.holder()?,
        };
        (at.max(self.reported()) < self.highest()).then_some(&partition.place)
    }
}

pub(crate) fn ms(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}
