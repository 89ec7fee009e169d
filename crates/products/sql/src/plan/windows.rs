//! Plans what a view computes per window: GROUP BY or PARTITION BY with a window's start or end.

use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan};
use mainstem_dialect::tree::Tree;
use mainstem_dialect::window::{Bound, Shape, Windows};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Emit;
use mainstem_views::stage::{AggregateCall, Closing, Leaf};

use super::fragment::{Column, Fragment, Growth, Share};
use super::group::aggregated;
use super::known::computed;
use super::time::{EventTime, watermark_hint};
use super::walk::{Spec, Walker, failed, index_of, renamed_leaf};
use super::{clocked, totals};

/// How the rows of open windows grow.
const OPEN: Growth = Growth {
    is_bounded: true,
    is_append_only: false,
};

/// A stage that stores something for each open window.
pub(super) struct PerWindow {
    pub(super) closing: Closing,
    /// The columns of the relation whose equal values are computed together. The window comes first.
    pub(super) key: Vec<usize>,
    pub(super) stored: Stored,
}

pub(super) enum Stored {
    /// Partial results.
    Totals(Vec<AggregateCall>),
    /// These columns of the rows. A plan computes the result, which has the window in the column `order`.
    Rows {
        columns: Vec<usize>,
        leaf: Arc<Leaf>,
        result: Box<Fragment>,
        order: usize,
    },
}

impl Walker {
    /// Walks the input of a projection. Fails if the projection starts windows that nothing would close.
    pub(super) fn before_windows(
        &mut self,
        node: &LogicalPlan,
        input: &LogicalPlan,
    ) -> Result<Fragment, SqlError> {
        let starts = Bound::starts(node);
        let below = input;
        let mut input = match starts.is_empty() {
            true => self.walk(input)?,
            false => self.walk_final(input)?,
        };
        for (windows, time) in starts {
            check_time(&input, &time).map_err(|error| clocked::blame(below, error))?;
            // Only a stage without lookups checks its room before it copies rows.
            if windows.hops() > 1 && input.key.is_some() {
                input = self.cut(input)?;
            }
        }
        Ok(input)
    }

    /// Walks an input that must not change. EMIT is only about the last windows of a query.
    pub(super) fn walk_final(&mut self, input: &LogicalPlan) -> Result<Fragment, SqlError> {
        let emit = self.emit.take();
        let input = self.walk(input);
        self.emit = emit;
        input
    }

    /// GROUP BY, where `groups[window]` is a bound of windows.
    pub(super) fn window_groups(
        &mut self,
        aggregate: &Aggregate,
        input: Fragment,
        groups: &[usize],
        window: usize,
    ) -> Result<Fragment, SqlError> {
        let (mut groups, mut names) = (groups.to_vec(), aggregate.group_expr.clone());
        groups.swap(0, window);
        names.swap(0, window);
        let swapped =
            Aggregate::try_new(aggregate.input.clone(), names, aggregate.aggr_expr.clone())
                .map_err(failed)?;
        let result = match self.small_calls(&swapped, &input, false) {
            Some(calls) => self.window_totals(&swapped, input, &groups, calls)?,
            None => {
                self.doubt_order(&swapped);
                self.window_rows(input, &groups, |rows| aggregated(&swapped, rows))?
            }
        };
        result.select(aggregate.schema.iter().map(Expr::from).collect())
    }

    fn window_totals(
        &mut self,
        aggregate: &Aggregate,
        input: Fragment,
        groups: &[usize],
        calls: Vec<totals::Planned>,
    ) -> Result<Fragment, SqlError> {
        let known: Vec<Column> = groups.iter().map(|at| input.columns[*at].clone()).collect();
        let (closing, mut key, calls) =
            self.window_arguments(input, groups[0], &groups[1..], calls)?;
        key.insert(0, closing.window);
        let stage = Spec::PerWindow(PerWindow {
            closing,
            key,
            stored: Stored::Totals(calls),
        });
        let identity = Some((0..groups.len()).collect());
        let result = self.add(stage, &aggregate.schema, identity, self.window_growth())?;
        Ok(with_known(
            self.read_again(result, &aggregate.schema)?,
            &known,
            0,
        ))
    }

    /// Finds the relation that has a window, the other groups and the arguments of the calls.
    pub(super) fn window_arguments(
        &mut self,
        input: Fragment,
        window: usize,
        groups: &[usize],
        calls: Vec<totals::Planned>,
    ) -> Result<(Closing, Vec<usize>, Vec<AggregateCall>), SqlError> {
        let known = input.columns[window].clone();
        let read = [&[window], groups, input.ticket().as_slice()].concat();
        let (relation, mut key, calls) = self.arguments(input, &read, calls)?;
        let ticket = key.split_off(1 + groups.len()).pop();
        Ok((
            self.closing(relation, (key.remove(0), &known), ticket),
            key,
            calls,
        ))
    }

    /// Stores the rows of open windows by `key`, which starts with the window. `compute` puts a plan on top of the rows of whole keys.
    pub(super) fn window_rows(
        &mut self,
        input: Fragment,
        key: &[usize],
        compute: impl FnOnce(Fragment) -> Result<Fragment, SqlError>,
    ) -> Result<Fragment, SqlError> {
        let (window, ticket) = (input.column(key[0]), input.ticket());
        let mut visible = input.clone().without_ticket()?;
        for (at, column) in visible.columns.iter_mut().enumerate() {
            column.origin = Some((vec![at], Share::Whole));
        }
        let (relation, mut columns) = self.result(input)?;
        let key: Vec<usize> = key.iter().map(|at| columns[*at]).collect();
        let ticket = ticket.map(|at| columns.remove(at));
        let (leaf, plan) =
            renamed_leaf(&self.relations[relation].name, visible.plan.schema(), OPEN)?;
        let result = compute(Fragment {
            plan,
            key: None,
            ..visible
        })?;
        let schema = result.plan.schema().clone();
        let order = index_of(&schema, &window).expect("the result has the columns of its key");
        let (known, unique, identity) = (
            result.columns.clone(),
            result.unique.clone(),
            result.identity().cloned(),
        );
        let closing = self.closing(relation, (key[0], &known[order]), ticket);
        let stored = Stored::Rows {
            columns,
            leaf,
            result: Box::new(result),
            order,
        };
        let stage = Spec::PerWindow(PerWindow {
            closing,
            key,
            stored,
        });
        let result = self.add(stage, &schema, identity, self.window_growth())?;
        let result = Fragment {
            unique,
            ..self.read_again(result, &schema)?
        };
        Ok(with_known(result, &known, order))
    }

