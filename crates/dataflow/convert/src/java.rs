//! Java's conventions, where they show in options and records: date patterns, regular expressions, and values as text.

mod date;
mod pattern;
mod text;

pub use date::{DatePattern, PatternError};
pub use pattern::{Replacement, whole_match};
pub(crate) use text::{DAY_MS, to_millis, write_float};
pub use text::{to_literal, to_string, write_string};
