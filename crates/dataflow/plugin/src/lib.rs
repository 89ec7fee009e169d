//! What connectors, converters and transforms are made of: Kafka Connect's data model, tables of options, and the traits to implement.
//!
//! Invariant: nothing here depends on the log. A plugin gets records and returns records; the runtime reads, writes, commits and retries.

mod connector;
mod context;
mod data;
mod database_url;
mod error;
mod far_end;
mod function;
mod options;
mod print;
mod record;
mod sink;
mod source;
mod stages;
mod trial;

pub use connector::{Connector, Direction, Extras, Guarantee, Release, RowKey, Trial};
pub use context::Context;
pub use data::{Datum, Field, Kind, Schema, Value, logical};
pub use database_url::{DATABASE_URL, UrlError, url_options};
pub use error::{BadRecord, BadRecordKind, Error, InvalidOption};
pub use far_end::{Captured, Copied, FarEnd, SavedRows, TargetWriter, Unchecked, UndoCounts};
pub use function::{Call, Caller, Function};
pub use mainstem_security::Files;
pub use options::{Config, OptionDef, OptionType, Properties};
pub use print::{Effect, Heading, Keys, RowFingerprint, RowFingerprints};
pub use record::{CopyNumber, Header, Record, UnsentValues};
pub use sink::{Commit, Origin, Partition, Position, RowReplacement, Sink};
pub use source::{Batch, DriftKind, Source, SourceOffset, TopicDrift};
pub use stages::{ConvertError, Converter, Part, Plugin, Predicate, Transform, is_called};
pub use trial::{Finding, Sample, Tried};

/// The result of an operation that waits. Each task has its own thread, so the future needn't be `Send`.
pub type Pending<'a, T> = futures::future::LocalBoxFuture<'a, Result<T, Error>>;
