//! The driver for SQLite.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use async_trait::async_trait;
use rusqlite::types::{Assign, ToSql, ValueRef};
use rusqlite::{Connection, params_from_iter};

use super::Driver;
use super::cell::{DatabaseValue, Double};
use super::dialect::{Affinity, DatabaseDialect};
use super::fit::Fit;
use super::long_decimal::{LongDecimal, stored};
use super::plan::{Row, Statement};
use super::table::{Column, Table};
use crate::SinkError;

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
    fn dialect(&self) -> DatabaseDialect {
        DatabaseDialect::Sqlite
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
            let fit = Fit::of(DatabaseDialect::Sqlite, data_type);
            (at, data_type, fit, LongDecimal::of(data_type))
        }));
        let mut cells = Vec::with_capacity(columns.len());
        for row in rows {
            cells.clear();
            for (at, data_type, fit, long) in &columns {
                let cell = stored(*long, row.cells[*at].in_column(data_type));
                fit.check(&cell, data_type)?;
                cells.push(cell);
            }
            changed += match prepared.execute(params_from_iter(cells.iter().map(|it| &**it))) {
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
        const COLUMNS: &str = "SELECT name, \"notnull\" AND dflt_value IS NULL AND pk = 0 AND hidden = 0, type,
            (SELECT part.coll FROM pragma_index_list(?1) list, pragma_index_xinfo(list.name) part
                WHERE list.\"unique\" AND part.key AND part.name = info.name AND upper(part.coll) <> 'BINARY'), hidden > 1
            FROM pragma_table_xinfo(?1) info WHERE hidden <> 1";
        let mut read = self.connection.prepare(COLUMNS)?;
        let found = read.query_map([&table.name], |row| {
            Ok(Column {
                name: row.get(0)?,
                data_type: row.get(2)?,
                cast: String::new(),
                is_required: row.get(1)?,
                is_generated: row.get(4)?,
                loose_collation: row.get(3)?,
            })
        })?;
        Ok(found.collect::<Result<_, _>>()?)
    }

    async fn select(
        &mut self,
        sql: &str,
        _: &[Column],
    ) -> Result<Vec<Vec<DatabaseValue<'static>>>, SinkError> {
        select(&self.connection, sql)
    }

    /// A table in memory converts the values as the column does.
    async fn spell(
        &mut self,
        column: &Column,
        cells: &[&DatabaseValue<'_>],
    ) -> Result<Vec<Option<String>>, SinkError> {
        let affinity = Affinity::of(&column.data_type);
        let is_plain = |cell: &&DatabaseValue| match cell {
            DatabaseValue::Null | DatabaseValue::Unchanged | DatabaseValue::Bytes(_) => true,
            DatabaseValue::Int(_) => affinity != Affinity::Real,
            DatabaseValue::Text(_) => affinity == Affinity::Text,
            _ => false,
        };
        if cells.iter().all(is_plain) {
            return Ok(cells.iter().map(|cell| cell.text()).collect());
        }
        let (memory, data_type) = (
            Connection::open_in_memory()?,
            match &*column.data_type.to_uppercase() {
                "" | "ANY" => String::new(),
                name => DatabaseDialect::Sqlite.quote(name),
            },
        );
        memory.execute_batch(&format!("BEGIN; CREATE TABLE cells (cell {data_type})"))?;
        let mut insert = memory.prepare("INSERT INTO cells VALUES (?1)")?;
        let long = LongDecimal::of(&column.data_type);
        for cell in cells {
            insert.execute([&*stored(long, cell)])?;
        }
        let rows = select(&memory, "SELECT cell FROM cells ORDER BY rowid")?;
        Ok(rows.iter().map(|row| row[0].text()).collect())
    }
}

fn select(
    connection: &Connection,
    sql: &str,
) -> Result<Vec<Vec<DatabaseValue<'static>>>, SinkError> {
    let mut query = connection.prepare(sql)?;
    let width = query.column_count();
    let cell = |value: ValueRef<'_>| match value {
        ValueRef::Null => DatabaseValue::Null,
        ValueRef::Integer(number) => DatabaseValue::Int(number),
        ValueRef::Real(number) => DatabaseValue::Double(Double(number)),
        ValueRef::Text(text) => {
            DatabaseValue::Text(String::from_utf8_lossy(text).into_owned().into())
        }
        ValueRef::Blob(bytes) => DatabaseValue::Bytes(bytes.to_vec().into()),
    };
    let rows = query.query_map([], |row| {
        (0..width).map(|at| row.get_ref(at).map(cell)).collect()
    })?;
    Ok(rows.collect::<Result<_, _>>()?)
}

