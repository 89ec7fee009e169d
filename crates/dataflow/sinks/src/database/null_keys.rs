//! Writes rows with a NULL in their key, such as the NULL group of a `GROUP BY`.
//!
//! A primary key can't hold one, but most tables never get one, and many tools need a primary key. So it becomes a unique index with the first such
//! row. That index finds no conflict between NULLs, so these rows are updated, and inserted if that finds none.

use super::action::Action;
use super::cell::DatabaseValue;
use super::dialect::DatabaseDialect;
use super::plan::{Row, RowChange, Statement};
use super::reshape::Reshape;
use super::table::{Column, Table};
use super::tables::Database;
use super::{Driver, end};
use crate::SinkError;

/// True if it writes a row with a NULL in its key.
pub(super) fn has_null_key(table: &Table, change: &RowChange<'_>) -> bool {
    let is_null = |at: &usize| change.cells[*at] == DatabaseValue::Null;
    change.action == Action::Replace && table.key.iter().any(is_null)
}

/// Runs a statement with [`Action::Replace`] and NULLs in the key.
pub(super) async fn replace(
    driver: &mut dyn Driver,
    statement: &Statement<'_>,
    rows: &[Row<'_>],
) -> Result<(), SinkError> {
    // SQLite and MySQL would put a new number in the place of the NULL.
    if Reshape::for_nulls(driver, statement.table).await?.is_some() {
        return Err(SinkError::Value {
            value: "NULL".to_owned(),
            why: "it is in the table's primary key, which the sink can't change to a unique index",
        });
    }
    let [update, insert] = [Action::Update, Action::Insert].map(|action| Statement {
        action,
        ..statement.clone()
    });
    let mut parts = vec![rows];
    while let Some(part) = parts.pop() {
        match driver.run(&update, part).await? {
            0 => drop(driver.run(&insert, part).await?),
            found if found < part.len() => parts.extend(part.chunks(part.len().div_ceil(2))),
            _ => {}
        }
    }
    Ok(())
}

/// Changes the primary key to a unique index, in a transaction of its own. A table that refuses stays as it is.
pub(super) async fn allow_alone(driver: &mut dyn Driver, table: &Table) -> Result<(), SinkError> {
    let Some(reshape) = Reshape::for_nulls(driver, table).await? else {
        return Ok(());
    };
    driver.begin_definition().await?;
    let applied = reshape.apply_to_rows(driver, table).await;
    match end(driver, applied).await {
        Err(error) if error.is_retriable() => Err(error),
        _ => Ok(()),
    }
}

impl Database {
    /// Prepares the table for these changes. `is_staging` is for the copy that a refill fills in MySQL, which nobody reads yet.
    pub(crate) async fn allow_null_keys(
        &mut self,
        (table, is_staging): (&mut Table, bool),
        changes: &[RowChange<'_>],
    ) -> Result<(), SinkError> {
        if self.has_seen_null_key || !changes.iter().any(|it| has_null_key(table, it)) {
            return Ok(());
        }
        self.has_seen_null_key = true;
        self.change_key(table, is_staging).await?;
        // Any other difference must still fail the commit.
        let now = self.driver.columns(table).await?;
        let found = table.found.iter().zip(now).map(|(old, new)| Column {
            is_required: new.is_required,
            ..old.clone()
        });
        table.found = found.collect();
        self.known.insert(table.name.clone(), table.found.clone());
        Ok(())
    }

    async fn change_key(&mut self, table: &Table, is_staging: bool) -> Result<(), SinkError> {
        let driver = &mut *self.driver;
        let Some(large) = &mut self.large else {
            return allow_alone(driver, table).await;
        };
        let Some(reshape) = Reshape::for_nulls(driver, table).await? else {
            return Ok(());
        };
        large.has_definitions = true;
        if table.dialect != DatabaseDialect::Mysql {
            driver.script("SAVEPOINT definition").await?;
            match reshape.apply_to_rows(driver, table).await {
                Err(error) if error.is_retriable() => return end(driver, Err(error)).await,
                Err(_) => driver.script("ROLLBACK TO definition").await?,
                Ok(()) => {}
            }
            return driver.script("RELEASE definition").await;
        }
        // MySQL commits before a definition, so the earlier parts of a table with readers must be written again.
        driver
            .end_with(if is_staging { "COMMIT" } else { "ROLLBACK" })
            .await?;
        driver.begin_definition().await?;
        let applied = reshape.apply_to_rows(driver, table).await;
        end(driver, applied).await?;
        match is_staging {
            true => driver.begin_large().await,
            false => Err(SinkError::Altered {
                table: table.name.clone(),
            }),
        }
    }
}
