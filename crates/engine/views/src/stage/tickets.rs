//! A ticket leads from a row back to the record that it comes from, through filters, unions and lookups.
//!
//! A stage needs it to judge a row by the watermark of its own partition, and to put the record aside if it's late. A ticket is valid only
//! during its step, so an event that has waited in a join gets a new one.
//!
//! Under `state.ttl`, the row of a stage can have a stamp instead: a ticket that leads to no record, and holds the row's event time.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Int64Array, RecordBatch};
use datafusion::arrow::datatypes::{Int64Type, SchemaRef};
use datafusion::arrow::error::ArrowError;
use mainstem_jobs::Clock;

use super::{Flow, Place, ReleasedEvent};

/// The low bits of a ticket have the row, and the others have the source.
const ROW_BITS: u32 = 32;

/// The tickets of some rows.
pub struct Tickets(Option<Int64Array>);

impl Tickets {
    /// Added to a time, it gives a stamp. Stamps are negative, unlike other tickets.
    pub const STAMP: i64 = i64::MIN / 2;

    /// Adds the last column of `schema` to the rows of a source.
    pub(crate) fn issue(
        source: usize,
        rows: &RecordBatch,
        schema: SchemaRef,
    ) -> Result<RecordBatch, ArrowError> {
        let tickets = ((source as i64) << ROW_BITS..).take(rows.num_rows());
        let mut columns = rows.columns().to_vec();
        columns.push(Arc::new(Int64Array::from_iter_values(tickets)));
        RecordBatch::try_new(schema, columns)
    }

    /// The tickets for these indexes in [`Flow::released`].
    pub(super) fn of_released(places: &[Option<usize>]) -> ArrayRef {
        let ticket = |at: usize| ((ReleasedEvent::SOURCE << ROW_BITS) + at) as i64;
        Arc::new(Int64Array::from_iter(
            places.iter().map(|at| at.map(ticket)),
        ))
    }

    pub fn new(rows: &RecordBatch, column: Option<usize>) -> Self {
        Self(column.and_then(|at| rows.column(at).as_primitive_opt::<Int64Type>().cloned()))
    }

    /// The source of a row, and its index there.
    pub fn origin(&self, row: usize) -> Option<(usize, usize)> {
        let tickets = self.0.as_ref().filter(|tickets| tickets.is_valid(row))?;
        let ticket = usize::try_from(tickets.value(row)).ok()?;
        Some((ticket >> ROW_BITS, ticket & ((1 << ROW_BITS) - 1)))
    }

    /// The time in the stamp of a row.
    pub(super) fn stamped(&self, row: usize) -> Option<i64> {
        let ticket = self
            .0
            .as_ref()
            .filter(|tickets| tickets.is_valid(row))?
            .value(row);
        (ticket < 0).then(|| ticket - Self::STAMP)
    }

    /// The watermark when a row arrived, less the view's lateness. A row without a ticket is the result of an earlier stage, and is never late.
    pub fn watermark(&self, row: usize, flow: &Flow<'_>) -> i64 {
        let origin = self.origin(row);
        if let Some((ReleasedEvent::SOURCE, _)) = origin {
            return flow.time.watermark_before;
        }
        let found =
            origin.and_then(|(source, row)| flow.relations.get(source)?.watermarks.get(row));
        found.map_or(Clock::START, |watermark| {
            watermark.saturating_sub(flow.time.lateness)
        })
    }

    /// The event time of the record that a row comes from.
    pub fn event_time(&self, row: usize, flow: &Flow<'_>) -> i64 {
        let found = self.origin(row).and_then(|(source, row)| match source {
            ReleasedEvent::SOURCE => Some(&flow.released.get(row)?.event_time),
            _ => flow.event_times.get(source)?.as_ref()?.values().get(row),
        });
        found.copied().unwrap_or(flow.time.watermark)
    }

    /// Puts the record of a row aside.
    pub(crate) fn report_late(&self, row: usize, flow: &mut Flow<'_>) {
        let origin = self.origin(row);
        flow.late
            .extend(origin.map(|(relation, row)| Place::Row { relation, row }));
    }
}