/// True if the values of the row are the problem.
pub(super) fn is_refusal(error: &rusqlite::Error) -> bool {
    use rusqlite::ErrorCode::{ConstraintViolation, TooBig, TypeMismatch};
    let code = error.sqlite_error_code();
    matches!(code, Some(ConstraintViolation | TooBig | TypeMismatch))
}

/// Numbers stay numbers. Decimals, dates and times are text, because SQLite has no type for them.
impl ToSql for DatabaseValue<'_> {
    fn to_sql(&self, place: Assign) -> rusqlite::Result<()> {
        match self {
            DatabaseValue::Null => ValueRef::Null.to_sql(place),
            DatabaseValue::Boolean(value) => value.to_sql(place),
            DatabaseValue::Int(value) => value.to_sql(place),
            // SQLite would store NULL for NaN.
            DatabaseValue::Double(Double(value)) if !value.is_nan() => value.to_sql(place),
            DatabaseValue::Text(text) => (**text).to_sql(place),
            DatabaseValue::Bytes(bytes) => (**bytes).to_sql(place),
            other => other.to_string().to_sql(place),
        }
    }
}

#[cfg(test)]
mod tests {
    //! What another process can do to the database file.

    use std::sync::Arc;

    use futures::executor::block_on;
    use mainstem_plugin::{Partition, Position};

    use super::*;
    use crate::{Action, AllowedDdl, Database, RowChange, RowColumn};

    fn file(dir: &tempfile::TempDir) -> PathBuf {
        dir.path().join("new/directory/live.db")
    }

    fn partition() -> Arc<Partition> {
        Arc::new(Partition {
            topic: "t".into(),
            topic_id: "a".into(),
            index: 0,
        })
    }

    /// Opens the database with a setting, and claims it.
    fn open(dir: &tempfile::TempDir, pragma: &str) -> (Database, Vec<Position>) {
        let driver = Sqlite::open(&file(dir)).unwrap().with_wal().unwrap();
        driver.connection.execute_batch(pragma).unwrap();
        let opened = Database::open(Box::new(driver), "live");
        let mut database = block_on(opened).unwrap();
        let positions = block_on(database.claim(&[partition()])).unwrap();
        (database, positions)
    }

    /// Stores the ids from 0 to `next`.
    fn commit(database: &mut Database, next: i64) -> Result<(), SinkError> {
        let id = RowColumn {
            name: "id".to_owned(),
            data_type: Some("INTEGER".to_owned()),
        };
        let mut tables = [Table::new(
            DatabaseDialect::Sqlite,
            "orders",
            vec![id],
            vec![0],
        )?];
        let changes = Vec::from_iter((0..next).map(|id| RowChange {
            table: 0,
            action: Action::Upsert,
            cells: vec![DatabaseValue::Int(id)],
        }));
        block_on(database.prepare(&mut tables, &changes, AllowedDdl::JOB))?;
        let partition = partition();
        block_on(database.commit(&tables, &changes, &[Position { partition, next }]))
    }

    #[test]
    fn a_full_disk_is_retried() {
        let dir = tempfile::tempdir().expect("a directory");
        let (mut full, _) = open(&dir, "PRAGMA max_page_count = 20");
        let error = commit(&mut full, 100_000).expect_err("full");
        assert!(error.is_retriable(), "{error}");
        assert_eq!(error.to_string(), "SQLite: database or disk is full");
        let (mut database, positions) = open(&dir, "");
        assert_eq!(positions, []);
        commit(&mut database, 100_000).expect("commits");
    }

    #[test]
    fn a_deleted_database_is_noticed() {
        let dir = tempfile::tempdir().expect("a directory");
        let (mut database, _) = open(&dir, "");
        commit(&mut database, 1).expect("commits");
        std::fs::remove_file(file(&dir)).expect("deletes");
        // A new one starts from the beginning.
        let (_other, positions) = open(&dir, "");
        assert_eq!(positions, []);
        let error = commit(&mut database, 1).expect_err("deleted");
        assert!(error.is_retriable(), "{error}");
        let text = error.to_string();
        assert!(text.ends_with("live.db was deleted or replaced"));
    }

    #[test]
    fn a_busy_database_is_retried() {
        let dir = tempfile::tempdir().expect("a directory");
        let (mut database, _) = open(&dir, "PRAGMA busy_timeout = 0");
        let other = Connection::open(file(&dir)).expect("opens");
        other.execute_batch("BEGIN IMMEDIATE").expect("locks");
        let error = commit(&mut database, 1).expect_err("locked");
        assert!(error.is_retriable(), "{error}");
        other.execute_batch("COMMIT").expect("unlocks");
        commit(&mut database, 1).expect("commits");
    }
}
