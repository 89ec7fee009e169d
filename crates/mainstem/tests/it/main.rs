//! Tests the binary with real processes, terminals and signals.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

mod administration;
#[cfg(feature = "products")]
mod alerts;
#[cfg(feature = "products")]
mod backup;
#[cfg(feature = "products")]
mod charts;
#[cfg(feature = "products")]
mod client_certificates;
#[cfg(feature = "products")]
mod cluster;
mod committed;
mod completions;
#[cfg(feature = "products")]
mod connect;
#[cfg(feature = "products")]
mod costs;
mod deletions;
#[cfg(feature = "products")]
mod demo;
mod directories;
#[cfg(feature = "products")]
mod discovery;
#[cfg(feature = "products")]
mod doctor;
mod end_to_end;
mod errors;
mod escapes;
#[cfg(feature = "products")]
mod examples;
mod files;
#[cfg(feature = "products")]
mod flink;
#[cfg(feature = "products")]
mod formats;
#[cfg(feature = "products")]
mod grants;
mod group_types;
#[cfg(feature = "products")]
mod halfway;
mod help;
#[cfg(feature = "products")]
mod holds;
#[cfg(feature = "products")]
mod homes;
#[cfg(feature = "products")]
mod http_rights;
mod http_sql;
#[cfg(feature = "products")]
mod idle;
#[cfg(feature = "products")]
mod ingest;
mod invalid_arguments;
mod jobs;
mod kill;
mod large_responses;
#[cfg(feature = "products")]
mod limits;
mod log;
mod lossless;
mod man;
mod many_connections;
#[cfg(feature = "products")]
mod many_jobs;
mod mcp;
#[cfg(feature = "products")]
mod metric_names;
#[cfg(feature = "products")]
mod mirror;
mod node;
#[path = "../../../log/broker/tests/it/offsets.rs"]
mod offsets;
mod outputs;
#[cfg(feature = "products")]
mod owned_work;
#[cfg(feature = "products")]
mod pipeline_apply;
mod profiles;
#[cfg(feature = "products")]
mod promises;
mod prompts;
mod providers;
mod psql;
mod psql_catalog;
mod psql_transactions;
mod records;
#[cfg(feature = "products")]
mod recovery;
#[cfg(feature = "products")]
mod repair;
#[cfg(feature = "products")]
mod replace;
mod saved_files;
#[cfg(feature = "products")]
mod scans;
#[cfg(feature = "products")]
mod schema_records;
#[cfg(feature = "products")]
mod schemas;
mod secure_clients;
#[cfg(feature = "products")]
mod secure_cluster;
mod secure_server;
#[cfg(feature = "products")]
mod secure_sql;
mod secured;
#[cfg(feature = "products")]
mod services;
mod serving;
#[cfg(feature = "products")]
mod snapshots;
#[cfg(feature = "products")]
mod sql;
#[cfg(feature = "products")]
mod sql_dialect;
#[cfg(feature = "products")]
mod sql_jobs;
#[cfg(feature = "products")]
mod sql_live;
#[cfg(feature = "products")]
mod sql_processes;
#[cfg(feature = "products")]
mod sql_rights;
#[cfg(feature = "products")]
mod sql_statements;
#[cfg(feature = "products")]
mod sql_time;
#[cfg(feature = "products")]
mod sql_warnings;
#[cfg(feature = "products")]
mod standby;
#[cfg(feature = "products")]
mod status;
mod storage;
#[cfg(feature = "products")]
mod stored_secrets;
#[cfg(feature = "products")]
mod templates;
#[cfg(feature = "products")]
mod temporary;
mod terminal;
mod trim;
mod txn;
mod users;
mod verify;
#[cfg(feature = "products")]
mod whole_loads;
mod wire;
#[cfg(feature = "products")]
mod workbooks;
