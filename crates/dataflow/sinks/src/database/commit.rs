//! One transaction: the changes, then the positions. If the database refuses rows, this finds them, and stores nothing.
//!
//! A transaction that is too large for memory has several parts. Each has a savepoint, so a refusal undoes only that part.

use std::collections::BTreeMap;
use std::time::Instant;

use super::action::Action;
use super::dialect::DatabaseDialect;
use super::plan::{self, Row, RowChange, Statement, Step};
use super::table::Table;
use super::{Driver, end, null_keys, postgres, sqlite, unfit};
use crate::error::mysql_codes;
use crate::limits::{COMMIT_ATTEMPTS, REFUSED_MAX, SEARCH_MAX_WAIT};
use crate::{RefusedRow, SinkError};

pub(super) struct Commit<'a> {
    pub(super) tables: &'a [Table],
    pub(super) changes: &'a [RowChange<'a>],
    pub(super) seal: Seal<'a>,
    /// True if a row that breaks a foreign key waits for the other row. Otherwise it is refused.
    pub(super) awaits_references: bool,
    /// True if the transaction has other parts. Its caller then begins and ends it.
    pub(super) is_part: bool,
    /// See [`super::definition::AllowedDdl::may_skip_tables`].
    pub(super) skips_tables: bool,
}

/// The steps that store the positions. They come last, so that a claim never waits for the rows of an old worker.
pub(crate) struct Seal<'a> {
    pub(super) job: &'a str,
    /// One is an [`Action::Patch`] with the epoch in its key. It finds no row after another worker's claim.
    pub(super) steps: Vec<Step<'a>>,
}

impl Commit<'_> {
    /// In [`SinkError::Refused`], `row` is the index of a change.
    pub(super) async fn store(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        for _ in 1..COMMIT_ATTEMPTS {
            match self.attempt(driver).await {
                Err(SinkError::Postgres(error)) if postgres::is_conflict(&error) => {}
                Err(error) if error.mysql_code() == Some(mysql_codes::DEADLOCK) => {}
                done => return done,
            }
        }
        self.attempt(driver).await
    }

    async fn attempt(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        if !plan::may_have_aliases(self.tables, self.changes) {
            driver.begin().await?;
            let written = self.write_net(driver).await;
            match end(driver, written).await {
                Err(error) if self.is_refusal(&error) => {}
                done => return done,
            }
        }
        driver.begin().await?;
        let written = self.write_history(driver).await;
        end(driver, written).await
    }

    /// Writes in the open transaction. After [`SinkError::Refused`], that is as it was before.
    pub(super) async fn write_part(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        const RELEASE: &str = "RELEASE SAVEPOINT whole";
        driver.script("SAVEPOINT whole").await?;
        if !plan::may_have_aliases(self.tables, self.changes) {
            match self.write_net(driver).await {
                Ok(()) => return driver.script(RELEASE).await,
                Err(error) if self.is_refusal(&error) => driver.script("ROLLBACK TO whole").await?,
                failed => return failed,
            }
        }
        let written = self.write_history(driver).await;
        match &written {
            Ok(()) => {}
            Err(SinkError::Refused { .. }) => driver.script("ROLLBACK TO whole").await?,
            Err(_) => return written,
        }
        driver.script(RELEASE).await.and(written)
    }

    async fn write_net(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        for step in plan::net(self.tables, self.changes) {
            run(driver, &step.statement, &step.rows).await?;
        }
        self.finish(driver).await
    }

    /// The values were checked for the types that were read earlier. Now the transaction has its locks, so the types can't change any more.
    async fn finish(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        for table in self.used_tables().filter(|table| !table.found.is_empty()) {
            let now = driver.columns(table).await?;
            // New columns come last, and another task may have added them.
            if !now.starts_with(&table.found) {
                let table = table.name.clone();
                return Err(SinkError::Altered { table });
            }
        }
        self.seal.write(driver).await
    }

    /// One for each name.
    pub(super) fn used_tables(&self) -> impl Iterator<Item = &Table> + Send + use<'_> {
        let used = self.changes.iter().map(|change| &self.tables[change.table]);
        let mut by_name = BTreeMap::new();
        by_name.extend(used.map(|table| (&table.name, table)));
        by_name.into_values()
    }

    /// Writes in the open transaction, and leaves out the rows that the database refuses.
    pub(super) async fn write_what_fits(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        match self.write_history(driver).await {
            Err(SinkError::Refused { .. }) => Ok(()),
            done => done,
        }
    }

    /// One refused row fails a whole statement, so a failed part is halved until the row is alone.
    async fn write_history(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        // A deferred constraint may hold only after the last part.
        if driver.dialect() == DatabaseDialect::Postgres && !self.is_part {
            driver.script("SET CONSTRAINTS ALL IMMEDIATE").await?;
        }
        let (began, mut refused) = (Instant::now(), Vec::new());
        let steps = plan::history(self.tables, self.changes);
        // A stack: the next part is at the end.
        let mut parts: Vec<_> = steps
            .iter()
            .rev()
            .map(|step| (&step.statement, &step.rows[..]))
            .collect();
        driver.script("SAVEPOINT part").await?;
        while let Some((statement, rows)) = parts.pop() {
            let is_late = began.elapsed() > SEARCH_MAX_WAIT && !refused.is_empty();
            if is_late || refused.len() >= REFUSED_MAX {
                break; // the next commit finds the others
            }
            let cause = match run(driver, statement, rows).await {
                Err(error) if self.is_refusal(&error) => error,
                done => {
                    done?;
                    driver
                        .script("RELEASE SAVEPOINT part; SAVEPOINT part")
                        .await?;
                    continue;
                }
            };
            driver.script("ROLLBACK TO part").await?;
            if !is_about_row(&cause) {
                let (table, cause) = (statement.table.name.clone(), Box::new(cause));
                let cause = SinkError::InTable { table, cause };
                refused.extend(rows.iter().map(|row| RefusedRow::new(row.change, &cause)));
                continue;
            }
            if let [row] = rows {
                refused.push(RefusedRow::new(row.change, &cause));
                continue;
            }
            let (first, second) = rows.split_at(rows.len() / 2);
            parts.extend([(statement, second), (statement, first)]);
        }
        // An old worker must not report rows as duplicates because its successor has stored them.
        self.finish(driver).await?;
        SinkError::refuse(refused)
    }

    /// True if the values of some row are the problem, or a table that may be skipped.
    fn is_refusal(&self, error: &SinkError) -> bool {
        match is_about_row(error) {
            true => !(self.awaits_references && error.is_retriable()),
            false => self.skips_tables && is_about_table(error),
        }
    }
}

