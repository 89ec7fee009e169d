//! One replica of a partition: its role, and its high watermark. The rules are those of Apache Kafka's `Partition` and `AbstractFetcherThread`.
//!
//! [`Replica`] and [`Health`] are pure: the driver reports positions, assignments and the time, and carries out what is returned.
//! [`LocalReplica`] adds the log, whose disk the driver chooses.
//!
//! Invariant: every replica in the ISR has all records below the high watermark, as safely as [`Safety`] demands.

mod ends;
mod follower;
mod health;
mod image;
mod isr;
mod leader;
pub mod limits;
mod local;
mod replica;

pub use ends::{Ends, EpochEnd, Safety};
pub use follower::{Appetite, Fetch, Repair};
pub use health::{DiskSigns, Health, Outage, Sighting, State};
pub use isr::{Altered, Proposal};
pub use leader::{Assignment, Brokers, Served};
pub use local::{Checkpoint, FollowError, Follower, LocalReplica, Mismatch, Plan, Position, Start};
pub use replica::{Change, Replica};
