//! Turns records into rows, and keeps the result of a query up to date.
//!
//! A step is pure: records and a state in, records out. The crate `sql` plans the stages, and `exec` runs them on a cluster.

pub mod body;
pub mod broken;
pub mod calls;
pub mod decode;
pub mod latest;
pub mod limits;
pub mod newest;
mod pieces;
pub mod pipeline;
pub mod planned;
pub mod registry;
pub mod stage;
