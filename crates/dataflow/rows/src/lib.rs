//! Rows of SQL in Arrow: their types, their values as text, and their bytes in a state.
//!
//! Every record passes through this crate, so it is optimised. It knows no statement and no plan.

pub mod codec;
pub mod description;
pub mod encode;
pub mod guess;
pub mod json;
pub mod limits;
pub mod scalar;
pub mod schema;
pub mod shape;
pub mod spelling;
