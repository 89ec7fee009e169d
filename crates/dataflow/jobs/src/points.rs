//! Commit points: the offsets at which a writer's topics are consistent with each other. See `docs/adr/0065-commit-points-and-groups.md`.
//!
//! A writer is a CDC source task or a group of views. It divides its input into numbered batches, called *epochs*.
//! After each commit it publishes where its topics end.
//! Readers stop only at such ends, so they never see half of a source transaction, or one view ahead of another.
//!
//! Points are written without a transaction, to one topic for all writers. These rules make that safe:
//! - A writer announces a topic before it commits the first record there, and marks it as partial before it commits part of an epoch.
//! - An entry without a version repeats the last whole one, also that of an earlier run, because compaction removes all other entries.
//! - It publishes the point of a commit before it sends the records of the next one.
//!
//! So a point can only be late or lost, and a reader then stays at the previous one.
//!
//! Example: a source transaction adds an order and its payment. Its point has `orders` at 8 and `payments` at 5. A query that starts before
//! that point is published reads to the previous point, 7 and 4, even if the order's commit marker is already visible.

mod gate;
mod transactions;
mod writer;

pub use crate::log::points::{
    Accuracy, CommitPointEntry, PointIndex, Points, TopicVersion, Track, catch_up, notes,
};
pub use gate::Gate;
pub(crate) use gate::waits_for_view;
pub(crate) use transactions::reach_of;
pub use writer::PointWriter;
