//! Assembles the products of a process: [`NodeProducts`] in a node, [`WorkerProducts`] or a [`LoneConsole`] beside a cluster.
//!
//! Products are prepared, then started. Preparing checks the options and takes the chosen ports, so a mistake fails before a node touches
//! its data. This crate parses no arguments, prints nothing and handles no signals.

mod catalog;
mod cloud;
mod console;
mod contracts;
mod databases;
mod drill;
mod error;
mod holds;
mod ingest;
mod limits;
mod loads;
mod metrics;
mod mirrors;
mod monitoring;
mod node;
mod psql;
mod running;
mod services;
mod shared_files;
mod sql;
mod tables;
mod worker;

pub use cloud::open_cloud;
pub use console::LoneConsole;
pub use drill::pause_for_drill;
pub use error::PrepareError;
pub use mainstem_connect::decrypt_all;
pub use mainstem_console::openapi;
pub use mainstem_ingest::BrowserOrigin;
pub use node::{NodeOptions, NodeProducts};
pub use running::Running;
pub use services::{Port, ServiceOptions};
pub use shared_files::FileOptions;
pub use sql::{QUERY_PROCESS, SqlOptions, run_sql_process};
pub use worker::{WorkerOptions, WorkerProducts};
