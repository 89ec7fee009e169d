//! Chooses where a continuous reader stops: at a commit point of each writer, and [between transactions](super::transactions) in the other topics.
//!
//! Example: a source has published the ends 10 and 20 for two topics, and then 14 and 25. A reader has got to 14 and 22. Its cut stays at
//! 10 and 20 until it has read up to 25.
//!
//! Invariants: no limit falls. However long a writer stands still, the reader stays at its last cut, even if that writer was deleted.

mod choice;

use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::cut::PartitionRanges;
use mainstem_problem::{Problem, ProblemKind, Subject};
use mainstem_protocol::Str;

use self::choice::{Choice, last_serial};
use super::Accuracy;
use super::transactions::TransactionGate;
use crate::clock::ms;
use crate::limits::{COMMON_POINT_WAIT, LOST_POINT_WAIT, POINT_WAIT, QUIET_WAIT};
use crate::log::{JobLog, LogError, LogTopic, PartitionOffsets, TopicPartition};

/// Where a reader may stop.
#[derive(Debug, Default)]
pub struct Gate {
    /// The reader may use the records before these offsets.
    limits: PartitionOffsets,
    /// The topics whose limits are no cut, but only the least that the next cut has.
    unsettled: BTreeSet<Str>,
    /// The topics that had no writer when their first records were read.
    plain: BTreeSet<Str>,
    /// The topics that have a writer.
    gated: BTreeSet<Str>,
    waits: BTreeMap<Str, Wait>,
    transactions: TransactionGate,
    /// The gaps that the limits allow for.
    gaps: PartitionOffsets,
    has_synced: bool,
    /// True if it stops at the checkpoints of each writer.
    has_checkpoints: bool,
    /// True if it has stopped at one although the reader is further.
    is_at_checkpoint: bool,
}

/// How the topics of one writer stand.
#[derive(Debug, Default)]
struct Wait {
    /// Since when records have been read that no usable point covers.
    since: Option<i64>,
    checked_at: i64,
    /// Ends after the writer's last point, at which none of its transactions is split.
    foreign: Option<PartitionOffsets>,
    /// The writer's last serial, if it had then written none of the newest records.
    silent_at: Option<u64>,
    /// True while the reader ignores the points.
    has_given_up: bool,
    doubt: Option<Problem>,
}

fn partial(topic: &str, cause: String) -> Problem {
    Problem::new(ProblemKind::PartialTransaction, cause).about(Subject::topic(topic))
}

/// The problem of a reader that stays at its last cut, because the view that writes this topic doesn't advance.
pub(crate) fn waits_for_view(topic: &str) -> Problem {
    let cause = format!("it waits for the view that writes topic {topic}");
    Problem::new(ProblemKind::WaitsForView, cause).about(Subject::topic(topic))
}

impl Wait {
    /// Notes why the limits stay. `waited` is the result of [`Self::until`].
    fn note(&mut self, choice: Choice, writer: &str, (now, waited): (i64, i64)) {
        match choice {
            Choice::Nothing => self.since = None,
            Choice::Behind { topic, is_stale } => {
                self.since.get_or_insert(now);
                self.has_given_up = false;
                self.doubt =
                    (is_stale || waited >= ms(COMMON_POINT_WAIT)).then(|| waits_for_view(&topic));
            }
            Choice::Partial {
                published_at,
                is_gone,
                has_version,
            } => {
                self.since = Some(now);
                // A first snapshot has no whole state to stay at.
                self.has_given_up = is_gone && !has_version;
                let (state, remedy) = match is_gone {
                    true => ("was deleted", "; create it again"),
                    false => ("is paused or down", ""),
                };
                self.doubt = (is_gone || now - published_at >= ms(COMMON_POINT_WAIT)).then(|| {
                    Problem::new(ProblemKind::WaitsForWriter, format!("it waits for {writer}, which {state} in the middle of a large transaction{remedy}"))
                });
            }
            Choice::Cut { .. } | Choice::Ahead | Choice::Apart | Choice::Uncovered { .. } => {
                // Only a log that has lost records keeps the reader from a point for long.
                let is_ahead = matches!(choice, Choice::Ahead);
                self.since.get_or_insert(now);
                self.has_given_up |= waited
                    >= ms(if is_ahead {
                        LOST_POINT_WAIT
                    } else {
                        COMMON_POINT_WAIT
                    });
            }
        }
    }

    /// How long the reader has waited. A pause of the reader starts that again.
    fn until(&mut self, now: i64) -> i64 {
        if (now - std::mem::replace(&mut self.checked_at, now)).abs() >= ms(QUIET_WAIT) {
            self.since = self.since.map(|_| now);
        }
        (now - self.since.unwrap_or(now)).abs()
    }
}

impl Gate {
    /// A gate that also stops at every [`CHECKPOINT_EPOCHS`](crate::limits::CHECKPOINT_EPOCHS)th epoch of a writer. So its readers have cuts in common, which a query needs.
    pub(crate) fn with_checkpoints() -> Self {
        Self {
            has_checkpoints: true,
            ..Self::default()
        }
    }

