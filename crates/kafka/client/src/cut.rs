//! Cuts that split no transaction. See `docs/adr/0088-cuts-between-transactions.md`.
//!
//! The last stable offsets are no such cut: a transaction's markers arrive one by one, and an open transaction hides the committed ones after it.
//! With producers that always overlap, no offsets are. So a cut is an end for each partition, and the committed records *beyond* that end.
//!
//! Example: `A` has committed, and `B` is open. Partition 0 has `A A`, and partition 1 has `B A`. The cut ends at 2 and 0, and has offset 1 of
//! partition 1 beyond its end.
//!
//! A coordinator gives all markers of a transaction one timestamp, which tells its parts from those of the producer's other transactions.
//! Only the tails of the partitions are read:
//! 1. A transaction with a record before a last stable offset is decided, so it has no record after the high watermarks that are taken next.
//! 2. The cut has all transactions that are committed before those. If one lacks a marker, its coordinator says so, and the search waits.
//! 3. Some of them were decided only meanwhile, and may have later records. So the tails are read once more.
//!
//! Invariant: a later cut has all records of an earlier one.

mod ranges;
mod source;
mod tail;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mainstem_protocol::Str;

use crate::consumer::Place;
use crate::limits::CUT_PAUSES;
pub use ranges::OffsetRanges;
pub use source::ClusterTails;
use tail::{CommitId, Tail};
pub use tail::{MarkerKind, TransactionalBatch};

type Offsets = BTreeMap<Place, i64>;

/// Some offsets of some partitions.
pub type PartitionRanges = BTreeMap<Place, OffsetRanges>;

/// A set of records that has all or none of each transaction's records in its partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransactionCut {
    /// It has all committed records before these offsets. No transaction is open there.
    pub ends: Offsets,
    /// It also has these. They can be after the last stable offset. No entry is empty.
    pub beyond: PartitionRanges,
}

impl TransactionCut {
    /// `None` if it lacks the partition.
    fn has(&self, place: &Place, offset: i64) -> Option<bool> {
        let is_beyond = || self.beyond.get(place).is_some_and(|it| it.contains(offset));
        Some(offset < *self.ends.get(place)? || is_beyond())
    }
}

/// Whether the cuts that several readers have chosen have the same transactions. See [`CutFinder::complete`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CutAgreement {
    /// The cut of all partitions.
    Whole(TransactionCut),
    /// Some partitions lack their part of a transaction. The next choice should reach these ends there.
    Split(Offsets),
}

/// The topics that have no cut now. Example: a partition takes no records, and so lacks the marker of a committed transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UncutTopics(pub BTreeSet<Str>);

/// What the search for a cut reads.
pub trait TailSource {
    /// Why a request has failed.
    type Error;

    /// The high watermarks.
    fn log_ends(&mut self, places: &[Place]) -> impl Future<Output = Result<Offsets, Self::Error>>;

    /// The next batches of transactions from an offset on, and the offset to continue at.
    fn read_tail(
        &mut self,
        place: &Place,
        offset: i64,
    ) -> impl Future<Output = Result<(Vec<TransactionalBatch>, i64), Self::Error>>;

    /// Those of the producers whose transaction is committed, but may lack markers.
    fn committing(
        &mut self,
        producers: &BTreeSet<i64>,
    ) -> impl Future<Output = Result<BTreeSet<i64>, Self::Error>>;

    /// Waits.
    fn pause(&mut self, time: Duration) -> impl Future<Output = ()>;
}

/// Finds cuts. It keeps the tails, so that it reads a long open transaction only once.
#[derive(Debug, Default)]
pub struct CutFinder {
    tails: BTreeMap<Place, Tail>,
    /// The transactions in the tails that the last cut has.
    included: BTreeSet<CommitId>,
    takes_plain_records: bool,
}

impl CutFinder {
    /// Its cuts also have the records without a transaction that follow an open one. That is for a reader that doesn't wait until they are stable.
    pub fn with_plain_records() -> Self {
        Self {
            takes_plain_records: true,
            ..Self::default()
        }
    }

    /// A cut that includes the last stable offsets that the caller has taken. It waits about `patience` for markers.
    pub async fn find<S: TailSource>(
        &mut self,
        source: &mut S,
        stable: &Offsets,
        patience: Duration,
    ) -> Result<Result<TransactionCut, UncutTopics>, S::Error> {
        self.tails.retain(|place, _| stable.contains_key(place));
        for (place, offset) in stable {
            self.tails
                .entry(place.clone())
                .or_default()
                .begin_at(*offset);
        }
        let first = self.read_on(source).await?;
        if let Err(missing) = self.settle(source, (&first, &|_| true), patience).await? {
            return Ok(Err(missing));
        }
        let all = self.tails.iter();
        let included = BTreeSet::from_iter(all.flat_map(|(at, it)| it.committed_before(first[at])));
        if !included.is_empty() {
            // A transaction that is decided after the next look must have another timestamp.
            source.pause(CUT_PAUSES[0]).await;
            let second = self.read_on(source).await?;
            let producers = BTreeSet::from_iter(included.iter().map(|it| it.0));
            let matters = |producer| producers.contains(&producer);
            if let Err(missing) = self.settle(source, (&second, &matters), patience).await? {
                return Ok(Err(missing));
            }
        }
        self.included = included;
        Ok(Ok(self.cut(stable)))
    }

