//! Single values: how they are read from text, and how they go into and out of columns. The decoder and the functions share them.

pub mod array;
pub mod calendar;
pub(crate) mod column;
pub mod domain;
pub mod interval;
pub mod jsonb;
pub mod loops;
pub mod number;
pub mod numeric;
pub mod printed;
pub mod time;
pub mod value;

pub use column::ColumnBuilder;
pub use number::Number;
pub use time::{day_of_time, timestamp};
pub use value::{ScalarValue, TIMES};
