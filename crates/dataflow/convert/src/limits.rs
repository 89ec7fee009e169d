//! The limits of this crate.

/// How deep decoded data and schemas may be nested. Code that walks them may recurse.
pub const DEPTH_MAX: usize = 200;

/// How many schemas or topics one cache holds.
pub const CACHE_ENTRIES_MAX: usize = 4096;

/// The total text of the schemas that a JSON converter recognises without parsing.
pub const SCHEMA_TEXT_BYTES_MAX: usize = 8 << 20;

/// The most digits of a decimal. This covers PostgreSQL's `numeric`.
pub const DECIMAL_DIGITS_MAX: usize = 150_000;

/// How much one record may grow by defaults, missing fields and repeated names. Nested defaults grow exponentially.
pub const EXPANSION_BYTES_MAX: usize = 32 << 20;

/// The longest name of a topic. Routers don't cache longer texts.
pub const TOPIC_BYTES_MAX: usize = 249;

/// How many shapes of payload the outbox router recognises.
pub const RECENT_SCHEMAS_MAX: usize = 64;

/// How many registered schemas a converter keeps ready to read.
pub const READERS_MAX: usize = 256;

/// How many message types of one Protobuf schema it keeps ready.
pub const MESSAGE_TYPES_MAX: usize = 64;

/// The bytes of a Protobuf decimal that needs another scale, and the places that its point may move.
pub const RESCALE_MAX: usize = 128;

/// How long a refusal of the schema registry applies to further records without a new request.
pub const REFUSAL_LIFETIME: std::time::Duration = std::time::Duration::from_secs(5);

/// The memory of the Connect schema for one registered schema.
pub const EXPANDED_BYTES_MAX: usize = 4 << 20;

/// Its types inside each other. One type can take two levels in Connect.
pub const EXPANDED_DEPTH_MAX: usize = DEPTH_MAX / 2;
