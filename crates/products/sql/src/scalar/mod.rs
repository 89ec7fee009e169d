//! Single values: how they are read from text, and how they go into and out of columns. The decoder and the functions share them.

pub(crate) mod column;
pub(crate) mod number;
pub(crate) mod time;
pub(crate) mod value;

pub(crate) use column::ColumnBuilder;
pub(crate) use number::Number;
pub(crate) use time::{day_of_time, timestamp};
pub(crate) use value::{TIMES, Value};