    pub(super) fn closing(
        &self,
        relation: usize,
        (window, known): (usize, &Column),
        ticket: Option<usize>,
    ) -> Closing {
        let time = known.time.expect("a window has event time");
        Closing {
            relation,
            window,
            ticket,
            delay: time.trail.saturating_add(1),
            emit: self.emit.unwrap_or(Emit::Final),
            corrects: self.corrects && self.emit == Some(Emit::Changes),
        }
    }

    fn window_growth(&self) -> Growth {
        match self.emit {
            Some(Emit::Changes) => OPEN,
            Some(Emit::Final) | None => Growth {
                is_bounded: false,
                is_append_only: true,
            },
        }
    }
}

/// Fails if nothing would close windows over this time.
pub(super) fn check_time(input: &Fragment, time: &Expr) -> Result<(), SqlError> {
    if !input.growth.is_append_only {
        return Err(SqlError::new(
            "windows need rows that never change, and those of a TABLE or an aggregate do",
        )
        .hint(
            "read the topic as a SOURCE with a WATERMARK, or GROUP BY date_trunc('minute', ts); to drop copies first, use DISTINCT ON in place of row_number() = 1",
        ));
    }
    let known = computed(input.plan.schema(), input, time);
    if known.padded_time.is_some() {
        let message = format!("{time} is null in rows without a partner, so they have no window");
        return Err(SqlError::new(message).hint("use the time of the left side of a LEFT JOIN"));
    }
    if known.time.is_none() {
        let name = time.try_as_col().map_or("ts", |column| column.name());
        return Err(SqlError::new(format!(
            "{time} has no watermark, so its windows would never close"
        ))
        .hint(watermark_hint(name)));
    }
    Ok(())
}

/// Which of these columns closes their groups. Cumulating windows share their start, so their end goes first.
pub(super) fn closing_column(
    input: &Fragment,
    columns: &[usize],
    can_close: fn(&Column) -> bool,
) -> Option<usize> {
    let known = || columns.iter().map(|at| &input.columns[*at]);
    let is_end = |column: &Column| {
        column
            .windows
            .is_some_and(|it| it.shape == Shape::Cumulating)
    };
    known()
        .position(is_end)
        .or_else(|| known().position(can_close))
}

/// Carries what is known about columns over to the result of a stage. Only the bounds of the `window` still follow the watermark.
fn with_known(mut result: Fragment, known: &[Column], window: usize) -> Fragment {
    let windows = known[window].windows;
    let is_bound =
        |at: &usize| *at == window || (windows.is_some() && known[*at].windows == windows);
    let bounds: Vec<usize> = (0..known.len()).filter(is_bound).collect();
    let is_sorted = result.growth.is_append_only;
    // DISTINCT ON returns copies of the columns of its key.
    let original = |copy: &Column| {
        known
            .iter()
            .position(|column| copy.source().is_some() && column.source() == copy.source())
    };
    for (at, (column, known)) in result.columns.iter_mut().zip(known).enumerate() {
        let time = known.time.filter(|_| bounds.contains(&at));
        *column = Column {
            origin: Some((vec![original(known).unwrap_or(at)], Share::Whole)),
            time: time.map(|time| EventTime { is_sorted, ..time }),
            windows: time.and(windows),
            padded_time: None,
            ..known.clone()
        };
    }
    // Any one bound identifies the window.
    for unique in result.unique.clone() {
        let others: Vec<usize> = unique
            .into_iter()
            .filter(|at| !bounds.contains(at))
            .collect();
        for bound in &bounds {
            result.add_unique([&others[..], &[*bound]].concat());
        }
    }
    result
}

/// What is known about a bound of windows, from what is known about its argument.
pub(super) fn bound_column(bound: &Bound, argument: &Column) -> Column {
    let time = argument.time.map(|time| EventTime {
        trail: time.trail.saturating_sub(bound.shift()),
        is_sorted: time.is_sorted && !bound.is_list(),
        is_original: false,
    });
    Column {
        time,
        windows: time.map(|_| bound.windows),
        is_null_free: true,
        ..Column::default()
    }
}

/// A column of a union is a bound of windows if all parts have the same windows there.
pub(super) fn shared_windows(parts: &[Fragment], column: usize) -> Option<Windows> {
    let mut all = parts.iter().map(|part| part.columns[column].windows);
    let first = all.next()??;
    let is_same = |other: Windows| other.is_like(first);
    all.all(|other| other.is_some_and(is_same)).then_some(first)
}

/// The most copies that a plan makes of a row.
pub(super) fn copies(plan: &LogicalPlan) -> usize {
    let mut copies = 1;
    // The closure never fails, so the walk can't either.
    let _ = plan.walk(|node| {
        copies = Bound::starts(node)
            .iter()
            .map(|(windows, _)| windows.hops())
            .fold(copies, usize::max);
        Ok(TreeNodeRecursion::Continue)
    });
    copies
}
