//! Groups, `DISTINCT`, aggregates and window functions over domains.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::functions_aggregate::expr_fn::min;
use datafusion::functions_aggregate::min_max::min_udaf;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Aggregate, Expr, ExprFunctionExt, LogicalPlan, LogicalPlanBuilder, SortExpr, Window, ident,
};
use mainstem_rows::schema::{ColumnType, Domain};
use mainstem_syntax::error::{SqlError, refusal};

use super::comparisons::{Known, inherited};
use super::distinct_lists::collect_keys;
use super::keys::{self, Purpose};
use super::numbers::Real;
use super::texts::TextMap;
use super::{ResultTypes, Typer, with_columns};
use crate::meaning::kernel::Kernel;
use crate::tree::Tree;

/// The names of a group's key and of the value that stands for the group. The place of the group follows.
const KEY: &str = "key of group ";
const SHOWN: &str = "value of group ";

/// The columns of an aggregate's result that identify a group, with the value in place of each key. `None` if it has no such key.
pub fn representatives(aggregate: &Aggregate) -> Option<Vec<usize>> {
    let fields = aggregate.schema.fields();
    let groups = Vec::from_iter(0..aggregate.group_expr.len());
    let shown = groups.iter().map(|at| {
        let Some(place) = fields[*at].name().strip_prefix(KEY) else {
            return Some(*at);
        };
        Some(fields.find(&format!("{SHOWN}{place}"))?.0)
    });
    shown.collect::<Option<_>>().filter(|it| *it != groups)
}

/// The least of a group's values stands for it. Unlike the first one, it doesn't depend on the order of the rows.
fn grouped(
    input: Arc<LogicalPlan>,
    (mut groups, mut calls): (Vec<Expr>, Vec<Expr>),
    known: &[Known],
    schema: &DFSchema,
) -> Result<LogicalPlan> {
    let mut columns = Vec::from_iter(schema.iter().map(Expr::from));
    let (mut is_changed, first_call) = (false, columns.len() - calls.len());
    let plain = groups.iter_mut().enumerate();
    for (at, group) in plain.filter(|it| !matches!(it.1, Expr::GroupingSet(_))) {
        let value = group.clone().unalias();
        let mut key = value.clone();
        if keys::apply(&mut key, known[at].domain(), Purpose::Equality)? {
            let ((table, field), shown) = (schema.qualified_field(at), format!("{SHOWN}{at}"));
            *group = key.alias(format!("{KEY}{at}"));
            calls.push(min(value).alias(&shown));
            columns[at] = ident(shown).alias_qualified(table.cloned(), field.name());
            is_changed = true;
        }
    }
    for (at, known) in known.iter().enumerate().skip(first_call) {
        if let Some(finish) = known.finish {
            columns[at] = finish(columns[at].clone()).alias(schema.field(at).name());
            is_changed = true;
        }
    }
    let plan = LogicalPlan::Aggregate(Aggregate::try_new(input, groups, calls)?);
    match is_changed {
        true => LogicalPlanBuilder::from(plan).project(columns)?.build(),
        false => Ok(plan),
    }
}

/// `None` if the bytes of the rows decide.
pub(super) fn distinct(
    input: &Arc<LogicalPlan>,
    types: &ResultTypes,
) -> Result<Option<LogicalPlan>> {
    let known = Vec::from_iter(types.iter().map(|it| Known::of(it.clone())));
    if !known.iter().any(is_loose) {
        return Ok(None);
    }
    let columns = input.schema().iter().map(Expr::from).collect();
    grouped(input.clone(), (columns, Vec::new()), &known, input.schema()).map(Some)
}

fn is_loose(known: &Known) -> bool {
    known.domain().is_some_and(Domain::has_loose_equality)
}

impl Typer<'_> {
    pub(super) fn aggregate(
        &self,
        mut aggregate: Aggregate,
        names: &NamePreserver,
    ) -> Result<(LogicalPlan, ResultTypes)> {
        let (schema, mut input) = (aggregate.input.schema(), aggregate.input.clone());
        let passed = self.passed(&aggregate.schema).into_iter();
        let mut known = Vec::from_iter(passed.map(Known::of));
        for (at, group) in aggregate.group_expr.iter_mut().enumerate() {
            if !matches!(group, Expr::GroupingSet(_)) {
                known[at] = self.named(group, names, schema)?;
                continue;
            }
            let each = |mut part: Expr| {
                let known = self.named(&mut part, names, schema)?;
                if is_loose(&known) {
                    input = Arc::new(with_one_spelling(&input, &part, &known)?);
                }
                Ok(Transformed::yes(part))
            };
            *group = std::mem::take(group).rewrite_children(each)?.data;
        }
        let calls = aggregate.aggr_expr.iter_mut().rev();
        for (call, known) in calls.zip(known.iter_mut().rev()) {
            *known = self.named(call, names, schema)?;
        }
        let parts = (aggregate.group_expr, aggregate.aggr_expr);
        let plan = grouped(input, parts, &known, &aggregate.schema)?;
        Ok((plan, known.into_iter().map(|it| it.column_type).collect()))
    }

    pub(super) fn window(
        &self,
        mut window: Window,
        names: &NamePreserver,
    ) -> Result<(LogicalPlan, ResultTypes)> {
        let passed = self.passed(window.input.schema()).into_iter();
        let mut known = Vec::from_iter(passed.map(Known::of));
        for call in &mut window.window_expr {
            known.push(self.named(call, names, window.input.schema())?);
        }
        let finish = |at: usize, column: Expr| Some(known[at].finish?(column));
        let plan = with_columns(LogicalPlan::Window(window), finish)?;
        Ok((plan, known.into_iter().map(|it| it.column_type).collect()))
    }
}

