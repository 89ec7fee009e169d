//! Adds the columns for the texts of [values that a database lacks](super::unfit).

use super::commit::is_about_table;
use super::definition::AllowedDdl;
use super::dialect::DatabaseDialect;
use super::plan::RowChange;
use super::table::Table;
use super::tables::Database;
use crate::SinkError;
use crate::limits::POSTGRES_NAME_BYTES;

impl Database {
    /// Adds the columns for the texts of these changes of a table. If it may not, the database refuses their rows.
    ///
    /// `is_staging` is for the copy that a refill fills in MySQL, which nobody reads yet.
    pub(crate) async fn add_text_columns(
        &mut self,
        (table, is_staging): (&mut Table, bool),
        changes: &[&RowChange<'_>],
    ) -> Result<(), SinkError> {
        const PERMITS: AllowedDdl = AllowedDdl {
            may_create: false,
            may_add_columns: true,
            may_widen_types: false,
            may_skip_tables: true,
        };
        let is_needed = |at: &usize| {
            let mut rows = changes.iter().filter(|it| it.action.has_row());
            rows.any(|it| table.stand_in(*at, &it.cells[*at]).is_some())
                && !table.key.contains(at)
                && !table.has_text_column(*at)
                && table.text_column(*at).name.len() <= POSTGRES_NAME_BYTES
        };
        let needed = Vec::from_iter((0..table.columns.len()).filter(is_needed));
        if needed.is_empty() {
            return Ok(());
        }
        // MySQL commits before a definition.
        if is_staging && self.large.take().is_some() {
            self.driver.end_with("COMMIT").await?;
        }
        let keeps_parts = self.large.is_none() || table.dialect != DatabaseDialect::Mysql;
        let mut wider = table.with_texts(&needed);
        self.known.insert(table.name.clone(), table.found.clone());
        match self.fit(&mut wider, true, PERMITS).await {
            Err(error) if keeps_parts && is_about_table(&error) => {}
            fitted => table.found = fitted.map(|()| wider.found)?,
        }
        match is_staging {
            true => self.begin_parts().await,
            false => Ok(()),
        }
    }
}
