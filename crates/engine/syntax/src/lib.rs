//! SQL text as statements, and the errors of statements.
//!
//! It runs once for each statement, so it isn't optimised. It plans nothing.

pub mod casts;
mod dialect;
pub mod error;
pub mod error_text;
mod expressions;
pub mod hide;
pub mod limits;
pub mod planner_error;
pub mod span;
pub mod statement;
pub mod walk;
