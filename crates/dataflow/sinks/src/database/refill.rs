//! Removes the rows of an earlier topic, in the transaction that writes those of the new one.
//!
//! Invariant: unless the user has asked to empty the table, only rows that the sink has written are deleted. With a key, the earlier topic names them.
//! Without one, a comparison has counted them, and the table must not have more.

use super::changes::by_row;
use super::dialect::DatabaseDialect;
use super::reshape::{Reshape, finish_swap, staging_table};
use super::saved::Rows;
use super::scan::{text_literal, texts};
use super::table::Table;
use super::tables::Database;
use crate::{RowLayout, SinkError, TEXT_PREFIX, TableCopyJob, TableRefill};

impl Database {
    /// Deletes all rows in a transaction that stays open. True if there were any.
    pub(crate) async fn empty(&mut self, table: &Table) -> Result<bool, SinkError> {
        self.begin_parts().await?;
        let had_rows = !self.is_empty(table).await?;
        let delete = format!("DELETE FROM {}", table.quoted);
        self.driver.script(&delete).await?;
        self.note_empty(table);
        Ok(had_rows)
    }

    /// Deletes the stale rows in a transaction that stays open, and gives the table its new key and types.
    ///
    /// In MySQL, a definition would commit. So there `table` becomes a new one, and [`Self::swap`] must follow the commit.
    pub(crate) async fn begin_refill(
        &mut self,
        (job, table): (&TableCopyJob, &mut Table),
        layout: &RowLayout,
        refill: &TableRefill,
    ) -> Result<(), SinkError> {
        let dialect = self.driver.dialect();
        table.found = self.driver.columns(table).await?.into();
        let reshape = Reshape::plan(&mut *self.driver, table, refill).await?;
        self.begin_parts().await?;
        if refill.replaces_all {
            let checked = self.check_replaceable(table, refill).await;
            checked.map_err(|error| error.in_refill(&table.name))?;
        }
        for earlier in &refill.earlier {
            let mut old = Table::of_layout(dialect, &table.name, &earlier.layout)?;
            old.found = table.found.clone();
            // The table may never have got the rows of this version.
            if !reshape.has_key_of(&old) {
                continue;
            }
            for stale in &earlier.stale {
                let (tables, deletes) = (std::slice::from_ref(&old), by_row(&old, stale)?);
                let deleted = self.write_part(tables, &deletes).await;
                deleted.map_err(|error| error.in_refill(&table.name))?;
            }
        }
        if !refill.replaces_all {
            return Ok(());
        }
        let is_keyless = !reshape.has_any_key();
        if is_keyless || !reshape.is_empty() {
            let count = format!("SELECT count(*) FROM {}", table.quoted);
            let rows = self
                .driver
                .query(&count, &[])
                .await?
                .concat()
                .pop()
                .flatten();
            let own = refill.rows.filter(|_| is_keyless).unwrap_or(0);
            SinkError::check_own_rows(&table.name, rows.unwrap_or(0).unsigned_abs(), own)?;
            self.empty(table).await?;
        }
        if !reshape.is_empty() {
            if dialect == DatabaseDialect::Mysql {
                self.driver.end_with("ROLLBACK").await?;
                self.large = None;
            }
            let name = table.name.clone();
            let reshaped = reshape.apply(&mut *self.driver, (job, table)).await;
            reshaped.map_err(|error| error.in_refill(&name))?;
            table.found = self.driver.columns(table).await?.into();
            self.begin_parts().await?;
            self.large
                .iter_mut()
                .for_each(|it| it.has_definitions = true);
        }
        table.check_layout(layout)?;
        table.misfit(layout).map_or(Ok(()), Err)
    }

    /// Fails if deleting all rows would lose values that no topic has: in a column of the user's, or in a table that refers to this one.
    async fn check_replaceable(
        &mut self,
        table: &Table,
        refill: &TableRefill,
    ) -> Result<(), SinkError> {
        let (driver, dialect) = (&mut *self.driver, table.dialect);
        let rows = Rows::open(driver, &table.name, &[]).await?;
        rows.check_deletes(driver, &["1 = 1".to_owned()]).await?;
        // The database fills the other columns again.
        let without_default = match dialect {
            DatabaseDialect::Postgres => format!(
                "SELECT attname FROM pg_attribute WHERE attrelid = to_regclass({}) AND attnum > 0 AND NOT (attisdropped OR atthasdef) AND attidentity = ''",
                text_literal(dialect, &table.quoted)
            ),
            DatabaseDialect::Sqlite => format!(
                "SELECT name FROM pragma_table_info({}) WHERE dflt_value IS NULL AND pk = 0",
                text_literal(dialect, &table.name)
            ),
            DatabaseDialect::Mysql => format!(
                "SHOW COLUMNS FROM {} WHERE `Default` IS NULL AND Extra = ''",
                table.quoted
            ),
        };
        let earlier = refill
            .earlier
            .iter()
            .flat_map(|it| it.layout.schema.fields());
        let own = earlier
            .map(|it| it.name())
            .chain(table.columns.iter().map(|it| &it.name));
        let own = Vec::from_iter(own.map(|it| dialect.fold(it)));
        for [column] in texts(driver, &without_default).await? {
            let filled = format!(
                "SELECT 1 FROM {} WHERE {} IS NOT NULL LIMIT 1",
                table.quoted,
                dialect.quote(&column)
            );
            if !own.contains(&dialect.fold(column.strip_prefix(TEXT_PREFIX).unwrap_or(&column)))
                && !driver.select(&filled, &[]).await?.is_empty()
            {
                let why = format!("its column {column} has values that the new rows would lose");
                return Err(SinkError::Unalterable { why });
            }
        }
        Ok(())
    }

    /// Puts the table that a refill has filled in MySQL in the place of `table`, if there is one. Call it only after the refill's commit.
    pub(crate) async fn swap(
        &mut self,
        (job, table): (&TableCopyJob, &mut Table),
    ) -> Result<(), SinkError> {
        let driver = &mut *self.driver;
        if driver.dialect() == DatabaseDialect::Mysql {
            let staging = staging_table(job, &table.name)?;
            if !driver.columns(&staging).await?.is_empty() {
                finish_swap(driver, &staging, table).await?;
            }
            table.found = driver.columns(table).await?.into();
        }
        Ok(())
    }
}
