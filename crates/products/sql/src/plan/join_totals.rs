//! Aggregates a stream before it joins tables, so that the join stores a row for each key, and not for each event.
//!
//! Example: `SELECT p.city, sum(s.cents), sum(s.items * p.weight) FROM sales s JOIN products p ON p.id = s.product GROUP BY p.city`. The sales
//! are grouped by `product` and `items`, with `sum(cents)` and `count(*)`. After the join, the first call adds those partial sums. The second needs
//! both sides, so it takes each row as often as that count says.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, DFSchema, ExprSchema, Result as PlanResult};
use datafusion::functions_aggregate::expr_fn::{count, max, min, sum};
use datafusion::logical_expr::{
    Aggregate, Expr, ExprSchemable, Filter, Join, LogicalPlan, Projection, SubqueryAlias, cast,
    ident, lit, when,
};
use mainstem_dialect::tree::Tree;
use mainstem_syntax::error::SqlError;
use mainstem_views::stage::TotalFunction;

use super::check::is_fallible;
use super::fragment::Fragment;
use super::group::indexes;
use super::small::{self, Allowed};
use super::stream_joins::StreamJoin;
use super::totals::{self, Planned};
use super::walk::{Walker, failed};
use crate::limits::INLINED_NODES_MAX;

/// The start of the names of the columns that the first aggregate computes.
const CARRIED: &str = "$stream";
/// The number of events that one of its rows stands for.
const EVENTS: &str = "$stream events";

/// Rewrites the nodes between an aggregate and its stream.
struct Rewrite<'a> {
    /// From the input of the aggregate down to the stream. Each has the index of the next among its inputs.
    path: Vec<(&'a LogicalPlan, usize)>,
    stream: &'a LogicalPlan,
    /// The expressions that the stream is grouped by, besides its columns.
    keys: Vec<Expr>,
    partials: Vec<Expr>,
}

impl Walker {
    /// `None` if a call needs single rows, or if a union or `UNNEST` follows the joins.
    pub(super) fn by_join_key(
        &mut self,
        aggregate: &Aggregate,
    ) -> Option<Result<Fragment, SqlError>> {
        let schema = aggregate.input.schema();
        let calls = aggregate.aggr_expr.iter().map(|expr| {
            let written = totals::function(expr).filter(|it| !it.params.distinct)?;
            totals::call(expr, schema, false)
                .or_else(|| small::call(written, schema, Allowed::default()))
        });
        let calls = calls.collect::<Option<_>>()?;
        let rewritten = self
            .path_to_stream(&aggregate.input)?
            .apply(aggregate, calls);
        Some(rewritten.map_err(failed).and_then(|(input, calls)| {
            let input = self.walk(&input)?;
            let groups = Vec::from_iter(0..aggregate.group_expr.len());
            self.totals(aggregate, input, &groups, calls)
        }))
    }

    /// Plans the first aggregate, and returns `None` for any other. Its groups never close, even if one is a window.
    pub(super) fn before_join(
        &mut self,
        aggregate: &Aggregate,
    ) -> Option<Result<Fragment, SqlError>> {
        aggregate.schema.index_of_column_by_name(None, EVENTS)?;
        let calls = totals::calls(aggregate, aggregate.input.schema(), false)?;
        self.stream_join = StreamJoin::Stored;
        Some(self.walk(&aggregate.input).and_then(|input| {
            let groups = indexes(input.plan.schema(), &aggregate.group_expr);
            self.totals(aggregate, input, &groups, calls)
        }))
    }

    fn path_to_stream<'a>(&self, mut node: &'a LogicalPlan) -> Option<Rewrite<'a>> {
        let mut path = Vec::new();
        while self.passes_changes(node) {
            let side = match node {
                LogicalPlan::Join(join) => self.stream_side(join)?,
                LogicalPlan::Union(_) | LogicalPlan::Unnest(_) => break,
                _ => 0,
            };
            path.push((node, side));
            node = node.inputs()[side];
        }
        let last = path
            .iter()
            .rposition(|it| matches!(it.0, LogicalPlan::Join(_)))?;
        path.truncate(last + 1);
        Some(Rewrite {
            stream: path[last].0.inputs()[path[last].1],
            path,
            keys: Vec::new(),
            partials: vec![count(lit(1)).alias(EVENTS)],
        })
    }
}

