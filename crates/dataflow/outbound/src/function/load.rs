//! How many rows a service gets at a time. No I/O.
//!
//! Many services finish a request whose client has left. So if the queue is longer than the timeout, repeating the same requests keeps it that
//! long, and no answer ever arrives. A timeout therefore halves the rows in flight, and fast responses double them again.
//!
//! Example: a service needs 3 s for a batch, one at a time. Of 16 requests, the last waits 48 s and times out at 30 s. Of 8, it waits 24 s.

use std::time::Duration;

use crate::limits::{ROUND_REQUESTS, TIMEOUT_HEADROOM};

#[derive(Clone, Copy)]
pub(super) struct Load {
    batch_max: usize,
    rows_max: usize,
    /// The rows in flight. Below `batch_max`, they are one smaller batch.
    rows: usize,
    /// The requests of each connection in a round. It starts at one, so that the first answers of a slow service are committed early.
    round_requests: usize,
}

impl Load {
    pub(super) fn new(batch_max: usize, in_flight_max: usize) -> Self {
        let rows = batch_max * in_flight_max;
        Self {
            batch_max,
            rows_max: rows,
            rows,
            round_requests: 1,
        }
    }

    pub(super) fn batch(self) -> usize {
        self.rows.min(self.batch_max)
    }

    pub(super) fn in_flight(self) -> usize {
        self.rows / self.batch()
    }

    /// The rows to send before the load changes.
    pub(super) fn round(self) -> usize {
        self.batch() * self.in_flight() * self.round_requests
    }

    pub(super) fn after_timeout(self) -> Self {
        Self {
            rows: self.rows.div_ceil(2),
            round_requests: 1,
            ..self
        }
    }

    /// `slowest` is the longest wait for a response in a round that has succeeded.
    pub(super) fn after_round(mut self, slowest: Duration, timeout: Duration) -> Self {
        if slowest < timeout / TIMEOUT_HEADROOM {
            self.rows = self.rows_max.min(2 * self.rows);
        }
        self.round_requests = ROUND_REQUESTS.min(2 * self.round_requests);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_halve_the_load_and_fast_rounds_restore_it() {
        let mut load = Load::new(2, 2);
        // The slowest response of a round, or `None` for a timeout. Then the batch, the requests in flight, and the round.
        for (slowest, wanted) in [
            (None, [2, 1, 2]),
            (None, [1, 1, 1]),
            (None, [1, 1, 1]),
            (Some(10), [1, 1, 2]),
            (Some(1), [2, 1, 8]),
            (Some(1), [2, 2, 32]),
            (Some(1), [2, 2, 32]),
            (None, [2, 1, 2]),
        ] {
            load = match slowest.map(Duration::from_secs) {
                Some(slowest) => load.after_round(slowest, Duration::from_secs(30)),
                None => load.after_timeout(),
            };
            assert_eq!([load.batch(), load.in_flight(), load.round()], wanted);
        }
    }
}
