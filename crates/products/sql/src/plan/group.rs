//! Aggregates and windows: rows that are computed together.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::logical_expr::expr::{Alias, WindowFunction};
use datafusion::logical_expr::{
    Aggregate, Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, Window, WindowFrameBound,
    WindowFrameUnits,
};
use mainstem_syntax::error::SqlError;

use super::fragment::{Column, Fragment, Origin};
use super::moving::is_moving;
use super::sessions::SessionCall;
use super::walk::{Walker, failed, index_of, over};
use super::windows::closing_column;
use super::{small, top, totals, unsupported};

impl Walker {
    pub(super) fn aggregate(&mut self, aggregate: &Aggregate) -> Result<Fragment, SqlError> {
        let mut groups = self.groups(aggregate)?;
        // A result shows these in place of the keys of a collation.
        if let Some(shown) = mainstem_dialect::meaning::representatives(aggregate) {
            groups.add_unique(shown);
        }
        Ok(groups)
    }

    fn groups(&mut self, aggregate: &Aggregate) -> Result<Fragment, SqlError> {
        if aggregate
            .group_expr
            .iter()
            .any(|expr| matches!(expr, Expr::GroupingSet(_)))
        {
            let hint = "write one view for each of them";
            return Err(unsupported("GROUPING SETS, CUBE or ROLLUP").hint(hint));
        }
        if let Some(planned) = self
            .before_join(aggregate)
            .or_else(|| self.merging(aggregate))
        {
            return planned;
        }
        if let Some(rewritten) = with_plain_groups(aggregate)? {
            return self.walk(&rewritten);
        }
        let (input, joins) = self.search_joins(&aggregate.input)?;
        let schema = input.plan.schema().clone();
        let groups = indexes(&schema, &aggregate.group_expr);
        let is_stream = !input.growth.is_bounded && input.growth.is_append_only;
        if is_stream
            && self.may_forget(aggregate)
            && let Some(columns) = totals::first_values(aggregate, &[])
        {
            return self.first_rows(aggregate, input, &groups, columns);
        }
        if let Some(window) = closing_column(&input, &groups, |it| it.windows.is_some()) {
            return self.window_groups(aggregate, input, &groups, window);
        }
        // The latest row of each key is a ranking. An aggregate that needs all rows of a stream is refused, also after a join.
        let is_ranking = self.is_distinct_on(aggregate) && top::sorted_firsts(aggregate).is_some();
        if let Some(savepoint) = joins.filter(|_| !is_ranking)
            && (top::sorted_firsts(aggregate).is_some()
                || self.small_calls(aggregate, &input, is_stream).is_some()
                || self.distinct_calls(aggregate, &input).is_some())
        {
            return self.following_tables(aggregate, savepoint);
        }
        self.unwindowed(aggregate, input, &groups)
    }

    /// An aggregate whose groups never close.
    pub(super) fn unwindowed(
        &mut self,
        aggregate: &Aggregate,
        input: Fragment,
        groups: &[usize],
    ) -> Result<Fragment, SqlError> {
        let is_stream = !input.growth.is_bounded && input.growth.is_append_only;
        if is_stream && let Some(firsts) = top::sorted_firsts(aggregate) {
            return self.best_rows(aggregate, input, groups, firsts);
        }
        let has_rows = input.growth.is_bounded && input.key_is_in(groups);
        if (!has_rows || input.has_shared_keys())
            && let Some(calls) = self.small_calls(aggregate, &input, is_stream)
            && (!has_rows || self.takes_new_stage())
        {
            return self.totals(aggregate, input, groups, calls);
        }
        if let Some(calls) = self.distinct_calls(aggregate, &input) {
            return self.totals(aggregate, input, groups, calls);
        }
        self.doubt_order(aggregate);
        aggregated(aggregate, self.grouped(input, groups, "GROUP BY")?)
    }

