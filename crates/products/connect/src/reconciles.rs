//! The comparisons that callers have started on this worker.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Instant;

use mainstem_jobs::reconcile::{Outcome, Request};
use mainstem_stdx::lock;

use crate::limits::RECONCILE_LEASE;

/// The comparisons of one worker, by their connectors and ids. An id can't be guessed, because an outcome has keys.
pub(crate) type Runs = Mutex<BTreeMap<(String, String), Arc<Run>>>;

pub(crate) struct Run {
    pub(crate) request: Request,
    pub(crate) outcome: OnceLock<Outcome>,
    pub(crate) asked_at: Mutex<Instant>,
}

impl Run {
    pub(crate) fn is_abandoned(&self) -> bool {
        lock(&self.asked_at).elapsed() > RECONCILE_LEASE
    }
}
