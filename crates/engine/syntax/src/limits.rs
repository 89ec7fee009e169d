//! The limits of this crate.

/// Bytes of the message that says why a row can't be computed.
pub const CAUSE_BYTES_MAX: usize = 1024;
/// Operators that can form one chain in a statement. The planner recurses over it.
pub const OPERATORS_MAX: usize = 500;
/// Levels of expressions and queries inside each other. The parser and the planner recurse over them.
pub const DEPTH_MAX: usize = 50;
/// Parentheses that are open at once.
pub const PARENTHESES_MAX: usize = 100;
/// Tables and subqueries in all FROM clauses of a query.
pub const TABLES_MAX: usize = 100;
/// The longest delay of a watermark, and the longest time in an option.
pub const SPAN_DAYS_MAX: u32 = 3650;
/// Parts of a query after its CTEs, aliases and grouping sets are expanded. A part is a name, a constant or an operation.
pub const QUERY_PARTS_MAX: usize = 100_000;
/// Parts of the arguments of a table function. Nested, they can double with every second part.
pub const ARGUMENT_PARTS_MAX: usize = 32;
/// A long name or constant counts as a part for each so many bytes.
pub const PART_BYTES: usize = 64;
/// A table counts as so many parts, because each read of it has a connection and buffers.
pub const TABLE_PARTS: usize = 200;
/// Computed columns of a source or table.
pub const COMPUTED_COLUMNS_MAX: usize = 64;
/// Parts and levels of one call of a user's function, with its body in its place, and the parts of all calls in a query.
pub const CALL_PARTS_MAX: usize = 10_000;
pub const CALL_DEPTH_MAX: usize = 100;
pub const CALLED_PARTS_MAX: usize = 10 * QUERY_PARTS_MAX;
/// Functions that call each other.
pub const CALLS_NESTED_MAX: usize = 16;
/// Columns that the error of a cast names.
pub const CAST_COLUMNS_MAX: usize = 3;
/// The `n` of `CHAR(n)`, as in PostgreSQL.
pub const CHAR_LENGTH_MAX: u32 = 10_485_760;