pub(super) fn is_about_row(error: &SinkError) -> bool {
    match error {
        SinkError::Value { .. } | SinkError::Changed { .. } | SinkError::NoRow { .. } => true,
        SinkError::Postgres(error) => postgres::is_refusal(error),
        SinkError::Collision { .. } | SinkError::LargeRow { .. } => true,
        SinkError::Mysql(error) => mysql_codes::is_refusal(error),
        SinkError::Sqlite(error) => sqlite::is_refusal(error),
        _ => false,
    }
}

/// True if the table doesn't fit the statement, or denies it. Trouble of the whole database, such as a full disk, isn't that.
pub(super) fn is_about_table(error: &SinkError) -> bool {
    match error {
        // The others are for a view that takes no rows, and for a column that a view uses.
        SinkError::Postgres(error) => error.code().is_some_and(|it| {
            it.code().starts_with("42") || ["55000", "0A000"].contains(&it.code())
        }),
        SinkError::Sqlite(error) => error
            .sqlite_error_code()
            .is_none_or(|it| it == rusqlite::ErrorCode::Unknown),
        SinkError::Mysql(_) => error.mysql_code() == Some(mysql_codes::ACCESS_DENIED_TO_TABLE),
        SinkError::NoIndex { .. } => true,
        _ => false,
    }
}

impl Seal<'_> {
    /// Stores no positions.
    pub(super) const NONE: Self = Self {
        job: "",
        steps: Vec::new(),
    };

    pub(crate) async fn write(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        for step in self.steps.iter().filter(|it| !it.rows.is_empty()) {
            match run(driver, &step.statement, &step.rows).await {
                Err(SinkError::NoRow { .. }) => return Err(SinkError::fenced(self.job)),
                done => done?,
            }
        }
        Ok(())
    }
}

async fn run(
    driver: &mut dyn Driver,
    statement: &Statement<'_>,
    rows: &[Row<'_>],
) -> Result<(), SinkError> {
    // Deletes don't show the columns, so they can't create a table.
    if !statement.action.has_row() && statement.table.found.is_empty() {
        return Ok(());
    }
    let Some((table, rows)) = unfit::with_texts(statement, rows) else {
        return run_as_it_is(driver, statement, rows).await;
    };
    let mut wider = Statement {
        table: &table,
        ..statement.clone()
    };
    wider.columns.extend(statement.table.width()..table.width());
    run_as_it_is(driver, &wider, &rows).await
}

async fn run_as_it_is(
    driver: &mut dyn Driver,
    statement: &Statement<'_>,
    rows: &[Row<'_>],
) -> Result<(), SinkError> {
    if statement.action == Action::Replace && !statement.nulls.is_empty() {
        return null_keys::replace(driver, statement, rows).await;
    }
    let changed = driver.run(statement, rows).await?;
    if statement.action == Action::Patch && changed < rows.len() {
        let table = statement.table.name.clone();
        return Err(SinkError::NoRow { table });
    }
    Ok(())
}
