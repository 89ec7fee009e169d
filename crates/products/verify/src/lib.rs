//! Checks that a log keeps its promises. A workload records what it sends and reads, and a checker searches this history for contradictions.

mod check;
mod cluster;
mod event;
mod history;
pub mod limits;
mod payload;
mod workload;

pub use check::{Anomaly, Counts, Finding, Report, check};
pub use cluster::run;
pub use event::{
    Event, GroupNumber, Partition, QueueStep, ReaderNumber, RecordId, TransactionNumber, View,
    WriterId,
};
pub use history::{Entry, History};
pub use workload::{Options, Phase, Progress, Recording, Support, VerifyError};
