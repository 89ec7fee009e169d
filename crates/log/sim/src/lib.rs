//! A whole cluster on one thread, from one seed: the real quorum, controller, replicas and logs, on disks in memory.
//!
//! A run has three phases. Faults strike while clients write. Then the faults stop, and the cluster must heal. Then the clients
//! stop, and all copies must become equal. The invariants in `history.rs` are checked after every step.
//!
//! It doesn't cover sockets, threads, locks or coordinators.
//!
//! Invariant: a seed decides everything, so a run can be repeated.

mod calls;
mod faults;
mod history;
mod limits;
mod member;
mod process;
mod replicas;
mod schedule;
mod world;

pub use world::{Failure, Report, run};