    /// True if the next [`Self::advance`] moves on without further records.
    pub(crate) fn has_more(&self) -> bool {
        self.is_at_checkpoint
    }

    /// The same for a cut between transactions, which is no checkpoint.
    pub(crate) fn is_due(&self) -> bool {
        self.transactions.is_due
    }

    /// Makes the next cut one between transactions, for a reader that has stopped inside one.
    pub(crate) fn require_whole_transactions(&mut self, topics: impl Iterator<Item = Str>) {
        self.transactions.is_required = true;
        self.unsettled.extend(topics);
    }

    /// The records after the limits that belong to the cut.
    pub(crate) fn beyond(&self) -> &PartitionRanges {
        &self.transactions.beyond
    }

    /// The topics that a long transaction keeps at an earlier cut than the others.
    pub(crate) fn left_behind(&self) -> &BTreeSet<Str> {
        &self.transactions.left_behind
    }

    /// Makes the next cut include the records before this offset. Call it for each partition before it is read.
    pub fn require(&mut self, place: &TopicPartition, offset: i64) {
        if self.limits.get(place) < Some(&offset) {
            self.limits.insert(place.clone(), offset);
            self.unsettled.insert(place.0.clone());
        }
    }

    /// Drops what it has about the other topics.
    pub fn retain(&mut self, topics: &BTreeMap<Str, LogTopic>) {
        self.limits.retain(|place, _| topics.contains_key(&place.0));
        self.gaps.retain(|place, _| topics.contains_key(&place.0));
        self.transactions.retain(|name| topics.contains_key(name));
        for names in [&mut self.unsettled, &mut self.plain, &mut self.gated] {
            names.retain(|name| topics.contains_key(name));
        }
    }

    /// The reader may use the records before these offsets. They may be ahead of what it has read.
    pub fn limits(&self) -> &PartitionOffsets {
        &self.limits
    }

    /// True if the reader may stop at the limits of this topic.
    pub fn is_settled(&self, topic: &str) -> bool {
        !self.unsettled.contains(topic)
    }

    /// True if the topic has a writer that publishes points.
    pub fn is_gated(&self, topic: &str) -> bool {
        self.gated.contains(topic)
    }

    /// True if a new point, or the passing of time, may move the limits.
    pub fn is_waiting(&self) -> bool {
        !self.unsettled.is_empty()
            || self.transactions.is_waiting
            || self.waits.values().any(|it| it.since.is_some())
    }

    /// Why the cut may split a transaction, or doesn't move.
    pub fn doubt(&self) -> Option<&Problem> {
        self.waits.values().find_map(|it| it.doubt.as_ref())
    }

    /// Moves the limits to the newest cut within [`JobLog::positions`]. If the reader `is_full` and there is none, they move to the next cut ahead.
    pub async fn advance(
        &mut self,
        log: &mut impl JobLog,
        topics: &BTreeMap<Str, LogTopic>,
        is_full: bool,
    ) -> Result<(), LogError> {
        let writers = self.find_writers(log, topics).await?;
        self.allow_for_gaps(log, topics).await?;
        self.is_at_checkpoint = false;
        self.advance_ungated(log, topics).await?;
        self.waits.retain(|writer, _| writers.contains_key(writer));
        for (writer, topics) in &writers {
            let mut wait = self.waits.remove(writer).unwrap_or_default();
            self.advance_one(log, (writer, topics), &mut wait, is_full)
                .await?;
            self.waits.insert(writer.clone(), wait);
        }
        Ok(())
    }

    async fn advance_ungated(
        &mut self,
        log: &mut impl JobLog,
        topics: &BTreeMap<Str, LogTopic>,
    ) -> Result<(), LogError> {
        let topics = Vec::from_iter(topics.values().filter(|it| !self.is_gated(&it.name)));
        self.transactions.retain(|name| !self.gated.contains(name));
        let mut held = BTreeSet::new();
        for topic in &topics {
            let state = (&self.limits, self.is_settled(&topic.name));
            if self.transactions.holds(log, topic, state)
                || self.left_behind().contains(&topic.name)
            {
                held.insert(topic.name.clone());
            } else {
                self.follow(log.positions(), topic);
            }
        }
        let (topics, is_shared) = ((&topics[..], &held), self.has_checkpoints);
        let ends = self.transactions.next(log, topics, &self.limits, is_shared);
        for (place, end) in ends.await?.into_iter().flatten() {
            self.require(&place, end);
            self.unsettled.remove(&place.0);
        }
        Ok(())
    }

