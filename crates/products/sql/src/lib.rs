//! SQL over topics.
//!
//! This crate runs statements, keeps the catalog, plans views, and starts their jobs. It prints nothing.
//!
//! It isn't optimised, so a loop over records belongs in one of the crates in `crates/engine/`.

mod catalog;
mod define;
#[cfg(test)]
mod fuzz;
mod jobs;
pub mod limits;
mod plan;
mod query;
mod script;
mod session;
#[cfg(test)]
mod tests;

pub use catalog::definitions::DEFINITIONS;
pub use catalog::definitions::trial::FlinkTrial;
pub use catalog::permission::{PermissionError, allows_topic, is_admin, require_topic};
pub use datafusion::arrow;
pub use define::disorder::Disorder;
pub use define::free_insert_name;
pub use jobs::connectors::{ConnectorWatch, DeclaredConnector};
pub use jobs::flink::FlinkOptions;
pub use jobs::needs::SqlNeeds;
pub use jobs::owners::Owners;
pub use jobs::report::{JobReport, JobState, ReplacedInputs, TimeReport, replaced_inputs};
pub use jobs::watch::{JobWatch, WatchedJob};
pub use jobs::worker::{Reports, SqlWorker, StateDisk, WorkerOptions};
pub use mainstem_dialect::computed::parse;
pub use mainstem_dialect::meaning::durations_in_days;
pub use mainstem_dialect::memory::batch_bytes;
pub use mainstem_dialect::nested::array_elements;
pub use mainstem_dialect::tree;
pub use mainstem_dialect::zone::{zone_name, zone_offset};
pub use mainstem_exec::export;
pub use mainstem_exec::plain_lookup::{Constant, PlainLookup};
pub use mainstem_exec::result::{Lease, Rows};
pub use mainstem_exec::scanned::Scanned;
pub use mainstem_exec::secret::{database_of, hide_passwords};
pub use mainstem_exec::sink::Destination;
pub use mainstem_jobs::{TopicWatch, background};
pub use mainstem_plugin::{BadRecord, Guarantee};
pub use mainstem_rows::encode::{Cells, flattened};
pub use mainstem_rows::scalar::{calendar, domain as spelled, interval, printed};
pub use mainstem_rows::schema::Domain;
pub use mainstem_rows::schema::{
    Column, ColumnType, Format, TimestampUnit, TopicSchema, identifier, named, quoted,
};
pub use mainstem_security::{Files, Site};
pub use mainstem_sinks::{PostgresServer, query_postgres};
pub use mainstem_syntax::error::{ErrorClass, SqlError, TextSpan, Unavailable};
pub use mainstem_syntax::statement::{
    Control, Name, ObjectKind, Parsed, Statement, parse_postgres, with_line_feeds,
};
pub use mainstem_syntax::walk;
pub use mainstem_views::body::{BodyError, ViewBody, ViewInput};
pub use mainstem_views::broken::{Broken, BrokenRecords, RecordPlace};
pub use mainstem_views::calls::StandIn;
pub use mainstem_views::decode::DecodeErrorCause;
pub use mainstem_views::planned::{ColumnLineage, ColumnOrigin, Explained};
pub use mainstem_views::registry::schema_fields;
pub use plan::view as plan_view;
pub use query::lake::{latest_in_lake, query_lake};
pub use script::{
    InjectedFault, Planned, Script, ScriptError, ScriptSimulation, SimulationSetup, TextRow,
    event_time, normalize, read_time, text_row,
};
pub use session::{
    CopyBatch, Defined, DefinitionChange, JobListing, Relation, ReplaceEffect, ReplacedDefinition,
    Savepoint, Session, StatementResult, Transaction,
};
