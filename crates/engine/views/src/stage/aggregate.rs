//! Aggregates whose groups can have many rows. The state has partial results, not the rows.

mod adding;
mod arguments;
mod grouping;
mod kept;
mod partial;
mod results;
mod running;
mod settling;
mod sliding;

use bytes::Bytes;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::SchemaRef;
use mainstem_jobs::{JobState, SmallBytes};

use super::store::{PREFIX, prefix};
use super::total::{Total, TotalFunction};
use super::{Changes, Failed, Flow, Place, StepError};
use crate::pieces::joined;
use arguments::Rows;
use grouping::Grouping;
use mainstem_rows::codec::{self, ColumnEncoding, ColumnReader, Corrupt, RowWriter};
use mainstem_rows::encode::Cells;
pub(super) use partial::Adder;
use results::ResultRows;
pub use running::Running;
pub use settling::Settling;
pub use sliding::Sliding;

/// Room for the totals of most groups.
const USUAL_TOTALS_BYTES: usize = 64;

/// A call of an aggregate function.
#[derive(Clone, PartialEq)]
pub struct AggregateCall {
    pub function: TotalFunction,
    /// The column of its argument. `None` counts all rows.
    pub argument: Option<usize>,
    /// The column of its FILTER, or of a factor: how often each row counts.
    pub filter: Option<usize>,
    /// The columns that sort the rows for [`TotalFunction::Pick`].
    pub order: Vec<(usize, SortOptions)>,
}

/// The layout of a state has this text.
impl std::fmt::Debug for AggregateCall {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut text = out.debug_struct("Call");
        text.field("function", &self.function);
        text.field("argument", &self.argument);
        text.field("filter", &self.filter);
        for (column, options) in &self.order {
            text.field("order", &(column, options.descending, options.nulls_first));
        }
        text.finish()
    }
}

impl AggregateCall {
    /// Appends the argument of `min` or `max` as bytes. The best value sorts first.
    fn write_ranked(&self, values: &RowWriter, row: usize, out: &mut Vec<u8>) {
        let start = out.len();
        values.write(row, out);
        if self.function == TotalFunction::Max {
            out[start..].iter_mut().for_each(|byte| *byte = !*byte);
        }
    }

    /// Example: `sum(amount)`.
    pub fn show(&self, schema: &SchemaRef) -> String {
        let name = |at: Option<usize>| at.map(|at| schema.field(at).name().as_str());
        let function = match self.function {
            TotalFunction::Count => "count",
            TotalFunction::Sum | TotalFunction::Long { is_average: false } => "sum",
            TotalFunction::Average { .. } | TotalFunction::Long { .. } => "avg",
            TotalFunction::Min => "min",
            TotalFunction::Max => "max",
            TotalFunction::Sketch => "approx_distinct",
            TotalFunction::Variance { is_root: true, .. } => "stddev",
            TotalFunction::Variance { .. } => "variance",
            TotalFunction::Percentile(_) => "percentile",
            TotalFunction::Pick { is_last: false } => "first_value",
            TotalFunction::Pick { .. } => "last_value",
        };
        let call = format!("{function}({})", name(self.argument).unwrap_or("*"));
        match name(self.filter) {
            Some(filter) => format!("{call} FILTER {filter}"),
            None => call,
        }
    }
}

pub struct Aggregate {
    pub relation: usize,
    /// The columns of the groups.
    pub groups: Vec<usize>,
    pub calls: Vec<AggregateCall>,
    /// The groups, then the results.
    pub schema: SchemaRef,
    /// Rows are never removed, so `min` and `max` need only the best value.
    pub is_append_only: bool,
    /// The number of its first store. The second has the values of `min` and `max`.
    pub store: u16,
}

/// A group that changed in this step.
struct Group {
    before: Option<SmallBytes>,
    rows: i64,
    totals: Vec<Total>,
    /// Calls whose best value was removed.
    stale: Vec<usize>,
}

impl Group {
    /// The totals must be new.
    fn new(before: Option<&[u8]>, mut totals: Vec<Total>) -> Result<Self, Corrupt> {
        Ok(Self {
            before: before.map(SmallBytes::new),
            rows: before.map_or(Ok(0), |it| read_totals(it, &mut totals))?,
            totals,
            stale: Vec::new(),
        })
    }

