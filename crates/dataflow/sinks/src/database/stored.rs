//! Reads the sinks' own tables of positions.
//!
//! Invariant: a row that this release can't read is refused, because skipping it would repeat records.
//!
//! The column `version` holds the format of its row. No column, or null, means version 1. So version 1 needs no right to alter a table, and every
//! release reads it.

use super::Driver;
use super::table::Table;
use crate::{SinkError, check_version};

const VERSION: &str = "version";

/// The rows of one job or connector. The first column of the table names their owner.
pub(super) struct Stored<'a> {
    pub(super) table: &'a Table,
    pub(super) owner: &'a str,
}

impl Stored<'_> {
    /// Passes if the table doesn't exist.
    pub(super) async fn check_version(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        let columns = driver.columns(self.table).await?;
        if !columns.iter().any(|column| column.name == VERSION) {
            return Ok(());
        }
        let versions = format!("DISTINCT {}", driver.dialect().bigint(VERSION));
        let rows = self.select(driver, &versions).await?;
        let mut versions = rows.iter().flatten().flatten();
        versions.try_for_each(|version| check_version(&self.place(), &version.to_string()))
    }

    /// Partitions and their next offsets.
    pub(super) async fn positions(
        &self,
        driver: &mut dyn Driver,
    ) -> Result<Vec<(i32, Option<i64>)>, SinkError> {
        let partition = driver.dialect().quote("partition");
        let number = driver.dialect().bigint(&partition);
        // SQLite casts any text to a number, so the cast alone would hide damage.
        let columns = format!("CASE WHEN {partition} = {number} THEN {number} END, next_offset");
        let rows = self.select(driver, &columns).await?.into_iter();
        let positions = rows.map(|row| Some((row[0]?.try_into().ok()?, row[1])));
        let positions: Option<_> = positions.collect();
        positions.ok_or_else(|| self.unreadable("a partition isn't a valid number"))
    }

    pub(super) fn unreadable(&self, cause: &str) -> SinkError {
        SinkError::unreadable(&self.place(), cause)
    }

    async fn select(
        &self,
        driver: &mut dyn Driver,
        columns: &str,
    ) -> Result<Vec<Vec<Option<i64>>>, SinkError> {
        let (table, owner) = (&self.table.quoted, &self.table.found[0].name);
        let sql = format!("SELECT {columns} FROM {table} WHERE {owner} = $1");
        match driver.query(&sql, &[self.owner]).await {
            Err(error) if is_wrong_type(&error) => Err(self.unreadable(&error.to_string())),
            rows => rows,
        }
    }

    fn place(&self) -> String {
        format!("table {}, rows of {}", self.table.name, self.owner)
    }
}

fn is_wrong_type(error: &SinkError) -> bool {
    match error {
        SinkError::Sqlite(cause) => matches!(cause, rusqlite::Error::InvalidColumnType(..)),
        SinkError::Postgres(cause) => std::error::Error::source(cause)
            .is_some_and(|cause| cause.is::<tokio_postgres::types::WrongType>()),
        _ => false,
    }
}
