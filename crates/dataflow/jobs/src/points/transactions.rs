//! Chooses where a continuous reader stops in topics without commit points. See `docs/adr/0088-cuts-between-transactions.md`.
//!
//! It follows the reader until that has passed a batch of a transaction. Then it asks the log for a [`TransactionCut`] of all such topics.
//!
//! Invariants:
//! - A cut is taken only once its records are stable, so that no reader waits in the middle of it.
//! - A partition with records beyond its end has a higher end than in the last cut. So a position alone tells which records were taken after it.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::cut::{OffsetRanges, PartitionRanges, TransactionCut, UncutTopics};
use mainstem_protocol::Str;

use crate::clock::ms;
use crate::limits::{LOOK, TRANSACTION_WAIT};
use crate::log::{JobLog, LogError, LogTopic, PartitionOffsets, TopicPartition};

#[derive(Debug, Default)]
pub(super) struct TransactionGate {
    /// Those of the present cut. Each partition that is known to have transactions has an entry.
    pub(super) beyond: PartitionRanges,
    /// The topics that the present cut lacks. They stay at an earlier one.
    pub(super) left_behind: BTreeSet<Str>,
    /// True if a reader may have a part of a transaction that no batch of this claim shows.
    pub(super) is_required: bool,
    /// True if the next call can move on without further records.
    pub(super) is_due: bool,
    /// True while a topic waits for a cut.
    pub(super) is_waiting: bool,
    /// The next cut, and when it was found.
    pending: Option<(TransactionCut, i64)>,
    /// The offsets that the reader must reach before the limits move again.
    unreached: PartitionOffsets,
    /// The topics that cuts leave out for now, and when to try them again.
    blocked: BTreeMap<Str, i64>,
}

/// The offset after the last record of each partition of a cut.
pub(crate) fn reach_of(ends: &PartitionOffsets, beyond: &PartitionRanges) -> PartitionOffsets {
    let mut reach = ends.clone();
    let spans = beyond.iter().filter(|it| ends.contains_key(it.0));
    reach.extend(spans.filter_map(|(place, it)| Some((place.clone(), it.span()?.end))));
    reach
}

impl TransactionGate {
    /// True if the reader can't simply stop where it is in this topic.
    pub(super) fn holds(
        &self,
        log: &impl JobLog,
        topic: &LogTopic,
        (limits, is_settled): (&PartitionOffsets, bool),
    ) -> bool {
        let is_inside = |place: TopicPartition| {
            let passed = log.transactional_ends().get(&place);
            passed.is_some_and(|end| !is_settled || Some(end) > limits.get(&place))
                || self.beyond.get(&place).is_some_and(|it| !it.is_empty())
        };
        self.is_required || topic.places().any(is_inside)
    }

    /// The ends of the next cut, once the reader can take it. `held` are those of the topics that need one.
    ///
    /// With `is_shared`, a long transaction holds back only the topics in which it is open.
    pub(super) async fn next(
        &mut self,
        log: &mut impl JobLog,
        (topics, held): (&[&LogTopic], &BTreeSet<Str>),
        limits: &PartitionOffsets,
        is_shared: bool,
    ) -> Result<Option<PartitionOffsets>, LogError> {
        (self.is_waiting, self.is_due) = (!held.is_empty(), false);
        if !self.unreached.is_empty() {
            // Under constant writes, a reader would never be at its limits if they moved as soon as it gets there.
            let read = log.positions();
            self.unreached
                .retain(|place, end| read.get(place).is_some_and(|next| next < end));
            self.is_due = self.is_waiting && self.unreached.is_empty();
            return Ok(None);
        }
        let now = log.now();
        self.blocked
            .retain(|_, since| (now - *since).abs() < ms(LOOK));
        if held.iter().all(|it| self.blocked.contains_key(it)) {
            self.pending = None;
            return Ok(None);
        }
        let free = topics
            .iter()
            .filter(|it| !self.blocked.contains_key(&it.name));
        let places = Vec::from_iter(free.flat_map(|it| it.places()));
        let fits = |(cut, _): &(TransactionCut, i64)| cut.ends.keys().eq(&places);
        let (cut, found_at) = match self.pending.take().filter(fits) {
            Some(pending) => pending,
            None => match log.cut(&places).await? {
                Ok(cut) => (cut, now),
                Err(UncutTopics(missing)) => return Ok(self.block(missing, now, is_shared)),
            },
        };
        let reach = reach_of(&cut.ends, &cut.beyond);
        let unstable = unstable_topics(log, &cut, &reach).await?;
        if !unstable.is_empty() {
            if is_shared && (now - found_at).abs() >= ms(TRANSACTION_WAIT) {
                return Ok(self.block(unstable, now, true));
            }
            self.pending = Some((cut, found_at));
            return Ok(None);
        }
        if cut
            .beyond
            .keys()
            .any(|it| cut.ends.get(it) <= limits.get(it))
        {
            // The transaction at that end is over by now, so the next cut ends later.
            self.is_due = true;
            return Ok(None);
        }
        Ok(Some(self.take(log, topics, cut, reach)))
    }

    fn block(
        &mut self,
        topics: BTreeSet<Str>,
        now: i64,
        is_shared: bool,
    ) -> Option<PartitionOffsets> {
        if is_shared {
            self.blocked.extend(topics.into_iter().map(|it| (it, now)));
            self.is_due = true;
        }
        None
    }

    fn take(
        &mut self,
        log: &impl JobLog,
        topics: &[&LogTopic],
        cut: TransactionCut,
        mut reach: PartitionOffsets,
    ) -> PartitionOffsets {
        let is_cut = |place: &TopicPartition| cut.ends.contains_key(place);
        self.beyond.retain(|place, _| !is_cut(place));
        let known = log.transactional_ends().keys().filter(|it| is_cut(it));
        self.beyond
            .extend(known.map(|it| (it.clone(), OffsetRanges::default())));
        self.beyond.extend(cut.beyond);
        let names = topics.iter().map(|it| it.name.clone());
        self.left_behind = names.filter(|it| self.blocked.contains_key(it)).collect();
        self.is_required &= !self.left_behind.is_empty();
        reach.retain(|place, end| log.positions().get(place) < Some(end));
        self.unreached = reach;
        cut.ends
    }

    /// Drops what it has about the other topics.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&Str) -> bool) {
        self.beyond.retain(|place, _| is_kept(&place.0));
        self.left_behind.retain(is_kept);
    }
}

/// The topics in which an open transaction precedes records of the cut.
async fn unstable_topics(
    log: &mut impl JobLog,
    cut: &TransactionCut,
    reach: &PartitionOffsets,
) -> Result<BTreeSet<Str>, LogError> {
    let unread = (cut.beyond.keys()).filter(|it| log.positions().get(*it) < reach.get(*it));
    let unread = Vec::from_iter(unread.cloned());
    if unread.is_empty() {
        return Ok(BTreeSet::new());
    }
    let stable = log.stable_ends(&unread).await?;
    let unstable = unread
        .into_iter()
        .filter(|it| stable.get(it) < reach.get(it));
    Ok(unstable.map(|it| it.0).collect())
}
