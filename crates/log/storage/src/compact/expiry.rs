//! Decides which tombstones and markers may go, in a log that has other replicas.
//!
//! A replica that was away still has the records that they delete or abort. Without them it would show those records again. So they stay
//! until every replica has compacted past them: then no copy of such a record is left anywhere.

use crate::log::Log;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Expiry {
    /// Every other replica has compacted the log below this offset.
    below: i64,
    /// The others have also compacted as far as this replica had at this time. A commit marker becomes useless through later records,
    /// so its own offset proves too little.
    matched_ms: i64,
    /// The offset that they must reach next, and the time at which this replica had compacted up to it.
    awaited: Option<(i64, i64)>,
}

impl Expiry {
    /// Nobody is waited for.
    pub(crate) const ALONE: Self = Self {
        below: i64::MAX,
        matched_ms: i64::MAX,
        awaited: None,
    };

    /// `marked_ms` is the time of the pass that gave the batch its delete horizon.
    pub(super) fn allows(&self, last_offset: i64, marked_ms: i64) -> bool {
        last_offset < self.below && marked_ms <= self.matched_ms
    }
}

impl Log {
    /// Takes the lowest [`Self::compacted_to`] of the other replicas, or 0 if one is unknown. No pass may be running.
    pub fn on_others_compacted(&mut self, below: i64, now_ms: i64) {
        let expiry = &mut self.expiry;
        if *expiry == Expiry::ALONE {
            expiry.matched_ms = i64::MIN;
        }
        expiry.below = below;
        for (own, time_ms) in expiry
            .awaited
            .take()
            .into_iter()
            .chain([(self.compacted_to, now_ms)])
        {
            match below >= own && below > 0 {
                true => expiry.matched_ms = time_ms,
                false => _ = expiry.awaited.get_or_insert((own, time_ms)),
            }
        }
    }
}
