//! Removes the parts of a query that can't have rows. Tools ask about policies and sequences with SQL that DataFusion can't plan.

use std::ops::ControlFlow;

use datafusion::functions_aggregate::all_default_aggregate_functions;
use datafusion::sql::sqlparser::ast::{
    Expr, GroupByExpr, Ident, JoinOperator, Query, Select, SelectItem, SetExpr, TableFactor,
    TableWithJoins, Visitor,
};
use mainstem_sql::walk;

use super::tables;
use crate::names::name_of;
use crate::syntax::{null, part, truth};

/// Leaves `SELECT NULL AS a, NULL AS b WHERE false`, if the result is sure to be empty.
pub(super) fn prune(select: &mut Select) {
    let no_groups = GroupByExpr::Expressions(Vec::new(), Vec::new());
    if !select.from.iter().any(has_no_rows) || (select.group_by == no_groups && aggregates(select))
    {
        return;
    }
    let columns = select.projection.iter().map(|item| {
        let alias = match item {
            SelectItem::UnnamedExpr(expr) => Ident::with_quote('"', name_of(expr)),
            SelectItem::ExprWithAlias { alias, .. } => alias.clone(),
            _ => return None,
        };
        Some(SelectItem::ExprWithAlias {
            expr: null(),
            alias,
        })
    });
    if let Some(columns) = columns.collect::<Option<Vec<_>>>() {
        select.projection = columns;
        select.from.clear();
        select.selection = Some(truth(false));
        select.group_by = no_groups;
        select.having = None;
        select.distinct = None;
    }
}

pub(super) fn is_pruned(query: &Query) -> bool {
    matches!(&*query.body, SetExpr::Select(it) if it.from.is_empty() && it.selection == Some(truth(false)) && !aggregates(it))
}

fn has_no_rows(from: &TableWithJoins) -> bool {
    from.joins
        .iter()
        .fold(is_empty(&from.relation), |is_left_empty, join| {
            match join.join_operator {
                JoinOperator::Join(_) | JoinOperator::Inner(_) | JoinOperator::CrossJoin(_) => {
                    is_left_empty || is_empty(&join.relation)
                }
                JoinOperator::Left(_) | JoinOperator::LeftOuter(_) => is_left_empty,
                _ => false,
            }
        })
}

/// No table has options.
fn is_empty(table: &TableFactor) -> bool {
    match table {
        TableFactor::Table { name, args, .. } => match (part(name, 0).as_str(), args) {
            ("unnest", Some(it)) => it
                .args
                .iter()
                .all(|it| it.to_string().ends_with("reloptions")),
            (name, _) => name == "pg_options_to_table" || tables::is_empty(name),
        },
        TableFactor::Derived { subquery, .. } => is_pruned(subquery),
        _ => false,
    }
}

/// True if the columns have an aggregate outside their subqueries.
pub(super) fn aggregates(select: &Select) -> bool {
    walk::visit(&select.projection, &mut Aggregates { depth: 0 }).is_break()
}

struct Aggregates {
    depth: usize,
}

impl Visitor for Aggregates {
    type Break = ();

    fn pre_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        let is_aggregate = |name: String| {
            all_default_aggregate_functions()
                .iter()
                .any(|it| it.name() == name)
        };
        match expr {
            Expr::Function(it) if self.depth == 0 && is_aggregate(part(&it.name, 0)) => {
                ControlFlow::Break(())
            }
            _ => ControlFlow::Continue(()),
        }
    }
}
