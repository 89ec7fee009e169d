//! Incremental snapshots: a row in the signal table makes the connector copy tables again while it streams.
//!
//! For each chunk, the connector writes a watermark to the signal table, reads the rows, and writes a second watermark. The rows wait until
//! the stream has that one. Say the chunk has keys 1 to 3, and the stream has an update of key 2 before the watermark. The chunk may have key 2
//! from before or after the update, so that row is dropped: the update has told readers the same, or something newer. Keys 1 and 3 follow.
//!
//! The first watermark has another job. A database sends a commit to the stream a moment before queries can see it. Waiting for a commit of
//! our own lets those transactions end first.
//!
//! Invariant: the rows of a chunk and the progress past them are in one batch. A restart loses only the chunk that waits, and reads it again.
//!
//! `signal`, `plan`, `window` and `merger` are pure. This file drives them over a [`Database`].

mod merger;
mod plan;
mod signal;
mod skipped;
#[cfg(test)]
mod tests;
mod window;

use std::collections::BTreeSet;

use mainstem_plugin::{Batch, Error, SourceOffset};
use serde_json::{Map, Value as Json};
use tokio::time::Instant;

use self::merger::{Merged, Merger};
use self::plan::Plan;
pub use self::plan::{Cursor, TableCopy};
use self::signal::{WINDOW_CLOSE, WINDOW_OPEN};
pub use self::window::Chunk;
use self::window::Window;
use super::limits::{
    CHUNK_RETRY_PAUSE, CHUNK_ROWS_FIRST, CHUNK_ROWS_MAX, CHUNK_TIMEOUT, STALL_MAX,
};
use super::options::{CHUNK_SIZE, WATERMARKS};
use super::rules::Rules;

/// The value of `source.snapshot`.
pub const MARKER: &str = "incremental";

pub trait Database {
    fn quote(name: &str) -> String;

    /// The full names of the captured tables.
    async fn tables(&mut self) -> Result<BTreeSet<String>, ChunkError>;

    /// Runs a statement and commits it.
    async fn write(&mut self, sql: &str) -> Result<(), ChunkError>;

    /// Reads the next rows in a read-only transaction, which must see every change that the stream has had.
    async fn read(&mut self, copy: &TableCopy, rows_max: usize) -> Result<Chunk, ChunkError>;
}

/// Why a chunk wasn't read. After `Busy` and `ReadOnly` it is tried again, and `Lost` ends the task. The others skip the table.
#[derive(Debug, thiserror::Error)]
pub enum ChunkError {
    #[error("the table is locked or changing")]
    Busy,
    #[error("the server is read-only, so the connector can't write its watermarks")]
    ReadOnly,
    #[error(transparent)]
    Lost(Error),
    #[error("the table isn't captured any more")]
    Gone,
    #[error(
        "the record key must be the table's primary key, or a unique index of NOT NULL columns"
    )]
    NoKey,
    #[error(
        "a column of the key can be NULL, or has a type whose values can't mark a place exactly"
    )]
    KeyType,
    #[error("a query took more than {} seconds. Add an index for the filter", CHUNK_TIMEOUT.as_secs())]
    Slow,
    #[error("the database doesn't compare the keys in the order in which it sorts them")]
    Stuck,
    #[error("{0}")]
    Refused(Box<dyn std::error::Error>),
}

pub struct Incremental {
    merger: Merger,
    partition: Map<String, Json>,
    /// The last plan that the runtime got, and when.
    reported: (Plan, Instant),
    /// The captured tables at the last signal.
    tables: Option<BTreeSet<String>>,
    /// The size of the next chunk.
    rows: usize,
    due: Instant,
    /// True if the last chunk met a read-only server.
    is_read_only: bool,
}

impl Incremental {
    /// `None` without a signal table.
    pub fn new(rules: &Rules, offsets: &[SourceOffset]) -> Result<Option<Self>, Error> {
        let Some((schema, table)) = rules.signal_table() else {
            return Ok(None);
        };
        // It sorts after the partition of the position, which so stays the first offset in a list.
        let partition = Map::from_iter([("snapshots_of".to_owned(), rules.prefix.as_str().into())]);
        let plan = match offsets.iter().find(|stored| stored.partition == partition) {
            Some(stored) => Plan::from_offset(&stored.offset).map_err(Error::fatal)?,
            None => Plan::default(),
        };
        Ok(Some(Self {
            reported: (plan.clone(), Instant::now()),
            merger: Merger {
                signals: rules.topic(schema, table).into(),
                plan,
                window: None,
            },
            partition,
            tables: None,
            rows: CHUNK_ROWS_FIRST,
            // If a chunk ends the task again and again, the stream must still reach a signal that stops it.
            due: Instant::now() + CHUNK_RETRY_PAUSE,
            is_read_only: false,
        }))
    }

