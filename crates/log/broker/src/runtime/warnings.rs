//! Limits warnings that a peer can trigger at will. A few per second are logged, and the rest are counted.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use mainstem_stdx::lock;

use crate::limits::WARNINGS_PER_SECOND;

/// The warnings logged in the current second, and those left out since the last logged one.
#[derive(Debug, Default)]
struct Second {
    began: Option<Instant>,
    logged: u32,
    left_out: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Warnings(Mutex<Second>);

impl Warnings {
    /// Returns `None` if the warning must be left out, otherwise how many were left out before it.
    pub(crate) fn permit(&self, now: Instant) -> Option<u64> {
        let mut second = lock(&self.0);
        let is_over = second
            .began
            .is_none_or(|began| now.duration_since(began) >= Duration::from_secs(1));
        if is_over {
            (second.began, second.logged) = (Some(now), 0);
        }
        if second.logged >= WARNINGS_PER_SECOND {
            second.left_out += 1;
            return None;
        }
        second.logged += 1;
        Some(std::mem::take(&mut second.left_out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_warnings_is_logged_as_a_few_lines_and_a_count() {
        let (warnings, start) = (Warnings::default(), Instant::now());
        let log = |after_ms: u64, times: u32| {
            let now = start + Duration::from_millis(after_ms);
            let each = (0..times).filter_map(|_| warnings.permit(now));
            each.fold((0, 0), |(logged, left_out), more| {
                (logged + 1, left_out + more)
            })
        };
        assert_eq!(log(0, 1_000), (WARNINGS_PER_SECOND, 0));
        assert_eq!(log(999, 5), (0, 0));
        let left_out = 1_000 - u64::from(WARNINGS_PER_SECOND) + 5;
        assert_eq!(log(1_000, 1), (1, left_out));
        assert_eq!(log(5_000, 1), (1, 0));
    }
}
