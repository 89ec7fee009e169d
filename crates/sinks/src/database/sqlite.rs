//! The driver for SQLite.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::BoxFuture;
use rusqlite::types::{Assign, ToSql, ValueRef};
use rusqlite::{Connection, Transaction, TransactionBehavior, params, params_from_iter};

use super::net::{Net, Row};
use super::table::{Column, Dialect, Table};
use super::value::{Double, Value};
use super::{CHECK_EPOCH, FORGET_POSITIONS, JOB_TABLES, RAISE_EPOCH, READ_POSITIONS, SET_TOPIC};
use crate::{Changes, Job, Layout, Positions, RefusedRow, Sink, SinkError};

const STORE_POSITION: &str = "INSERT INTO mainstem_positions VALUES ($1, $2, $3)
    ON CONFLICT (job, partition) DO UPDATE SET next_offset = excluded.next_offset";

/// Where the table is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SqliteOptions {
    /// The database file. Created if it doesn't exist.
    pub path: PathBuf,
    /// Created if it doesn't exist.
    pub table: String,
}

/// The device and the number of a file.
type FileId = (u64, u64);

fn file_at(path: &Path) -> Option<FileId> {
    let found = std::fs::metadata(path).ok()?;
    Some((found.dev(), found.ino()))
}

/// Writes to one table.
pub struct SqliteSink {
    connection: Connection,
    path: PathBuf,
    /// What was at the path when it was opened.
    file: Option<FileId>,
    job: Job,
    /// The job and its table. So a job with a new table starts from the beginning.
    id: String,
    name: String,
    table: Table,
    /// Raised by every claim. A worker with an older epoch can't commit.
    epoch: i64,
}

impl SqliteSink {
    /// Opens the database. The table is created by the first claim.
    pub fn open(options: &SqliteOptions, job: Job, layout: Layout) -> Result<Self, SinkError> {
        let table = Table::new(Dialect::Sqlite, &options.table, layout)?;
        let connection = Connection::open(&options.path)?;
        connection.busy_timeout(Duration::from_secs(10))?;
        connection.pragma_update(None, "journal_mode", "WAL")?;
        connection.pragma_update(None, "synchronous", "FULL")?;
        connection.execute_batch(JOB_TABLES)?;
        Ok(Self {
            connection,
            path: options.path.clone(),
            file: file_at(&options.path),
            id: format!("{}/{}", options.table, job.name),
            name: options.table.clone(),
            job,
            table,
            epoch: 0,
        })
    }

    fn take_over(&mut self) -> Result<Positions, SinkError> {
        let transaction = self
            .connection
            .transaction_with_behavior(TransactionBehavior::Immediate)?;
        let (job, id) = (&self.job, &self.id);
        let (epoch, topic_id): (i64, String) =
            transaction.query_row(RAISE_EPOCH, params![id, job.topic, job.topic_id], |row| {
                Ok((row.get(0)?, row.get(1)?))
            })?;
        if columns(&transaction, &self.name)?.is_empty() {
            transaction.execute_batch(&self.table.create())?;
            transaction.execute(SET_TOPIC, params![job.topic, job.topic_id, id])?;
            transaction.execute(FORGET_POSITIONS, [id])?;
        } else if topic_id != job.topic_id {
            return Err(SinkError::topic_replaced(job));
        }
        for widen in self.table.widen(&columns(&transaction, &self.name)?)? {
            transaction.execute_batch(&widen)?;
        }
        // Fails if the table has no unique index for the primary key.
        transaction.prepare(&self.table.write(&[]))?;
        let positions = {
            let mut read = transaction.prepare(READ_POSITIONS)?;
            let rows = read.query_map([id], |row| Ok((row.get(0)?, row.get(1)?)))?;
            rows.collect::<Result<Positions, _>>()?
        };
        transaction.commit()?;
        self.epoch = epoch;
        Ok(positions)
    }

    fn write(&mut self, changes: &[Changes], positions: &Positions) -> Result<(), SinkError> {
        // SQLite would write to a deleted file without an error.
        if file_at(&self.path) != self.file {
            return Err(SinkError::Deleted {
                path: self.path.display().to_string(),
            });
        }
        let net = Net::of(changes, &self.table.layout)?;
        match self.attempt(&[net], positions) {
            Err(SinkError::Refused { .. }) => {
                self.attempt(&Net::history(changes, &self.table.layout), positions)
            }
            done => done,
        }
    }

