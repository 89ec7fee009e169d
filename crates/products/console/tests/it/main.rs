//! The API, against a real node.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod access;
mod actions;
mod alerts;
mod cluster;
mod connectors;
mod groups;
mod live;
mod permissions;
mod pipelines;
mod schemas;
mod site;
mod sql;
mod topic;
mod topic_load;
mod topics;
mod trial;
mod user;
