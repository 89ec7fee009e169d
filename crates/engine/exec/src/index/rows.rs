//! The rows of an index, and an undo log of their recent changes.
//!
//! An index applies records as they arrive, also in the middle of an epoch. A query gets the rows at its own ends from the undo log.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use mainstem_jobs::{JobState, PartitionOffsets, SmallBytes};
use mainstem_protocol::Str;
use mainstem_rows::schema::TopicSchema;
use mainstem_views::broken::RecordPlace;
use mainstem_views::newest::NewestVersions;

use crate::snapshot::{covers, raise};

/// What a record has replaced.
struct Undo {
    place: RecordPlace,
    before: Option<SmallBytes>,
}

pub(super) struct IndexRows {
    topic: Str,
    /// A value has the columns that aren't in the key.
    pub(super) newest: JobState,
    pub(super) versions: NewestVersions,
    /// By key, and then in the order of the changes.
    undos: BTreeMap<(SmallBytes, u64), Undo>,
    /// Their keys, oldest first.
    order: VecDeque<((SmallBytes, u64), Instant)>,
    changes: u64,
    undo_bytes: usize,
    /// The earliest ends whose rows are known.
    horizon: PartitionOffsets,
}

impl IndexRows {
    pub(super) fn new(table: &TopicSchema, horizon: PartitionOffsets) -> Self {
        Self {
            topic: Str::from(&table.topic),
            versions: NewestVersions::new(table),
            newest: JobState::default(),
            undos: BTreeMap::new(),
            order: VecDeque::new(),
            changes: 0,
            undo_bytes: 0,
            horizon,
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.newest.memory() + self.versions.memory() + self.undo_bytes
    }

    pub(super) fn set(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        (place, now): (RecordPlace, Instant),
    ) {
        if !self.is_before(place, &self.horizon) {
            let before = self.newest.get_before(key).map(SmallBytes::new);
            let (id, undo) = ((SmallBytes::new(key), self.changes), Undo { place, before });
            self.changes += 1;
            self.undo_bytes += size(key, &undo);
            self.order.push_back((id.clone(), now));
            self.undos.insert(id, undo);
        } else {
            self.forget_changes(key);
        }
        self.newest.load(key, value);
    }

    /// Refuses the ends before the last change of a key. Call it for a record of that key that the undo log doesn't get.
    pub(super) fn forget_changes(&mut self, key: &[u8]) {
        if self.undos.is_empty() {
            return;
        }
        let id = |change| (SmallBytes::new(key), change);
        for (_, Undo { place, .. }) in self.undos.range(id(0)..id(u64::MAX)) {
            let end = (self.horizon.entry((self.topic.clone(), place.partition))).or_default();
            *end = (*end).max(place.offset + 1);
        }
    }

    /// Deletes all rows.
    pub(super) fn clear(&mut self, origin: (RecordPlace, Instant)) {
        let keys = self.newest.scan_before(&[]).map(|it| SmallBytes::new(it.0));
        for key in Vec::from_iter(keys) {
            self.set(&key, None, origin);
        }
    }

    /// Drops the oldest entries of the undo log, until the rest is within both limits.
    pub(super) fn trim(&mut self, bytes: usize, age: Duration) {
        let now = Instant::now();
        while let Some((id, _)) =
            (self.order).pop_front_if(|(_, at)| self.undo_bytes > bytes || now - *at > age)
        {
            let undo = self.undos.remove(&id).expect("both have the same keys");
            self.undo_bytes -= size(&id.0, &undo);
            let place = (self.topic.clone(), undo.place.partition);
            let end = self.horizon.entry(place).or_default();
            *end = (*end).max(undo.place.offset + 1);
        }
        if self.order.is_empty() {
            self.order.shrink_to_fit();
        }
    }

    /// Refuses all ends before these.
    pub(super) fn forget_before(&mut self, ends: &PartitionOffsets) {
        raise(&mut self.horizon, ends);
    }

    /// True if the undo log reaches back to these ends.
    pub(super) fn has(&self, ends: &PartitionOffsets) -> bool {
        covers(ends, &self.horizon)
    }

    /// The value of a key at ends that it [has](Self::has).
    pub(super) fn get(&self, key: &[u8], ends: &PartitionOffsets) -> Option<&[u8]> {
        let id = |change| (SmallBytes::new(key), change);
        let undos = self.undos.range(id(0)..id(u64::MAX)).rev();
        let later = undos.take_while(|(_, it)| !self.is_before(it.place, ends));
        match later.last() {
            Some((_, undo)) => undo.before.as_deref(),
            None => self.newest.get_before(key),
        }
    }

    /// The keys that have changed after these ends.
    pub(super) fn changed<'a>(
        &'a self,
        ends: &'a PartitionOffsets,
    ) -> impl Iterator<Item = &'a [u8]> {
        let later = (self.undos.iter()).filter(|(_, it)| !self.is_before(it.place, ends));
        let mut last = None;
        later
            .map(|((key, _), _)| &**key)
            .filter(move |key| last.replace(*key) != Some(*key))
    }

    fn is_before(&self, place: RecordPlace, ends: &PartitionOffsets) -> bool {
        let end = ends.get(&(self.topic.clone(), place.partition));
        end.is_some_and(|end| place.offset < *end)
    }
}

/// About the memory of an entry. The nodes of the map are half full, and so may the queue be.
fn size(key: &[u8], undo: &Undo) -> usize {
    let fixed = 2 * size_of::<(SmallBytes, u64)>() + size_of::<(Undo, Instant)>();
    2 * (fixed + key.len()) + undo.before.as_deref().map_or(0, <[u8]>::len)
}
