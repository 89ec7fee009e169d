//! One replica of a partition: its role, and its high watermark. The rules are those of Apache Kafka's `Partition` and `AbstractFetcherThread`.
//!
//! Pure: the driver reports positions, assignments and the time, and carries out what is returned.
//!
//! Invariant: every replica in the ISR has all records below the high watermark, as safely as [`Safety`] demands.

mod ends;
mod follower;
mod image;
mod isr;
mod leader;
pub mod limits;
mod replica;

pub use ends::{Ends, EpochEnd, Safety};
pub use follower::{Fetch, Repair};
pub use isr::{Altered, Proposal};
pub use leader::{Assignment, Brokers, Served};
pub use replica::{Change, Replica};
