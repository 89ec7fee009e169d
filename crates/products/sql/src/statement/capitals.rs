//! Lets `"Species"` name the column `species`, because guessed columns are lower case and their fields often aren't.
//!
//! Invariant: a name changes only if it could mean nothing else, so a valid query keeps its meaning.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use datafusion::execution::SessionState;
use datafusion::sql::sqlparser::ast::{self, Expr, Ident, Query, TableFactor, Visit, Visitor};
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};

use super::dialect::Mainstem;
use super::{normal, relations};
use crate::schema::quoted;

/// Writes quoted names in lower case if the query's tables have only that spelling.
pub(crate) async fn fold_capitals(state: &SessionState, query: &mut Query) {
    let mut columns = BTreeSet::new();
    for name in relations(query) {
        // The planner reports an unknown table.
        if let Ok(schema) = state.schema_for_ref(quoted(&name.text))
            && let Ok(Some(table)) = schema.table(&name.text).await
        {
            columns.extend(table.schema().fields().iter().map(|it| it.name().clone()));
        }
    }
    let mut tables = Tables::default();
    let _ = Visit::visit(&*query, &mut tables);
    let tables = &tables.0 - &columns;
    let mut uses = BTreeMap::<String, usize>::new();
    each_quoted_column(query, &tables, |Ident { value, .. }| {
        if !columns.contains(value) && columns.contains(&value.to_ascii_lowercase()) {
            *uses.entry(value.clone()).or_default() += 1;
        }
    });
    if uses.is_empty() {
        return;
    }
    // Any other mention may define the name, as in `-n AS "N" ... ORDER BY "N"`.
    let mentions = mentions(query);
    uses.retain(|name, count| mentions.get(name) == Some(count));
    each_quoted_column(query, &tables, |name| {
        if uses.contains_key(&name.value) {
            name.value.make_ascii_lowercase();
        }
    });
}

/// Skips the fields of a column: the case of a JSON key matters.
fn each_quoted_column(
    query: &mut Query,
    tables: &BTreeSet<String>,
    mut visit: impl FnMut(&mut Ident),
) {
    let _ = ast::visit_expressions_mut(query, |expr| {
        let name = match expr {
            Expr::Identifier(name) => Some(name),
            Expr::CompoundIdentifier(parts) => {
                let has_table = parts
                    .first()
                    .is_some_and(|it| tables.contains(&normal(it.clone())));
                parts.get_mut(usize::from(has_table))
            }
            _ => None,
        };
        if let Some(name) = name.filter(|it| it.quote_style.is_some()) {
            visit(name);
        }
        ControlFlow::<()>::Continue(())
    });
}

/// How often each text appears in quotes. An alias may have single ones.
fn mentions(query: &Query) -> BTreeMap<String, usize> {
    let tokens = Tokenizer::new(&Mainstem::Lenient, &query.to_string()).tokenize();
    let mut counts = BTreeMap::new();
    for token in tokens.unwrap_or_default() {
        let text = match token {
            Token::Word(word) if word.quote_style.is_some() => word.value,
            Token::SingleQuotedString(text) => text,
            _ => continue,
        };
        *counts.entry(text).or_default() += 1;
    }
    counts
}

/// The names that can stand before a column.
#[derive(Default)]
struct Tables(BTreeSet<String>);

impl Visitor for Tables {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        let name = match factor {
            TableFactor::Table {
                alias: Some(alias), ..
            }
            | TableFactor::Derived {
                alias: Some(alias), ..
            } => Some(&alias.name),
            TableFactor::Table { name, .. } => name.0.last().and_then(|part| part.as_ident()),
            _ => None,
        };
        self.0.extend(name.cloned().map(normal));
        ControlFlow::Continue(())
    }
}