    fn attempt(&mut self, parts: &[Net<'_>], positions: &Positions) -> Result<(), SinkError> {
        let transaction = self
            .connection
            .transaction_with_behavior(TransactionBehavior::Immediate)?;
        // This transaction has the only lock for writing, so the order doesn't matter.
        if transaction.execute(CHECK_EPOCH, params![self.id, self.epoch])? == 0 {
            return Err(SinkError::fenced(&self.job));
        }
        let mut refused = Vec::new();
        let (delete, write) = (self.table.delete(&[]), self.table.write(&[]));
        let all: Vec<usize> = (0..self.table.layout.schema.fields().len()).collect();
        for part in parts {
            if let Some(delete) = &delete {
                let key = &self.table.layout.primary_key;
                refused.extend(run(&transaction, delete, &part.deleted, key)?);
            }
            refused.extend(run(&transaction, &write, &part.written, &all)?);
        }
        if transaction.is_autocommit() {
            // The rest was stored row by row, so nobody knows what is there.
            return Err(SinkError::RolledBack {
                table: self.name.clone(),
            });
        }
        if !refused.is_empty() {
            return Err(SinkError::Refused { rows: refused });
        }
        let mut store = transaction.prepare_cached(STORE_POSITION)?;
        for (partition, next_offset) in positions {
            store.execute(params![self.id, partition, next_offset])?;
        }
        drop(store);
        Ok(transaction.commit()?)
    }
}

/// Runs a statement once per row. Returns the rows that the database refuses.
fn run(
    transaction: &Transaction<'_>,
    statement: &str,
    rows: &[Row<'_>],
    columns: &[usize],
) -> Result<Vec<RefusedRow>, SinkError> {
    let mut statement = transaction.prepare_cached(statement)?;
    let mut refused = Vec::new();
    for row in rows {
        match statement.execute(params_from_iter(row.values(columns))) {
            Err(error) if is_refusal(&error) => refused.push(row.refused(&error.into())),
            done => drop(done?),
        }
    }
    Ok(refused)
}

/// True if the values of the row are the problem. Rows that refer to a missing row of another table can be stored later.
fn is_refusal(error: &rusqlite::Error) -> bool {
    use rusqlite::ErrorCode::{ConstraintViolation, TooBig, TypeMismatch};
    let is_value = matches!(error, rusqlite::Error::ToSqlConversionFailure(_));
    let code = error.sqlite_error_code();
    is_value
        || (matches!(code, Some(ConstraintViolation | TooBig | TypeMismatch))
            && !is_missing_row(error))
}

/// True if the row refers to a row of another table that isn't there yet.
pub(crate) fn is_missing_row(error: &rusqlite::Error) -> bool {
    let error = error.sqlite_error();
    error.is_some_and(|error| {
        error.extended_code.get() == rusqlite::ffi::SQLITE_CONSTRAINT_FOREIGNKEY
    })
}

/// Empty if the table doesn't exist.
fn columns(transaction: &Transaction<'_>, table: &str) -> Result<Vec<Column>, SinkError> {
    let mut read = transaction.prepare(
        "SELECT name, \"notnull\" AND dflt_value IS NULL AND pk = 0, type FROM pragma_table_info(?1)",
    )?;
    let found = read.query_map([table], |row| {
        Ok(Column {
            name: row.get(0)?,
            data_type: row.get(2)?,
            cast: String::new(),
            is_required: row.get(1)?,
        })
    })?;
    Ok(found.collect::<Result<_, _>>()?)
}

/// Numbers stay numbers. Decimals, dates and times are text, because SQLite has no type for them.
impl ToSql for Value<'_> {
    fn to_sql(&self, place: Assign) -> rusqlite::Result<()> {
        match *self {
            Value::Null => ValueRef::Null.to_sql(place),
            Value::Boolean(value) => value.to_sql(place),
            Value::Int(value) => value.to_sql(place),
            // SQLite would store NULL for NaN.
            Value::Double(Double(value)) if !value.is_nan() => value.to_sql(place),
            Value::Text(text) => text.to_sql(place),
            Value::Bytes(bytes) => bytes.to_sql(place),
            other => match other.text() {
                Ok(text) => text.to_sql(place),
                Err(error) => Err(rusqlite::Error::ToSqlConversionFailure(Box::new(error))),
            },
        }
    }
}

impl Sink for SqliteSink {
    fn claim(&mut self) -> BoxFuture<'_, Result<Positions, SinkError>> {
        let claimed = self.take_over();
        Box::pin(std::future::ready(claimed))
    }

