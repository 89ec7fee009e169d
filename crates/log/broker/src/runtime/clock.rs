//! Reads the system's clock and random numbers. Nothing else in this crate reads the wall clock.

use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Milliseconds since 1970.
pub(crate) fn now_ms() -> i64 {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// Milliseconds since the first call. Setting the system's clock doesn't change them.
pub(crate) fn uptime_ms() -> i64 {
    static FIRST: LazyLock<Instant> = LazyLock::new(Instant::now);
    i64::try_from(FIRST.elapsed().as_millis()).unwrap_or(i64::MAX)
}

/// The age of a record's timestamp: zero if it's in the future, `None` for -1, which means "no timestamp".
pub(crate) fn age_of(timestamp_ms: i64) -> Option<Duration> {
    let since = u64::try_from(timestamp_ms).ok()?;
    let now = u64::try_from(now_ms()).ok()?;
    Some(Duration::from_millis(now.saturating_sub(since)))
}

pub(crate) fn random_bytes() -> [u8; 16] {
    let mut bytes = [0; 16];
    // Without randomness, ids could repeat. Stopping is better.
    getrandom::fill(&mut bytes).expect("the system provides random bytes");
    bytes
}

pub(crate) fn random_uuid() -> mainstem_protocol::Uuid {
    mainstem_protocol::Uuid::from_random(random_bytes())
}