    /// Reads a chunk if one is due. The source calls this between two batches, while it only streams.
    pub async fn read(&mut self, rules: &Rules, database: &mut impl Database) -> Result<(), Error> {
        if !self.merger.plan.is_running()
            || self.merger.window.is_some()
            || Instant::now() < self.due
        {
            return Ok(());
        }
        let outcome = self.open_window(rules, database).await;
        self.is_read_only = matches!(outcome, Err(ChunkError::ReadOnly));
        match outcome {
            Ok(()) => {}
            Err(ChunkError::Lost(error)) => return Err(error),
            Err(ChunkError::Busy | ChunkError::ReadOnly) => {
                self.due = Instant::now() + CHUNK_RETRY_PAUSE;
            }
            Err(cause) if self.merger.plan.current.is_none() => {
                return Err(Error::retry(cause.to_string()));
            }
            Err(cause) => self.merger.plan.skip(cause),
        }
        Ok(())
    }

    /// Drops the chunk that waits, so that it is read again.
    pub fn drop_chunk(&mut self) {
        self.merger.window = None;
    }

    /// The source passes every batch through this.
    pub fn merge(&mut self, batch: &mut Batch) -> Merged {
        let merged = self.merger.merge(&mut batch.records);
        if merged.has_signals {
            self.tables = None;
        }
        if let Some(table) = &merged.completed {
            tracing::info!(table, "finished an incremental snapshot");
        }
        let plan = &self.merger.plan;
        if self.reported.0 != *plan {
            self.reported = (plan.clone(), Instant::now());
            batch.offsets.push(SourceOffset {
                partition: self.partition.clone(),
                offset: plan.to_offset(),
            });
        }
        merged
    }

    pub fn warnings(&self) -> Vec<String> {
        let (plan, since) = &self.reported;
        let mut warnings = Vec::from_iter(plan.skipped.warnings());
        if plan.is_running() && self.is_read_only {
            warnings.push(format!(
                "the incremental snapshot waits: {}",
                ChunkError::ReadOnly
            ));
        } else if plan.is_running() && since.elapsed() > STALL_MAX {
            warnings.push(
                "the incremental snapshot makes no progress. Look for a locked table, a lagging stream, or a signal table whose rows don't reach the stream".to_owned(),
            );
        }
        warnings
    }

    async fn open_window(
        &mut self,
        rules: &Rules,
        database: &mut impl Database,
    ) -> Result<(), ChunkError> {
        let plan = &mut self.merger.plan;
        if plan.current.is_none() {
            let mut tables = match self.tables.take() {
                Some(tables) => tables,
                None => database.tables().await?,
            };
            tables.retain(|table| !rules.is_signal_table(table));
            plan.choose(self.tables.insert(tables));
            self.rows = CHUNK_ROWS_FIRST;
        }
        let Some(copy) = &plan.current else {
            return Ok(());
        };
        // With the suffix, an id fills the 42 characters that Debezium recommends for the column.
        let unique = uuid::Uuid::new_v4();
        let [open, close] = ["open", "close"].map(|end| format!("{unique}-{end}"));
        let rows = self
            .rows
            .min(rules.config.number(CHUNK_SIZE.name))
            .clamp(1, CHUNK_ROWS_MAX);
        mark(rules, database, &open, WINDOW_OPEN).await?;
        let (chunk, failure) = match database.read(copy, rows).await {
            Ok(chunk) if chunk.rest.is_some() && chunk.rest == copy.cursor => {
                return Err(ChunkError::Stuck);
            }
            Err(ChunkError::Refused(cause)) => (Chunk::default(), Some(cause.to_string())),
            read => (read?, None),
        };
        mark(rules, database, &close, WINDOW_CLOSE).await?;
        self.rows = 2 * chunk.records.len();
        self.merger.window.insert(Window::new(close, chunk)).failure = failure;
        Ok(())
    }
}

/// The warning for a signal table that doesn't exist, or whose rows don't reach the stream.
pub fn missing_table(rules: &Rules, mut captured: impl Iterator<Item = String>) -> Option<String> {
    let (schema, table) = rules.signal_table()?;
    (!captured.any(|name| rules.is_signal_table(&name))).then(|| {
        format!("{schema}.{table}: signals are lost, because the stream lacks this table. Create it, or correct signal.data.collection")
    })
}

async fn mark<D: Database>(
    rules: &Rules,
    database: &mut D,
    id: &str,
    kind: &str,
) -> Result<(), ChunkError> {
    let (schema, table) = rules.signal_table().unwrap_or_default();
    let table = [schema, table].map(D::quote).join(".");
    database
        .write(&format!(
            "INSERT INTO {table} VALUES ('{id}', '{kind}', '{{}}')"
        ))
        .await?;
    if rules.config.text(WATERMARKS.name) == "insert_delete" {
        database
            .write(&format!("DELETE FROM {table} WHERE id = '{id}'"))
            .await?;
    }
    Ok(())
}