    /// Groups the topics by their writers.
    async fn find_writers<'a>(
        &mut self,
        log: &mut impl JobLog,
        topics: &'a BTreeMap<Str, LogTopic>,
    ) -> Result<BTreeMap<Str, Vec<&'a LogTopic>>, LogError> {
        // The announcement of a topic precedes its first records, but may not have arrived here.
        let is_new = |topic: &&LogTopic| {
            !self.plain.contains(&topic.name)
                && !self.gated.contains(&topic.name)
                && self.is_ahead(log.positions(), topic)
        };
        let new = Vec::from_iter(topics.values().filter(is_new).map(|it| it.name.clone()));
        if !new.is_empty() || !self.has_synced {
            log.sync_points().await?;
            self.plain.extend(new);
            self.has_synced = true;
        }
        let (points, mut writers) = (log.points(), BTreeMap::<_, Vec<_>>::new());
        let index = points.borrow();
        self.gated.clear();
        for topic in topics.values().filter(|_| !index.is_denied) {
            if let Some((writer, _)) = index.writer_of(topic) {
                writers.entry(writer.clone()).or_default().push(topic);
                self.gated.insert(topic.name.clone());
            }
        }
        Ok(writers)
    }

    /// Compaction has removed records for which later ones stand. Those were stable by then, so a cut is right again once it includes them.
    async fn allow_for_gaps(
        &mut self,
        log: &mut impl JobLog,
        topics: &BTreeMap<Str, LogTopic>,
    ) -> Result<(), LogError> {
        let is_new = |(place, gap): &(&TopicPartition, &i64)| {
            self.gated.contains(&place.0)
                && topics.contains_key(&place.0)
                && self.gaps.get(*place) != Some(gap)
        };
        let new = Vec::from_iter(log.gaps().iter().filter(is_new).map(|it| it.0.clone()));
        if !new.is_empty() {
            self.gaps.clone_from(log.gaps());
            for (place, end) in log.stable_ends(&new).await? {
                self.require(&place, end);
            }
        }
        Ok(())
    }

    fn is_ahead(&self, read: &PartitionOffsets, topic: &LogTopic) -> bool {
        topic
            .places()
            .any(|it| read.get(&it) > self.limits.get(&it))
    }

    /// Stops wherever the reader is.
    fn follow(&mut self, read: &PartitionOffsets, topic: &LogTopic) {
        for place in topic.places() {
            if let Some(next) = read.get(&place) {
                self.require(&place, *next);
            }
        }
        self.unsettled.remove(&topic.name);
    }

    async fn advance_one(
        &mut self,
        log: &mut impl JobLog,
        (writer, topics): (&Str, &[&LogTopic]),
        wait: &mut Wait,
        is_full: bool,
    ) -> Result<(), LogError> {
        let (now, first) = (log.now(), &topics[0].name);
        let mut choice = self.choose(log, (writer, topics), wait, is_full);
        let waited = wait.until(now);
        if let Choice::Uncovered { serial } = choice
            && (waited >= ms(POINT_WAIT) || wait.silent_at == Some(serial))
        {
            wait.foreign = foreign_ends(log, (writer, topics), serial).await?;
            wait.silent_at = wait.foreign.is_some().then_some(serial);
            choice = self.choose(log, (writer, topics), wait, is_full);
        }
        match choice {
            Choice::Cut {
                ends,
                accuracy,
                is_checkpoint,
            } => {
                self.is_at_checkpoint |= is_checkpoint;
                self.limits.extend(ends);
                for topic in topics {
                    self.unsettled.remove(&topic.name);
                }
                let is_ahead = topics.iter().any(|it| self.is_ahead(log.positions(), it));
                (wait.since, wait.foreign) = (is_ahead.then_some(now), None);
                wait.has_given_up = false;
                wait.doubt = (accuracy != Accuracy::Exact && topics.len() > 1).then(|| {
                    partial(first, format!("topic {first} and the others of {writer} may be from different moments, because a view holds back some input"))
                });
                return Ok(());
            }
            other => wait.note(other, writer, (now, waited)),
        }
        if wait.has_given_up && wait.since.is_some() {
            for topic in topics {
                self.follow(log.positions(), topic);
            }
            wait.since = None;
            wait.doubt = Some(partial(
                first,
                format!(
                    "it may have only a part of a transaction of topic {first}, because {writer} has published no commit point for it"
                ),
            ));
        }
        Ok(())
    }
}

/// The log ends, unless the writer has published since `serial`.
///
/// Records after the last point are somebody else's, or those of a commit whose point is missing. That commit is complete, because some of it
/// is visible. And the writer hasn't begun the next one, or it would have published.
async fn foreign_ends(
    log: &mut impl JobLog,
    (writer, topics): (&Str, &[&LogTopic]),
    serial: u64,
) -> Result<Option<PartitionOffsets>, LogError> {
    let names = Vec::from_iter(topics.iter().map(|it| it.name.clone()));
    let found = log.find_all(&names).await?;
    log.sync_points().await?;
    let is_silent = last_serial(&log.points().borrow(), writer, topics) == serial;
    let is_read = |(place, _): &(TopicPartition, i64)| log.positions().contains_key(place);
    Ok(is_silent.then(|| {
        found
            .values()
            .flat_map(LogTopic::ends)
            .filter(is_read)
            .collect()
    }))
}
