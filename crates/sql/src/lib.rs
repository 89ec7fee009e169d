//! SQL over topics.
//!
//! DataFusion parses, plans and executes. This crate converts records to rows, keeps the catalogue, and runs views and sinks. It prints nothing.

mod abilities;
mod body;
mod broken;
mod codec;
mod decode;
mod definitions;
mod encode;
mod error;
mod exact;
mod history;
mod json;
mod lake;
mod latest;
pub mod limits;
mod memory;
mod now;
mod plan;
mod planner_error;
mod query;
mod reader;
mod registry;
mod report;
mod scanned;
mod schema;
mod secret;
mod session;
mod sink;
mod stage;
mod statement;
mod topics;
mod view;
mod watch;
mod worker;

pub use abilities::Files;
pub use body::{BodyError, Input, ViewBody};
pub use broken::{Broken, BrokenRecords, RecordPlace};
pub use datafusion::arrow;
pub use decode::Cause;
pub use definitions::DEFINITIONS;
pub use encode::Cells;
pub use error::{Place, SqlError, Unavailable};
pub use lake::{latest_in_lake, query_lake};
pub use mainstem_jobs::background;
pub use mainstem_sinks::{PostgresOptions, query_postgres};
pub use plan::Explained;
pub use query::Rows;
pub use report::{JobState, Report};
pub use scanned::Scanned;
pub use secret::hide_passwords;
pub use session::{JobListing, Outcome, Session};
pub use statement::{Control, Kind, Parsed, Statement, parse};
pub use watch::{Destination, JobWatch, WatchedJob};
pub use worker::{Reports, Worker, WorkerOptions};
