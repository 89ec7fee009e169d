//! Divides exactly where PostgreSQL has a `numeric` and DataFusion a whole number: for a field of a time, and for a sum of BIGINTs.
//!
//! Example: `ceil(extract(month FROM day) / 3)` is the quarter. This pass runs first, because the others add casts that would mislead it.

use std::collections::BTreeMap;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, Operator, binary_expr, cast};

use super::coercion::chooses;
use super::rewrite::type_of;
use crate::tree::{PlanTree, Tree};

/// PostgreSQL's type for what is a whole number here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Width {
    Int,
    BigInt,
    Numeric,
}

/// For each table, its columns that are [`TopicSchema::numerics`](mainstem_rows::schema::TopicSchema::numerics).
#[derive(Debug, Default)]
pub(super) struct Numerics(pub(super) BTreeMap<String, Vec<String>>);

/// The widths of computed columns. A later column replaces an earlier one with the same name.
struct Widths<'a>(BTreeMap<Column, Width>, &'a Numerics);

/// Also returns the whole numbers of the result that are `numeric`.
pub(super) fn correct(
    plan: LogicalPlan,
    declared: &Numerics,
) -> Result<(Transformed<LogicalPlan>, Vec<String>)> {
    let (mut widths, mut is_changed) = (Widths(BTreeMap::new(), declared), false);
    let plan = plan.rewrite_up_with_subqueries(|node| {
        let (names, schema) = (NamePreserver::new(&node), merge_schema(&node.inputs()));
        let node = node.rewrite_expressions(|expr| {
            let name = names.save(&expr);
            let expr = expr.rewrite_up(|expr| Ok(widths.divide(expr, &schema)))?;
            Ok(match expr.transformed {
                true => expr.update_data(|expr| name.restore(expr)),
                false => expr,
            })
        })?;
        is_changed |= node.transformed;
        let node = match is_changed {
            true => node.map_data(LogicalPlan::recompute_schema)?,
            false => node,
        };
        widths.note(&node.data, &schema);
        Ok(node)
    })?;
    let numerics = plan.data.schema().iter().filter(|column| {
        let own = column.1.data_type();
        own.is_integer() && widths.of_column(&(*column).into(), own) == Width::Numeric
    });
    let numerics = numerics.map(|it| it.1.name().clone()).collect();
    Ok((plan, numerics))
}

impl Widths<'_> {
    fn divide(&self, expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
        let Expr::BinaryExpr(BinaryExpr {
            left,
            op: Operator::Divide,
            right,
        }) = &expr
        else {
            return Transformed::no(expr);
        };
        let is_whole = |side: &Expr| type_of(side, schema).is_integer();
        let is_numeric = |side: &Expr| self.of(side, schema) == Width::Numeric;
        if !(is_whole(left) && is_whole(right) && (is_numeric(left) || is_numeric(right))) {
            return Transformed::no(expr);
        }
        let exact = cast((**left).clone(), DataType::Decimal128(20, 0));
        Transformed::yes(binary_expr(exact, Operator::Divide, (**right).clone()))
    }

    /// Notes the columns that a node computes or renames. `input` has the columns of its inputs.
    fn note(&mut self, node: &LogicalPlan, input: &DFSchema) {
        let of = |exprs: &[Expr]| Vec::from_iter(exprs.iter().map(|expr| self.of(expr, input)));
        let passed = |plan: &LogicalPlan| {
            let columns = plan.schema().iter();
            Vec::from_iter(
                columns.map(|column| self.of_column(&column.into(), column.1.data_type())),
            )
        };
        let widths = match node {
            LogicalPlan::Projection(projection) => of(&projection.expr),
            LogicalPlan::Aggregate(aggregate) => of(&aggregate.aggr_expr),
            LogicalPlan::Window(window) => of(&window.window_expr),
            LogicalPlan::SubqueryAlias(alias) => passed(&alias.input),
            LogicalPlan::TableScan(scan) => {
                let numerics = self.1.0.get(scan.table_name.table());
                let width =
                    |field: &FieldRef| match numerics.is_some_and(|it| it.contains(field.name())) {
                        true => Width::Numeric,
                        false => of_type(field.data_type()),
                    };
                node.schema().fields().iter().map(width).collect()
            }
            _ => return,
        };
        // Aggregates and windows come after the other columns of their node.
        let columns = node.schema().columns().into_iter().rev();
        self.0.extend(columns.zip(widths.into_iter().rev()));
    }

    fn of_column(&self, column: &Column, data_type: &DataType) -> Width {
        let known = self.0.get(column).copied();
        known.unwrap_or_else(|| of_type(data_type))
    }

    /// Means nothing unless the expression is a whole number.
    fn of(&self, expr: &Expr, schema: &DFSchema) -> Width {
        let widest = |parts: &mut dyn Iterator<Item = &Expr>| {
            parts
                .map(|part| self.of(part, schema))
                .max()
                .unwrap_or(Width::Int)
        };
        let of_call = |name: &str, arguments: &[Expr]| match (name, arguments) {
            ("date_part", _) => Width::Numeric,
            ("sum", [value]) if self.of(value, schema) == Width::Int => Width::BigInt,
            ("sum", _) => Width::Numeric,
            (
                "abs" | "min" | "max" | "first_value" | "last_value" | "lag" | "lead",
                [value, ..],
            ) => self.of(value, schema),
            _ if chooses(name) => widest(&mut arguments.iter()),
            _ => of_type(&type_of(expr, schema)),
        };
        match expr {
            Expr::Literal(ScalarValue::Int64(Some(number)), _)
                if i32::try_from(*number).is_ok() =>
            {
                Width::Int
            }
            Expr::Column(column) => self.of_column(column, &type_of(expr, schema)),
            Expr::Alias(alias) => self.of(&alias.expr, schema),
            Expr::Negative(value) => self.of(value, schema),
            Expr::BinaryExpr(binary) => widest(&mut [&*binary.left, &*binary.right].into_iter()),
            Expr::Case(case) => {
                let results = case.when_then_expr.iter().map(|(_, result)| result);
                widest(&mut results.chain(&case.else_expr).map(|result| &**result))
            }
            Expr::ScalarFunction(call) => of_call(call.name(), &call.args),
            Expr::AggregateFunction(call) => of_call(call.func.name(), &call.params.args),
            Expr::WindowFunction(call) => of_call(call.fun.name(), &call.params.args),
            Expr::ScalarSubquery(query) => {
                let column = query.subquery.schema().iter().next();
                column.map_or(Width::Int, |it| {
                    self.of_column(&it.into(), it.1.data_type())
                })
            }
            _ => of_type(&type_of(expr, schema)),
        }
    }
}

fn of_type(data_type: &DataType) -> Width {
    match data_type {
        DataType::Int64 | DataType::UInt64 => Width::BigInt,
        _ => Width::Int,
    }
}
