//! The limits of `mainstem mcp`. `docs/how-to/assistants.md` states them.

use std::time::Duration;

pub(super) const MESSAGE_BYTES_MAX: u64 = 1 << 20;
/// Further requests wait.
pub(super) const CALLS_MAX: usize = 16;
/// The messages in a batch. Its calls run one after the other.
pub(super) const BATCH_MAX: usize = 100;
pub(super) const CALL_TIME: Duration = Duration::from_secs(120);
/// What a call reads from the console.
pub(super) const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// About 10,000 tokens of a model.
pub(super) const RESULT_BYTES_MAX: usize = 40_000;
pub(super) const ROWS_MAX: usize = 200;
