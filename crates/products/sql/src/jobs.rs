//! Views and sinks as jobs: the workers that run them, and what they report.

pub(crate) mod abilities;
pub(crate) mod connector_options;
pub(crate) mod connectors;
pub(crate) mod flink;
pub(crate) mod growing;
pub(crate) mod needs;
mod old_rules;
pub(crate) mod owners;
pub(crate) mod reconcile;
pub(crate) mod report;
pub(crate) mod stored_sink;
pub(crate) mod subject;
pub(crate) mod switch;
pub(crate) mod traces;
pub(crate) mod upstream;
pub(crate) mod view;
pub(crate) mod watch;
pub(crate) mod worker;
