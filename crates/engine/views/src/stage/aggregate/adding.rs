//! Adds rows to the totals of their groups, or takes them back.

use datafusion::arrow::array::{Array, Int64Array};
use mainstem_jobs::{JobState, SmallBytes};
use mainstem_rows::codec::{self, Corrupt};

use super::arguments::{Argument, Rows};
use super::{Aggregate, Group};
use crate::stage::store::prefix;
use crate::stage::total::{Total, TotalFunction};

impl Aggregate {
    /// Adds a batch, call by call. `numbers` has the group of each row.
    pub(super) fn add_all(
        &self,
        rows: &Rows,
        numbers: &[usize],
        weight: i64,
        groups: &mut [(SmallBytes, Group)],
        state: &mut JobState,
    ) -> Result<(), Corrupt> {
        let sizes = tally(numbers, None, groups.len());
        for ((_, group), size) in groups.iter_mut().zip(&sizes) {
            group.rows += weight * size;
        }
        for (at, (argument, filter)) in rows.arguments.iter().enumerate() {
            if !argument.counts_every_row() {
                for (row, number) in numbers.iter().enumerate() {
                    self.add_to_call((rows, row), weight, (&mut groups[*number].1, at), state)?;
                }
                continue;
            }
            let filtered = filter
                .as_ref()
                .map(|it| tally(numbers, Some(it), groups.len()));
            for ((_, group), more) in groups.iter_mut().zip(filtered.as_ref().unwrap_or(&sizes)) {
                if let Total::Count(count) = &mut group.totals[at] {
                    *count += weight * more;
                }
            }
        }
        Ok(())
    }

    pub(super) fn add(
        &self,
        rows: &Rows,
        row: usize,
        weight: i64,
        group: &mut Group,
        state: &mut JobState,
    ) -> Result<(), Corrupt> {
        group.rows += weight;
        (0..self.calls.len())
            .try_for_each(|at| self.add_to_call((rows, row), weight, (group, at), state))
    }

    #[inline(always)]
    fn add_to_call(
        &self,
        (rows, row): (&Rows, usize),
        weight: i64,
        (group, at): (&mut Group, usize),
        state: &mut JobState,
    ) -> Result<(), Corrupt> {
        let (argument, filter) = &rows.arguments[at];
        let weight = match filter {
            Some(factors) if factors.is_null(row) || factors.value(row) == 0 => return Ok(()),
            Some(factors) => weight * factors.value(row),
            None => weight,
        };
        let times = match self.calls[at].function {
            TotalFunction::Average {
                adds_sums: true, ..
            } => weight.signum(),
            _ => weight,
        };
        match (&mut group.totals[at], argument) {
            (Total::Count(count), Argument::Any) => *count += weight,
            (Total::Count(count), Argument::Present(column)) if column.is_valid(row) => {
                *count += weight;
            }
            (Total::Exact { count, sum }, Argument::Exact(values)) => {
                if let Some(value) = values[row] {
                    *count += weight;
                    sum.add(value, times);
                }
            }
            (Total::Real { count, sum }, Argument::Real(values)) => {
                if let Some(value) = values[row] {
                    *count += weight;
                    sum.add(value, times);
                }
            }
            (Total::Long(sum), Argument::Long(values)) if values.is_valid(row) => {
                sum.add(values.value(row), weight);
            }
            (Total::Moments(moments), Argument::Real(values)) => {
                values[row]
                    .into_iter()
                    .for_each(|it| moments.add(it, weight));
            }
            (Total::Histogram(counts), Argument::Real(values)) => {
                values[row]
                    .into_iter()
                    .for_each(|it| counts.add(it, weight));
            }
            (Total::Picked(picked), Argument::Sorted(sorted)) => {
                sorted.offer(row, picked, &mut rows.scratch());
            }
            (Total::Sketch(sketch), Argument::Ordered(values, column)) if column.is_valid(row) => {
                let mut value = rows.scratch();
                values.write(row, &mut value);
                sketch.add(&value);
            }
            (Total::Best(best), Argument::Ordered(values, column)) if column.is_valid(row) => {
                let mut value = rows.scratch();
                self.calls[at].write_ranked(values, row, &mut value);
                if !self.is_append_only {
                    let mut entry = self.values(rows, row, at);
                    entry.extend_from_slice(&value);
                    count(state, entry, weight)?;
                }
                if weight < 0 {
                    if best.as_ref() == Some(&*value) {
                        group.stale.push(at);
                    }
                } else if best.as_ref().is_none_or(|best| *value < *best) {
                    best.get_or_insert_default().clone_from(&value);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// The start of the entries that have the values of a group for `min` or `max`.
    pub(super) fn values(&self, rows: &Rows, row: usize, call: usize) -> Vec<u8> {
        let mut entry = prefix(self.store + 1).to_vec();
        rows.keys.write(row, &mut entry);
        codec::write_integer(call as i128, &mut entry);
        entry
    }
}

/// The rows of each group, or the sum of their factors.
fn tally(numbers: &[usize], factors: Option<&Int64Array>, groups: usize) -> Vec<i64> {
    let mut counts = vec![0; groups];
    match factors {
        Some(factors) => {
            for (number, factor) in numbers.iter().zip(factors) {
                counts[*number] += factor.unwrap_or(0);
            }
        }
        None => numbers.iter().for_each(|number| counts[*number] += 1),
    }
    counts
}

/// Changes the count of an entry.
pub(super) fn count(state: &mut JobState, entry: Vec<u8>, weight: i64) -> Result<(), Corrupt> {
    let before = match state.get(&entry) {
        Some(value) => codec::read_integer(value)?.0,
        None => 0,
    };
    let mut value = Vec::new();
    match before + i128::from(weight) {
        0 => state.remove(entry.into()),
        now => {
            codec::write_integer(now, &mut value);
            state.put(entry.into(), value.into());
        }
    }
    Ok(())
}
