//! The node's counters, what clients report, and the pages that other crates add. `http` serves them.

pub(crate) mod holds;
pub(crate) mod metrics;
pub(crate) mod pages;
pub(crate) mod telemetry;
