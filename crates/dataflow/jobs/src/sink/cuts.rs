//! Holds back the records after the limits of a [`Gate`], so that a database sink commits no part of a transaction.
//!
//! Usually the limits are within what was read. If the held records fill their memory first, the limits move ahead to the next commit point.
//! The sink then reads that range and writes it in parts. The log has all of it by then, so the sink doesn't wait for the source meanwhile.
//!
//! If a cut has [records beyond its ends](crate::task::overlap), the sink reads up to the last of them, and then returns to the ends.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::Record;
use mainstem_client::cut::{OffsetRanges, PartitionRanges};
use mainstem_problem::Problem;

use super::book::OffsetStore;
use super::extent::CommitRange;
use crate::limits::HELD_BYTES;
use crate::log::{JobLog, LogError, PartitionOffsets};
use crate::points::{Gate, reach_of};
use crate::task::inputs::Inputs;
use crate::task::intake::size;

pub(super) struct Cuts {
    gate: Gate,
    /// How far the sink reads for the present cut. That is the limits, unless records beyond them are still to be taken.
    reach: PartitionOffsets,
    /// Those of the present cut, and those that the target has.
    beyond: PartitionRanges,
    stored: PartitionRanges,
    /// True until the sink has returned to the limits.
    is_beyond: bool,
    /// The records after the limits, in the order of each partition.
    held: Vec<Record>,
    pub(super) held_bytes: usize,
    /// True if the records that were let through end at a cut.
    pub(super) is_whole: bool,
    /// True if a topic has transactions, or a writer that publishes points.
    pub(super) is_gated: bool,
    /// True if the next step may move the limits without a further record or point.
    pub(super) is_ready: bool,
    /// The [`crate::points::PointIndex::announcements`] that the inputs allow for.
    announcements: u64,
}

impl Cuts {
    pub(super) fn new(book: &mut impl OffsetStore, upserts: bool) -> Self {
        let (mut gate, mut stored) = (Gate::default(), PartitionRanges::new());
        for (place, next) in book.inputs().positions().clone() {
            gate.require(&place, next);
            let taken = book.extent(&place).and_then(|it| it.taken_at(next));
            stored.extend(taken.filter(|it| !it.is_empty()).map(|it| (place, it)));
        }
        let inputs = book.inputs();
        inputs.overlap.resume(stored.clone());
        if upserts {
            inputs.overlap.tables = inputs.topics().keys().cloned().collect();
        }
        Self {
            reach: gate.limits().clone(),
            gate,
            beyond: PartitionRanges::new(),
            stored,
            is_beyond: false,
            held: Vec::new(),
            held_bytes: 0,
            is_whole: true,
            is_gated: false,
            is_ready: false,
            announcements: 0,
        }
    }

    /// Takes the records of a step, and returns those that are before the limits now.
    pub(super) async fn pass(
        &mut self,
        log: &mut impl JobLog,
        inputs: &mut Inputs,
        mut records: Vec<Record>,
    ) -> Result<Vec<Record>, LogError> {
        let was_full = self.held_bytes >= HELD_BYTES;
        if self.has_reached(log) {
            // The cut at the end of a range gets its commit before the limits move ahead again.
            let goes_ahead = was_full && (self.is_whole || !self.is_settled(inputs));
            self.gate.advance(log, inputs.topics(), goes_ahead).await?;
            self.aim(inputs);
        }
        if !self.held.is_empty() {
            self.held.append(&mut records);
            records = std::mem::take(&mut self.held);
        }
        let ahead = log.positions().iter().filter_map(|(place, next)| {
            let limit = self.reach.get(place).filter(|limit| *limit < next)?;
            Some(((&*place.0, place.1), *limit))
        });
        let ahead = ahead.collect::<BTreeMap<_, _>>();
        if !ahead.is_empty() {
            let is_held = |it: &mut Record| {
                let limit = ahead.get(&(&*it.topic, it.partition));
                limit.is_some_and(|limit| it.offset >= *limit)
            };
            self.held.extend(records.extract_if(.., is_held));
        }
        inputs.overlap.retain_admitted(&mut records);
        if self.is_beyond && self.has_reached(log) {
            self.rewind(log, inputs);
        }
        self.held_bytes = self.held.iter().map(size).sum();
        let (is_full, has_reached) = (self.held_bytes >= HELD_BYTES, self.has_reached(log));
        self.is_whole = has_reached && self.is_settled(inputs);
        self.is_ready =
            has_reached && (self.gate.is_due() || (is_full && (!was_full || !records.is_empty())));
        let done =
            (log.positions().iter()).filter(|it| is_full && Some(it.1) >= self.reach.get(it.0));
        let paused = done
            .map(|(place, _)| place.clone())
            .collect::<BTreeSet<_>>();
        inputs.pause(log, paused);
        Ok(records)
    }

