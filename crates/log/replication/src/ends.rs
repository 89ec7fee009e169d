//! Where a replica's own log ends, and how much of it is safe.

/// When a record is safe on one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Safety {
    Disk,
    /// At once, while fewer than `flush_messages` records are unsynced.
    PageCache {
        flush_messages: i64,
    },
}

/// The offsets of the local log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ends {
    pub log_start: i64,
    pub durable_end: i64,
    pub log_end: i64,
    pub safety: Safety,
}

impl Ends {
    /// The first offset that isn't safe.
    pub fn safe_end(&self) -> i64 {
        match self.safety {
            Safety::PageCache { flush_messages }
                if self.log_end - self.durable_end < flush_messages =>
            {
                self.log_end
            }
            Safety::PageCache { .. } | Safety::Disk => self.durable_end,
        }
    }
}

/// A leader epoch of a log, and the offset after its last record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    pub epoch: i32,
    pub end: i64,
}