/// Gives all equal values of a column the same spelling. `ROLLUP` needs that, because its keys must be the columns of its result.
fn with_one_spelling(input: &LogicalPlan, column: &Expr, known: &Known) -> Result<LogicalPlan> {
    let Expr::Column(name) = column else {
        let error = SqlError::new("ROLLUP, CUBE and GROUPING SETS need a column for this type");
        return Err(refusal(error.hint("compute the value in a subquery")));
    };
    let mut key = column.clone();
    keys::apply(&mut key, known.domain(), Purpose::Equality)?;
    let least = Expr::from(WindowFunction::new(min_udaf(), vec![column.clone()]));
    let least = least.partition_by(vec![key]).build()?.alias(SHOWN);
    let place = input.schema().index_of_column(name)?;
    let mut columns = Vec::from_iter(input.schema().iter().map(Expr::from));
    columns[place] = ident(SHOWN).alias_qualified(name.relation.clone(), &name.name);
    let plan = LogicalPlanBuilder::from(input.clone()).window([least])?;
    plan.project(columns)?.build()
}

/// An aggregate or a window function. `parts` follow the order of its children.
pub(super) fn call(expr: &mut Expr, parts: &[Known]) -> Result<Known> {
    let sort = |sorts: &mut [SortExpr], parts: &[Known]| {
        sorts.iter_mut().zip(parts).try_for_each(|(sort, known)| {
            keys::apply(&mut sort.expr, known.domain(), Purpose::Sort).map(drop)
        })
    };
    match expr {
        Expr::AggregateFunction(call) => {
            let finish = if call.params.distinct {
                collect_keys(call, parts.first().and_then(Known::domain))?
            } else {
                let first = parts.len() - call.params.order_by.len();
                sort(&mut call.params.order_by, &parts[first..])?;
                None
            };
            let params = &mut call.params;
            let mut result = arguments(call.func.name(), params.distinct, &mut params.args, parts)?;
            result.finish = result.finish.or(finish);
            Ok(result)
        }
        Expr::WindowFunction(call) => {
            let params = &mut call.params;
            let (partitions, sorts) =
                parts[params.args.len()..].split_at(params.partition_by.len());
            for (value, known) in params.partition_by.iter_mut().zip(partitions) {
                keys::apply(value, known.domain(), Purpose::Equality)?;
            }
            sort(&mut params.order_by, sorts)?;
            arguments(call.fun.name(), params.distinct, &mut params.args, parts)
        }
        _ => Ok(Known::default()),
    }
}

fn arguments(name: &str, is_distinct: bool, values: &mut [Expr], parts: &[Known]) -> Result<Known> {
    let (Some(first), Some(known)) = (values.first_mut(), parts.first()) else {
        return Ok(Known::default());
    };
    let mut result = Known::of(known.column_type.clone());
    match name {
        "min" | "max" => {
            if keys::apply(first, known.domain(), Purpose::Extreme)? {
                result.finish = Some(|key| TextMap::Value.call(key, DataType::Utf8));
            }
        }
        "first_value" | "last_value" | "nth_value" | "any_value" | "lag" | "lead" => {}
        "array_agg" => {
            result = Known::of(result.column_type.map(|it| ColumnType::Array(it.into())));
        }
        "string_agg" => result = Known::of(inherited(known.column_type.iter())),
        "sum" if known.is(&Domain::Real) => {
            Real::Exact.wrap(first);
            result.finish = Some(|sum| Real::Nearest.call(vec![sum], DataType::Float64));
        }
        _ => {
            let counts_values = name == "approx_distinct" || (name == "count" && is_distinct);
            for (value, known) in values.iter_mut().zip(parts) {
                if counts_values {
                    keys::apply(value, known.domain(), Purpose::Equality)?;
                } else if known.is(&Domain::Real) && name != "count" {
                    Real::Exact.wrap(value);
                }
            }
            result = Known::default();
        }
    }
    Ok(result)
}
