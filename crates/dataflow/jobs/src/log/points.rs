//! How a log stores [commit points](crate::points), and the index that a process keeps of them.

pub mod catch_up;
mod entry;
mod index;
pub mod notes;
mod topic;

pub use entry::{Accuracy, CommitPointEntry, TopicVersion};
pub use index::{PointIndex, Track};
pub use topic::Points;
