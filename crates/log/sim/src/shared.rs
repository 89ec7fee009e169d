//! What all nodes share.

use crate::history::History;
use crate::schedule::Schedule;

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) schedule: Schedule,
    pub(crate) history: History,
    /// True while clients write.
    pub(crate) has_load: bool,
    /// True while pauses are measured. Every leader then writes regularly, so that no pause is chance.
    pub(crate) is_steady: bool,
    pub(crate) snapshot_entries: u64,
    pub(crate) lag_ms_max: i64,
}
