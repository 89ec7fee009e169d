//! The API, against a real node.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod access;
mod cluster;
mod live;
mod site;
mod sql;
