//! Plans UNNEST in a FROM clause. It isn't a join: each row is copied for the elements of its own array, so a view stores nothing for it.

use std::ops::ControlFlow;

use datafusion::arrow::datatypes::{DataType, Fields};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, Result, TableReference, UnnestOptions, plan_err};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, ident};
use datafusion::sql::sqlparser::ast::{
    self, Join, JoinConstraint, JoinOperator, TableFactor, Value,
};
use mainstem_rows::schema::type_name;
use mainstem_rows::shape::{KEY, VALUE, element_type, map_parts};
use mainstem_syntax::statement::normal;
use mainstem_syntax::walk;

use super::access::as_list;
use super::built::is_released;
use super::operation::{Access, Operation, field, place};
use super::syntax::{enclosed, is_unnest};
use crate::tree::{PlanTree, Tree};

/// The column of WITH ORDINALITY, before it gets its name.
pub const POSITION: &str = "$position";

/// Values with their names.
type Columns = Vec<(String, Expr)>;

#[derive(Debug)]
pub(crate) struct Unnester;

impl RelationPlanner for Unnester {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        let (plan, alias) = match relation {
            TableFactor::NestedJoin {
                table_with_joins: mut tables,
                alias,
            } if tables
                .joins
                .last()
                .is_none_or(|it| is_unnest(&it.relation) && !is_plain_join(it)) =>
            {
                // Brackets around one table hold the input of an `unnest` in the SELECT list.
                let last = tables.joins.pop();
                let left = if tables.joins.is_empty() {
                    tables.relation
                } else {
                    enclosed(*tables)
                };
                let left = hide_keys(context.plan(left)?)?;
                match last {
                    Some(join) => (joined(left, join, context)?, alias),
                    None => (left, alias),
                }
            }
            TableFactor::UNNEST {
                ref array_exprs, ..
            } if array_exprs.len() == 1 => {
                let one_row = LogicalPlanBuilder::empty(true).build()?;
                (unnested(one_row, relation, false, context)?, None)
            }
            other => return Ok(RelationPlanning::Original(Box::new(other))),
        };
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(
            plan, alias,
        ))))
    }
}

/// True if the UNNEST reads no column before it, and [`joined`] refuses its form. DataFusion then joins it like any table.
fn is_plain_join(join: &Join) -> bool {
    let TableFactor::UNNEST { array_exprs, .. } = &join.relation else {
        return false;
    };
    let is_alone = |argument: &ast::Expr| {
        let first = walk::expressions(argument, |part| match part {
            ast::Expr::Subquery(_) => ControlFlow::Break(true),
            ast::Expr::Identifier(_) | ast::Expr::CompoundIdentifier(_) => {
                ControlFlow::Break(false)
            }
            _ => ControlFlow::Continue(()),
        });
        first.break_value().unwrap_or(true)
    };
    let is_supported = match &join.join_operator {
        JoinOperator::CrossJoin(_) => true,
        JoinOperator::Join(on) | JoinOperator::Inner(on) => matches!(on, JoinConstraint::On(_)),
        JoinOperator::Left(on) | JoinOperator::LeftOuter(on) => {
            matches!(on, JoinConstraint::On(ast::Expr::Value(it)) if it.value == Value::Boolean(true))
        }
        _ => false,
    };
    (!is_supported || array_exprs.len() > 1) && array_exprs.iter().all(is_alone)
}

fn joined(
    left: LogicalPlan,
    join: Join,
    context: &mut dyn RelationPlannerContext,
) -> Result<LogicalPlan> {
    use JoinConstraint::On;
    use JoinOperator::{CrossJoin, Inner, Left, LeftOuter};
    match join.join_operator {
        CrossJoin(JoinConstraint::None) => unnested(left, join.relation, false, context),
        JoinOperator::Join(On(condition)) | Inner(On(condition)) => {
            let rows = unnested(left, join.relation, false, context)?;
            let condition = context.sql_to_expr(condition, rows.schema())?;
            LogicalPlanBuilder::from(rows).filter(condition)?.build()
        }
        Left(On(ast::Expr::Value(on))) | LeftOuter(On(ast::Expr::Value(on)))
            if on.value == Value::Boolean(true) =>
        {
            unnested(left, join.relation, true, context)
        }
        _ => plan_err!("UNNEST needs CROSS JOIN, JOIN ... ON, or LEFT JOIN ... ON TRUE"),
    }
}

