//! What the sources for PostgreSQL and MySQL share: Debezium's options, names and envelope, and incremental snapshots.

pub mod descriptions;
pub mod envelope;
pub mod forms;
pub mod hidden_key;
pub mod incremental;
pub mod limits;
pub mod lost_values;
pub mod mark;
pub mod nulls;
pub mod options;
pub mod origin;
pub mod pieces;
pub mod prints;
pub mod rules;
pub mod shape;
pub mod topics;
pub mod warnings;
