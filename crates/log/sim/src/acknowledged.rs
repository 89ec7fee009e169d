//! What the clients were told, by all leaders.

use std::collections::BTreeSet;

use crate::coordinator::{Members, Queue};

#[derive(Debug, Default)]
pub(crate) struct Acknowledged {
    /// The idempotent producer's first sequence without a response.
    pub(crate) sequence: i32,
    /// Its retries of batches that a log had already.
    pub(crate) duplicates: u64,
    /// The producer ids and epochs of the transactional id.
    pub(crate) producers: BTreeSet<(i64, i16)>,
    pub(crate) members: Members,
    pub(crate) queue: Queue,
    /// The replies of coordinators.
    pub(crate) replies: i64,
}
