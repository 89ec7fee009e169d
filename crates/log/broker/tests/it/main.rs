//! Tests the node over real sockets: requests, invalid input and restarts.

#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::too_many_lines,
    reason = "a test may fail loudly and list many cases"
)]

mod administration;
mod audit;
mod bearer_tokens;
mod bucket;
#[allow(dead_code, reason = "the tests of the codec use all of it")]
#[path = "../../../../kafka/protocol/tests/it/catalogue.rs"]
mod catalogue;
mod checkpoints;
#[path = "../../../../kafka/protocol/tests/it/checksum.rs"]
mod checksum;
mod cluster;
mod compaction;
mod compatibility;
mod configuration;
mod configurations;
mod contracts;
mod controller;
mod corruption;
mod data_dir;
mod descriptors;
mod edge_cases;
mod epochs;
mod faulty_disk;
mod features;
mod group_configurations;
mod groups;
#[allow(dead_code, reason = "the tests of the codec use all of it")]
#[path = "../../../../kafka/protocol/tests/it/hex.rs"]
mod hex;
mod hooked_disk;
mod hostile;
mod housekeeping;
mod internal_topics;
mod journal;
mod kafka_directory;
mod kafka_transactions;
mod login_messages;
mod logins;
mod many_logs;
mod metrics;
#[path = "../../../../kafka/protocol/tests/it/mutate.rs"]
mod mutate;
mod mutations;
mod no_authorizer;
mod offsets;
mod own_names;
mod permissions;
mod power_failure;
mod properties;
mod queues;
mod quotas;
mod records;
mod runtime_settings;
#[path = "../../../../kafka/protocol/tests/it/sample.rs"]
mod sample;
#[rustfmt::skip]
#[path = "../../../../kafka/protocol/tests/it/samples/mod.rs"]
mod samples;
mod sasl;
mod security_import;
mod serving;
mod share_offsets;
mod slow_work;
mod snapshots;
mod special_timestamps;
mod tails;
mod telemetry;
mod tls;
mod topic_configurations;
mod topic_deletion;
mod transactional_offsets;
mod transactional_power_failure;
mod transactional_producers;
mod transactions;
mod turns;
mod users;
mod wire;
