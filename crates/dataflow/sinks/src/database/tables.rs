//! The writer of all databases. It writes to any number of tables, and the rows decide which tables and columns are needed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use futures::future::BoxFuture;
use mainstem_plugin::{Partition, Position};

use super::action::Action;
use super::capture::{self, CapturedDatabase};
use super::claims::{Claims, Past, SQL_SINK};
use super::commit::{Commit, Seal, is_about_table};
use super::definition::{AllowedDdl, check_unaltered, define_alone, define_inside};
use super::dialect::DatabaseDialect;
use super::mysql::Mysql;
use super::mysql::server::MysqlServer;
use super::plan::RowChange;
use super::postgres::{self, Postgres};
use super::server::PostgresServer;
use super::sqlite::Sqlite;
use super::table::{Column, Table};
use super::{Driver, end};
use crate::error::mysql_codes;
use crate::limits::TABLES_MAX;
use crate::{RefusedRow, SinkError};

/// A transaction that gets its rows in parts.
#[derive(Clone, Copy, Default)]
pub(super) struct Large {
    /// True if it has created or widened a table.
    pub(super) has_definitions: bool,
}

/// One task's connection. After an error other than [`SinkError::Refused`], open a new one.
pub struct Database {
    pub(super) driver: Box<dyn Driver>,
    pub(super) claims: Claims,
    /// A SQL sink has only one table, so another sink writes the row that a foreign key refers to. A connector may have yet to read it.
    pub(super) awaits_references: bool,
    /// The columns of tables, as they were last read.
    pub(super) known: BTreeMap<String, Arc<[Column]>>,
    /// The tables that the positions name, or will name after the next commit.
    written: BTreeSet<String>,
    /// Those that the next commit adds.
    pub(super) unnamed: BTreeMap<String, Past>,
    /// See [`Self::note_gap`].
    new_gap: Option<String>,
    /// Set from the first part of a transaction until its commit.
    pub(super) large: Option<Large>,
    /// In MySQL, a definition would commit the earlier parts. So it needs another connection.
    mysql: Option<Box<MysqlServer>>,
    /// As the last [`Self::prepare`] has permitted.
    skips_tables: bool,
    /// Keeps the source of this sink from capturing the tables that it creates.
    pub(super) comment: Option<String>,
    /// See [`Self::allow_null_keys`], which tries once.
    pub(super) has_seen_null_key: bool,
}

