//! Writes to any number of tables for a connector. The rows decide which tables and columns are needed.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use super::claims::{Claims, Input, InputPositions};
use super::commit::Commit;
use super::plan::Change;
use super::postgres::Postgres;
use super::server::PostgresServer;
use super::sqlite::Sqlite;
use super::table::{Column, Table};
use super::{Driver, end};
use crate::limits::TABLES_MAX;
use crate::{RefusedRow, SinkError};

/// How a sink may change the definitions of tables.
#[derive(Clone, Copy, Debug)]
pub struct Permits {
    pub may_create: bool,
    pub may_add_columns: bool,
}

/// One task's connection. After an error other than [`SinkError::Refused`], open a new one.
pub struct Database {
    driver: Box<dyn Driver>,
    claims: Claims,
    /// The columns of tables, as they were last read.
    known: BTreeMap<String, Arc<[Column]>>,
}

impl Database {
    pub async fn postgres(server: &PostgresServer, connector: &str) -> Result<Self, SinkError> {
        let driver = Postgres::connect(server, crate::limits::POSTGRES_PATIENCE).await?;
        Self::open(Box::new(driver), connector).await
    }

    pub async fn sqlite(file: &Path, connector: &str) -> Result<Self, SinkError> {
        Self::open(Box::new(Sqlite::open(file)?.with_wal()?), connector).await
    }

    async fn open(mut driver: Box<dyn Driver>, connector: &str) -> Result<Self, SinkError> {
        Ok(Self {
            claims: Claims::open(&mut *driver, connector).await?,
            driver,
            known: BTreeMap::new(),
        })
    }

    /// Takes partitions over from any other task, and returns the positions that are stored for them.
    pub async fn claim(&mut self, inputs: Vec<Input>) -> Result<InputPositions, SinkError> {
        self.claims.claim(&mut *self.driver, inputs).await
    }

    /// Creates and widens the tables that the changes need. Refuses the changes that still lack a column.
    pub async fn prepare(
        &mut self,
        tables: &mut [Table],
        changes: &[Change<'_>],
        permits: Permits,
    ) -> Result<(), SinkError> {
        if self.known.len() > TABLES_MAX {
            self.known.clear();
        }
        let mut is_written = vec![None; tables.len()];
        for change in changes {
            *is_written[change.table].get_or_insert(false) |= change.action.has_row();
        }
        for (table, is_written) in tables.iter_mut().zip(is_written) {
            if let Some(is_written) = is_written {
                self.fit(table, is_written, permits).await?;
            }
        }
        let mut problems = Vec::new();
        for table in tables {
            // Later rows may have created or widened the table.
            table.found = self.known.get(&table.name).cloned().unwrap_or_default();
            problems.push(table.check_columns().err());
        }
        let refused = changes.iter().enumerate().filter_map(|(row, change)| {
            Some(RefusedRow::new(row, problems[change.table].as_ref()?))
        });
        SinkError::refuse(refused.collect())
    }

    /// Stores prepared changes and positions in one transaction. In [`SinkError::Refused`], `row` is the index of a change.
    pub async fn commit(
        &mut self,
        tables: &[Table],
        changes: &[Change<'_>],
        positions: &InputPositions,
    ) -> Result<(), SinkError> {
        let commit = Commit {
            tables,
            changes,
            seal: self.claims.seal(positions)?,
            // This task may be the one that has yet to read the other row.
            awaits_references: false,
        };
        match commit.store(&mut *self.driver).await {
            Err(error) if !error.is_retriable() && !matches!(error, SinkError::Fenced { .. }) => {
                let used = changes.iter().map(|change| &tables[change.table]);
                let used: BTreeMap<_, _> = used.map(|table| (&table.name, table)).collect();
                for table in used.into_values() {
                    self.check_unaltered(table).await?;
                }
                Err(error)
            }
            done => done,
        }
    }

    async fn fit(
        &mut self,
        table: &mut Table,
        is_written: bool,
        permits: Permits,
    ) -> Result<(), SinkError> {
        table.found = self.known.get(&table.name).cloned().unwrap_or_default();
        if !table.found.is_empty() && table.check_columns().is_ok() {
            return Ok(());
        }
        let driver = &mut *self.driver;
        driver.begin_definition().await?;
        let define = async {
            let has_existed = !table.found.is_empty();
            table.found = driver.columns(table).await?.into();
            let name = table.name.clone();
            match table.found.is_empty() {
                true if has_existed => return Err(SinkError::Dropped { table: name }),
                true if !permits.may_create => return Err(SinkError::NoTable { table: name }),
                true if is_written => driver.script(&table.create()).await?,
                false if permits.may_add_columns && table.can_widen() => {
                    driver.script(&table.widen()).await?;
                }
                _ => {}
            }
            driver.columns(table).await
        };
        let defined = define.await;
        let found = end(driver, defined).await?;
        self.known.insert(table.name.clone(), found.into());
        Ok(())
    }

    /// Finds out whether a commit failed because somebody changed a table.
    async fn check_unaltered(&mut self, used: &Table) -> Result<(), SinkError> {
        let table = used.name.clone();
        match self.driver.columns(used).await? {
            found if found == *used.found => Ok(()),
            found if found.is_empty() => Err(SinkError::Dropped { table }),
            _ => Err(SinkError::Altered { table }),
        }
    }
}
