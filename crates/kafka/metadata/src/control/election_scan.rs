//! The elections that no request starts: for partitions without a leader or with an ailing one, and for preferred leaders that are in sync again.
//!
//! A scan reads every partition, so it runs only if it could find something new.

use std::collections::BTreeMap;

use mainstem_protocol::Uuid;
use mainstem_protocol::messages::MetadataRecord;

use super::partition_change::{Candidates, change_partitions};
use crate::MetadataImage;
use crate::limits::{
    FLAP_DOUBLINGS_MAX, PREFERRED_ELECTIONS_PER_SCAN_MAX, TICKS_BETWEEN_SCANS_MIN,
};

#[derive(Debug)]
pub(super) struct ElectionScan {
    /// `None` if leaders never return by themselves.
    before_preferred: Option<u64>,
    /// For each broker that has lost its leaderships through a fault: how often its wait has doubled, and the tick of the last fault.
    flaps: BTreeMap<i32, (u32, u64)>,
    /// Ticks since this controller became active.
    now: u64,
    last_scan: u64,
    /// The image's offset at the last scan. `None` forces the next one.
    scanned_offset: Option<i64>,
    /// The tick at which each partition returns to its preferred leader.
    due: BTreeMap<(Uuid, i32), u64>,
    first_due: Option<u64>,
}

impl ElectionScan {
    pub(super) fn new(before_preferred: Option<u32>) -> Self {
        Self {
            before_preferred: before_preferred.map(u64::from),
            flaps: BTreeMap::new(),
            now: 0,
            last_scan: 0,
            scanned_offset: None,
            due: BTreeMap::new(),
            first_due: None,
        }
    }

    /// A broker has connected, or an election waits. The image shows neither.
    pub(super) fn on_new_candidate(&mut self) {
        self.scanned_offset = None;
    }

    /// Doubles the time that the broker waits for its leaderships, if its last fault is more recent than twice the longest wait.
    pub(super) fn on_fault(&mut self, broker: i32) {
        let doublings = self.flaps.get(&broker).map_or(0, |(before, _)| before + 1);
        (self.flaps).insert(broker, (doublings.min(FLAP_DOUBLINGS_MAX), self.now));
    }

    /// Counts one tick. Returns true if a scan is due.
    pub(super) fn tick(&mut self, image: &MetadataImage) -> bool {
        self.now += 1;
        let memory = self.before_preferred.unwrap_or(0) << (FLAP_DOUBLINGS_MAX + 1);
        self.flaps.retain(|_, (_, last)| self.now - *last < memory);
        let has_work = self.scanned_offset != Some(image.at.offset)
            || self.first_due.is_some_and(|due| due <= self.now);
        has_work && self.now - self.last_scan >= TICKS_BETWEEN_SCANS_MIN
    }

    /// Elects only connected brokers. Otherwise a new controller would undo the half-finished fencing of a dead one.
    pub(super) fn run(
        &mut self,
        image: &MetadataImage,
        mut candidates: Candidates,
        is_lagging: &dyn Fn(i32) -> bool,
    ) -> Vec<MetadataRecord> {
        candidates.active = &candidates.active & &candidates.connected;
        let earlier = std::mem::take(&mut self.due);
        let mut moved = 0;
        let records = change_partitions(image, |change| {
            change.elect(&candidates);
            change.finish_move(&candidates);
            change.relieve(&candidates);
            let Some((first, wait)) = change.preferred(&candidates).zip(self.before_preferred)
            else {
                return;
            };
            let doublings = self
                .flaps
                .get(&first)
                .map_or(0, |(doublings, _)| *doublings);
            let due = earlier.get(&change.id()).copied();
            let due = due.unwrap_or(self.now + (wait << doublings));
            if due <= self.now && !is_lagging(first) && moved < PREFERRED_ELECTIONS_PER_SCAN_MAX {
                change.elect_preferred(&candidates);
                moved += 1;
            } else {
                self.due.insert(change.id(), due);
            }
        });
        self.first_due = self.due.values().copied().min();
        self.last_scan = self.now;
        self.scanned_offset = Some(image.at.offset);
        records
    }
}
