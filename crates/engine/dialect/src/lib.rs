//! What a query means: DataFusion with our functions, rules and limits.
//!
//! It sees batches and plans, and never a record or a cluster.

mod array_literal;
pub mod builtin;
pub mod computed;
mod exact;
mod functions;
mod hash;
mod json;
pub mod limits;
pub mod meaning;
pub mod memory;
pub mod nested;
pub mod now;
pub mod planner;
mod time_pattern;
pub mod tree;
pub mod window;
pub mod zone;
