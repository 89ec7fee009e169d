//! Results per window. The keys of the state start with the window, so closed windows are its first entries and need no other index.

mod shown;

use datafusion::arrow::array::{AsArray, BooleanArray, RecordBatch};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{filter_record_batch, sort_to_indices, take_record_batch};
use datafusion::arrow::datatypes::TimestampMicrosecondType;
use datafusion::arrow::error::ArrowError;
use mainstem_rows::codec::Corrupt;
use mainstem_syntax::statement::Emit;

use super::store::PREFIX;
use super::{Aggregate, Changes, Flow, KeyedStage, RowStore, StepError, Tickets, Timers, Touched};
use shown::ShownWindows;

/// Where a stage finds the window of a row, and when that closes.
#[derive(Clone, Copy, Debug)]
pub struct Closing {
    pub relation: usize,
    /// The column that has the start or end of the window.
    pub window: usize,
    pub ticket: Option<usize>,
    /// A window is closed once the watermark reaches that column plus so many microseconds.
    pub delay: i64,
    pub emit: Emit,
    /// With [`Emit::Changes`]: true if a window has no result before the early watermark reaches it.
    pub corrects: bool,
}

pub struct Windowed {
    pub closing: Closing,
    pub state: WindowState,
}

/// What is stored for an open window.
pub enum WindowState {
    Totals(Aggregate),
    Rows(Box<WindowRows>),
}

impl Windowed {
    pub(super) fn step(&mut self, flow: &mut Flow<'_>) -> Result<Changes, StepError> {
        let mut changes = flow.relations[self.closing.relation].changes.clone();
        if let Some(changes) = &mut changes {
            changes.added = self.closing.on_time(&changes.added, flow)?;
        }
        match &mut self.state {
            WindowState::Totals(totals) => self.closing.totals(totals, changes.as_ref(), flow),
            WindowState::Rows(rows) => rows.step(self.closing, changes, flow),
        }
    }
}

impl Closing {
    pub(super) fn times(self, rows: &RecordBatch) -> &[i64] {
        rows.column(self.window)
            .as_primitive::<TimestampMicrosecondType>()
            .values()
    }

    /// The added rows that aren't late.
    pub(super) fn arrivals(self, flow: &mut Flow<'_>) -> Result<Option<RecordBatch>, ArrowError> {
        let changes = flow.relations[self.relation].changes.clone();
        changes.map(|it| self.on_time(&it.added, flow)).transpose()
    }

    /// Leaves out and reports the rows whose window was closed when they arrived.
    fn on_time(self, rows: &RecordBatch, flow: &mut Flow<'_>) -> Result<RecordBatch, ArrowError> {
        let tickets = Tickets::new(rows, self.ticket);
        let windows = self.times(rows);
        let is_open = BooleanBuffer::collect_bool(rows.num_rows(), |row| {
            let is_open = windows[row].saturating_add(self.delay) > tickets.watermark(row, flow);
            if !is_open {
                tickets.report_late(row, flow);
            }
            is_open
        });
        filter_record_batch(rows, &BooleanArray::new(is_open, None))
    }

    fn totals(
        self,
        totals: &Aggregate,
        changes: Option<&Changes>,
        flow: &mut Flow<'_>,
    ) -> Result<Changes, StepError> {
        let close = |store, flow: &mut Flow<'_>| {
            Timers::new(store).take_entries(flow, self.delay, |entry| Ok(entry))
        };
        match self.emit {
            Emit::Final => {
                totals.accumulate(changes, flow.state)?;
                let closed = close(totals.store, flow)?;
                totals.results(closed, flow)
            }
            Emit::Changes => {
                let changed = match self.corrects {
                    true => self.corrected(totals, changes, flow)?,
                    false => totals.apply(changes, flow)?,
                };
                close(totals.store, flow)?;
                close(totals.store + 1, flow)?;
                Ok(changed)
            }
        }
    }

    fn corrected(
        self,
        totals: &Aggregate,
        changes: Option<&Changes>,
        flow: &mut Flow<'_>,
    ) -> Result<Changes, StepError> {
        let shown = ShownWindows::read(totals.store, flow.state);
        let corrections = totals.apply_before(changes, shown.end(), flow)?;
        let due = shown.extend(flow, self.delay, |entry| entry.get(PREFIX..).ok_or(Corrupt))?;
        let parts = [corrections, totals.results(due, flow)?];
        Ok(Changes::concat(&totals.schema, &parts)?)
    }
}

/// For results that need all rows of a window, such as percentiles and top-N.
pub struct WindowRows {
    /// The columns of the relation that are stored.
    pub columns: Vec<usize>,
    pub store: RowStore,
    /// The number of `store`.
    pub number: u16,
    /// Its only input is `store`.
    pub keyed: KeyedStage,
    /// The column of the result that has the window.
    pub order: usize,
}

impl WindowRows {
    fn step(
        &mut self,
        closing: Closing,
        changes: Option<Changes>,
        flow: &mut Flow<'_>,
    ) -> Result<Changes, StepError> {
        let touched = match changes {
            Some(changes) => self
                .store
                .apply(flow.state, &changes.project(&self.columns)?)?,
            None => Vec::new(),
        };
        let timers = Timers::new(self.number);
        if closing.emit == Emit::Changes {
            let changed = match closing.corrects {
                true => self.corrected(touched, closing.delay, flow)?,
                false => self.keyed.compute(&[touched], flow)?,
            };
            timers.take_entries(flow, closing.delay, |entry| Ok(entry))?;
            return Ok(changed);
        }
        let closed = timers.take_entries(flow, closing.delay, |entry| self.keyed.key_of(entry))?;
        let mut result = self.keyed.compute_new(&closed, flow)?;
        let order = sort_to_indices(result.added.column(self.order), None, None)?;
        result.added = take_record_batch(&result.added, &order)?;
        Ok(result)
    }

    fn corrected(
        &mut self,
        mut touched: Vec<Touched>,
        delay: i64,
        flow: &mut Flow<'_>,
    ) -> Result<Changes, StepError> {
        let shown = ShownWindows::read(self.number, flow.state);
        touched.retain(|entry| &entry.key[..] < shown.end());
        let corrections = self.keyed.compute(&[touched], flow)?;
        let due = shown.extend(flow, delay, |entry| self.keyed.key_of(entry))?;
        let new = self.keyed.compute_new(&due, flow)?;
        Ok(Changes::concat(&new.added.schema(), &[corrections, new])?)
    }
}
