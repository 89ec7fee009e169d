//! The driver for SQLite.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use rusqlite::types::{Assign, ToSql, ValueRef};
use rusqlite::{Connection, params_from_iter};

use super::Driver;
use super::cell::{Cell, Double};
use super::dialect::Dialect;
use super::fit::Fit;
use super::plan::{Row, Statement};
use super::table::{Column, Table};
use super::topic::TopicCopy;
use crate::{Changes, Job, Layout, Positions, Sink, SinkError};

/// Where the table is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SqliteOptions {
    /// The database file. It and its directory are created if they don't exist.
    pub path: PathBuf,
    /// Created if it doesn't exist.
    pub table: String,
}

/// Writes to one table.
pub struct SqliteSink {
    copy: TopicCopy,
    driver: Sqlite,
}

impl SqliteSink {
    /// Opens the database. The table is created by the first claim.
    pub fn open(options: &SqliteOptions, job: Job, layout: Layout) -> Result<Self, SinkError> {
        Ok(Self {
            copy: TopicCopy::new(Dialect::Sqlite, &options.table, job, layout)?,
            driver: Sqlite::open(&options.path)?.with_wal()?,
        })
    }
}

impl Sink for SqliteSink {
    fn claim(&mut self) -> BoxFuture<'_, Result<Positions, SinkError>> {
        Box::pin(self.copy.claim(&mut self.driver))
    }

    fn commit<'a>(
        &'a mut self,
        changes: &'a [Changes],
        positions: &'a Positions,
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(self.copy.commit(&mut self.driver, changes, positions))
    }
}

/// The device and the number of a file.
type FileId = (u64, u64);

fn file_at(path: &Path) -> Option<FileId> {
    let found = std::fs::metadata(path).ok()?;
    Some((found.dev(), found.ino()))
}

/// Every call blocks its thread.
#[derive(Debug)]
pub(crate) struct Sqlite {
    pub(crate) connection: Connection,
    path: PathBuf,
    /// What was at the path when it was opened.
    file: Option<FileId>,
}

impl Sqlite {
    pub(crate) fn open(path: &Path) -> Result<Self, SinkError> {
        if let Some(directory) = path.parent() {
            std::fs::create_dir_all(directory).map_err(|cause| SinkError::File {
                path: directory.display().to_string(),
                cause,
            })?;
        }
        let connection = Connection::open(path)?;
        connection.busy_timeout(Duration::from_secs(10))?;
        Ok(Self {
            connection,
            path: path.to_owned(),
            file: file_at(path),
        })
    }

    /// Lets others read during a commit.
    pub(super) fn with_wal(self) -> Result<Self, SinkError> {
        self.connection.pragma_update(None, "journal_mode", "WAL")?;
        self.connection.pragma_update(None, "synchronous", "FULL")?;
        Ok(self)
    }
}

#[async_trait]
impl Driver for Sqlite {
    fn dialect(&self) -> Dialect {
        Dialect::Sqlite
    }

    async fn begin(&mut self) -> Result<(), SinkError> {
        self.script("BEGIN IMMEDIATE").await
    }

    async fn begin_definition(&mut self) -> Result<(), SinkError> {
        self.begin().await
    }

    async fn script(&mut self, sql: &str) -> Result<(), SinkError> {
        // SQLite would write to a deleted file without an error. So each transaction checks this as it begins.
        if self.connection.is_autocommit() && file_at(&self.path) != self.file {
            let path = self.path.display().to_string();
            return Err(SinkError::Deleted { path });
        }
        Ok(self.connection.execute_batch(sql)?)
    }

    async fn query(
        &mut self,
        sql: &str,
        parameters: &[&str],
    ) -> Result<Vec<Vec<Option<i64>>>, SinkError> {
        let mut query = self.connection.prepare_cached(sql)?;
        let width = query.column_count();
        let rows = query.query_map(params_from_iter(parameters), |row| {
            (0..width).map(|at| row.get(at)).collect()
        })?;
        Ok(rows.collect::<Result<_, _>>()?)
    }

    async fn run(
        &mut self,
        statement: &Statement<'_>,
        rows: &[Row<'_>],
    ) -> Result<usize, SinkError> {
        let mut prepared = self.connection.prepare_cached(&statement.sql())?;
        let mut changed = 0;
        let columns = Vec::from_iter(statement.columns.iter().map(|&at| {
            let data_type = statement.table.found_type(at);
            (at, data_type, Fit::of(Dialect::Sqlite, data_type))
        }));
        for row in rows {
            let cells = columns.iter();
            let cells = cells.map(|(at, data_type, _)| row.cells[*at].in_column(data_type));
            for (cell, (_, data_type, fit)) in cells.clone().zip(&columns) {
                fit.check(cell, data_type)?;
            }
            changed += match prepared.execute(params_from_iter(cells)) {
                Err(error) if is_refusal(&error) && self.connection.is_autocommit() => {
                    let table = statement.table.name.clone();
                    return Err(SinkError::RolledBack { table });
                }
                done => done?,
            };
        }
        Ok(changed)
    }

    async fn columns(&mut self, table: &Table) -> Result<Vec<Column>, SinkError> {
        let mut read = self.connection.prepare(
        "SELECT name, \"notnull\" AND dflt_value IS NULL AND pk = 0, type FROM pragma_table_info(?1)",
    )?;
        let found = read.query_map([&table.name], |row| {
            Ok(Column {
                name: row.get(0)?,
                data_type: row.get(2)?,
                cast: String::new(),
                is_required: row.get(1)?,
            })
        })?;
        Ok(found.collect::<Result<_, _>>()?)
    }
}

/// True if the values of the row are the problem.
pub(super) fn is_refusal(error: &rusqlite::Error) -> bool {
    use rusqlite::ErrorCode::{ConstraintViolation, TooBig, TypeMismatch};
    let code = error.sqlite_error_code();
    matches!(code, Some(ConstraintViolation | TooBig | TypeMismatch))
}

/// True if the row refers to a row of another table that isn't there yet.
pub(crate) fn is_missing_row(error: &rusqlite::Error) -> bool {
    let error = error.sqlite_error();
    error.is_some_and(|error| {
        error.extended_code.get() == rusqlite::ffi::SQLITE_CONSTRAINT_FOREIGNKEY
    })
}

/// Numbers stay numbers. Decimals, dates and times are text, because SQLite has no type for them.
impl ToSql for Cell<'_> {
    fn to_sql(&self, place: Assign) -> rusqlite::Result<()> {
        match self {
            Cell::Null => ValueRef::Null.to_sql(place),
            Cell::Boolean(value) => value.to_sql(place),
            Cell::Int(value) => value.to_sql(place),
            // SQLite would store NULL for NaN.
            Cell::Double(Double(value)) if !value.is_nan() => value.to_sql(place),
            Cell::Text(text) => (**text).to_sql(place),
            Cell::Bytes(bytes) => (**bytes).to_sql(place),
            other => other.to_string().to_sql(place),
        }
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
            path: dir.path().join("new/directory/live.db"),
            table: "orders".to_owned(),
        };
        let job = Job {
            name: "live".to_owned(),
            topic: "t".to_owned(),
            topic_id: "a".to_owned(),
            refills: false,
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
                sink.copy.layout.schema.clone(),
                vec![Arc::new(ids)],
            )
            .expect("a column"),
        };
        let set = |sink: &SqliteSink, pages: i64| {
            let set = sink.driver.connection.pragma_update_and_check(
                None,
                "max_page_count",
                pages,
                |_| Ok(()),
            );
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
        sink.driver
            .connection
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
