//! The client against a broker that misbehaves as it is told to. That it works with real brokers is tested with the binary.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

mod broker;
mod cancelling;
mod connecting;
mod consuming;
mod failover;
mod group;
mod log;
mod membership;
mod producing;
mod tables;
mod transaction_admin;
mod transaction_log;
mod transactions;
