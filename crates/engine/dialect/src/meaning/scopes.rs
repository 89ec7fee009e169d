//! Corrects the syntax whose meaning depends on the columns in `FROM`. It learns those by planning `SELECT *` of the tables, and only if it must.
//!
//! - After `USING`, `*` shows the join columns first.
//! - If an alias has the name of a column, an expression in `ORDER BY` means the column, and a plain name means the alias. DataFusion can't
//!   have both in one plan. So the alias gets [`MARK`] while its query is planned, and its own name afterwards.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{self, Continue};

use datafusion::common::Result;
use datafusion::logical_expr::{self as logical, LogicalPlan, LogicalPlanBuilder};
use datafusion::sql::sqlparser::ast::{
    Distinct, Expr, Ident, JoinConstraint, JoinOperator, OrderByKind, Query, Select, SelectItem,
    SetExpr, TableAlias, TableFactor, TableWithJoins, VisitorMut, WildcardAdditionalOptions, With,
};
use mainstem_syntax::statement::{Name, call, generated, normal, with_names};
use mainstem_syntax::walk;

use super::using::{Kept, column, name_of, parts, quoted};

const MARK: &str = " (alias)";

/// The names of a query's columns. `None` if it can't be planned alone.
pub(super) type Probe<'a> = &'a dyn Fn(&Query) -> Option<Vec<String>>;

/// The name and the value of each column, in the order of `*`.
type Columns = Vec<(String, Expr)>;

struct Scopes<'a> {
    probe: Probe<'a>,
    /// The `WITH` clause of each query around the visitor.
    clauses: Vec<Option<With>>,
}

pub(super) fn correct(query: &mut Query, probe: Probe) {
    let clauses = Vec::new();
    let _ = walk::visit_mut(query, &mut Scopes { probe, clauses });
}

/// Gives the columns of the result their names back.
pub(super) fn unmark(plan: LogicalPlan) -> Result<LogicalPlan> {
    let schema = plan.schema().clone();
    if schema.fields().iter().all(|it| !it.name().ends_with(MARK)) {
        return Ok(plan);
    }
    let columns = schema
        .iter()
        .map(|column| match column.1.name().strip_suffix(MARK) {
            Some(name) => logical::Expr::from(column).alias(name),
            None => column.into(),
        });
    LogicalPlanBuilder::from(plan).project(columns)?.build()
}

impl VisitorMut for Scopes<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        self.clauses.push(query.with.clone());
        Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        for cte in query.with.iter_mut().flat_map(|it| &mut it.cte_tables) {
            self.rename_back(&mut cte.query);
        }
        self.separate_aliases(query);
        self.clauses.pop();
        Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        self.order_star(select);
        Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Derived { subquery, .. } = table {
            self.rename_back(subquery);
        }
        Continue(())
    }
}

fn has_using(joined: &mut TableWithJoins) -> bool {
    let mut constraints = joined
        .joins
        .iter_mut()
        .filter_map(|it| parts(&mut it.join_operator));
    constraints.any(|it| matches!(it.1, JoinConstraint::Using(_) | JoinConstraint::Natural))
}

/// The columns that replace `*` need the name of their table.
fn name_subqueries(from: &mut [TableWithJoins]) {
    let tables = from.iter_mut().flat_map(|joined| {
        let others = joined.joins.iter_mut().map(|it| &mut it.relation);
        std::iter::once(&mut joined.relation).chain(others)
    });
    for (number, table) in tables.enumerate() {
        if let TableFactor::Derived { alias, .. } = table {
            alias.get_or_insert_with(|| TableAlias {
                explicit: true,
                name: quoted(&format!("subquery {number}")),
                columns: Vec::new(),
                at: None,
            });
        }
    }
}

/// The last part of each name in an expression.
fn names(expr: &Expr) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let _: ControlFlow<()> = walk::expressions(expr, |expr| {
        match expr {
            Expr::Identifier(name) => names.extend([normal(name.clone())]),
            Expr::CompoundIdentifier(parts) => names.extend(parts.last().cloned().map(normal)),
            _ => {}
        }
        Continue(())
    });
    names
}

fn is_name(expr: &Expr, name: &str) -> bool {
    matches!(expr, Expr::Identifier(it) if normal(it.clone()) == name)
}

fn has_marks(query: &Query) -> bool {
    let mut items = query
        .body
        .as_select()
        .into_iter()
        .flat_map(|it| &it.projection);
    items.any(
        |it| matches!(it, SelectItem::ExprWithAlias { alias, .. } if alias.value.ends_with(MARK)),
    )
}