    fn commit<'a>(
        &'a mut self,
        changes: &'a [Changes],
        positions: &'a Positions,
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        let written = self.write(changes, positions);
        Box::pin(std::future::ready(written))
    }
}

#[cfg(test)]
mod tests {
    //! What another process can do to the database file.

    use std::sync::Arc;

    use arrow_schema::{DataType, Field, Schema};
    use futures::executor::block_on;

    use super::*;

    fn open(dir: &tempfile::TempDir) -> (SqliteOptions, SqliteSink) {
        let options = SqliteOptions {
            path: dir.path().join("live.db"),
            table: "orders".to_owned(),
        };
        let job = Job {
            name: "live".to_owned(),
            topic: "t".to_owned(),
            topic_id: "a".to_owned(),
        };
        let layout = Layout {
            schema: Arc::new(Schema::new(vec![Field::new("id", DataType::Int64, false)])),
            primary_key: vec![0],
        };
        let mut sink = SqliteSink::open(&options, job, layout).expect("opens");
        block_on(sink.claim()).expect("claims");
        (options, sink)
    }

    #[test]
    fn a_full_disk_is_retried() {
        let dir = tempfile::tempdir().expect("a directory");
        let (_, mut sink) = open(&dir);
        let ids = arrow_array::Int64Array::from_iter_values(0..100_000);
        let changes = Changes {
            deleted: vec![false; ids.len()].into(),
            rows: arrow_array::RecordBatch::try_new(
                sink.table.layout.schema.clone(),
                vec![Arc::new(ids)],
            )
            .expect("a column"),
        };
        let set = |sink: &SqliteSink, pages: i64| {
            let set =
                sink.connection
                    .pragma_update_and_check(None, "max_page_count", pages, |_| Ok(()));
            set.expect("a setting");
        };
        set(&sink, 20);
        let positions = Positions::from([(0, 100_000)]);
        let error = block_on(sink.commit(std::slice::from_ref(&changes), &positions));
        let error = error.expect_err("full");
        assert!(error.is_retriable(), "{error}");
        assert_eq!(error.to_string(), "SQLite: database or disk is full");
        set(&sink, 100_000);
        assert_eq!(block_on(sink.claim()).expect("claims"), Positions::new());
        block_on(sink.commit(&[changes], &positions)).expect("commits");
    }

    #[test]
    fn a_deleted_database_is_noticed() {
        let dir = tempfile::tempdir().expect("a directory");
        let (options, mut sink) = open(&dir);
        let positions = Positions::from([(0, 1)]);
        block_on(sink.commit(&[], &positions)).expect("commits");
        std::fs::remove_file(&options.path).expect("deletes");
        let (_, mut other) = open(&dir);
        let error = block_on(sink.commit(&[], &positions)).expect_err("deleted");
        assert!(error.is_retriable(), "{error}");
        assert!(
            error
                .to_string()
                .ends_with("live.db was deleted or replaced")
        );
        // A new one starts from the beginning.
        assert_eq!(block_on(other.claim()).expect("claims"), Positions::new());
    }

    #[test]
    fn a_busy_database_is_retried() {
        let dir = tempfile::tempdir().expect("a directory");
        let (options, mut sink) = open(&dir);
        sink.connection
            .busy_timeout(Duration::ZERO)
            .expect("a setting");
        let other = Connection::open(&options.path).expect("opens");
        other.execute_batch("BEGIN IMMEDIATE").expect("locks");
        let positions = Positions::from([(0, 1)]);
        let error = block_on(sink.commit(&[], &positions)).expect_err("locked");
        assert!(error.is_retriable(), "{error}");
        other.execute_batch("COMMIT").expect("unlocks");
        block_on(sink.commit(&[], &positions)).expect("commits");
    }
}
