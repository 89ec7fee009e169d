//! The bounds on what is read from Connect.

pub(super) const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// Connectors whose details are requested at once.
pub(super) const REQUESTS_AT_ONCE: usize = 4;
/// Java's stack traces can be longer.
pub(super) const ERROR_CHARS_MAX: usize = 16 << 10;
