//! The limits of this crate.

/// How deep decoded data and schemas may be nested. Code that walks them may recurse.
pub const DEPTH_MAX: usize = 200;

/// How many schemas or topics one cache holds.
pub const CACHE_ENTRIES_MAX: usize = 4096;

/// The total text of the schemas that a JSON converter recognises without parsing.
pub const SCHEMA_TEXT_BYTES_MAX: usize = 8 << 20;

/// The most digits of a decimal. This covers PostgreSQL's `numeric`.
pub const DECIMAL_DIGITS_MAX: usize = 150_000;

/// How much memory the defaults and missing fields of one JSON record may take. Nested defaults grow exponentially.
pub const EXPANSION_BYTES_MAX: usize = 32 << 20;

/// The longest name of a topic. Routers don't cache longer texts.
pub const TOPIC_BYTES_MAX: usize = 249;

/// How many shapes of payload the outbox router recognises.
pub const RECENT_SCHEMAS_MAX: usize = 64;
