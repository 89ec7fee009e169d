//! The end of a database's log that a view waits for. See [`mainstem_plugin::Source::mark_log_end`].

use std::time::Duration;

use tokio::time::Instant;

use super::limits::{HURRIED_POLL_TIMEOUT, HURRY_TIME, POLL_TIMEOUT};

pub struct LogMark<P> {
    pub end: P,
    taken_at: Instant,
}

impl<P> LogMark<P> {
    pub fn new(end: P) -> Self {
        let taken_at = Instant::now();
        Self { end, taken_at }
    }

    /// How long a poll waits for its first message.
    pub fn poll_timeout(last: Option<&Self>) -> Duration {
        match last.is_some_and(|it| it.taken_at.elapsed() < HURRY_TIME) {
            true => HURRIED_POLL_TIMEOUT,
            false => POLL_TIMEOUT,
        }
    }
}
