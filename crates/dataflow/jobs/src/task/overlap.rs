//! The records that a job takes before earlier ones, because their transactions overlap. Pure. See [`mainstem_client::cut`].
//!
//! Example: a cut ends at offset 5, and has 7 and 8 beyond that. The job reads up to 9, takes 7 and 8, and stores the position 5 with the
//! *taken* offsets 7 and 8. For the next cut it reads from 5 again, and skips them.
//!
//! A table skips nothing. Offset 5 may have the same key as 7, and the later offset must win.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use mainstem_client::cut::{OffsetRanges, PartitionRanges};
use mainstem_client::{Record, RecordList};
use mainstem_protocol::Str;

use crate::log::{PartitionOffsets, TopicPartition};

#[derive(Debug, Default)]
pub(crate) struct Overlap {
    /// The topics that skip nothing.
    pub(crate) tables: BTreeSet<Str>,
    /// What was taken before the present cut. Each partition that is known to have transactions has an entry.
    taken: PartitionRanges,
    /// For each partition with records beyond the cut: from the end of the cut to where the job has read.
    read: BTreeMap<TopicPartition, Range<i64>>,
    beyond: PartitionRanges,
}

impl Overlap {
    pub(crate) fn resume(&mut self, taken: PartitionRanges) {
        self.taken = taken;
    }

    /// Counts only these offsets as taken from the streams. The job reads the others again.
    pub(super) fn put_back(&mut self, taken: PartitionRanges) {
        self.taken = taken;
        let streams = self
            .read
            .iter_mut()
            .filter(|it| !self.tables.contains(&it.0.0));
        streams.for_each(|(_, read)| read.end = read.start);
    }

    pub(crate) fn has_transactions(&self) -> bool {
        !self.taken.is_empty()
    }

    /// Begins a cut. All records that were admitted are processed, and the job is at these positions.
    pub(super) fn aim(
        &mut self,
        positions: &PartitionOffsets,
        (ends, beyond): (&PartitionOffsets, &PartitionRanges),
    ) {
        self.taken = self.taken(|place| positions.get(place).copied().unwrap_or(0)..i64::MAX);
        self.taken.retain(|_, it| !it.is_empty());
        self.read.clear();
        for (place, ranges) in beyond {
            self.taken.entry(place.clone()).or_default();
            if !ranges.is_empty() {
                self.read.insert(place.clone(), ends[place]..ends[place]);
            }
        }
        self.beyond.clone_from(beyond);
    }

    /// Makes the job take all further records of a table's partition.
    pub(crate) fn take_all(&mut self, place: &TopicPartition) {
        self.read.remove(place);
    }

    /// Notes how far a partition was read, and returns the job's position there.
    pub(crate) fn position(&mut self, place: &TopicPartition, next: i64) -> i64 {
        self.read.get_mut(place).map_or(next, |read| {
            read.end = read.end.max(next);
            read.start.min(next)
        })
    }

    /// The taken offsets from the start of each partition's range on. The records from its end on aren't processed yet.
    pub(crate) fn taken(
        &self,
        range_of: impl Fn(&TopicPartition) -> Range<i64>,
    ) -> PartitionRanges {
        let taken = self.taken.iter().map(|(place, earlier)| {
            let Range { start, end } = range_of(place);
            let read = self.read.get(place);
            let new = read.map(|it| self.beyond[place].within(it.start..it.end.min(end)));
            let all = match self.tables.contains(&place.0) {
                true => OffsetRanges::default(),
                false => earlier.union(&new.unwrap_or_default()),
            };
            (place.clone(), all.within(start..i64::MAX))
        });
        taken.collect()
    }

    /// The offsets of a partition that the job takes now. `None`: all.
    fn admitted(&self, place: &TopicPartition) -> Option<OffsetRanges> {
        let (taken, read) = (self.taken.get(place)?, self.read.get(place));
        if taken.is_empty() && read.is_none() {
            return None;
        }
        let before = std::iter::once(0..read.map_or(i64::MAX, |it| it.start));
        let unread = read.map(|it| self.beyond[place].within(it.end..i64::MAX));
        let all = OffsetRanges::from_iter(before).union(&unread.unwrap_or_default());
        Some(all.without(taken))
    }

    fn admits_all(&self) -> bool {
        self.read.is_empty() && self.taken.values().all(OffsetRanges::is_empty)
    }

    /// Like [`Self::admit_all`].
    pub(crate) fn retain_admitted(&self, records: &mut Vec<Record>) {
        if self.admits_all() {
            return;
        }
        let known = self
            .taken
            .keys()
            .filter_map(|it| Some(((&*it.0, it.1), self.admitted(it)?)));
        let known = BTreeMap::from_iter(known);
        records.retain(|it| {
            (known.get(&(&*it.topic, it.partition))).is_none_or(|all| all.contains(it.offset))
        });
    }

    /// Those of the records that the job takes now.
    pub(crate) fn admit_all(&self, records: RecordList) -> RecordList {
        if self.admits_all() {
            return records;
        }
        let mut admitted = RecordList::default();
        for run in records.runs() {
            match self.admitted(run.place()) {
                Some(ranges) => ranges.iter().for_each(|it| admitted.push_offsets(run, it)),
                None => admitted.push_offsets(run, 0..i64::MAX),
            }
        }
        admitted
    }
}
