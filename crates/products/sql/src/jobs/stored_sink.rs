//! Turns a stored definition back into its sink.

use mainstem_exec::sink::{SinkJob, SinkRequest};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Statement;

use crate::catalog::definitions::{Catalog, Definition};

/// The sink that a definition stores.
pub(crate) fn stored_sink(definition: &Definition, catalog: &Catalog) -> Result<SinkJob, SqlError> {
    let parsed = mainstem_dialect::computed::parse(&definition.statement)?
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
    let stored = definition.sink().cloned().unwrap_or_default();
    let defaults = (definition.directory.as_ref(), stored.upserts_keys);
    let mut sink = SinkJob::new(&name, source, options, defaults)?;
    let is_repair_due = stored.needs_repair();
    (sink.narrower, sink.verifies_tls) = (stored.narrower, stored.verifies_tls);
    Ok(sink.requesting(SinkRequest {
        refills_from: stored.refills_from,
        is_rebuilt: stored.is_rebuilt,
        earlier: stored.earlier,
        switched_at: stored.switched_at,
        is_repair_due,
        replacements: stored.replacements.unwrap_or(0),
    }))
}