    /// Completes cuts that others have chosen for some partitions, after a call of [`Self::find`] with the same `stable`. They must include that cut.
    pub async fn complete<S: TailSource>(
        &mut self,
        source: &mut S,
        (stable, chosen): (&Offsets, &TransactionCut),
        patience: Duration,
    ) -> Result<Result<CutAgreement, UncutTopics>, S::Error> {
        // These may have records before the tails, which all cuts have.
        let required = self.included.clone();
        if let Err(uncut) = self.find(source, stable, patience).await? {
            return Ok(Err(uncut));
        }
        let (mut taken, mut left_out) = (required.clone(), Vec::new());
        for (place, tail) in &self.tails {
            for (id, offset) in tail.committed_batches() {
                match chosen.has(place, offset) {
                    Some(true) => drop(taken.insert(id)),
                    Some(false) => left_out.push((id, place)),
                    None => {}
                }
            }
        }
        let mut least = Offsets::new();
        for (id, place) in left_out {
            self.included.remove(&id);
            least.extend(
                taken
                    .contains(&id)
                    .then(|| (place.clone(), chosen.ends[place] + 1)),
            );
        }
        let agreement = match least.is_empty() {
            true => CutAgreement::Whole(self.cut(stable)),
            false => CutAgreement::Split(least),
        };
        self.included = required;
        Ok(Ok(agreement))
    }

    fn cut(&self, stable: &Offsets) -> TransactionCut {
        let mut cut = TransactionCut::default();
        for (place, tail) in &self.tails {
            let (end, mut beyond) = tail.cut(stable[place], &self.included);
            if self.takes_plain_records {
                beyond = beyond.union(&tail.plain_from(end));
            }
            cut.ends.insert(place.clone(), end);
            if !beyond.is_empty() {
                cut.beyond.insert(place.clone(), beyond);
            }
        }
        cut
    }

    /// Reads the tails to their high watermarks, and returns those.
    async fn read_on<S: TailSource>(&mut self, source: &mut S) -> Result<Offsets, S::Error> {
        let places = Vec::from_iter(self.tails.keys().cloned());
        let mut ends = source.log_ends(&places).await?;
        for (place, tail) in &mut self.tails {
            let end = *ends.entry(place.clone()).or_insert(tail.next);
            while tail.next < end {
                let (batches, next) = source.read_tail(place, tail.next).await?;
                batches.into_iter().for_each(|it| tail.push(it));
                tail.next = next;
            }
        }
        Ok(ends)
    }

    /// Reads on until the transactions that have begun before `ends` have their markers, unless they weren't committed at the call.
    async fn settle<S: TailSource>(
        &mut self,
        source: &mut S,
        (ends, matters): (&Offsets, &(dyn Fn(i64) -> bool + Sync)),
        patience: Duration,
    ) -> Result<Result<(), UncutTopics>, S::Error> {
        let mut awaited =
            BTreeSet::from_iter(self.open(ends).map(|it| it.1).filter(|it| matters(*it)));
        if awaited.is_empty() {
            return Ok(Ok(()));
        }
        let (mut waited, mut pause) = (Duration::ZERO, CUT_PAUSES[0]);
        loop {
            // A producer that isn't listed has all markers of its earlier transactions before the next high watermarks.
            let committing = source.committing(&awaited).await?;
            self.read_on(source).await?;
            let open = Vec::from_iter(self.open(ends).filter(|it| committing.contains(&it.1)));
            if open.is_empty() {
                return Ok(Ok(()));
            } else if waited >= patience {
                return Ok(Err(UncutTopics(
                    open.iter().map(|it| it.0.clone()).collect(),
                )));
            }
            awaited = open.iter().map(|it| it.1).collect();
            source.pause(pause).await;
            (waited, pause) = (waited + pause, CUT_PAUSES[1].min(2 * pause));
        }
    }

    /// The topics and producers of the open transactions that have begun before these offsets.
    fn open(&self, ends: &Offsets) -> impl Iterator<Item = (&Str, i64)> {
        self.tails.iter().flat_map(|(place, tail)| {
            let producers = tail.open_before(ends[place]);
            producers.map(|producer| (&place.0, producer))
        })
    }
}
