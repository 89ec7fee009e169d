//! ARRAY, ROW and MAP in queries: their parts, their functions, and UNNEST. The same syntax reads JSON in a TEXT column.

mod access;
mod built;
mod kernels;
mod operation;
mod syntax;
mod unnest;

pub(crate) use access::{Accessor, correct_cast, field_of_row};
pub(crate) use built::reads_nested;
pub(crate) use operation::functions;
pub(crate) use syntax::prepare;
pub(crate) use unnest::{POSITION, Unnester, reveal_keys};
