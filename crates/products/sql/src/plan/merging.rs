//! Aggregates over `SESSION` and `CUMULATE` whose partial results can be merged. They neither store rows nor copy them.
//!
//! That needs a GROUP BY right above the windows, and nothing else may use their bounds. Other queries take the general way.

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, FieldRef, SchemaRef};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, TableReference};
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, Projection, ident};
use mainstem_dialect::tree::Tree;
use mainstem_dialect::window::{Bound, FIRST, START, Shape, WindowBoundPart, Windows, renamed};
use mainstem_rows::schema::ColumnType;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::span::show;
use mainstem_syntax::statement::Emit;
use mainstem_views::stage::{self, AggregateCall, Closing, Cumulated, Stage};

use super::fragment::Fragment;
use super::prepared::Prepared;
use super::sessions::SessionCall;
use super::time::EventTime;
use super::totals::{self, Planned};
use super::walk::{Walker, failed};

pub(super) const TOTALS: &str = "partial results of each group in open windows";
pub(super) const WRITTEN: &str = "a window is written once, when the watermark closes it; it equals the batch query over its rows that weren't late";

/// An aggregate, in terms of the node that assigns the windows.
pub(super) struct Grouping<'a> {
    aggregate: &'a Aggregate,
    /// For each group, its expression if that identifies the window.
    bounds: Vec<Option<Expr>>,
    /// The other groups.
    pub(super) keys: Vec<Expr>,
    pub(super) calls: Vec<Planned>,
}

impl Walker {
    /// `None` if the aggregate must take the general way.
    pub(super) fn merging(&mut self, aggregate: &Aggregate) -> Option<Result<Fragment, SqlError>> {
        let (passed, node) = below(aggregate)?;
        match node {
            LogicalPlan::Window(window) => {
                let call = SessionCall::of(window)?;
                let grouping = Grouping::new(aggregate, &passed, node, &[START, FIRST])?;
                call.is_grouped_by(&grouping.keys)
                    .then(|| self.session_totals(&call, grouping))
            }
            LogicalPlan::Unnest(unnest) if self.emit != Some(Emit::Changes) => {
                let (rows, windows) = in_first_windows(&unnest.input)?;
                let grouping = Grouping::new(aggregate, &passed, node, &[START])?;
                Some(self.cumulated(&rows, windows, grouping))
            }
            _ => None,
        }
    }

    fn cumulated(
        &mut self,
        rows: &LogicalPlan,
        windows: Windows,
        mut grouping: Grouping<'_>,
    ) -> Result<Fragment, SqlError> {
        let rows = self.walk(rows)?;
        let groups = [ident(START)]
            .into_iter()
            .chain(grouping.keys.clone())
            .enumerate();
        let columns = groups
            .map(|(at, group)| group.alias(format!("group {at}")))
            .chain(rows.visible());
        let rows = rows.select_with_ticket(columns.collect())?;
        let keys = Vec::from_iter(1..=grouping.keys.len());
        let (closing, keys, calls) =
            self.window_arguments(rows, 0, &keys, std::mem::take(&mut grouping.calls))?;
        let stage = Prepared {
            reads: vec![closing.relation],
            layouts: vec![format!("cumulated {keys:?} -> {calls:?}")],
            title: format!(
                "Cumulate {} in steps of {}: {}",
                show(windows.size),
                show(windows.slide),
                grouping.call_names().join(", ")
            ),
            key: grouping.key_names(),
            state: TOTALS,
            guarantee: WRITTEN,
            build: Box::new(move |store, result| {
                let totals = totals_stage(
                    closing,
                    [&[closing.window], &keys[..]].concat(),
                    &calls,
                    (store, result),
                );
                Stage::Cumulated(Box::new(Cumulated {
                    closing,
                    windows,
                    totals,
                }))
            }),
        };
        let mut result = self.add_prepared(stage, &grouping.schema(&[START])?)?;
        mark_windows(&mut result, windows, closing.delay);
        grouping.finish(result)
    }
}

impl<'a> Grouping<'a> {
    /// `added` are the columns of `node` that depend on the window. `passed` are the nodes between it and the aggregate.
    fn new(
        aggregate: &'a Aggregate,
        passed: &[&LogicalPlan],
        node: &LogicalPlan,
        added: &[&str],
    ) -> Option<Self> {
        let resolve = |expr: &Expr| {
            passed
                .iter()
                .try_fold(expr.clone(), |expr, node| inlined(expr, node))
        };
        let uses_window = |expr: &Expr| {
            expr.column_refs()
                .iter()
                .any(|it| added.contains(&it.name()))
        };
        let (mut bounds, mut keys) = (Vec::new(), Vec::new());
        for group in &aggregate.group_expr {
            let group = resolve(group)?.unalias();
            let bound = Bound::of(&group).filter(|(bound, _)| bound.part != WindowBoundPart::Start);
            let is_bound = bound
                .map_or(&group, |(_, argument)| argument)
                .try_as_col()
                .is_some();
            match uses_window(&group) {
                true if is_bound => bounds.push(Some(group)),
                true => return None,
                false => {
                    bounds.push(None);
                    keys.push(group);
                }
            }
        }
        let mut resolved = aggregate.clone();
        resolved.aggr_expr = aggregate
            .aggr_expr
            .iter()
            .map(resolve)
            .collect::<Option<_>>()?;
        if keys.len() == bounds.len() || resolved.aggr_expr.iter().any(uses_window) {
            return None;
        }
        let calls = totals::calls(&resolved, node.schema(), false)?;
        Some(Self {
            aggregate,
            bounds,
            keys,
            calls,
        })
    }

