//! Splits the conditions of a join of two sources into its key, its time bound and the rest.

use datafusion::common::NullEquality;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{Expr, Join, Operator, binary_expr};
use mainstem_syntax::error::SqlError;

use super::bound::Bound;
use crate::plan::fragment::Fragment;
use crate::plan::join::{key_expression, table_name};
use crate::plan::time::watermark_hint;
use crate::plan::ttl::suggest_ttl;
use crate::plan::walk::index_of;

/// Arrays have the left side first.
pub(super) struct Conditions {
    pub(super) keys: [Vec<usize>; 2],
    pub(super) times: [usize; 2],
    /// How much later than a row its partners can be, in microseconds.
    pub(super) reaches: [i64; 2],
    pub(super) filter: Option<Expr>,
}

impl Conditions {
    pub(super) fn of(join: &Join, sides: &[Fragment; 2]) -> Result<Self, SqlError> {
        let schemas = [join.left.schema().as_ref(), join.right.schema().as_ref()];
        let equals = match join.null_equality {
            NullEquality::NullEqualsNothing => Operator::Eq,
            NullEquality::NullEqualsNull => Operator::IsNotDistinctFrom,
        };
        let equalities = join.on.iter().map(|(left, right)| {
            let columns = index_of(schemas[0], left).zip(index_of(schemas[1], right));
            let (left, right) = (
                key_expression(&join.left, left),
                key_expression(&join.right, right),
            );
            (binary_expr(left, equals, right), columns)
        });
        let others = join.filter.iter().flat_map(split_conjunction);
        let all: Vec<_> = equalities
            .chain(others.map(|other| (other.clone(), None)))
            .collect();
        let bounds = all
            .iter()
            .filter_map(|(condition, _)| Bound::of(condition, schemas));
        let (times, low, high) = narrowest(&bounds.collect::<Vec<_>>(), sides)?;

        let (mut keys, mut rest) = ([Vec::new(), Vec::new()], Vec::new());
        for (condition, columns) in all {
            if Bound::of(&condition, schemas).is_some_and(|bound| bound.columns == times) {
                continue;
            }
            // The key of an entry has each column once.
            let is_new = |side: usize, at| at != times[side] && !keys[side].contains(&at);
            match columns {
                Some((left, right)) if is_new(0, left) && is_new(1, right) => {
                    keys[0].push(left);
                    keys[1].push(right);
                }
                _ => rest.push(condition),
            }
        }
        Ok(Self {
            keys,
            times,
            reaches: [high, -low],
            filter: conjunction(rest),
        })
    }
}

/// Chooses among the bounds that have two ends and compare event times.
fn narrowest(bounds: &[Bound], sides: &[Fragment; 2]) -> Result<([usize; 2], i64, i64), SqlError> {
    let untimed = |columns: [usize; 2]| {
        let mut columns = sides.iter().zip(columns);
        columns.find(|(side, at)| side.columns[*at].trail().is_none())
    };
    let closed = bounds.iter().filter_map(|bound| bound.closed(bounds));
    let best = closed.min_by_key(|(columns, low, high)| (untimed(*columns).is_some(), high - low));
    let (columns, low, high) = best.ok_or_else(|| suggest_ttl(unbounded(bounds.first(), sides)))?;
    if let Some((side, at)) = untimed(columns) {
        let name = side.plan.schema().field(at).name();
        let message = format!(
            "the time bound of this join uses {}, which isn't an event time",
            side.name(at)
        );
        let hint = match event_time(side) {
            Some(other) => format!("use {other}"),
            None => format!(
                "use the column of the source's watermark, or {}",
                watermark_hint(name)
            ),
        };
        return Err(suggest_ttl(SqlError::new(message).hint(hint)));
    }
    if low > high {
        let message = "the time bound of this join is empty, so no rows could match";
        return Err(
            SqlError::new(message).hint("write the earlier time first: BETWEEN earlier AND later")
        );
    }
    Ok((columns, low, high))
}

fn event_time(side: &Fragment) -> Option<String> {
    let at = side.columns.iter().position(|column| column.time.is_some());
    at.map(|at| side.name(at))
}

fn unbounded(open: Option<&Bound>, sides: &[Fragment; 2]) -> SqlError {
    let [left, right] = [0, 1].map(|at| match open {
        Some(bound) => sides[at].name(bound.columns[at]),
        None => event_time(&sides[at]).unwrap_or_else(|| format!("{}.ts", table_name(&sides[at]))),
    });
    let example = format!("{right} BETWEEN {left} AND {left} + INTERVAL '1' HOUR");
    let hint = match open {
        Some(_) => format!("limit both ends by fixed intervals, not months or years: {example}"),
        None => format!(
            "declare {} as a TABLE with a PRIMARY KEY, or add a time bound to ON: {example}",
            table_name(&sides[1])
        ),
    };
    SqlError::new("joining two sources would store all of their rows forever").hint(hint)
}