    pub(super) fn window(&mut self, window: &Window) -> Result<Fragment, SqlError> {
        if let Some(call) = SessionCall::of(window) {
            return self.session_rows(&call);
        }
        if let Some(rewritten) = with_plain_partitions(window)? {
            return self.walk(&rewritten);
        }
        let ranks = self.ranks.take();
        let input = self.walk(&window.input)?;
        let schema = input.plan.schema().clone();
        let partitions = partitions(window, &schema);
        let (first, others) = partitions
            .split_first()
            .ok_or_else(|| unsupported("OVER"))?;
        let is_common = |at: &usize| others.iter().all(|other| other.contains(at));
        let mut common: Vec<usize> = first.iter().copied().filter(is_common).collect();
        if let Some(time) = closing_column(&input, &common, |it| it.time.is_some()) {
            common.swap(0, time);
            return self.window_rows(input, &common, |rows| partitioned(window, rows));
        }
        if let Some(ranks) = ranks.filter(|it| self.can_rank(&input, &common, *it)) {
            return self.ranked(window, input, &common, ranks);
        }
        if is_moving(window, &input) {
            return self.moving(window, input);
        }
        let may_rank =
            !input.growth.is_bounded && window.window_expr.iter().any(|it| top::ties(it).is_some());
        match self.grouped(input, &common, "PARTITION BY") {
            Err(error) if may_rank => Err(error.hint(top::HINT)),
            grouped => partitioned(window, grouped?),
        }
    }

    /// Makes sure that a fragment has the key that these columns need.
    fn grouped(
        &mut self,
        mut input: Fragment,
        columns: &[usize],
        clause: &str,
    ) -> Result<Fragment, SqlError> {
        if !input.growth.is_bounded {
            let message = format!("this {clause} would store all rows of a SOURCE forever");
            return Err(SqlError::new(message).hint(match clause {
                "GROUP BY" => small::HINT,
                _ => "declare it as a TABLE with a PRIMARY KEY",
            }));
        }
        input.drop_time();
        if input.key_is_in(columns) {
            return Ok(input);
        }
        if columns.is_empty() {
            let message =
                format!("without {clause}, every change would compute the whole table again");
            return Err(SqlError::new(message).hint(format!("add {clause} and a column")));
        }
        let is_computed = |at: &usize| input.columns[*at].source().is_none();
        if input.key.is_some()
            || columns.iter().any(is_computed)
            || !self.is_stored_by(&input, columns)
        {
            input = self.cut(input)?;
        }
        let key = columns
            .iter()
            .filter_map(|at| input.columns[*at].source().cloned());
        let mut key: Vec<Origin> = key.collect();
        key.sort();
        key.dedup();
        input.key = Some(key);
        Ok(input)
    }
}

/// Puts an aggregate on top of a fragment that has all rows of each group.
pub(super) fn aggregated(aggregate: &Aggregate, input: Fragment) -> Result<Fragment, SqlError> {
    let schema = input.plan.schema().clone();
    let groups = indexes(&schema, &aggregate.group_expr);
    let columns = groups.iter().map(|at| input.columns[*at].clone());
    // All rows of a group have the same value in a column of the group.
    let computed = aggregate.aggr_expr.iter().map(|expr| {
        let copied = totals::first_value(expr).and_then(|expr| index_of(&schema, expr));
        let copied = copied.filter(|at| groups.contains(at));
        copied.map_or_else(Column::default, |at| input.columns[at].clone())
    });
    let columns = columns.chain(computed).collect();
    let mut result = Fragment {
        columns,
        unique: Vec::new(),
        missing: Vec::new(),
        ambiguous: Vec::new(),
        ..over(
            &LogicalPlan::Aggregate(with_settled_arrays(aggregate, &input.plan)),
            input,
        )?
    };
    result.combines_rows();
    result.keep_key_only();
    result.add_unique((0..groups.len()).collect());
    Ok(result)
}

