//! Limits of the ClickHouse sink.

/// Types inside of types. Nested values that go deeper become JSON text in a new table.
pub(super) const DEPTH_MAX: usize = 32;
/// Columns of a table that the sink creates or widens.
pub(super) const COLUMNS_MAX: usize = 2000;
/// The inserts that a new table remembers, to drop one that is repeated.
pub(super) const REMEMBERED_INSERTS: u32 = 10_000;
/// Rows that start a commit. A larger insert would become several blocks.
pub(super) const ROWS_MAX: usize = 200_000;
/// One row of a comparison, as hexadecimal digits.
pub(super) const LINE_BYTES_MAX: usize = 256 << 20;
/// How much of a server's message an error quotes.
pub(super) const MESSAGE_CHARS: usize = 600;
/// The partitions of an insert that exceeds the server's default limit. The table remembers each as an insert of its own.
pub(super) const PARTITIONS_MAX: u32 = REMEMBERED_INSERTS;
/// The keys in one statement. By default, the server rejects a statement of more than 256 KiB.
pub(super) const KEYS_BYTES_MAX: usize = 100 << 10;
/// The materialized views that the sink checks for one table.
pub(super) const VIEWS_MAX: usize = 100;
