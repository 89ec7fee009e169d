//! Rebuilds the subqueries and table functions that DataFusion can't plan.
//!
//! Invariant: no expression is copied, so the parser's limits still hold afterwards.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{self, Break, Continue};

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, FunctionArg, FunctionArgExpr, GroupByExpr, Ident, Join, JoinConstraint,
    JoinOperator, Query, Select, SelectItem, SetExpr, TableAlias, TableAliasColumnDef, TableFactor,
    VisitorMut,
};
use mainstem_sql::{parse_postgres, walk};

use super::{empty, functions};
use crate::syntax::{
    binary, call, column_name, expr_of, expr_of_mut, negated_if, normal, number, part, take, truth,
};

/// Sorts an unsorted list of columns by their numbers. PostgreSQL's index does that by chance, and ADBC depends on it.
pub(super) fn order_columns(query: &mut Query) {
    let (SetExpr::Select(select), None) = (&*query.body, &query.order_by) else {
        return;
    };
    // A wildcard would shift the position.
    let mut plain = select.projection.iter().map_while(expr_of);
    let place = plain.position(|expr| column_name(expr).is_some_and(|it| it == "attnum"));
    let sorted = place.and_then(|at| parse_postgres(&format!("SELECT 1 ORDER BY {}", at + 1)));
    query.order_by = sorted.and_then(|it| it.order_by);
}

/// Any function may stand in `FROM`, and its column has the name of its alias.
pub(super) fn function_in_from(table: &mut TableFactor) -> Option<TableFactor> {
    let (name, arguments, alias) = match table {
        TableFactor::UNNEST {
            alias, array_exprs, ..
        } if array_exprs.len() == 1 => ("unnest".to_owned(), Vec::new(), alias),
        TableFactor::Table {
            name,
            args: Some(list),
            alias,
            ..
        } => {
            let plain = list.args.iter_mut().map(|argument| match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
                _ => None,
            });
            (part(name, 0), plain.collect::<Option<Vec<_>>>()?, alias)
        }
        _ => return None,
    };
    match name.as_str() {
        "unnest" => name_column(alias, &name),
        "generate_subscripts" => {
            name_column(alias, &name);
            let array = take(arguments.into_iter().next()?);
            return Some(TableFactor::UNNEST {
                alias: alias.take(),
                array_exprs: vec![call("pg_subscripts", vec![array])],
                with_offset: false,
                with_offset_alias: None,
                with_ordinality: false,
            });
        }
        _ if functions::is_scalar(&name) => {
            name_column(alias, &name);
            let mut subquery = template("SELECT 1 AS value");
            let only = expr_of_mut(plain_select(&mut subquery)?.projection.first_mut()?)?;
            *only = call(&name, arguments.into_iter().map(take).collect());
            return Some(TableFactor::Derived {
                lateral: false,
                subquery,
                alias: alias.take(),
                sample: None,
            });
        }
        _ => {}
    }
    None
}

fn name_column(alias: &mut Option<TableAlias>, function: &str) {
    let alias = alias.get_or_insert_with(|| TableAlias {
        explicit: true,
        name: Ident::new(function),
        columns: Vec::new(),
        at: None,
    });
    if alias.columns.is_empty() {
        alias.columns.push(TableAliasColumnDef {
            name: alias.name.clone(),
            data_type: None,
        });
    }
}

/// Turns `JOIN b ON b.id = (SELECT c.id FROM c WHERE c.x = a.x)` into `LEFT JOIN c ON c.x = a.x JOIN b ON b.id = c.id`.
///
/// The subquery has at most one row, so the new join copies none.
pub(super) fn join_subqueries(select: &mut Select) {
    let is_wildcard = |it: &SelectItem| matches!(it, SelectItem::Wildcard(_));
    if select.projection.iter().any(is_wildcard) {
        return;
    }
    for from in &mut select.from {
        for mut join in std::mem::take(&mut from.joins) {
            use JoinOperator::{Inner, Left, LeftOuter};
            let mut parts = match &mut join.join_operator {
                JoinOperator::Join(JoinConstraint::On(on))
                | Inner(JoinConstraint::On(on))
                | Left(JoinConstraint::On(on))
                | LeftOuter(JoinConstraint::On(on)) => vec![on],
                _ => Vec::new(),
            };
            while let Some(part) = parts.pop() {
                match part {
                    Expr::BinaryOp { left, right, .. } => parts.extend([&mut **left, &mut **right]),
                    Expr::Nested(inner) => parts.push(inner),
                    other => from.joins.extend(as_join(other)),
                }
            }
            from.joins.push(join);
        }
    }
}

/// Leaves the subquery's column in its place.
fn as_join(expr: &mut Expr) -> Option<Join> {
    let Expr::Subquery(query) = expr else {
        return None;
    };
    let select = plain_select(query).filter(|it| it.from.len() == 1 && is_correlated(it))?;
    let [item] = &mut select.projection[..] else {
        return None;
    };
    let column = take(expr_of_mut(item).filter(|it| column_name(it).is_some())?);
    let (tables, condition) = (select.from.pop()?, select.selection.take()?);
    *expr = column;
    Some(Join {
        relation: TableFactor::NestedJoin {
            table_with_joins: Box::new(tables),
            alias: None,
        },
        global: false,
        join_operator: JoinOperator::Left(JoinConstraint::On(condition)),
    })
}