/// A sort or a hash set leaves the order of `array_agg` to chance, so a later step could remove another array than an earlier one added. Then
/// this sorts the elements by value, after any order of their own. Otherwise they keep the order of the stored rows, and two arrays line up.
fn with_settled_arrays(aggregate: &Aggregate, input: &LogicalPlan) -> Aggregate {
    let mut settled = aggregate.clone();
    let reorders = |expr: &Expr| match expr.clone().unalias_nested().data {
        Expr::AggregateFunction(call) => {
            !call.params.order_by.is_empty()
                || (call.params.distinct && call.func.name() == "array_agg")
        }
        _ => false,
    };
    if !aggregate.aggr_expr.iter().any(reorders) && !has_sort(input) {
        return settled;
    }
    let names = aggregate.schema.iter().skip(aggregate.group_expr.len());
    for (expr, (table, field)) in settled.aggr_expr.iter_mut().zip(names) {
        if let Expr::AggregateFunction(mut call) = expr.clone().unalias_nested().data
            && let ("array_agg", [value]) = (call.func.name(), &call.params.args[..])
            && !call.params.order_by.iter().any(|sort| sort.expr == *value)
        {
            call.params.order_by.push(value.clone().sort(true, false));
            *expr = Expr::AggregateFunction(call).alias_qualified(table.cloned(), field.name());
        }
    }
    settled
}

fn has_sort(plan: &LogicalPlan) -> bool {
    matches!(plan, LogicalPlan::Sort(_) | LogicalPlan::Window(_))
        || plan.inputs().into_iter().any(has_sort)
}

/// Puts window functions on top of a fragment that has all rows of each partition.
fn partitioned(window: &Window, input: Fragment) -> Result<Fragment, SqlError> {
    let schema = input.plan.schema().clone();
    let partitions = partitions(window, &schema);
    let mut is_tie_sensitive = input.is_tie_sensitive;
    let mut functions = Vec::new();
    let (mut columns, mut unique) = (input.columns.clone(), input.unique.clone());
    for (expr, partition) in window.window_expr.iter().zip(partitions) {
        let (expr, is_sensitive) = with_settled_ties(expr, &schema)?;
        is_tie_sensitive |= is_sensitive;
        let is_row_number = function(&expr).is_some_and(|call| call.fun.name() == "row_number");
        if is_row_number {
            unique.insert(0, partition.into_iter().chain([columns.len()]).collect());
        }
        columns.push(Column {
            is_row_number,
            ..Column::default()
        });
        functions.push(expr);
    }
    let plan = Window::try_new(functions, Arc::new(input.plan)).map_err(failed)?;
    let mut result = Fragment {
        plan: LogicalPlan::Window(plan),
        columns,
        unique,
        is_tie_sensitive,
        ..input
    };
    result.combines_rows();
    result.keep_key_only();
    Ok(result)
}

/// The columns of each function's PARTITION BY.
fn partitions(window: &Window, schema: &DFSchema) -> Vec<Vec<usize>> {
    let functions = window.window_expr.iter().filter_map(function);
    functions
        .map(|function| indexes(schema, &function.params.partition_by))
        .collect()
}

pub(super) fn indexes(schema: &DFSchema, columns: &[Expr]) -> Vec<usize> {
    columns
        .iter()
        .filter_map(|expr| index_of(schema, expr))
        .collect()
}

/// Groups by expressions by adding them as columns first.
fn with_plain_groups(aggregate: &Aggregate) -> Result<Option<LogicalPlan>, SqlError> {
    let schema = aggregate.input.schema();
    if aggregate
        .group_expr
        .iter()
        .all(|expr| index_of(schema, expr).is_some())
    {
        return Ok(None);
    }
    let mut added = Vec::new();
    let groups = aggregate.group_expr.iter().map(|expr| {
        if index_of(schema, expr).is_some() {
            return expr.clone();
        }
        let mut name = expr.schema_name().to_string();
        // `CAST(t.at AS DATE)` has the name `t.at`, which the input uses already.
        if schema.field_names().contains(&name) {
            name = format!("grouped by {}", added.len());
        }
        added.push(expr.clone().unalias().alias(&name));
        Expr::Column(datafusion::common::Column::new_unqualified(name))
    });
    let groups: Vec<Expr> = groups.collect();
    let build = || {
        let all = schema.iter().map(Expr::from).chain(added);
        let plan = LogicalPlanBuilder::from(aggregate.input.as_ref().clone())
            .project(all)?
            .aggregate(groups, aggregate.aggr_expr.clone())?;
        let (columns, names) = (plan.schema().columns(), aggregate.schema.columns());
        if columns.starts_with(&names) {
            return plan.build();
        }
        let renamed = columns
            .into_iter()
            .zip(names)
            .map(|(column, name)| Expr::Column(column).alias_qualified(name.relation, name.name));
        plan.project(renamed)?.build()
    };
    build().map(Some).map_err(failed)
}