impl Rewrite<'_> {
    /// Returns the new input of the aggregate, which starts with the groups, and the calls over it.
    fn apply(
        mut self,
        aggregate: &Aggregate,
        mut calls: Vec<Planned>,
    ) -> PlanResult<(LogicalPlan, Vec<Planned>)> {
        for call in &mut calls {
            self.split(call)?;
        }
        let groups = Vec::from_iter(aggregate.group_expr.iter().map(|it| self.early(it, 0)));
        let arguments = calls.iter().flat_map(Planned::needed);
        let used = columns_of(groups.iter().chain(arguments));
        let input = self.rebuilt(0, used)?;
        let groups = groups.into_iter().enumerate();
        let groups = groups.map(|(at, it)| it.alias(format!("$group {at}")));
        let all = groups.chain(input.schema().iter().map(Expr::from));
        let input = Projection::try_new(all.collect(), Arc::new(input))?;
        Ok((LogicalPlan::Projection(input), calls))
    }

    /// Makes a call add up partial results, or else count each row as often as it has events.
    fn split(&mut self, call: &mut Planned) -> PlanResult<()> {
        let argument = call.argument.as_ref();
        // A FILTER may keep its argument from failing.
        let argument = argument.filter(|it| call.filter.is_none() || !is_fallible(it));
        let own = argument.and_then(|it| self.over_stream(it, 0));
        let (argument, factor) = match (&mut call.function, own) {
            (TotalFunction::Count, Some(own)) => (None, Some(self.partial(count(own)))),
            (TotalFunction::Min, Some(own)) => (Some(self.partial(min(own))), None),
            (TotalFunction::Max, Some(own)) => (Some(self.partial(max(own))), None),
            (TotalFunction::Sum, Some(own)) => (Some(self.partial_sum(own)?), None),
            (TotalFunction::Average { adds_sums, .. }, Some(own)) => {
                *adds_sums = true;
                let values = self.partial(count(own.clone()));
                (Some(self.partial_sum(own)?), Some(values))
            }
            _ => (call.argument.clone(), Some(ident(EVENTS))),
        };
        call.argument = argument;
        call.filter = match (call.filter.as_ref().map(|it| self.early(it, 0)), factor) {
            (Some(filter), Some(factor)) => Some(when(filter, factor).end()?),
            (filter, factor) => filter.or(factor),
        };
        Ok(())
    }

    /// It has the widest type, because only the final sum may overflow.
    fn partial_sum(&mut self, value: Expr) -> PlanResult<Expr> {
        let wide = |scale| DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale);
        let value = match value.get_type(self.stream.schema())? {
            DataType::Int64 => cast(value, wide(0)),
            DataType::Decimal128(_, scale) => cast(value, wide(scale)),
            _ => value,
        };
        Ok(self.partial(sum(value)))
    }

    fn partial(&mut self, call: Expr) -> Expr {
        carry(&mut self.partials, call, "total")
    }

    /// Computes an expression before the first aggregate if it can, so that `date_trunc('day', at)` gives a group for each day.
    fn early(&mut self, expr: &Expr, depth: usize) -> Expr {
        match self.over_stream(expr, depth) {
            None | Some(Expr::Column(_)) => expr.clone().unalias(),
            Some(own) => carry(&mut self.keys, own, "key"),
        }
    }

    /// Turns an expression over the node at this depth into one over the stream. `None` if it needs a table.
    ///
    /// Also `None` if it parses a text, because the join may remove the rows for which that fails.
    fn over_stream(&self, expr: &Expr, depth: usize) -> Option<Expr> {
        let mut path = self.path[depth..].iter();
        let own = path.try_fold(expr.clone().unalias(), |expr, (node, side)| {
            below(expr, node, *side)
        })?;
        let is_text = |column: &&Column| {
            let field = self.stream.schema().field_from_column(column);
            field.is_ok_and(|it| it.data_type() == &DataType::Utf8)
        };
        (!is_fallible(&own) || !own.column_refs().iter().any(is_text)).then_some(own)
    }

    /// The node at this depth, over the aggregated stream. Of its columns, only the `used` ones remain for sure.
    fn rebuilt(&mut self, depth: usize, mut used: BTreeSet<Column>) -> PlanResult<LogicalPlan> {
        let Some(&(node, side)) = self.path.get(depth) else {
            return self.aggregated(&used);
        };
        let used_at = |schema: &DFSchema| {
            BTreeSet::from_iter(
                used.iter()
                    .filter_map(|it| schema.maybe_index_of_column(it)),
            )
        };
        match node {
            LogicalPlan::Projection(projection) => {
                let kept = used_at(node.schema()).into_iter();
                let mut kept = Vec::from_iter(kept.map(|at| projection.expr[at].clone()));
                let input = self.rebuilt(depth + 1, columns_of(&kept))?;
                let carried = input
                    .schema()
                    .iter()
                    .filter(|it| it.1.name().starts_with(CARRIED));
                kept.extend(carried.map(Expr::from));
                Projection::try_new(kept, Arc::new(input)).map(LogicalPlan::Projection)
            }
            LogicalPlan::SubqueryAlias(alias) => {
                let used = used_at(node.schema()).into_iter();
                let used = used.map(|at| alias.input.schema().qualified_field(at).into());
                let input = self.rebuilt(depth + 1, used.collect())?;
                SubqueryAlias::try_new(Arc::new(input), alias.alias.clone())
                    .map(LogicalPlan::SubqueryAlias)
            }
            LogicalPlan::Filter(filter) => {
                used.extend(columns_of([&filter.predicate]));
                let input = self.rebuilt(depth + 1, used)?;
                Filter::try_new(filter.predicate.clone(), Arc::new(input)).map(LogicalPlan::Filter)
            }
            LogicalPlan::Join(join) => self.rejoined(join, (depth, side), used),
            _ => unreachable!("the path has no other nodes"),
        }
    }

    fn rejoined(
        &mut self,
        join: &Join,
        (depth, side): (usize, usize),
        mut used: BTreeSet<Column>,
    ) -> PlanResult<LogicalPlan> {
        let mut on = Vec::from_iter(join.on.iter().cloned().map(<[Expr; 2]>::from));
        for pair in &mut on {
            pair[side] = self.early(&pair[side], depth + 1);
        }
        used.extend(columns_of(
            on.iter().map(|it| &it[side]).chain(&join.filter),
        ));
        let mut inputs = [join.left.clone(), join.right.clone()];
        inputs[side] = Arc::new(self.rebuilt(depth + 1, used)?);
        let ([left, right], on) = (inputs, on.into_iter().map(Into::into).collect());
        let (kind, filter) = (join.join_type, join.filter.clone());
        let joined = Join::try_new(
            left,
            right,
            on,
            filter,
            kind,
            join.join_constraint,
            join.null_equality,
            join.null_aware,
        );
        joined.map(LogicalPlan::Join)
    }

    fn aggregated(&self, used: &BTreeSet<Column>) -> PlanResult<LogicalPlan> {
        let all = self.stream.schema().columns().into_iter();
        let mut groups =
            Vec::from_iter(all.clone().filter(|it| used.contains(it)).map(Expr::Column));
        let mut keys = self.keys.clone();
        // Without a group, a stream without events would have a row.
        if groups.is_empty() && keys.is_empty() {
            carry(&mut keys, lit(true), "key");
        }
        groups.extend(keys.iter().map(|it| ident(it.schema_name().to_string())));
        let mut input = self.stream.clone();
        if !keys.is_empty() {
            let columns = all.map(Expr::Column).chain(keys).collect();
            input = LogicalPlan::Projection(Projection::try_new(columns, Arc::new(input))?);
        }
        Aggregate::try_new(Arc::new(input), groups, self.partials.clone())
            .map(LogicalPlan::Aggregate)
    }
}

