//! A whole cluster on one thread, from one seed: the real quorum, controller, replicas, logs and a coordinator shard, on disks in memory.
//!
//! A run has three phases. Faults strike while clients write. Then the faults stop, and the cluster must heal. Then the clients
//! stop, and all copies must become equal. The invariants in `history.rs` and `partition.rs` are checked after every step.
//! `run.py` plants mistakes in the cores, to show that these checks can fail.
//!
//! It doesn't cover sockets, threads, locks, classic groups, the delivery of queues or the markers of transactions.
//!
//! Invariant: a seed decides everything, so a run can be repeated.

mod acknowledged;
mod calls;
mod clients;
mod coordinator;
mod faults;
mod history;
mod limits;
mod log_files;
mod member;
mod partition;
mod process;
mod replicas;
mod schedule;
mod shared;
mod stop;
mod world;

pub use coordinator::Workload;
pub use world::{Failure, Report, run};