impl Scopes<'_> {
    fn names_of(&self, mut query: Box<Query>) -> Option<Vec<String>> {
        for with in self.clauses.iter().rev().flatten() {
            let mut outer = generated("SELECT 1").ok()?;
            (outer.with, *outer.body) = (Some(with.clone()), SetExpr::Query(query));
            query = outer;
        }
        (self.probe)(&query)
    }

    fn names_in(&self, from: &[TableWithJoins]) -> Option<Vec<String>> {
        let mut query = generated("SELECT * FROM t").ok()?;
        if let SetExpr::Select(select) = &mut *query.body {
            select.from = from.to_vec();
        }
        self.names_of(query)
    }

    fn of_table(&self, table: &TableFactor) -> Option<Columns> {
        if let TableFactor::NestedJoin {
            table_with_joins,
            alias: None,
        } = table
        {
            return self.of_joins(table_with_joins);
        }
        let (name, relation, joins) = (name_of(table)?, table.clone(), Vec::new());
        let names = self
            .names_in(&[TableWithJoins { relation, joins }])?
            .into_iter();
        Some(names.map(|it| (it.clone(), column(&name, &it))).collect())
    }

    fn of_joins(&self, joined: &TableWithJoins) -> Option<Columns> {
        let mut left = self.of_table(&joined.relation)?;
        for join in &joined.joins {
            let (mut right, mut operator) =
                (self.of_table(&join.relation)?, join.join_operator.clone());
            let is_cross = matches!(operator, JoinOperator::CrossJoin(_));
            let (kept, shared) = match parts(&mut operator) {
                Some((kept, JoinConstraint::Using(names))) => {
                    let names = names
                        .iter()
                        .filter_map(|it| it.0.last()?.as_ident().cloned());
                    (kept, names.map(normal).collect())
                }
                Some((kept, JoinConstraint::Natural)) => {
                    let names = left.iter().map(|it| it.0.clone());
                    (
                        kept,
                        names
                            .filter(|name| right.iter().any(|it| it.0 == *name))
                            .collect(),
                    )
                }
                None if !is_cross => return None,
                _ => (Kept::Pairs, Vec::new()),
            };
            let mut merged = Columns::new();
            for name in shared {
                let take = |side: &mut Columns| {
                    let at = side.iter().position(|it| it.0 == name)?;
                    Some(side.remove(at).1)
                };
                let (one, other) = (take(&mut left)?, take(&mut right)?);
                let value = match kept {
                    Kept::Pairs | Kept::Left => one,
                    Kept::Right => other,
                    Kept::Both => call("coalesce", vec![one, other]),
                };
                merged.push((name, value));
            }
            left = [merged, left, right].concat();
        }
        Some(left)
    }

    fn columns(&self, from: &[TableWithJoins]) -> Option<Columns> {
        let all = from.iter().map(|it| self.of_joins(it));
        Some(all.collect::<Option<Vec<_>>>()?.concat())
    }

    fn order_star(&self, select: &mut Select) {
        let is_star = |item: &SelectItem| matches!(item, SelectItem::Wildcard(it) if *it == WildcardAdditionalOptions::default());
        if !select.projection.iter().any(is_star) || !select.from.iter_mut().any(has_using) {
            return;
        }
        name_subqueries(&mut select.from);
        let Some(columns) = self.columns(&select.from) else {
            return;
        };
        let items = columns.into_iter().map(|(name, expr)| match expr {
            Expr::CompoundIdentifier(_) => SelectItem::UnnamedExpr(expr),
            _ => SelectItem::ExprWithAlias {
                expr,
                alias: quoted(&name),
            },
        });
        let items = Vec::from_iter(items);
        for item in std::mem::take(&mut select.projection) {
            match is_star(&item) {
                true => select.projection.extend(items.clone()),
                false => select.projection.push(item),
            }
        }
    }

    fn separate_aliases(&self, query: &mut Query) {
        let SetExpr::Select(select) = &mut *query.body else {
            return;
        };
        let mut keys = Vec::new();
        if let Some(Distinct::On(own)) = &mut select.distinct {
            keys.extend(own);
        }
        let distinct = keys.len();
        if let Some(OrderByKind::Expressions(sorts)) =
            query.order_by.as_mut().map(|it| &mut it.kind)
        {
            keys.extend(sorts.iter_mut().map(|it| &mut it.expr));
        }
        // DataFusion reads a plain name in ORDER BY as PostgreSQL does.
        let doubtful = keys
            .iter()
            .enumerate()
            .filter(|(at, key)| *at < distinct || !matches!(key, Expr::Identifier(_)));
        let doubtful = BTreeSet::from_iter(doubtful.flat_map(|(_, key)| names(key)));
        let mut columns = None;
        for item in &mut select.projection {
            let SelectItem::ExprWithAlias { expr, alias } = item else {
                continue;
            };
            let name = normal(alias.clone());
            if !doubtful.contains(&name) || is_name(expr, &name) {
                continue;
            }
            let known =
                columns.get_or_insert_with(|| self.names_in(&select.from).unwrap_or_default());
            if known.contains(&name) {
                *alias = Ident::with_quote('"', format!("{name}{MARK}"));
                for key in keys.iter_mut().filter(|it| is_name(it, &name)) {
                    **key = if distinct > 0 {
                        expr.clone()
                    } else {
                        Expr::Identifier(alias.clone())
                    };
                }
            }
        }
    }

    fn rename_back(&self, query: &mut Box<Query>) {
        let Some(names) = has_marks(query)
            .then(|| self.names_of(query.clone()))
            .flatten()
        else {
            return;
        };
        let names = Vec::from_iter(names.into_iter().map(|text| Name { text, place: None }));
        if let Ok(renamed) = with_names(query.clone(), &names) {
            *query = renamed;
        }
    }
}