    /// Its value in the state.
    fn written(&self) -> Vec<u8> {
        let mut stored = Vec::with_capacity(USUAL_TOTALS_BYTES);
        self.write(&mut stored);
        stored
    }

    fn write(&self, stored: &mut Vec<u8>) {
        codec::write_integer(self.rows.into(), stored);
        self.totals.iter().for_each(|total| total.write(stored));
    }
}

impl Aggregate {
    pub(super) fn step(&mut self, flow: &mut Flow<'_>) -> Result<Changes, StepError> {
        if let Some(kept) = self.kept_groups(flow)? {
            return Ok(kept);
        }
        let changes = flow.relations[self.relation].changes.clone();
        self.apply(changes.as_ref(), flow)
    }

    /// Stores the changes, and returns none.
    pub(crate) fn withhold(&self, flow: &mut Flow<'_>) -> Result<Changes, StepError> {
        let changes = flow.relations[self.relation].changes.clone();
        self.apply_before(changes.as_ref(), &[], flow)
    }

    pub(crate) fn has_groups(&self, state: &JobState) -> bool {
        state.scan(&prefix(self.store)).next().is_some()
    }

    /// Stores the changes, and returns those of the result.
    pub(super) fn apply(
        &self,
        changes: Option<&Changes>,
        flow: &mut Flow<'_>,
    ) -> Result<Changes, StepError> {
        let mut groups = self.changed(changes, flow.state)?;
        for (key, group) in &mut groups {
            self.refresh(key, group, flow.state)?;
        }
        self.store_groups(&groups, flow)
    }

    /// The same, but only the groups with a key before `end` are in the result.
    pub(super) fn apply_before(
        &self,
        changes: Option<&Changes>,
        end: &[u8],
        flow: &mut Flow<'_>,
    ) -> Result<Changes, StepError> {
        let mut groups = self.changed(changes, flow.state)?;
        for (key, group) in &mut groups {
            self.refresh(key, group, flow.state)?;
        }
        let hidden = groups.split_off(groups.partition_point(|(key, _)| &key[..] < end));
        let entry = |(key, group): (_, Group)| {
            (
                key,
                (group.rows != 0 || self.groups.is_empty())
                    .then(|| SmallBytes::new(&group.written())),
            )
        };
        flow.state.set_all(hidden.into_iter().map(entry).collect());
        self.store_groups(&groups, flow)
    }

    /// Stores added rows without computing results.
    pub(super) fn accumulate(
        &self,
        changes: Option<&Changes>,
        state: &mut JobState,
    ) -> Result<(), StepError> {
        let groups = self.changed(changes, state)?.into_iter();
        state.set_all(
            groups
                .map(|(key, group)| (key, Some(SmallBytes::new(&group.written()))))
                .collect(),
        );
        Ok(())
    }

    /// The results of stored groups, as added rows.
    pub(super) fn results(
        &self,
        entries: Vec<(Bytes, Bytes)>,
        flow: &mut Flow<'_>,
    ) -> Result<Changes, StepError> {
        let mut rows = Vec::with_capacity(entries.len());
        for (key, stored) in entries {
            match self.cells(&self.load(Some(&stored))?.1) {
                Ok(cells) => rows.push((SmallBytes::new(&key), cells)),
                Err(cause) => flow.failed.push(Failed {
                    place: Place::Key(self.show(&key)?),
                    cause: cause.to_owned(),
                }),
            }
        }
        Ok(Changes {
            added: self.batch(&rows)?,
            ..Changes::none(&self.schema)
        })
    }