/// If it `is_outer`, a row without elements stays, with NULLs.
fn unnested(
    left: LogicalPlan,
    unnest: TableFactor,
    is_outer: bool,
    context: &mut dyn RelationPlannerContext,
) -> Result<LogicalPlan> {
    let TableFactor::UNNEST {
        alias,
        array_exprs,
        with_offset: false,
        with_ordinality,
        ..
    } = unnest
    else {
        return plan_err!("WITH OFFSET isn't supported; write UNNEST(...) WITH ORDINALITY");
    };
    let Ok([argument]) = <[_; 1]>::try_from(array_exprs) else {
        return plan_err!("UNNEST after a table takes one ARRAY or MAP");
    };
    let schema = left.schema().clone();
    let argument = context.sql_to_expr(argument, &schema)?;
    if argument.contains_outer() {
        return plan_err!(
            "UNNEST in a subquery can't read the query around it; use CROSS JOIN UNNEST there, or value = ANY (array)"
        );
    }
    let of = argument.get_type(&schema)?;
    let (table, names) = alias.map_or(("unnest".to_owned(), Vec::new()), |it| {
        (normal(it.name), it.columns)
    });
    let mut names = Vec::from_iter(names.into_iter().map(|it| normal(it.name)));
    let has_position = with_ordinality && !names_only_values(&of, &names);
    let position = names.pop_if(|_| has_position);
    let (mut list, mut added) = match released(&argument, &of, &names)? {
        Some(found) if !with_ordinality => found,
        _ => (as_list(argument, &schema)?, columns(&of, &table, names)?),
    };
    if is_outer {
        list = Operation::Filled.call([list]);
    }
    let mut lists = match map_parts(&of) {
        Some(_) => vec![
            (KEY, Operation::Keys.call([list.clone()])),
            (VALUE, Operation::Values.call([list.clone()])),
        ],
        None => vec![(VALUE, list.clone())],
    };
    if with_ordinality {
        lists.push((POSITION, Operation::Positions.call([list])));
        added.push((
            position.unwrap_or_else(|| "ordinality".into()),
            ident(POSITION),
        ));
    }
    let kept = || schema.iter().map(Expr::from);
    let names = lists
        .iter()
        .map(|(name, _)| Column::new_unqualified(*name))
        .collect();
    let table = TableReference::bare(table);
    let added = added
        .into_iter()
        .map(|(name, value)| value.alias_qualified(Some(table.clone()), name));
    LogicalPlanBuilder::from(left)
        .project(kept().chain(lists.into_iter().map(|(name, list)| list.alias(name))))?
        .unnest_columns_with_options(names, UnnestOptions::new().with_preserve_nulls(is_outer))?
        .project(kept().chain(added))?
        .build()
}

/// The list and its columns, if release 6ac3f61d could run this UNNEST. An element stays whole, and a ROW gives its fields.
fn released(argument: &Expr, of: &DataType, names: &[String]) -> Result<Option<(Expr, Columns)>> {
    if !of.is_nested() || !is_released(argument)? {
        return Ok(None);
    }
    let name = argument.schema_name();
    let (list, mut all): (Expr, Columns) = match of {
        DataType::Struct(fields) => {
            let column =
                |it: &String| (format!("{name}.{it}"), field(ident(VALUE), it, Access::Dot));
            let all = fields.iter().map(|it| column(it.name()));
            (Operation::Array.call([argument.clone()]), all.collect())
        }
        _ => (
            argument.clone(),
            vec![(format!("UNNEST({name})"), ident(VALUE))],
        ),
    };
    for (column, name) in all.iter_mut().zip(names) {
        column.0.clone_from(name);
    }
    Ok((names.is_empty() || names.len() == all.len()).then_some((list, all)))
}

