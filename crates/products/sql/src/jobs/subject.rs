//! Turns a stored definition into the view or the sink that it runs.

use mainstem_exec::sink::SinkJob;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Statement;

use super::stored_sink::stored_sink;
use super::view::View;
use crate::catalog::definitions::{Catalog, Definition};

#[derive(Clone)]
pub(crate) enum Subject {
    View(Box<View>),
    Sink(Box<SinkJob>),
}

impl Subject {
    /// What a stored job runs.
    pub(crate) fn of(
        job @ (name, definition): (&str, &Definition),
        catalog: &Catalog,
    ) -> Result<Self, SqlError> {
        let mut view = match expanded(job, catalog)? {
            Some(Statement::CreateView {
                name,
                query,
                options,
            }) => View::new(&name, query, options, catalog.topics())?,
            Some(Statement::Insert {
                into,
                query,
                options,
            }) => View::insert(name, &into, query, options, catalog.topics())?,
            Some(Statement::CreateSink { .. }) => {
                return Ok(Self::Sink(stored_sink(definition, catalog)?.into()));
            }
            _ => return Err(SqlError::new("this isn't a view or a sink")),
        };
        view.edition = definition.edition;
        Ok(Self::View(view.into()))
    }
}

/// The statement of a job, with the plain views that it reads.
fn expanded(
    (name, definition): (&str, &Definition),
    catalog: &Catalog,
) -> Result<Option<Statement>, SqlError> {
    catalog.check_runnable(name)?;
    let parsed = mainstem_dialect::computed::parse(&definition.statement)?;
    let mut statement = parsed.into_iter().next().map(|parsed| parsed.statement);
    if let Some(Statement::CreateView { query, .. } | Statement::Insert { query, .. }) =
        &mut statement
    {
        catalog.expand(query)?;
    }
    Ok(statement)
}
