//! `DISTINCT ON` over rows with event time. A key closes when the watermark passes its first row by `dedupe.within`.
//!
//! A row whose key would be closed already is late. So a copy with the same event time never passes, however late it comes.

use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::arrow::datatypes::TimestampMicrosecondType;
use mainstem_rows::codec::{self, RowWriter};

use super::Dedupe;
use crate::stage::{Flow, StepError, Tickets, Timers};

/// Where rows have their event time, as an index into [`Dedupe::columns`].
#[derive(Clone, Copy, Debug)]
pub enum DedupeTime {
    /// The ticket leads to the event time of the record, which the query may have left out.
    Ticket(usize),
    /// A column of an earlier stage, which trails the watermark by so many microseconds.
    Column { column: usize, trail: i64 },
}

impl Dedupe {
    /// Returns the rows that pass. The first store has the time at which each key closes, and the second has the timers.
    pub(super) fn by_event_time(
        &self,
        time: DedupeTime,
        within: i64,
        rows: &RecordBatch,
        flow: &mut Flow<'_>,
    ) -> Result<Vec<u32>, StepError> {
        let (ticket, column, trail) = match time {
            DedupeTime::Ticket(ticket) => (Some(ticket), None, 0),
            DedupeTime::Column { column, trail } => (None, Some(rows.column(column)), trail),
        };
        let times = column.map(AsArray::as_primitive::<TimestampMicrosecondType>);
        let (tickets, timers) = (Tickets::new(rows, ticket), Timers::new(self.store + 1));
        let keys = RowWriter::new(rows.columns().iter().take(self.key))?;
        let mut first = Vec::new();
        for (at, row) in (0_u32..).zip(0..rows.num_rows()) {
            let (time, watermark) = match times.map(|times| times.value(row).saturating_add(trail))
            {
                // Such a row has no watermark of its own. The highest one that it allows doesn't depend on the steps.
                Some(time) => (time, time),
                None => (tickets.event_time(row, flow), tickets.watermark(row, flow)),
            };
            let closes = time.saturating_add(within + 1);
            if closes <= watermark {
                tickets.report_late(row, flow);
                continue;
            }
            let mut entry = self.entry(0);
            keys.write(row, &mut entry);
            match flow.state.get(&entry).map(codec::read_time).transpose()? {
                Some((stored, _)) if stored > watermark => continue,
                Some((stored, _)) => timers.cancel(flow.state, stored, &entry),
                None => {}
            }
            let mut value = Vec::new();
            codec::write_integer(closes.into(), &mut value);
            timers.set(flow.state, closes, &entry);
            flow.state.put(entry.into(), value.into());
            first.push(at);
        }
        for (_, entry) in timers.take_due(flow)? {
            flow.state.discard(&entry);
        }
        Ok(first)
    }
}
