//! The figures of a task, and who may see them.

use mainstem_access::{Operation, Permissions};

use crate::ownership::Audience;

/// Counters start at zero with the task.
#[derive(Clone, Debug)]
pub struct TaskMetrics {
    pub connector: String,
    pub task: usize,
    /// False while it is paused, has failed, or retries.
    pub is_up: bool,
    pub read: u64,
    pub written: u64,
    pub bad_records: u64,
    /// Records that a sink left out without a dead letter.
    pub dropped: u64,
    /// Records that a sink hasn't stored yet.
    pub lag: u64,
    /// The time of the last commit, in milliseconds since 1970.
    pub committed_at: Option<i64>,
    /// See [`mainstem_plugin::Source::snapshot_progress`].
    pub snapshot: Option<String>,
    /// True once this start of a source has committed, even nothing.
    pub has_committed: bool,
    /// The warning of that commit.
    pub warning: Option<mainstem_problem::Problem>,
    /// The configuration that it has acted on.
    pub(crate) position: i64,
    pub(crate) audience: Audience,
}

impl TaskMetrics {
    pub(crate) fn is_visible(&self, rights: &Permissions) -> bool {
        self.audience.includes(rights, Operation::Describe)
    }
}
