//! The columns that a query names.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{self, Continue};

use datafusion::sql::sqlparser::ast::{Query, Select, SelectItem, SetExpr, TableFactor, Visitor};
use mainstem_syntax::statement::{named_columns, normal};
use mainstem_syntax::walk;

pub(super) struct Uses {
    pub(super) named: BTreeSet<String>,
    /// The last parts of the names that a `*` selects from. An empty one stands for any name.
    starred: Vec<String>,
}

/// A subquery is left out, because it has select items of its own.
fn direct_inputs(select: &Select) -> impl Iterator<Item = String> {
    let joined = select.from.iter().flat_map(|it| &it.joins);
    let first = select.from.iter().map(|it| &it.relation);
    (first.chain(joined.map(|it| &it.relation))).filter_map(|input| match input {
        TableFactor::Table {
            name, args: None, ..
        } => name.0.last()?.as_ident().cloned().map(normal),
        TableFactor::Derived { .. } => None,
        _ => Some(String::new()),
    })
}

impl Uses {
    pub(super) fn of(query: &Query) -> Self {
        let mut uses = Self {
            named: named_columns(query),
            starred: Vec::new(),
        };
        let _ = walk::visit(query, &mut uses);
        uses
    }

    pub(super) fn has_wildcard_on(&self, input: &str) -> bool {
        self.starred.iter().any(|it| input.ends_with(it))
    }

    fn note_body(&mut self, body: &SetExpr) {
        let is_star = |it: &SelectItem| {
            !matches!(
                it,
                SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { .. }
            )
        };
        match body {
            SetExpr::Select(select) if select.projection.iter().any(is_star) => {
                self.starred.extend(direct_inputs(select));
            }
            SetExpr::SetOperation { left, right, .. } => {
                self.note_body(left);
                self.note_body(right);
            }
            _ => {}
        }
    }
}

impl Visitor for Uses {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        self.note_body(&query.body);
        Continue(())
    }
}
