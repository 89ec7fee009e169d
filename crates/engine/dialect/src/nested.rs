//! ARRAY, ROW and MAP in queries: their parts, their functions, and UNNEST. The same syntax reads JSON in a TEXT column.

mod access;
mod built;
mod kernels;
mod lists;
mod operation;
mod syntax;
mod unnest;

pub use crate::array_literal::array_elements;
pub use access::field_of_row;
pub(crate) use access::{Accessor, correct_cast};
pub(crate) use lists::parsed;
pub(crate) use operation::{functions, is_subscript, quantified_operator};
pub use syntax::prepare;
pub(crate) use unnest::Unnester;
pub use unnest::{POSITION, reveal_keys};
