//! The writer of all databases. It writes to any number of tables, and the rows decide which tables and columns are needed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use futures::future::BoxFuture;
use mainstem_plugin::{Partition, Position};

use super::action::Action;
use super::capture::{self, CapturedDatabase};
use super::claims::{Claims, Past};
use super::commit::{Commit, Seal, is_about_table};
use super::definition::{AllowedDdl, check_unaltered, define_alone, define_inside};
use super::dialect::DatabaseDialect;
use super::job_claim::JobClaim;
use super::mysql::Mysql;
use super::mysql::server::MysqlServer;
use super::plan::{RowChange, Statement};
use super::postgres::{self, Postgres};
use super::server::PostgresServer;
use super::sqlite::Sqlite;
use super::table::{Column, Table};
use super::{Driver, end};
use crate::error::mysql_codes;
use crate::limits::TABLES_MAX;
use crate::{RefusedRow, RowLayout, SinkError, TableCopyJob};

/// Who writes. This decides how the positions are stored.
pub(crate) enum Owner<'a> {
    Connector(&'a str),
    Job { job: TableCopyJob, table: &'a str },
}

enum Claim {
    Connector(Box<Claims>),
    Job(Box<JobClaim>),
}

/// A transaction that gets its rows in parts.
#[derive(Clone, Copy, Default)]
struct Large {
    has_rows: bool,
    /// True if it has created or widened a table.
    has_definitions: bool,
}

/// One task's connection. After an error other than [`SinkError::Refused`], open a new one.
pub struct Database {
    driver: Box<dyn Driver>,
    claim: Claim,
    /// The columns of tables, as they were last read.
    known: BTreeMap<String, Arc<[Column]>>,
    /// The tables that a connector's positions name, or will name after the next commit.
    written: BTreeSet<String>,
    /// Those that the next commit adds.
    unnamed: BTreeMap<String, Past>,
    /// See [`Self::note_gap`].
    new_gap: Option<String>,
    /// Set from the first part of a transaction until its commit.
    large: Option<Large>,
    /// In MySQL, a definition would commit the earlier parts. So it needs another connection.
    mysql: Option<Box<MysqlServer>>,
    /// As the last [`Self::prepare`] has permitted.
    skips_tables: bool,
    /// Keeps the source of this sink from capturing the tables that it creates.
    comment: Option<String>,
}

impl Database {
    pub fn postgres<'a>(
        server: &'a PostgresServer,
        connector: &'a str,
    ) -> BoxFuture<'a, Result<Self, SinkError>> {
        Box::pin(async move { Self::postgres_for(server, Owner::Connector(connector)).await })
    }

    pub fn mysql<'a>(
        server: &'a MysqlServer,
        connector: &'a str,
    ) -> BoxFuture<'a, Result<Self, SinkError>> {
        Box::pin(async move { Self::mysql_for(server, Owner::Connector(connector)).await })
    }

    pub fn sqlite<'a>(
        file: &'a Path,
        connector: &'a str,
    ) -> BoxFuture<'a, Result<Self, SinkError>> {
        Box::pin(async move { Self::sqlite_for(file, Owner::Connector(connector)).await })
    }

    pub(crate) async fn postgres_for(
        server: &PostgresServer,
        owner: Owner<'_>,
    ) -> Result<Self, SinkError> {
        Self::open(Box::new(Postgres::pooled(server)), owner).await
    }

    pub(crate) async fn mysql_for(
        server: &MysqlServer,
        owner: Owner<'_>,
    ) -> Result<Self, SinkError> {
        let mut database = Self::open(Box::new(Mysql::connect(server).await?), owner).await?;
        database.mysql = Some(Box::new(server.clone()));
        Ok(database)
    }

    pub(crate) async fn sqlite_for(file: &Path, owner: Owner<'_>) -> Result<Self, SinkError> {
        Self::open(Box::new(Sqlite::open(file)?.with_wal()?), owner).await
    }

    pub(super) async fn open(
        mut driver: Box<dyn Driver>,
        owner: Owner<'_>,
    ) -> Result<Self, SinkError> {
        let claim = match owner {
            Owner::Connector(name) => {
                Claim::Connector(Box::new(Claims::open(&mut *driver, name).await?))
            }
            Owner::Job { job, table } => {
                Claim::Job(Box::new(JobClaim::new(driver.dialect(), table, job)?))
            }
        };
        Ok(Self {
            driver,
            claim,
            known: BTreeMap::new(),
            written: BTreeSet::new(),
            unnamed: BTreeMap::new(),
            new_gap: None,
            large: None,
            mysql: None,
            skips_tables: false,
            comment: None,
        })
    }

    /// Takes partitions over from any other task, and returns the positions that are stored for them.
    pub fn claim<'a>(
        &'a mut self,
        partitions: &'a [Arc<Partition>],
    ) -> BoxFuture<'a, Result<Vec<Position>, SinkError>> {
        Box::pin(async move {
            match &mut self.claim {
                Claim::Connector(claims) => claims.claim(&mut *self.driver, partitions).await,
                Claim::Job(claim) => {
                    let driver = &mut *self.driver;
                    self.comment =
                        capture::check_job(driver, &claim.job, &claim.table.name).await?;
                    claim.claim(driver, partitions).await
                }
            }
        })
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
        Box::pin(async move {
            match &self.claim {
                Claim::Connector(claims) => claims.has_gap(&mut *self.driver).await,
                Claim::Job(_) => Ok(false),
            }
        })
    }

    pub(crate) fn is_refilling(&self) -> bool {
        matches!(&self.claim, Claim::Job(claim) if claim.is_refilling)
    }

    /// False if another sink writes to the job's table, or if the login can't tell.
    pub(crate) async fn may_truncate(&mut self) -> Result<bool, SinkError> {
        let Claim::Job(claim) = &self.claim else {
            return Ok(false);
        };
        match claim.check_unshared(&mut *self.driver).await {
            Err(SinkError::SharedTable { .. } | SinkError::HiddenSinks { .. }) => Ok(false),
            checked => checked.map(|()| true),
        }
    }

    /// Makes the job's next commit replace all rows, including those of its earlier parts.
    pub(crate) async fn truncate(&mut self) -> Result<(), SinkError> {
        if let Claim::Job(claim) = &mut self.claim {
            (claim.is_refilling, claim.starts_empty) = (true, true);
            if let Some(large) = &mut self.large {
                large.has_rows = false;
                claim.empty(&mut *self.driver).await?;
            }
        }
        Ok(())
    }

    /// True if a refill that ended now would delete rows, and store none.
    pub(crate) async fn would_only_empty(&mut self, table: &Table) -> Result<bool, SinkError> {
        Ok(match self.large {
            _ if !self.is_refilling() => false,
            Some(large) => !large.has_rows,
            None => !self.is_empty(table).await?,
        })
    }

    /// See [`JobClaim::has_other_copy`].
    pub(crate) async fn has_other_copy(&mut self, has_key: bool) -> Result<bool, SinkError> {
        match &self.claim {
            Claim::Connector(_) => Ok(false),
            Claim::Job(claim) => claim.has_other_copy(&mut *self.driver, has_key).await,
        }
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

    /// Checks that a table, if it exists, can keep every possible row of a layout. It changes nothing but the columns that have become wider.
    pub(crate) async fn check(
        &mut self,
        table: &mut Table,
        layout: &RowLayout,
    ) -> Result<(), SinkError> {
        let driver = &mut *self.driver;
        table.found = driver.columns(table).await?.into();
        if table.found.is_empty() {
            return Ok(());
        }
        if let Claim::Job(claim) = &self.claim
            && !claim.job.narrower.is_empty()
        {
            let definition = table.shown_definition(driver).await?;
            for statement in table.retype(layout, &claim.job.narrower, &definition) {
                driver.begin_definition().await?;
                let retyped = driver.script(&statement).await;
                end(driver, retyped).await?;
                table.found = driver.columns(table).await?.into();
            }
        }
        table.check_layout(layout)?;
        if let Claim::Job(claim) = &mut self.claim {
            claim.misfit = table.misfit(layout);
        }
        // This fails if the table has no unique index for the primary key.
        let write = Statement::new(table, table.write_action());
        driver.begin().await?;
        let tried = driver.run(&write, &[]).await;
        end(driver, tried).await?;
        self.known.insert(table.name.clone(), table.found.clone());
        Ok(())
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
            for (table, problem) in tables.iter_mut().zip(&mut problems) {
                // Later rows may have created or widened the table.
                table.found = self.known.get(&table.name).cloned().unwrap_or_default();
                *problem = problem.take().or_else(|| table.check_columns().err());
            }
            for change in changes.iter().filter(|it| it.action == Action::Truncate) {
                if let Claim::Connector(claims) = &self.claim {
                    match claims
                        .check_unshared(&mut *self.driver, &tables[change.table].name)
                        .await
                    {
                        Err(
                            shared
                            @ (SinkError::SharedTable { .. } | SinkError::HiddenSinks { .. }),
                        ) => {
                            problems[change.table] = Some(shared);
                        }
                        checked => checked?,
                    }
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
            if self.large.is_none() {
                self.driver.begin_large().await?;
                self.large = Some(Large::default());
                if let Claim::Job(claim) = &self.claim
                    && claim.is_refilling
                {
                    claim.empty(&mut *self.driver).await?;
                }
            }
            self.store(tables, changes, None).await
        })
    }

    /// Without positions, the transaction stays open.
    async fn store(
        &mut self,
        tables: &[Table],
        changes: &[RowChange<'_>],
        positions: Option<&[Position]>,
    ) -> Result<(), SinkError> {
        let seal = match (&self.claim, positions) {
            (_, None) => Seal::NONE,
            (Claim::Connector(claims), Some(positions)) => {
                let mut seal = claims.seal(positions)?;
                seal.steps
                    .push(claims.written(&self.unnamed, self.new_gap.as_ref()));
                seal
            }
            (Claim::Job(claim), Some(positions)) => claim.seal(positions),
        };
        let commit = Commit {
            tables,
            changes,
            seal,
            // A job has only one table, so another sink writes the row that a foreign key refers to. A connector may have yet to read it.
            awaits_references: matches!(self.claim, Claim::Job(_)),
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
        if let (Some(large), None) = (&mut self.large, positions) {
            large.has_rows |= !changes.is_empty();
            return Ok(());
        }
        (self.large, self.new_gap) = (None, None);
        self.unnamed.clear();
        if let Claim::Job(claim) = &mut self.claim {
            (claim.is_refilling, claim.starts_empty) = (false, false);
        }
        Ok(())
    }

    /// Makes the next commit of a connector name a table among its positions.
    async fn name(&mut self, table: &Table) -> Result<(), SinkError> {
        if table.found.is_empty() || self.written.contains(&table.name) {
            return Ok(());
        }
        // A denied query would end the open transaction of PostgreSQL.
        let is_guarded = self.large.is_some() && self.driver.dialect() == DatabaseDialect::Postgres;
        if is_guarded {
            self.driver.script("SAVEPOINT look").await?;
        }
        let is_empty = self.is_empty(table).await;
        if is_guarded {
            self.driver
                .script("ROLLBACK TO look; RELEASE SAVEPOINT look")
                .await?;
        }
        let has_rows = !is_empty?;
        if let Claim::Connector(claims) = &self.claim {
            let past = claims
                .past(&mut *self.driver, &table.name, has_rows)
                .await?;
            self.unnamed
                .extend(past.map(|past| (table.name.clone(), past)));
        }
        self.written.insert(table.name.clone());
        Ok(())
    }

    /// For a job without positions: makes its next commit store whether it starts with an empty table.
    pub(crate) async fn note_empty_start(&mut self, table: &Table) -> Result<(), SinkError> {
        if (self.is_refilling() || self.is_empty(table).await?)
            && let Claim::Job(claim) = &mut self.claim
        {
            claim.starts_empty = true;
        }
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
