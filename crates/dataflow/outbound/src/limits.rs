//! The limits of this crate.

use std::time::Duration;

pub const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// A task can't stop while it waits.
pub const RETRY_AFTER_MAX: Duration = Duration::from_secs(300);
/// How much of a response an error quotes.
pub const EXCERPT_CHARS: usize = 200;
/// A shorter part of a URL, such as `v1`, stays in that quote.
pub const URL_TOKEN_BYTES_MIN: usize = 3;
/// A token is replaced this long before it expires, or after half of its life if that is later.
pub const TOKEN_MARGIN: Duration = Duration::from_secs(60);
/// The calls in one request of a function.
pub const BATCH_CALLS_MAX: i64 = 10_000;
/// Their bytes. A larger row is sent alone.
pub const BATCH_BYTES_MAX: usize = 1 << 20;
pub const IN_FLIGHT_MAX: i64 = 128;
/// A job commits after each connection has had at most this many requests. More would keep the connections busier, and a crash would repeat more.
pub const ROUND_REQUESTS: usize = 8;
/// The load doubles only while responses take less than the timeout divided by this. So twice the time still leaves a margin.
pub const TIMEOUT_HEADROOM: u32 = 4;
/// With a limit on the rate, it commits after the calls of this many seconds.
pub const ROUND_SECONDS: usize = 2;