    fn bound(&self, column: usize) -> Option<&Expr> {
        self.bounds.get(column)?.as_ref()
    }

    /// The columns of the keys, then those of the calls.
    fn fields(&self) -> impl Iterator<Item = (Option<&TableReference>, &FieldRef)> {
        let all = self.aggregate.schema.iter().enumerate();
        all.filter(|(at, _)| self.bound(*at).is_none())
            .map(|(_, field)| field)
    }

    pub(super) fn key_names(&self) -> Vec<String> {
        self.fields()
            .take(self.keys.len())
            .map(|(_, field)| field.name().clone())
            .collect()
    }

    pub(super) fn call_names(&self) -> Vec<String> {
        self.fields()
            .skip(self.keys.len())
            .map(|(_, field)| field.name().clone())
            .collect()
    }

    /// The columns of the stage's result.
    pub(super) fn schema(&self, times: &[&str]) -> Result<DFSchema, SqlError> {
        with_times(times, self.fields())
    }

    /// Computes the columns of the aggregate from those of the stage.
    pub(super) fn finish(&self, result: Fragment) -> Result<Fragment, SqlError> {
        let schema = &self.aggregate.schema;
        let columns = schema
            .iter()
            .enumerate()
            .map(|(at, own)| self.bound(at).cloned().unwrap_or_else(|| own.into()));
        let mut result = result.select(renamed(columns, schema))?;
        let (bounds, mut keys): (Vec<usize>, Vec<usize>) =
            (0..self.bounds.len()).partition(|at| self.bound(*at).is_some());
        // The start of a cumulating window follows from its end.
        let mut exprs = self.keys.iter();
        keys.retain(|_| exprs.next() != Some(&ident(FIRST)));
        for bound in bounds {
            result.add_unique([&keys[..], &[bound]].concat());
        }
        Ok(result)
    }
}

/// The projections and aliases below an aggregate, and the node below those.
fn below(aggregate: &Aggregate) -> Option<(Vec<&LogicalPlan>, &LogicalPlan)> {
    let (mut passed, mut node) = (Vec::new(), &*aggregate.input);
    while let LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) = node {
        passed.push(node);
        node = node.inputs()[0];
    }
    // Each projection that computes can multiply the size of an inlined expression.
    let is_copy = |expr: &Expr| matches!(expr.clone().unalias(), Expr::Column(_));
    let computing = passed
        .iter()
        .filter(|it| !it.expressions().iter().all(is_copy));
    (computing.count() <= 2).then_some((passed, node))
}

/// Turns an expression over a projection or alias into one over its input.
pub(super) fn inlined(expr: Expr, node: &LogicalPlan) -> Option<Expr> {
    let inlined = expr.rewrite_up(|part| {
        let Expr::Column(name) = &part else {
            return Ok(Transformed::no(part));
        };
        let at = node.schema().index_of_column(name)?;
        Ok(Transformed::yes(match node {
            LogicalPlan::Projection(projection) => {
                projection.expr[at].clone().unalias_nested().data
            }
            _ => node.inputs()[0].schema().qualified_field(at).into(),
        }))
    });
    Some(inlined.ok()?.data).filter(|it| !it.is_volatile())
}

/// For the projection that lists the windows of `CUMULATE`: one that has only the first window of each row.
fn in_first_windows(node: &LogicalPlan) -> Option<(LogicalPlan, Windows)> {
    let LogicalPlan::Projection(projection) = node else {
        return None;
    };
    let mut columns = projection.expr.clone();
    let list = &mut columns[projection.schema.index_of_column_by_name(None, START)?];
    let call = list.clone().unalias_nested().data;
    let (bound, time) =
        Bound::of(&call).filter(|(bound, _)| bound.windows.shape == Shape::Cumulating)?;
    *list = Bound::call(
        bound.windows.tumbling(bound.windows.slide),
        WindowBoundPart::Start,
        time.clone(),
    )
    .alias(START);
    let first = Projection::try_new(columns, projection.input.clone()).ok()?;
    Some((LogicalPlan::Projection(first), bound.windows))
}

/// TIMESTAMP columns with these names, and then the `others`.
pub(super) fn with_times<'a>(
    times: &[&str],
    others: impl Iterator<Item = (Option<&'a TableReference>, &'a FieldRef)>,
) -> Result<DFSchema, SqlError> {
    let times = times.iter().map(|name| {
        (
            None,
            Arc::new(Field::new(*name, ColumnType::Timestamp.arrow(), true)),
        )
    });
    let others = others.map(|(table, field)| (table.cloned(), field.clone()));
    DFSchema::new_with_metadata(times.chain(others).collect(), [].into()).map_err(failed)
}

/// Says that the first column identifies windows, which come out when the watermark is `delay` past it.
pub(super) fn mark_windows(result: &mut Fragment, windows: Windows, delay: i64) {
    let column = &mut result.columns[0];
    column.time = Some(EventTime {
        trail: delay - 1,
        is_sorted: true,
        is_original: false,
    });
    column.windows = Some(windows);
    if windows.shape == Shape::Session {
        result.columns[1].is_null_free = true;
    }
}

pub(super) fn totals_stage(
    closing: Closing,
    groups: Vec<usize>,
    calls: &[AggregateCall],
    (store, schema): (u16, SchemaRef),
) -> stage::Aggregate {
    stage::Aggregate {
        relation: closing.relation,
        groups,
        calls: calls.to_vec(),
        schema,
        is_append_only: true,
        store,
    }
}