/// True if the `WHERE` names a table that the `FROM` lacks.
fn is_correlated(select: &Select) -> bool {
    let tables = select.from.iter().flat_map(|from| {
        let joined = from.joins.iter().map(|it| &it.relation);
        joined.chain([&from.relation])
    });
    let names = BTreeSet::from_iter(tables.filter_map(|table| match table {
        TableFactor::Table {
            alias: Some(alias), ..
        }
        | TableFactor::Derived {
            alias: Some(alias), ..
        } => Some(normal(&alias.name)),
        TableFactor::Table { name, .. } => Some(part(name, 0)),
        _ => None,
    }));
    let outer = walk::expressions(&select.selection, |expr| match expr {
        Expr::CompoundIdentifier(parts) => match parts.iter().nth_back(1) {
            Some(table) if !names.contains(&normal(table)) => Break(()),
            _ => Continue(()),
        },
        _ => Continue(()),
    });
    outer.is_break()
}

/// DataFusion has `EXISTS` and `IN` with a subquery only in conditions. Elsewhere, they become subqueries with one value.
pub(super) fn tests_as_values(clause: &mut impl walk::Node) {
    let _ = walk::visit_mut(clause, &mut Tests { depth: 0 });
}

struct Tests {
    depth: usize,
}

impl VisitorMut for Tests {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth += 1;
        Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth -= 1;
        Continue(())
    }

    fn post_visit_expr(&mut self, test: &mut Expr) -> ControlFlow<()> {
        let (is_found, negated) = match test {
            _ if self.depth > 0 => return Continue(()),
            Expr::Exists { subquery, negated } => {
                if let Some(select) = plain_select(subquery) {
                    select.projection = vec![SelectItem::UnnamedExpr(number(1))];
                }
                let count = match aggregate(subquery, "count") {
                    Some(()) => taken(subquery),
                    None => around("SELECT count(*) FROM (SELECT 1) t", subquery),
                };
                (binary(count, BinaryOperator::Gt, number(0)), *negated)
            }
            Expr::InSubquery {
                expr,
                subquery,
                negated,
            } => {
                let has = call("pg_has_element", vec![as_array(subquery), take(expr)]);
                (call("coalesce", vec![has, truth(false)]), *negated)
            }
            _ => return Continue(()),
        };
        *test = negated_if(negated, is_found);
        Continue(())
    }
}

/// The values of a query's only column. NULL if it has no rows.
pub(super) fn as_array(query: &mut Query) -> Expr {
    match aggregate(query, "array_agg") {
        Some(()) => taken(query),
        None => around("SELECT array_agg(c) FROM (SELECT 1) t (c)", query),
    }
}

/// DataFusion plans a correlated subquery only if it aggregates. Without an order, `LIMIT 1` takes any row, so it may be the largest.
pub(super) fn one_value(query: &mut Query) {
    let is_any = query.limit_clause.as_ref().map(ToString::to_string);
    let is_any = is_any.is_some_and(|it| it.trim() == "LIMIT 1");
    let limit = query.limit_clause.take_if(|_| is_any);
    if aggregate(query, "max").is_none() && is_any {
        query.limit_clause = limit;
    }
}

/// Wraps the only column of a plain query.
fn aggregate(query: &mut Query, function: &str) -> Option<()> {
    let [item] = &mut plain_select(query)?.projection[..] else {
        return None;
    };
    let expr = expr_of_mut(item)?;
    *expr = call(function, vec![take(expr)]);
    Some(())
}

/// A `SELECT` that has a row for each row that passes its `WHERE`.
fn plain_select(query: &mut Query) -> Option<&mut Select> {
    let SetExpr::Select(select) = &mut *query.body else {
        return None;
    };
    let is_plain = query.limit_clause.is_none()
        && query.order_by.is_none()
        && select.distinct.is_none()
        && select.having.is_none()
        && select.group_by == GroupByExpr::Expressions(Vec::new(), Vec::new())
        && !empty::aggregates(select);
    is_plain.then_some(&mut **select)
}

/// Puts a query in the place of the only table of `outer`.
fn around(outer: &str, inner: &mut Query) -> Expr {
    let mut outer = template(outer);
    if let SetExpr::Select(select) = &mut *outer.body
        && let TableFactor::Derived { subquery, .. } = &mut select.from[0].relation
    {
        std::mem::swap(&mut **subquery, inner);
    }
    Expr::Subquery(outer)
}

fn taken(query: &mut Query) -> Expr {
    let mut moved = template("SELECT 1");
    std::mem::swap(&mut *moved, query);
    Expr::Subquery(moved)
}

fn template(text: &str) -> Box<Query> {
    parse_postgres(text).expect("the text is a query")
}
