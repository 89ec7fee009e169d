//! Turns a stored definition back into its sink.

use crate::definitions::{Catalog, Definition};
use crate::error::SqlError;
use crate::sink::SinkJob;
use crate::statement::Statement;

/// The sink that a definition stores.
pub(crate) fn stored_sink(definition: &Definition, catalog: &Catalog) -> Result<SinkJob, SqlError> {
    let parsed = crate::computed::parse(&definition.statement)?
        .into_iter()
        .next();
    let Some(Statement::CreateSink {
        name,
        from,
        options,
    }) = parsed.map(|parsed| parsed.statement)
    else {
        return Err(SqlError::new("this isn't a sink"));
    };
    let source = catalog.topics().get(&from.text).cloned();
    let source = source.ok_or_else(|| SqlError::new(format!("{} doesn't exist", from.text)))?;
    let sink = SinkJob::new(&name, source, options, definition.directory.as_ref())?;
    Ok(sink.refilling(definition.is_rebuilt, definition.refills_from.clone()))
}
