//! Plans a join of two sources: how long each side stores its rows, and which rows are late.

mod bound;
mod conditions;

use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::{DFSchema, JoinType, NullEquality};
use datafusion::logical_expr::{Expr, Join, LogicalPlan};
use datafusion::prelude::SessionContext;

use super::describe::Explained;
use super::fragment::{Column, Fragment, Growth};
use super::time::EventTime;
use super::unsupported;
use super::walk::{Relation, Spec, Walker, failed};
use crate::error::SqlError;
use crate::span;
use crate::stage::{IntervalJoin, JoinInput, JoinSide, Singles};
use crate::statement::Emit;
use conditions::Conditions;

pub(super) struct JoinSpec {
    pub(super) inputs: [JoinInput; 2],
    /// The conditions besides the key and the bound.
    filter: Option<Expr>,
    /// The columns of both sides.
    names: DFSchema,
    join_type: JoinType,
}

impl Walker {
    pub(super) fn interval_join(
        &mut self,
        join: &Join,
        left: Fragment,
        right: Fragment,
    ) -> Result<Fragment, SqlError> {
        if !left.growth.is_append_only || !right.growth.is_append_only {
            let hint = "join sources or closed windows, or declare both sides as TABLEs";
            return Err(
                unsupported("a join of a source with a UNION of sources and tables").hint(hint),
            );
        }
        let sides = [arranged(left, &join.left)?, arranged(right, &join.right)?];
        let conditions = Conditions::of(join, &sides)?;
        let singles = singles(join.join_type)?;
        let slacks = [0, 1].map(|at| {
            let time = sides[at].columns[conditions.times[at]].time;
            // A row is on time while a partner can be. But rows without a partner shouldn't wait beyond their own bound.
            let has_grace = sides[at].ticket().is_some() && singles[1 - at] != Singles::Unmatched;
            let grace = if has_grace {
                conditions.reaches[at].max(0)
            } else {
                0
            };
            time.map_or(0, |time| time.trail) + grace
        });
        let mut input = |at: usize| {
            let (relation, mut columns) = self.result(sides[at].clone())?;
            Ok::<_, SqlError>(JoinInput {
                relation,
                ticket: sides[at].ticket().and_then(|_| columns.pop()),
                columns,
                key: conditions.keys[at].clone(),
                time: conditions.times[at],
                joins_nulls: join.null_equality == NullEquality::NullEqualsNull,
                singles: singles[at],
                reach: conditions.reaches[at],
                slack: slacks[at],
                life: conditions.reaches[at] + slacks[1 - at],
            })
        };
        let inputs = [input(0)?, input(1)?];
        let times = [0, 1].map(|at| {
            event_times(
                &sides[at],
                &inputs[at],
                singles[1 - at] == Singles::Unmatched,
            )
        });
        let names = join
            .left
            .schema()
            .join(join.right.schema())
            .map_err(failed)?;
        let spec = JoinSpec {
            inputs,
            filter: conditions.filter,
            names: names.clone(),
            join_type: join.join_type,
        };
        let growth = Growth {
            is_bounded: false,
            is_append_only: true,
        };
        let result = self.add(Spec::IntervalJoin(Box::new(spec)), &names, None, growth)?;
        let mut joined = self.read_again(result, &names)?;
        for (column, known) in joined.columns.iter_mut().zip(times.concat()) {
            (column.time, column.windows) = (known.time, known.windows);
        }
        joined.select(join.schema.iter().map(Expr::from).collect())
    }

    /// Refuses `EMIT CHANGES` for the rows of an outer join. An aggregate of them can still change.
    pub(super) fn check_outer_joins(&self, result: &Fragment) -> Result<(), SqlError> {
        let waits = |stage: &Spec| matches!(stage, Spec::IntervalJoin(join) if join.waits());
        if self.emit == Some(Emit::Changes)
            && result.growth.is_append_only
            && self.stages.iter().any(waits)
        {
            let message = "EMIT CHANGES isn't supported for an outer join of sources: their rows have no key, so a row without a partner couldn't be changed later";
            let hint = "leave it out, and such a row comes when its bound has passed; or declare both sides as TABLEs";
            return Err(SqlError::new(message).hint(hint));
        }
        Ok(())
    }
}

/// Gives a side exactly the columns that the join expects, and then its ticket.
fn arranged(side: Fragment, plan: &LogicalPlan) -> Result<Fragment, SqlError> {
    // A side without columns has no time bound. The error needs its name.
    match plan.schema().fields().is_empty() {
        true => Ok(side),
        false => side.select_with_ticket(plan.schema().iter().map(Expr::from).collect()),
    }
}