impl Database {
    pub fn postgres<'a>(
        server: &'a PostgresServer,
        connector: &'a str,
    ) -> BoxFuture<'a, Result<Self, SinkError>> {
        Box::pin(Self::open(Box::new(Postgres::pooled(server)), connector))
    }

    pub fn mysql<'a>(
        server: &'a MysqlServer,
        connector: &'a str,
    ) -> BoxFuture<'a, Result<Self, SinkError>> {
        Box::pin(async move {
            let mut database =
                Self::open(Box::new(Mysql::connect(server).await?), connector).await?;
            database.mysql = Some(Box::new(server.clone()));
            Ok(database)
        })
    }

    pub fn sqlite<'a>(
        file: &'a Path,
        connector: &'a str,
    ) -> BoxFuture<'a, Result<Self, SinkError>> {
        Box::pin(
            async move { Self::open(Box::new(Sqlite::open(file)?.with_wal()?), connector).await },
        )
    }

    /// What a SQL sink passes as its `connector`.
    pub(crate) fn sql_sink(name: &str, table: &str) -> String {
        format!("{SQL_SINK}{table}/{name}")
    }

    pub(super) async fn open(
        mut driver: Box<dyn Driver>,
        connector: &str,
    ) -> Result<Self, SinkError> {
        Ok(Self {
            claims: Claims::open(&mut *driver, connector).await?,
            driver,
            awaits_references: false,
            known: BTreeMap::new(),
            written: BTreeSet::new(),
            unnamed: BTreeMap::new(),
            new_gap: None,
            large: None,
            mysql: None,
            skips_tables: false,
            comment: None,
            has_seen_null_key: false,
        })
    }

    /// Takes partitions over from any other task, and returns the positions that are stored for them.
    pub fn claim<'a>(
        &'a mut self,
        partitions: &'a [Arc<Partition>],
    ) -> BoxFuture<'a, Result<Vec<Position>, SinkError>> {
        Box::pin(self.claims.claim(&mut *self.driver, partitions))
    }

    /// Fails if the source captures one of these tables. It won't capture those that are created from now on.
    pub fn avoid<'a>(
        &'a mut self,
        source: &'a CapturedDatabase,
        tables: &'a [String],
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move {
            self.comment = capture::check(&mut *self.driver, source, tables).await?;
            Ok(())
        })
    }

    /// Makes a connector's next commit store that a table lacks the rows of earlier records.
    pub fn note_gap(&mut self, table: String) {
        self.new_gap = Some(table);
    }

    /// True until a repair has closed that gap. Don't call it between the parts of a transaction.
    pub fn has_gap(&mut self) -> BoxFuture<'_, Result<bool, SinkError>> {
        Box::pin(self.claims.has_gap(&mut *self.driver))
    }

    /// False also if the login may only write to the table.
    pub(crate) async fn is_empty(&mut self, table: &Table) -> Result<bool, SinkError> {
        let one = self.driver.dialect().bigint("1");
        let first = format!("SELECT {one} FROM {} LIMIT 1", table.quoted);
        // In PostgreSQL, an error would end the open transaction.
        let is_open = self.large.is_some() && self.driver.dialect() == DatabaseDialect::Postgres;
        if is_open {
            self.driver.script("SAVEPOINT probe").await?;
        }
        let rows = self.driver.query(&first, &[]).await;
        if is_open {
            self.driver
                .script("ROLLBACK TO probe; RELEASE probe")
                .await?;
        }
        match rows {
            Err(SinkError::Postgres(error)) if postgres::is_denied(&error) => Ok(false),
            Err(error) if error.mysql_code() == Some(mysql_codes::ACCESS_DENIED_TO_TABLE) => {
                Ok(false)
            }
            rows => Ok(rows?.is_empty()),
        }
    }

    /// Creates and widens the tables that the changes need. Refuses the changes that still lack a column.
    pub fn prepare<'a>(
        &'a mut self,
        tables: &'a mut [Table],
        changes: &'a [RowChange<'a>],
        permits: AllowedDdl,
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move {
            self.skips_tables = permits.may_skip_tables;
            if self.known.len() > TABLES_MAX {
                self.known.clear();
                self.written.clear();
            }
            let mut is_written = vec![None; tables.len()];
            for change in changes {
                *is_written[change.table].get_or_insert(false) |= change.action.has_row();
            }
            let mut problems = Vec::new();
            for (table, is_written) in tables.iter_mut().zip(is_written) {
                problems.push(match is_written {
                    Some(is_written) => self.fit_or_skip(table, is_written, permits).await?,
                    None => None,
                });
            }
            if permits.may_widen_types {
                let mut by_table = BTreeMap::<_, Vec<_>>::new();
                for change in changes.iter().filter(|it| problems[it.table].is_none()) {
                    by_table.entry(change.table).or_default().push(change);
                }
                for (at, own) in by_table {
                    let table = &mut tables[at];
                    table.found = self.known.get(&table.name).cloned().unwrap_or_default();
                    self.add_text_columns((table, false), &own).await?;
                }
            }
            for (table, problem) in tables.iter_mut().zip(&mut problems) {
                // Later rows may have created or widened the table.
                table.found = self.known.get(&table.name).cloned().unwrap_or_default();
                *problem = problem.take().or_else(|| table.check_columns().err());
            }
            for change in changes.iter().filter(|it| it.action == Action::Truncate) {
                match self.check_unshared(&tables[change.table]).await {
                    Err(shared) if shared.is_shared_table() => {
                        problems[change.table] = Some(shared);
                    }
                    checked => checked?,
                }
            }
            let refused = changes.iter().enumerate().filter_map(|(row, change)| {
                Some(RefusedRow::new(row, problems[change.table].as_ref()?))
            });
            SinkError::refuse(refused.collect())
        })
    }

    /// Returns why the database refuses a table that may be skipped.
    async fn fit_or_skip(
        &mut self,
        table: &mut Table,
        is_written: bool,
        permits: AllowedDdl,
    ) -> Result<Option<SinkError>, SinkError> {
        let fitted = match self.fit(table, is_written, permits).await {
            Ok(()) => self.name(table).await,
            failed => failed,
        };
        match fitted {
            Err(cause) if permits.may_skip_tables && is_about_table(&cause) => {
                let (table, cause) = (table.name.clone(), Box::new(cause));
                Ok(Some(SinkError::InTable { table, cause }))
            }
            fitted => fitted.map(|()| None),
        }
    }

    /// Stores prepared changes and positions in one transaction. In [`SinkError::Refused`], `row` is the index of a change.
    pub fn commit<'a>(
        &'a mut self,
        tables: &'a [Table],
        changes: &'a [RowChange<'a>],
        positions: &'a [Position],
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(self.store(tables, changes, Some(positions)))
    }

    /// Writes prepared changes in a transaction that stays open until the next [`Self::commit`]. A refusal keeps the earlier parts.
    pub fn write_part<'a>(
        &'a mut self,
        tables: &'a [Table],
        changes: &'a [RowChange<'a>],
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move {
            self.begin_parts().await?;
            self.store(tables, changes, None).await
        })
    }

    pub(super) async fn begin_parts(&mut self) -> Result<(), SinkError> {
        if self.large.is_none() {
            self.driver.begin_large().await?;
            self.large = Some(Large::default());
        }
        Ok(())
    }

    /// Without positions, the transaction stays open.
    async fn store(
        &mut self,
        tables: &[Table],
        changes: &[RowChange<'_>],
        positions: Option<&[Position]>,
    ) -> Result<(), SinkError> {
        let mut seal = Seal::NONE;
        if let Some(positions) = positions {
            seal = self.claims.seal(positions)?;
            seal.steps
                .push(self.claims.written(&self.unnamed, self.new_gap.as_ref()));
        }
        let commit = Commit {
            tables,
            changes,
            seal,
            awaits_references: self.awaits_references,
            is_part: self.large.is_some(),
            skips_tables: self.skips_tables,
        };
        let driver = &mut *self.driver;
        let stored = match commit.is_part {
            false => commit.store(driver).await,
            true => match commit.write_part(driver).await {
                Ok(()) if positions.is_none() => Ok(()),
                refused @ Err(SinkError::Refused { .. }) => refused,
                done => end(driver, done).await,
            },
        };
        if let Err(error) = stored {
            // A rollback also undoes the transaction's own definitions.
            let is_comparable = self.large.is_none_or(|it| !it.has_definitions);
            if is_comparable && !error.is_retriable() && !matches!(error, SinkError::Fenced { .. })
            {
                for table in commit.used_tables() {
                    check_unaltered(driver, table).await?;
                }
            }
            return Err(error);
        }
        if positions.is_some() {
            (self.large, self.new_gap) = (None, None);
            self.unnamed.clear();
        }
        Ok(())
    }

    /// Makes the next commit name a table among its positions.
    pub(crate) async fn name(&mut self, table: &Table) -> Result<(), SinkError> {
        if table.found.is_empty() || self.written.contains(&table.name) {
            return Ok(());
        }
        let has_rows = !self.is_empty(table).await?;
        let past = self
            .claims
            .past(&mut *self.driver, &table.name, has_rows)
            .await?;
        self.unnamed
            .extend(past.map(|past| (table.name.clone(), past)));
        self.written.insert(table.name.clone());
        Ok(())
    }

    /// Creates or widens a table, as far as that is permitted.
    pub(crate) async fn fit(
        &mut self,
        table: &mut Table,
        is_written: bool,
        permits: AllowedDdl,
    ) -> Result<(), SinkError> {
        table.found = self.known.get(&table.name).cloned().unwrap_or_default();
        let is_narrow = permits.may_widen_types && !table.narrow_columns().is_empty();
        if !table.found.is_empty() && table.check_columns().is_ok() && !is_narrow {
            return Ok(());
        }
        table.comment.clone_from(&self.comment);
        let (driver, wish) = (&mut *self.driver, (is_written, permits));
        match (&mut self.large, &self.mysql) {
            (None, _) => define_alone(driver, table, wish).await?,
            (Some(large), None) => {
                large.has_definitions = true;
                define_inside(driver, table, wish).await?;
            }
            // The earlier parts have locked the table. So the transaction starts again once the table is wider.
            (Some(_), Some(_))
                if is_narrow
                    || (permits.may_add_columns
                        && !table.found.is_empty()
                        && table.can_widen()) =>
            {
                driver.end_with("ROLLBACK").await?;
                define_alone(driver, table, wish).await?;
                let table = table.name.clone();
                return Err(SinkError::Altered { table });
            }
            (Some(_), Some(server)) => {
                define_alone(&mut Mysql::connect(server).await?, table, wish).await?;
            }
        }
        self.known.insert(table.name.clone(), table.found.clone());
        Ok(())
    }
}
