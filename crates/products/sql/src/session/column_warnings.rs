//! Warns of a query that depends on a difference between a column and its origin. For example, a decimal with too many digits is TEXT here,
//! and a captured database may compare texts by a collation.
//!
//! It follows columns by their names and aliases, so a column of the same name in another table can raise a warning too.

mod uses;

use std::collections::BTreeSet;

use datafusion::sql::sqlparser::ast::Query;
use mainstem_dialect::computed::parse;
use mainstem_rows::schema::{ColumnType, identifier};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Statement, relations};

use self::uses::Uses;
use super::Session;
use crate::catalog::definitions::Catalog;

/// How a source differs from its origin.
#[derive(Clone)]
pub(super) struct Difference {
    source: String,
    column: String,
    /// What the readers so far call that column.
    names: Vec<String>,
    cause: Cause,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Cause {
    Decimal,
    Enum,
    /// The database sorts by a collation.
    Order,
    /// It also takes different texts for equal.
    Equality,
    /// The events couldn't hold a value.
    Lost(String),
    /// The events lack the column.
    Generated,
    /// They lack the rows of other tables.
    Inherited,
    /// The database compares it with 32 bits.
    Real,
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
        let mut all = Box::pin(self.differences(&origins, catalog)).await?;
        for (name, source) in origins
            .iter()
            .filter_map(|it| Some((it, catalog.get(it)?.topic()?)))
        {
            for (columns, cause) in [
                (&source.text_numbers, Cause::Decimal),
                (&source.enums, Cause::Enum),
            ] {
                for column in columns {
                    all.push(Difference::new(name, column, cause.clone()));
                }
            }
        }
        Ok(warnings(all, (catalog, &origins), query))
    }
}

fn warnings(
    mut differences: Vec<Difference>,
    (catalog, origins): (&Catalog, &BTreeSet<String>),
    query: Option<&Query>,
) -> Vec<String> {
    let mut warnings = Vec::new();
    if differences.is_empty() {
        return warnings;
    }
    let mut check = |reader: &str, query: &Query| {
        let (uses, inputs) = (Uses::of(query), relations(query));
        let is_text = |name: &str| {
            let mut rows = inputs
                .iter()
                .filter_map(|it| catalog.get(&it.text)?.schema.as_ref());
            rows.any(|it| {
                (it.columns.iter()).any(|it| it.name == name && it.column_type == ColumnType::Text)
            })
        };
        for difference in &mut differences {
            let is_input = inputs.iter().any(|it| it.text == difference.source);
            let is_compared = difference
                .names
                .iter()
                .any(|it| is_text(it) && !uses.casts.contains(it));
            for (name, alias) in &uses.aliases {
                if difference.names.contains(name) {
                    difference.names.push(alias.clone());
                }
            }
            let has = |names: &[String]| names.iter().any(|it| difference.names.contains(it));
            let is_starred = uses.has_wildcard_on(&difference.source);
            let matters = match difference.cause {
                Cause::Decimal | Cause::Enum | Cause::Order => is_compared && has(&uses.ordered),
                Cause::Equality => is_compared && (has(&uses.ordered) || has(&uses.matched)),
                Cause::Real => has(&uses.tested),
                Cause::Lost(_) | Cause::Retyped(_) => is_input && (is_starred || has(&uses.named)),
                Cause::Generated | Cause::Added => is_input && is_starred,
                Cause::Inherited | Cause::Stopped(_) => is_input,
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
            check(name, &query);
        }
    }
    if let Some(query) = query {
        check("the query", query);
    }
    warnings
}

impl Difference {
    pub(super) fn new(source: &str, column: &str, cause: Cause) -> Self {
        Self {
            source: source.to_owned(),
            column: column.to_owned(),
            names: vec![column.to_owned()],
            cause,
        }
    }

    fn warning(&self, reader: &str) -> String {
        let (source, cast) = (identifier(&self.source), identifier(&self.column));
        let column = format!("column {:?} of {source}", self.column);
        match &self.cause {
            Cause::Decimal => format!(
                "{reader} compares {column} as TEXT, although it is a decimal; cast it to NUMERIC, or declare the topic: SHOW CREATE {source}"
            ),
            Cause::Enum => format!(
                "{reader} compares {column} as TEXT, although it is an enum; write its order with CASE"
            ),
            Cause::Order => format!(
                "{reader} sorts {column} by its bytes, but the database uses a collation; write lower({cast}), or {cast}::TEXT to accept that"
            ),
            Cause::Equality => format!(
                "{reader} compares {column} by its bytes, but the database ignores case, accents or trailing spaces; write lower(rtrim({cast})), or {cast}::TEXT to accept that"
            ),
            Cause::Lost(loss) => format!(
                "{reader} may differ from the database, because {column} has had a value that its events can't hold: {loss}"
            ),
            Cause::Generated => format!(
                "{reader} lacks {column}, because the database doesn't send generated columns; compute it in the query"
            ),
            Cause::Real => format!(
                "{reader} compares {column} with a fraction, but the database rounds its values to 32 bits first; write {cast}::REAL::DOUBLE for its result"
            ),
            Cause::Retyped(now) => format!(
                "{reader} computes with an old type of {column}, which is {now} now; to change that: REBUILD {source}"
            ),
            Cause::Added => format!("{reader} lacks the new {column}; to add it: REBUILD {source}"),
            Cause::Stopped(state) => format!("the rows may be old, because {state}"),
            Cause::Inherited => format!(
                "{reader} lacks the rows of the tables that inherit from {source}; read those with UNION ALL"
            ),
        }
    }
}
