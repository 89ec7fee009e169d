//! Runs jobs on the log in memory.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

mod control;
mod crashes;
mod cuts;
mod disk;
mod groups;
mod growth;
mod held;
mod inputs;
mod large;
mod outer_joins;
mod overlap;
mod repeats;
mod sinks;
mod time;
mod totals;
mod transactions;