/// True if the names leave out the column of WITH ORDINALITY.
fn names_only_values(of: &DataType, names: &[String]) -> bool {
    match element_type(of) {
        _ if names.len() < 2 => true,
        _ if map_parts(of).is_some() => names.len() == 2,
        Some(DataType::Struct(fields)) => are_fields(fields, names),
        _ => false,
    }
}

fn are_fields(fields: &Fields, names: &[String]) -> bool {
    names.iter().all(|name| place(fields, name).is_ok())
}

/// The columns for an element, with their names.
fn columns(of: &DataType, table: &str, names: Vec<String>) -> Result<Columns> {
    let part = |name: &str| field(ident(VALUE), name, Access::Dot);
    let by_name = || {
        names
            .iter()
            .map(|name| (name.clone(), part(name)))
            .collect()
    };
    let (is_map, is_json) = (map_parts(of).is_some(), of.is_string() || of.is_null());
    Ok(match (element_type(of), &names[..]) {
        (None, _) if !is_json => {
            return plan_err!(
                "UNNEST needs an ARRAY, a MAP, or a JSON array in TEXT, not {}",
                type_name(of)
            );
        }
        (_, []) if is_map => vec![("key".into(), ident(KEY)), ("value".into(), ident(VALUE))],
        (_, [key, value]) if is_map => {
            vec![(key.clone(), ident(KEY)), (value.clone(), ident(VALUE))]
        }
        _ if is_map => return plan_err!("UNNEST of a MAP gives two columns: AS {table} (k, v)"),
        (Some(DataType::Struct(fields)), []) => {
            // Names without quotes are lower case.
            let all =
                fields
                    .iter()
                    .enumerate()
                    .map(|(at, it)| match it.name().to_ascii_lowercase() {
                        lower if place(fields, &lower).ok() == Some(at) => (lower, part(it.name())),
                        _ => (it.name().clone(), part(it.name())),
                    });
            all.collect()
        }
        (Some(DataType::Struct(fields)), _) if are_fields(fields, &names) => by_name(),
        (_, []) => vec![(table.to_owned(), ident(VALUE))],
        (_, [name]) => vec![(name.clone(), ident(VALUE))],
        (Some(DataType::Struct(fields)), _) if fields.len() == names.len() => names
            .into_iter()
            .zip(fields.iter().map(|it| part(it.name())))
            .collect(),
        (None, _) => by_name(),
        (Some(element), _) => {
            return plan_err!(
                "({}) aren't the fields of the elements, which are {}",
                names.join(", "),
                type_name(element)
            );
        }
    })
}

/// DataFusion assumes that a key is still unique after UNNEST. It would then drop a DISTINCT, or columns of GROUP BY and ORDER BY.
fn hide_keys(input: LogicalPlan) -> Result<LogicalPlan> {
    let makes_key = |node: &LogicalPlan| {
        Ok(matches!(
            node,
            LogicalPlan::Aggregate(_) | LogicalPlan::Distinct(_) | LogicalPlan::Window(_)
        ))
    };
    if !input.any_node(makes_key)? {
        return Ok(input);
    }
    let hidden = input.schema().columns().into_iter().map(|it| {
        Operation::Hidden
            .call([Expr::Column(it.clone())])
            .alias_qualified(it.relation, it.name)
    });
    LogicalPlanBuilder::from(input).project(hidden)?.build()
}

/// Undoes [`hide_keys`] in an optimized plan, because a view needs its keys and its event time.
pub fn reveal_keys(plan: LogicalPlan) -> Result<LogicalPlan> {
    let reveal = |expr: Expr| match expr {
        Expr::ScalarFunction(mut call) if Operation::of(&call.func) == Some(&Operation::Hidden) => {
            Ok(Transformed::yes(call.args.remove(0)))
        }
        other => Ok(Transformed::no(other)),
    };
    if !plan.any_node(|node| Ok(matches!(node, LogicalPlan::Unnest(_))))? {
        return Ok(plan);
    }
    let revealed = plan.rewrite_up(|node| {
        let names = NamePreserver::new(&node);
        node.rewrite_expressions(|expr| {
            let name = names.save(&expr);
            Ok(expr
                .rewrite_up(reveal)?
                .update_data(|expr| name.restore(expr)))
        })
    });
    Ok(revealed?.data)
}
