//! Limits of the registry client.

use std::time::Duration;

/// How long a request may take by default.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// How long an unused connection stays open. Registries wait longer, so a request rarely meets a connection that is just being closed.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// The size of a response.
pub const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// The schemas that one schema imports, directly or not.
pub const IMPORTS_MAX: usize = 1_000;
/// Their texts together.
pub const IMPORTS_BYTES_MAX: usize = 16 << 20;
/// The schemas in a cache.
pub const CACHED_MAX: usize = 4_096;
/// Their texts together, including imports.
pub const CACHED_BYTES_MAX: usize = 32 << 20;
