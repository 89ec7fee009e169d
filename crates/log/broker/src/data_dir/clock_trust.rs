//! Decides whether the wall clock may be used to remove records.
//!
//! By a clock that is ahead, records, tombstones and producers look older than they are. The other nodes need seconds to find a wrong clock, so the node
//! also watches its own for jumps.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use mainstem_metadata::MetadataImage;
use mainstem_metadata::health::Ailment;
use mainstem_stdx::lock;

use crate::limits::{CLOCK_JUMP, CLOCK_JUMP_DOUBT};
use crate::runtime::clock::now_ms;

/// One for the process, like the clock.
static JUMPS: Mutex<Jumps> = Mutex::new(Jumps::NONE);

/// Call it after reading the time that it should vouch for.
pub(super) fn trusts_clock(image: &MetadataImage, node_id: i32) -> bool {
    let is_steady = lock(&JUMPS).is_steady(Instant::now(), now_ms());
    is_steady && image.ailment(node_id) != Some(Ailment::WrongClock)
}

struct Jumps {
    /// The monotonic clock and the wall clock at the last look.
    seen: Option<(Instant, i64)>,
    jumped_at: Option<Instant>,
}

impl Jumps {
    const NONE: Self = Self {
        seen: None,
        jumped_at: None,
    };

    /// False for a while after the wall clock has jumped ahead.
    fn is_steady(&mut self, now: Instant, wall_ms: i64) -> bool {
        if let Some((then, then_ms)) = self.seen.replace((now, wall_ms)) {
            let passed_ms = u64::try_from(wall_ms.saturating_sub(then_ms)).unwrap_or(0);
            if Duration::from_millis(passed_ms) > now - then + CLOCK_JUMP {
                self.jumped_at = Some(now);
            }
        }
        self.jumped_at.is_none_or(|at| now - at >= CLOCK_JUMP_DOUBT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jump_ahead_is_doubted_for_a_while() {
        let (start, mut jumps) = (Instant::now(), Jumps::NONE);
        for (second, wall_second, is_steady) in [
            (0, 1_000, true),
            (900, 1_900, true),
            (901, 1_931, true),
            (902, 9_000, false),
            (931, 9_029, false),
            (932, 9_030, true),
            (933, 1_933, true),
        ] {
            let now = start + Duration::from_secs(second);
            let found = jumps.is_steady(now, wall_second * 1_000);
            assert_eq!(found, is_steady, "after {second} s");
        }
    }
}
