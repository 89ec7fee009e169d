//! Tables in SQL databases. Rows with a primary key replace each other, and can be deleted. Rows without one are only added.
//!
//! SQLite, PostgreSQL and MySQL behave in the same way. [`plan`] orders the changes, [`table`] and [`change_sql`] write the statements, [`commit`] runs them in a
//! transaction, and a [`Driver`] talks to the database. [`tables`] is the writer on top of them.
//!
//! Positions are in the same database, and change in the same transaction as the rows. Each claim raises an epoch. The last statement of a commit
//! checks the epoch. So an old worker can't commit after a claim, even if its transaction began before.
//! [`claims`] has the stored layout of the positions, and [`refill`] replaces the rows of an earlier topic.

pub(crate) mod action;
pub(crate) mod audit;
pub(crate) mod capture;
pub(crate) mod cell;
pub(crate) mod certificate;
mod change_sql;
pub(crate) mod changes;
pub(crate) mod claims;
pub(crate) mod commit;
pub(crate) mod definition;
pub(crate) mod dialect;
mod fit;
mod identity;
mod job;
mod literal;
pub(crate) mod long_decimal;
pub(crate) mod mysql;
mod mysql_kind;
mod null_keys;
pub(crate) mod old_positions;
pub(crate) mod plan;
mod pool;
pub(crate) mod postgres;
mod refill;
mod reshape;
mod retype;
mod saved;
mod scan;
pub(crate) mod server;
pub(crate) mod sqlite;
mod stored;
pub(crate) mod survey;
pub(crate) mod table;
pub(crate) mod tables;
mod text_columns;
pub(crate) mod tls;
pub(crate) mod unfit;
mod writers;

use std::time::Duration;

use async_trait::async_trait;

use crate::SinkError;
use cell::DatabaseValue;
use dialect::DatabaseDialect;
use plan::{Row, Statement};
use table::{Column, Table};

/// A connection to a database.
#[async_trait]
pub(crate) trait Driver: Send {
    fn dialect(&self) -> DatabaseDialect;

    /// Begins a transaction.
    async fn begin(&mut self) -> Result<(), SinkError>;

    /// Begins a transaction that gets its rows in parts, and so may take long.
    async fn begin_large(&mut self) -> Result<(), SinkError> {
        self.begin().await
    }

    /// Begins a transaction that may create or widen tables. Two at a time would fail, even with `IF NOT EXISTS`.
    async fn begin_definition(&mut self) -> Result<(), SinkError>;

    /// Ends the transaction with `COMMIT` or `ROLLBACK`.
    async fn end_with(&mut self, word: &str) -> Result<(), SinkError> {
        self.script(word).await
    }

    /// Runs statements without parameters.
    async fn script(&mut self, sql: &str) -> Result<(), SinkError>;

    /// Runs a statement whose results are BIGINT. SQLite numbers the parameters in the order in which they appear.
    async fn query(
        &mut self,
        sql: &str,
        parameters: &[&str],
    ) -> Result<Vec<Vec<Option<i64>>>, SinkError>;

    /// Runs a statement for all rows. Returns how many rows of the table it changed.
    async fn run(
        &mut self,
        statement: &Statement<'_>,
        rows: &[Row<'_>],
    ) -> Result<usize, SinkError>;

    /// Empty if the table doesn't exist.
    async fn columns(&mut self, table: &Table) -> Result<Vec<Column>, SinkError>;

    /// Runs a query, in the open transaction or in one of its own. `columns` are its first results, and any others are texts.
    async fn select(
        &mut self,
        sql: &str,
        columns: &[Column],
    ) -> Result<Vec<Vec<DatabaseValue<'static>>>, SinkError>;

    /// One spelling for each value that these cells would have in a column. It changes nothing.
    async fn spell(
        &mut self,
        column: &Column,
        cells: &[&DatabaseValue<'_>],
    ) -> Result<Vec<Option<String>>, SinkError>;
}

/// Commits the open transaction if its work succeeded, and rolls it back otherwise.
pub(crate) async fn end<T>(
    driver: &mut dyn Driver,
    work: Result<T, SinkError>,
) -> Result<T, SinkError> {
    let ended = match work {
        Ok(done) => driver.end_with("COMMIT").await.map(|()| done),
        failed => failed,
    };
    if !matches!(
        ended,
        Ok(_) | Err(SinkError::NoResponse { .. } | SinkError::MalformedPacket)
    ) {
        // This fails only if the transaction or the connection has ended already.
        let _ = driver.end_with("ROLLBACK").await;
    }
    ended
}

/// Runs a script that creates the sink's own tables, unless `table` exists. `CREATE TABLE IF NOT EXISTS` always needs the right to create tables.
async fn create_own(driver: &mut dyn Driver, table: &Table, script: &str) -> Result<(), SinkError> {
    if !driver.columns(table).await?.is_empty() {
        return Ok(());
    }
    driver.begin_definition().await?;
    let created = driver.script(script).await;
    let created = created.map_err(|error| error.explain_own_table(&table.name));
    end(driver, created).await
}

/// Gives up on a server that doesn't respond.
async fn within<T>(
    system: &'static str,
    after: Duration,
    work: impl Future<Output = Result<T, impl Into<SinkError>>>,
) -> Result<T, SinkError> {
    let done = tokio::time::timeout(after, work).await;
    done.map_err(|_| SinkError::NoResponse { system, after })?
        .map_err(Into::into)
}

#[cfg(test)]
mod tests;
