//! The room that a worker has for the states of its views.

use std::cell::Cell;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use mainstem_dialect::memory;
use mainstem_jobs::StateSpace;
use mainstem_jobs::worker::Slots;
use serde::{Deserialize, Serialize};

use super::WorkerOptions;
use super::jobs::Run;
use crate::catalog::definitions::Catalog;
use crate::limits::{STATE_SWEEP, UNUSED_STATE_AGE};

/// Where states go that don't fit into memory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StateDisk {
    /// `None`: a view fails instead.
    #[serde(with = "super::paths")]
    pub directory: Option<PathBuf>,
    /// For all states together. `None`: what is free. 0 is like no directory.
    pub bytes: Option<u64>,
}

pub(super) struct States {
    pub(super) memory: u64,
    /// `None` without a disk.
    pub(super) space: Option<Arc<StateSpace>>,
    swept_at: Cell<Option<Instant>>,
}

impl States {
    pub(super) fn new(options: &WorkerOptions) -> Self {
        let memory = options.state_memory.unwrap_or_else(memory::for_states);
        let StateDisk { directory, bytes } = options.state_disk.clone();
        let directory = directory.filter(|_| bytes != Some(0));
        Self {
            memory,
            space: directory.map(|it| StateSpace::new(it, memory, bytes)),
            swept_at: Cell::new(None),
        }
    }

    /// Deletes the files of views that were dropped, or that have run elsewhere for long.
    pub(super) fn sweep(&self, slots: &Slots<String, Run>, catalog: &Catalog) {
        let is_due = self
            .swept_at
            .get()
            .is_none_or(|at| at.elapsed() >= STATE_SWEEP);
        if let Some(space) = &self.space
            && (is_due || !slots.ended().is_empty())
        {
            // After a start, the worker may not have got its jobs back yet.
            let is_first = self.swept_at.replace(Some(Instant::now())).is_none();
            space.sweep(|job, unused| {
                let has_left =
                    !is_first && unused >= UNUSED_STATE_AGE && !slots.contains(&job.to_owned());
                has_left || catalog.get(job).is_none()
            });
        }
    }
}