    /// Takes the gate's cut.
    fn aim(&mut self, inputs: &mut Inputs) {
        let (limits, beyond) = (self.gate.limits(), self.gate.beyond());
        if *beyond != self.beyond {
            inputs.aim_at_cut((limits, beyond));
            self.beyond.clone_from(beyond);
            self.is_beyond = beyond.values().any(|it| !it.is_empty());
        }
        self.reach = match self.is_beyond {
            true => reach_of(limits, beyond),
            false => limits.clone(),
        };
        self.is_gated =
            !beyond.is_empty() || inputs.topics().keys().any(|it| self.gate.is_gated(it));
    }

    /// Returns to the ends of the cut, because the next one needs the records that this one has left out.
    fn rewind(&mut self, log: &mut impl JobLog, inputs: &mut Inputs) {
        let mut positions = log.positions().clone();
        for (place, _) in self.beyond.iter().filter(|it| !it.1.is_empty()) {
            positions.insert(
                place.clone(),
                inputs.overlap.position(place, self.reach[place]),
            );
            self.held
                .retain(|it| (&it.topic, it.partition) != (&place.0, place.1));
        }
        log.assign(inputs.topics(), &positions);
        (self.reach, self.is_beyond) = (self.gate.limits().clone(), false);
    }

    /// Moves the positions back to the cut.
    pub(super) fn hold_back(&self, inputs: &mut Inputs) {
        if !self.held.is_empty() {
            inputs.hold_back(&self.held);
        }
        inputs.limit_to((self.gate.limits().iter()).filter(|it| !self.gate.is_gated(&it.0.0)));
    }

    /// Gives the book the taken offsets of the commit that begins. True if the target must store its positions even without rows.
    pub(super) fn note_commit(
        &mut self,
        book: &mut impl OffsetStore,
        from: &PartitionOffsets,
    ) -> bool {
        if self.stored.is_empty() && self.beyond.values().all(OffsetRanges::is_empty) {
            return false;
        }
        let next = book.inputs().positions().clone();
        let mut taken = book.inputs().overlap.taken(|place| next[place]..i64::MAX);
        taken.retain(|_, it| !it.is_empty());
        for (place, after) in taken.iter().filter(|it| next[it.0] > from[it.0]) {
            let extent = CommitRange {
                from: from[place],
                next: next[place],
                stamp: None,
                taken_before: self.stored.get(place).cloned().unwrap_or_default(),
                taken_after: after.clone(),
            };
            book.set_extent(place, extent);
        }
        std::mem::replace(&mut self.stored, taken) != self.stored
    }

    /// True if a writer has named a topic or a partition since the last call. The cut may have records there.
    pub(super) fn take_announcement(&mut self, log: &impl JobLog) -> bool {
        let now = log.points().borrow().announcements;
        self.is_gated && std::mem::replace(&mut self.announcements, now) != now
    }

    /// True if the sink has more to do, even if no record arrives.
    pub(super) fn is_waiting(&self) -> bool {
        self.gate.is_waiting() || !self.is_whole || !self.held.is_empty()
    }

    pub(super) fn doubt(&self) -> Option<&Problem> {
        self.gate.doubt()
    }

    fn has_reached(&self, log: &impl JobLog) -> bool {
        let mut read = log.positions().iter();
        read.all(|(place, next)| Some(next) >= self.reach.get(place))
    }

    fn is_settled(&self, inputs: &Inputs) -> bool {
        inputs.topics().keys().all(|it| self.gate.is_settled(it))
    }
}
