//! Warns of a query that depends on a difference between a captured table and its database. For example, the events lack a column.
//!
//! It knows columns only by their names, so a column of the same name in another table can raise a warning too.

mod uses;

use std::collections::BTreeSet;

use datafusion::sql::sqlparser::ast::Query;
use mainstem_dialect::computed::parse;
use mainstem_rows::schema::{ColumnType, identifier};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Statement, relations};

use self::uses::Uses;
use super::Session;
use crate::catalog::definitions::{Catalog, Heirs};

const QUERY: &str = "the query";

/// How a source differs from its origin.
#[derive(Clone)]
pub(super) struct Difference {
    source: String,
    column: String,
    cause: Cause,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Cause {
    /// The events couldn't hold a value.
    Lost(String),
    /// The events lack the column.
    Generated,
    /// These tables inherit from it now.
    Inherited(Vec<String>),
    /// The columns that were stored for views have another type than this one.
    Retyped(ColumnType),
    /// They lack the column.
    Added,
    /// What the source of the table does instead of capturing.
    Stopped(String),
}

impl Session {
    /// The warnings for a query of these names, and for the views that they come from.
    pub(super) async fn column_warnings(
        &mut self,
        catalog: &Catalog,
        names: &[&str],
        query: Option<&Query>,
    ) -> Result<Vec<String>, SqlError> {
        let origins = catalog.origins(names.iter().copied().map(str::to_owned));
        let all = Box::pin(self.differences(&origins, catalog)).await?;
        Ok(warnings(&all, (catalog, &origins), query))
    }
}

fn warnings(
    differences: &[Difference],
    (catalog, origins): (&Catalog, &BTreeSet<String>),
    query: Option<&Query>,
) -> Vec<String> {
    let mut warnings = Vec::new();
    if differences.is_empty() {
        return warnings;
    }
    let mut check = |reader: &str, query: &Query, heirs: &Heirs| {
        let (uses, inputs) = (Uses::of(query), relations(query));
        for difference in differences {
            let is_input = inputs.iter().any(|it| it.text == difference.source);
            let is_starred = uses.has_wildcard_on(&difference.source);
            let matters = match &difference.cause {
                Cause::Lost(_) | Cause::Retyped(_) => {
                    is_input && (is_starred || uses.named.contains(&difference.column))
                }
                Cause::Generated | Cause::Added => is_input && is_starred,
                Cause::Inherited(now) => {
                    // The list of a parent has all of its descendants, so it answers for theirs too.
                    let is_heir = heirs.values().any(|it| it.contains(&difference.source));
                    let read = heirs.get(&difference.source).into_iter().flatten();
                    is_input && !is_heir && BTreeSet::from_iter(read) != BTreeSet::from_iter(now)
                }
                Cause::Stopped(_) => is_input,
            };
            if matters {
                let warning = difference.warning(reader);
                warnings.extend((!warnings.contains(&warning)).then_some(warning));
            }
        }
    };
    for (name, job) in catalog.writers_first(origins) {
        let parsed = parse(&job.statement).ok().and_then(|mut it| it.pop());
        if let Some(Statement::CreateView { mut query, .. } | Statement::Insert { mut query, .. }) =
            parsed.map(|it| it.statement)
        {
            // A stored query was planned with its plain views, so they exist.
            let _ = catalog.expand(&mut query);
            check(name, &query, job.heirs());
        }
    }
    if let Some(query) = query {
        check(QUERY, query, &catalog.heirs);
    }
    warnings
}

impl Difference {
    pub(super) fn new(source: &str, column: &str, cause: Cause) -> Self {
        Self {
            source: source.to_owned(),
            column: column.to_owned(),
            cause,
        }
    }

    fn warning(&self, reader: &str) -> String {
        let source = identifier(&self.source);
        let column = format!("column {:?} of {source}", self.column);
        match &self.cause {
            Cause::Lost(loss) => format!(
                "{reader} may differ from the database, because {column} has had a value that its events can't hold: {loss}"
            ),
            Cause::Generated => format!(
                "{reader} lacks {column}, because the source doesn't compute it; a source of this release does, if a superuser or the source's user owns the functions that it calls"
            ),
            Cause::Retyped(now) => format!(
                "{reader} computes with an old type of {column}, which is {now} now; to change that: REBUILD {source}"
            ),
            Cause::Added => format!("{reader} lacks the new {column}; to add it: REBUILD {source}"),
            Cause::Stopped(state) => format!("the rows may be old, because {state}"),
            Cause::Inherited(_) if reader == QUERY => format!(
                "{reader} lacks the rows of a table that inherits from {source}, but isn't captured or readable"
            ),
            Cause::Inherited(_) => format!(
                "{reader} reads other tables than those that inherit from {source} now; to change that: REBUILD {} CONFIRMED",
                identifier(reader)
            ),
        }
    }
}
