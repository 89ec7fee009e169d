//! Record batches as a log sees them: their validation, their headers and their positions.

pub(crate) mod mark;
pub(crate) mod marker;
pub(crate) mod scan;
pub(crate) mod timestamps;
pub(crate) mod validate;
pub(crate) mod verification;