fn singles(join_type: JoinType) -> Result<[Singles; 2], SqlError> {
    Ok(match join_type {
        JoinType::Inner => [Singles::None; 2],
        JoinType::Left | JoinType::LeftAnti => [Singles::Unmatched, Singles::None],
        JoinType::Right | JoinType::RightAnti => [Singles::None, Singles::Unmatched],
        JoinType::Full => [Singles::Unmatched; 2],
        JoinType::LeftSemi => [Singles::Matched, Singles::None],
        JoinType::RightSemi => [Singles::None, Singles::Matched],
        JoinType::LeftMark | JoinType::RightMark => {
            return Err(unsupported("EXISTS over a source inside OR").hint("use a LEFT JOIN"));
        }
    })
}

/// The event times of a side's columns after the join. A column that the join fills with nulls has none.
fn event_times(side: &Fragment, input: &JoinInput, is_padded: bool) -> Vec<Column> {
    let held = input.life.max(input.slack);
    let own = side.columns[input.time].time.map_or(0, |time| time.trail);
    let time = |at: usize| {
        let trail = side.columns[at].time.filter(|_| !is_padded)?.trail;
        let windows = side.columns[input.time].windows;
        let trail =
            match at == input.time || (windows.is_some() && side.columns[at].windows == windows) {
                // The bounds of a window are as far apart as their trails.
                true => held + trail - own,
                // The trail of a record's own time doesn't say how much earlier than `window_end` it is.
                false if windows.is_some() => return None,
                // A column is at most its trail earlier than the other times of its row.
                false => held + trail.max(0) - own.min(0),
            };
        Some(EventTime {
            trail,
            is_sorted: false,
        })
    };
    let column = |at| Column {
        time: time(at),
        windows: time(at).and(side.columns[at].windows),
        ..Column::default()
    };
    (0..input.columns.len()).map(column).collect()
}

impl JoinSpec {
    /// True if the result has rows without a partner.
    fn waits(&self) -> bool {
        self.inputs
            .iter()
            .any(|input| input.singles == Singles::Unmatched)
    }

    /// `schema` has the columns of the result. `reserve` returns the first of two stores.
    pub(super) fn build(
        &self,
        context: &SessionContext,
        schema: SchemaRef,
        mut reserve: impl FnMut(String) -> u16,
    ) -> Result<IntervalJoin, SqlError> {
        let mut fields = schema.fields().iter().cloned();
        let sides = self.inputs.clone().map(|input| {
            let own = Schema::new(Vec::from_iter(fields.by_ref().take(input.columns.len())));
            let types = Vec::from_iter(
                own.fields()
                    .iter()
                    .map(|field| field.data_type().to_string()),
            );
            let JoinInput {
                key,
                time,
                life,
                singles,
                ..
            } = &input;
            let store = reserve(format!(
                "joined by {key:?} at {time} for {life} {singles:?} -> {types:?}"
            ));
            JoinSide::new(input, own.into(), store)
        });
        let filter = self
            .filter
            .clone()
            .map(|filter| context.create_physical_expr(filter, &self.names));
        Ok(IntervalJoin {
            sides,
            filter: filter.transpose().map_err(failed)?,
            writes_pairs: self.join_type == JoinType::Inner || self.join_type.is_outer(),
            schema,
        })
    }

    pub(super) fn explain(&self, result: &Relation, relations: &[Relation]) -> Explained {
        let [left, right] = &self.inputs;
        let columns = self.names.field_names();
        let times = [
            &columns[left.time],
            &columns[left.columns.len() + right.time],
        ];
        let [first, second] = [left, right].map(|input| &relations[input.relation].name);
        let (from, to) = (
            shifted(times[0], -right.reach),
            shifted(times[0], left.reach),
        );
        let filter = self
            .filter
            .as_ref()
            .map_or_else(String::new, |filter| format!(" AND {filter}"));
        let mut guarantee = "equals the batch query without late rows".to_owned();
        if self.waits() {
            guarantee += "; a row without a partner comes out when it leaves the state";
        }
        for (input, time) in self
            .inputs
            .iter()
            .zip(times)
            .filter(|(input, _)| input.ticket.is_some())
        {
            guarantee += &format!("; late after {}", shifted(time, input.slack));
        }
        Explained {
            name: result.name.clone(),
            plan: format!(
                "{} Join: {} BETWEEN {from} AND {to}{filter}\n  {first}\n  {second}",
                self.join_type, times[1]
            ),
            key: left
                .key
                .iter()
                .map(|at| self.names.field(*at).name().clone())
                .collect(),
            state: format!(
                "rows until the watermark passes {} (left) or {} (right)",
                shifted(times[0], left.life),
                shifted(times[1], right.life)
            ),
            guarantee,
        }
    }
}

/// Example: `o.ts + 1 minute`.
fn shifted(column: &str, micros: i64) -> String {
    match micros {
        0 => column.to_owned(),
        1.. => format!("{column} + {}", span::show(micros)),
        _ => format!("{column} - {}", span::show(-micros)),
    }
}
