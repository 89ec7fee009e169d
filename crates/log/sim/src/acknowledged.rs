//! What the idempotent producer was told, by all leaders.

#[derive(Debug, Default)]
pub(crate) struct Acknowledged {
    /// The idempotent producer's first sequence without a response.
    pub(crate) sequence: i32,
    /// Its retries of batches that a log had already.
    pub(crate) duplicates: u64,
}