    /// The groups of these rows with their new totals, in the order of their keys.
    fn changed(
        &self,
        changes: Option<&Changes>,
        state: &mut JobState,
    ) -> Result<Vec<(SmallBytes, Group)>, StepError> {
        let changes = changes.map(|changes| [(&changes.removed, -1), (&changes.added, 1)]);
        let mut batches = Vec::new();
        for (rows, weight) in changes.into_iter().flatten() {
            batches.push((self.read(rows)?, rows.num_rows(), weight));
        }
        let writers = Vec::from_iter(batches.iter().map(|(read, rows, _)| (&read.keys, *rows)));
        let (start, threads) = (prefix(self.store), state.threads);
        let Grouping { mut keys, of_rows } = Grouping::new(&start, &writers, threads);
        // Without GROUP BY there is a row from the beginning: count(*) is 0.
        if self.groups.is_empty() && keys.is_empty() && state.get(&start).is_none() {
            keys.push(SmallBytes::new(&start));
        }
        let readers = state.readers().with_one_piece_each(keys.len());
        let loaded = readers.try_map(keys.chunks_mut(readers.piece), |keys| {
            let (mut groups, empty) = (Vec::with_capacity(keys.len()), self.totals());
            for key in keys {
                let group = Group::new(state.get(key), empty.clone())?;
                groups.push((std::mem::take(key), group));
            }
            Ok::<_, Corrupt>(groups)
        });
        let mut groups = joined(loaded?);
        let mut rest = &of_rows[..];
        for (read, rows, weight) in batches.into_iter().filter(|it| it.1 > 0) {
            let numbers;
            (numbers, rest) = rest.split_at(rows);
            self.add_all(&read, numbers, weight, &mut groups, state)?;
        }
        Ok(groups)
    }

    fn group(&self, before: Option<&[u8]>) -> Result<Group, Corrupt> {
        Group::new(before, self.totals())
    }

    fn totals(&self) -> Vec<Total> {
        let results = self.schema.fields().iter().skip(self.groups.len());
        let totals = self.calls.iter().zip(results).map(|(call, result)| {
            // sum and avg have results of the same kind as their arguments.
            Total::new(call.function, ColumnEncoding::of(result.data_type()))
        });
        totals.collect()
    }

    fn load(&self, stored: Option<&[u8]>) -> Result<(i64, Vec<Total>), Corrupt> {
        let mut totals = self.totals();
        let rows = stored.map_or(Ok(0), |it| read_totals(it, &mut totals))?;
        Ok((rows, totals))
    }

    /// Finds the best values again where they were removed.
    fn refresh(&self, key: &[u8], group: &mut Group, state: &JobState) -> Result<(), Corrupt> {
        for at in std::mem::take(&mut group.stale) {
            let mut entry = prefix(self.store + 1).to_vec();
            entry.extend_from_slice(key.get(PREFIX..).ok_or(Corrupt)?);
            codec::write_integer(at as i128, &mut entry);
            let first = state.scan(&entry).next();
            let value = first.map(|(found, _)| found[entry.len()..].to_vec());
            group.totals[at] = Total::Best(value);
        }
        Ok(())
    }

    fn cells(&self, totals: &[Total]) -> Result<Vec<u8>, &'static str> {
        let mut cells = Vec::with_capacity(USUAL_TOTALS_BYTES);
        self.write_cells(totals, &mut cells).map(|()| cells)
    }

    /// Appends the results of a group, in the state's format.
    fn write_cells(&self, totals: &[Total], cells: &mut Vec<u8>) -> Result<(), &'static str> {
        let results = self.schema.fields().iter().skip(self.groups.len());
        for ((call, total), field) in self.calls.iter().zip(totals).zip(results) {
            total.result(call.function, field.data_type(), cells)?;
        }
        Ok(())
    }

    fn batch(&self, rows: &[(SmallBytes, Vec<u8>)]) -> Result<RecordBatch, StepError> {
        let mut batch = ResultRows::new(self)?;
        for (key, cells) in rows {
            batch.push(key, cells)?;
        }
        batch.finish()
    }

    /// A group as a JSON object.
    fn show(&self, key: &[u8]) -> Result<String, StepError> {
        let mut nulls = Vec::new();
        self.calls
            .iter()
            .for_each(|_| codec::write_null(&mut nulls));
        let batch = self.batch(&[(SmallBytes::new(key), nulls)])?;
        let groups: Vec<usize> = (0..self.groups.len()).collect();
        Ok(Cells::new(&batch.project(&groups)?)?.json(0)?)
    }
}

/// Fills new totals from a group's value in the state. Returns the number of its rows.
fn read_totals(stored: &[u8], totals: &mut [Total]) -> Result<i64, Corrupt> {
    let (rows, mut rest) = codec::read_integer(stored)?;
    for total in totals {
        rest = total.read(rest)?;
    }
    rows.try_into().map_err(|_| Corrupt)
}

fn read(readers: &mut [ColumnReader], mut bytes: &[u8]) -> Result<(), Corrupt> {
    for reader in readers {
        bytes = reader.read(bytes)?;
    }
    Ok(())
}
