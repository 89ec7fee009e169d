//! General-purpose helpers that the standard library lacks. Nothing here depends on Kafka or does I/O.

mod backoff;
pub mod cell;
pub mod csv;
pub mod float;
mod lock;
mod nearest;
mod offset_waiters;
mod parallel;
pub mod partitioning;
pub mod properties;
mod rng;
mod secret;
pub mod text;
pub mod time_pattern;
pub mod transcript;
pub mod units;

pub use backoff::Backoff;
pub use lock::lock;
pub use nearest::nearest;
pub use offset_waiters::OffsetWaiters;
pub use parallel::{in_parallel, in_parallel_with};
pub use rng::SeededRng;
pub use secret::{DISTINCT_SECRET_BYTES, HIDDEN, Secret, hide_secrets};