/// Partitions by expressions by adding them as columns first.
fn with_plain_partitions(window: &Window) -> Result<Option<LogicalPlan>, SqlError> {
    let schema = window.input.schema();
    let mut added = Vec::new();
    let functions = window.window_expr.iter().map(|expr| {
        let Some(call) = function(expr) else {
            return expr.clone();
        };
        let mut call = call.clone();
        for part in &mut call.params.partition_by {
            if index_of(schema, part).is_none() {
                let name = format!("partitioned by {}", added.len());
                added.push(part.clone().alias(&name));
                *part = Expr::Column(datafusion::common::Column::new_unqualified(name));
            }
        }
        Expr::WindowFunction(Box::new(call)).alias(expr.schema_name().to_string())
    });
    let functions: Vec<Expr> = functions.collect();
    if added.is_empty() {
        return Ok(None);
    }
    let build = || {
        let all = schema.iter().map(Expr::from).chain(added);
        LogicalPlanBuilder::from(window.input.as_ref().clone())
            .project(all)?
            .window(functions)?
            .project(window.schema.iter().map(Expr::from))?
            .build()
    };
    build().map(Some).map_err(failed)
}

pub(super) fn function(expr: &Expr) -> Option<&WindowFunction> {
    match expr {
        Expr::Alias(alias) => function(&alias.expr),
        Expr::WindowFunction(function) => Some(function),
        _ => None,
    }
}

/// Orders rows that are equal for a window function by all their columns. Otherwise their order would vary, and a later step would remove other
/// rows than an earlier one added.
///
/// Also returns true if that isn't possible.
fn with_settled_ties(expr: &Expr, schema: &DFSchema) -> Result<(Expr, bool), SqlError> {
    let Some(call) = function(expr) else {
        return Ok((expr.clone(), false));
    };
    let is_double = |argument: &Expr| {
        let found = argument.get_type(schema);
        found.is_ok_and(|found| matches!(found, DataType::Float32 | DataType::Float64))
    };
    let frame = &call.params.window_frame;
    let has_no_peers = match call.fun.name() {
        "rank" | "dense_rank" | "percent_rank" | "cume_dist" => return Ok((expr.clone(), false)),
        "row_number" | "lag" | "lead" | "ntile" => true,
        _ => {
            frame.units == WindowFrameUnits::Rows || is_whole(&frame.start_bound, &frame.end_bound)
        }
    };
    if !has_no_peers {
        let is_exact = matches!(call.fun.name(), "count" | "sum" | "avg" | "min" | "max")
            && !call.params.args.iter().any(is_double);
        return Ok((expr.clone(), !is_exact));
    }
    let name = match expr {
        Expr::Alias(alias) => alias.clone(),
        _ => Alias::new(expr.clone(), None::<&str>, expr.schema_name().to_string()),
    };
    let mut call = call.clone();
    let mut known: Vec<Expr> = call
        .params
        .order_by
        .iter()
        .map(|sort| sort.expr.clone())
        .collect();
    known.extend(call.params.partition_by.iter().cloned());
    for column in schema.iter().map(Expr::from) {
        if !known.contains(&column) {
            call.params.order_by.push(column.sort(true, false));
        }
    }
    let expr = Box::new(Expr::WindowFunction(Box::new(call)));
    Ok((Expr::Alias(Alias { expr, ..name }), false))
}

/// True if the frame is the whole partition.
fn is_whole(start: &WindowFrameBound, end: &WindowFrameBound) -> bool {
    let unbounded = |bound: &WindowFrameBound| match bound {
        WindowFrameBound::Preceding(value) | WindowFrameBound::Following(value) => value.is_null(),
        WindowFrameBound::CurrentRow => false,
    };
    unbounded(start) && unbounded(end)
}
