//! Decides whether a log should have a tail. It does no I/O.

use std::sync::Arc;

use super::places::{Applicant, Tails};
use crate::journal::LogId;
use crate::limits::TAIL_REST_TICKS;

#[derive(Debug)]
pub(crate) struct Heat {
    applicant: Applicant,
    /// The tick of the last append, and the bytes of that tick.
    latest: (u64, u64),
    busy_until: u64,
    rests_until: u64,
}

impl Heat {
    pub(crate) fn new(tails: Arc<Tails>, log: LogId) -> Self {
        Self {
            applicant: Applicant { tails, log },
            latest: (0, 0),
            busy_until: 0,
            rests_until: 0,
        }
    }

    pub(crate) fn note(&mut self, bytes: u64) {
        let tails = &self.applicant.tails;
        self.latest = match (tails.now(), self.latest) {
            (now, (tick, before)) if now == tick => (now, before + bytes),
            (now, _) => (now, bytes),
        };
        if self.latest.1 >= tails.options.busy_bytes {
            // The next tick may end before it has that many.
            self.busy_until = self.latest.0 + 2;
        }
    }

    /// An append that ends a tail may wait for the disk, so that must stay rare.
    pub(crate) fn rest(&mut self) {
        self.rests_until = self.applicant.tails.now() + TAIL_REST_TICKS;
    }

    /// `None` unless the log should have a tail.
    pub(crate) fn applicant(&self) -> Option<Applicant> {
        let is_busy = (self.rests_until..self.busy_until).contains(&self.applicant.tails.now());
        is_busy.then(|| self.applicant.clone())
    }
}