/// Adds an expression to a list unless it is there, and returns its column.
fn carry(list: &mut Vec<Expr>, expr: Expr, kind: &str) -> Expr {
    if let Some(found) = list.iter().find(|it| (*it).clone().unalias() == expr) {
        return ident(found.schema_name().to_string());
    }
    let name = format!("{CARRIED} {kind} {}", list.len());
    list.push(expr.alias(&name));
    ident(name)
}

fn columns_of<'a>(exprs: impl IntoIterator<Item = &'a Expr>) -> BTreeSet<Column> {
    exprs
        .into_iter()
        .flat_map(Expr::column_refs)
        .cloned()
        .collect()
}

/// Turns an expression over a node into one over an input of it. `None` if it needs the other input.
fn below(expr: Expr, node: &LogicalPlan, side: usize) -> Option<Expr> {
    let expr = match node {
        LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) => {
            super::merging::inlined(expr, node)?
        }
        _ => expr,
    };
    let (input, mut nodes) = (node.inputs()[side].schema(), 0);
    let counted = expr.walk(|_| {
        nodes += 1;
        Ok(TreeNodeRecursion::Continue)
    });
    let is_there = expr.column_refs().iter().all(|it| input.has_column(it));
    (counted.is_ok() && is_there && nodes <= INLINED_NODES_MAX).then_some(expr)
}
