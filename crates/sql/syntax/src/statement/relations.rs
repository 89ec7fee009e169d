//! Finds the names that a query reads.

use std::ops::ControlFlow;

use sqlparser::ast::{ObjectName, Query, TableFactor, Visitor};
use sqlparser::tokenizer::Span;

use sqlparser::ast::ObjectNamePart::Identifier;

use super::{Name, normal, place};
use crate::walk;

/// Each name once, without table functions and the names of `WITH` clauses. Example: `a.b` for `FROM a.b`, but `b` for `FROM public.b`.
pub fn relations(query: &Query) -> Vec<Name> {
    let mut names: Vec<Name> = Vec::new();
    for Use { name, span, .. } in uses(query) {
        if names.iter().all(|known| known.text != name) {
            names.push(Name {
                text: name,
                place: place(span),
            });
        }
    }
    names
}

/// One place at which a query reads a name.
pub(super) struct Use {
    pub(super) name: String,
    pub(super) span: Span,
    pub(super) has_alias: bool,
}

pub(super) fn uses(query: &Query) -> Vec<Use> {
    let mut found = Relations::default();
    let _ = walk::visit(query, &mut found);
    found.uses
}

/// Turns `mainstem.public.t` into `public.t`.
pub(super) fn drop_database(query: &mut Query) {
    let _ = walk::relations_mut(query, |ObjectName(parts)| {
        if let [database, schema, _] = &mut parts[..]
            && let (Identifier(database), Identifier(schema)) = (database, schema)
            && normal(database.clone()) == "mainstem"
            && normal(schema.clone()) == "public"
        {
            schema.span = schema.span.union(&database.span);
            parts.remove(0);
        }
        ControlFlow::<()>::Continue(())
    });
}

#[derive(Default)]
struct Relations {
    uses: Vec<Use>,
    /// For each open query: the names of its `WITH` clause, and how many of them count. The parts of the clause are the first subqueries.
    /// A name counts after its part, or also in it with `RECURSIVE`.
    scopes: Vec<(Vec<String>, usize)>,
}

impl Visitor for Relations {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let parts = query.with.iter().flat_map(|with| &with.cte_tables);
        let names = parts.map(|part| normal(part.alias.name.clone()));
        let is_recursive = query.with.as_ref().is_some_and(|with| with.recursive);
        self.scopes.push((names.collect(), is_recursive.into()));
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        self.scopes.pop();
        if let Some((_, count)) = self.scopes.last_mut() {
            *count += 1;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        let TableFactor::Table {
            name,
            alias,
            args: None,
            ..
        } = factor
        else {
            return ControlFlow::Continue(());
        };
        let parts = || name.0.iter().filter_map(|part| part.as_ident());
        let words: Vec<String> = parts().cloned().map(normal).collect();
        let mut local = self
            .scopes
            .iter()
            .flat_map(|(names, count)| names.iter().take(*count));
        let text = match &words[..] {
            [only] if local.any(|local| local == only) => return ControlFlow::Continue(()),
            [schema, last] if schema == "public" => last.clone(),
            [catalog, schema, last] if catalog == "datafusion" && schema == "public" => {
                last.clone()
            }
            all => all.join("."),
        };
        self.uses.push(Use {
            name: text,
            span: Span::union_iter(parts().map(|part| part.span)),
            has_alias: alias.is_some(),
        });
        ControlFlow::Continue(())
    }
}
