//! Holds back the records after the limits of a [`Gate`], so that a database sink commits no part of a transaction.
//!
//! Usually the limits are within what was read. If the held records fill their memory first, the limits move ahead to the next commit point.
//! The sink then reads that range and writes it in parts. The log has all of it by then, so the sink doesn't wait for the source meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::Record;
use mainstem_problem::Problem;

use crate::limits::HELD_BYTES;
use crate::log::{JobLog, LogError};
use crate::points::Gate;
use crate::task::inputs::Inputs;
use crate::task::intake::size;

pub(super) struct Cuts {
    gate: Gate,
    /// The records after the limits, in the order of each partition.
    pub(super) held: Vec<Record>,
    pub(super) held_bytes: usize,
    /// True if the records that were let through end at a cut.
    pub(super) is_whole: bool,
    /// True if a topic has a writer that publishes points.
    pub(super) is_gated: bool,
    /// True if the next step may move the limits without a further record or point.
    pub(super) is_ready: bool,
    /// The [`crate::points::PointIndex::announcements`] that the inputs allow for.
    announcements: u64,
}

impl Cuts {
    pub(super) fn new(inputs: &Inputs) -> Self {
        let mut gate = Gate::default();
        for (place, next) in inputs.positions() {
            gate.require(place, *next);
        }
        Self {
            gate,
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
            self.is_gated = inputs.topics().keys().any(|it| self.gate.is_gated(it));
        }
        if !self.held.is_empty() {
            self.held.append(&mut records);
            records = std::mem::take(&mut self.held);
        }
        let (limits, read) = (self.gate.limits(), log.positions());
        let ahead = read.iter().filter_map(|(place, next)| {
            let limit = limits.get(place).filter(|limit| *limit < next)?;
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
        self.held_bytes = self.held.iter().map(size).sum();
        let (is_full, has_reached) = (self.held_bytes >= HELD_BYTES, self.has_reached(log));
        self.is_whole = has_reached && self.is_settled(inputs);
        self.is_ready = is_full && has_reached && (!was_full || !records.is_empty());
        let done = read
            .iter()
            .filter(|it| is_full && Some(it.1) >= limits.get(it.0));
        let paused = done
            .map(|(place, _)| place.clone())
            .collect::<BTreeSet<_>>();
        inputs.pause(log, paused);
        Ok(records)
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
        read.all(|(place, next)| Some(next) >= self.gate.limits().get(place))
    }

    fn is_settled(&self, inputs: &Inputs) -> bool {
        inputs.topics().keys().all(|it| self.gate.is_settled(it))
    }
}
