//! Joins the rows of a SOURCE with TABLEs, as the tables are now. Each row is joined once, so later changes of a table correct
//! nothing. In a plain inner join, a row whose key the table lacks waits for it.

mod released;
mod waiting;

use std::collections::BTreeSet;
use std::ops::Range;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use mainstem_jobs::JobState;
use mainstem_rows::codec::RowWriter;
use mainstem_rows::encode::Cells;
use mainstem_syntax::planner_error::explain;

use super::keyed::KeyedInput;
use super::run::{Runner, size};
use super::{Changes, Failed, Flow, Place, StepError, Touched};
pub use released::ReleasedEvent;
use waiting::ReleasedRows;
pub use waiting::{SourceLogs, WaitingEvents};

/// The leaf that gets the rows of the source.
pub struct Streamed {
    pub leaf: usize,
    pub relation: usize,
    /// Its columns in the relation.
    pub columns: Vec<usize>,
    /// The places of the key among those columns.
    pub key: Vec<usize>,
}

pub struct Lookup {
    source: Streamed,
    /// The other leaves.
    tables: Vec<KeyedInput>,
    runner: Runner,
    waiting: Option<WaitingEvents>,
}

impl Lookup {
    pub fn new(
        source: Streamed,
        tables: Vec<KeyedInput>,
        runner: Runner,
        waiting: Option<WaitingEvents>,
    ) -> Self {
        Self {
            source,
            tables,
            runner,
            waiting,
        }
    }

    pub(crate) fn waits(&self) -> bool {
        self.waiting.is_some()
    }

    /// True if a step has left events to release.
    pub(crate) fn is_unfinished(&self, state: &JobState) -> bool {
        self.waiting
            .as_ref()
            .is_some_and(|it| it.is_unfinished(state))
    }

    pub(super) fn step(&mut self, flow: &mut Flow<'_>) -> Result<Changes, StepError> {
        let own = self.tables.iter().map(|table| table.store(flow));
        let own: Vec<Vec<Touched>> = own.collect::<Result<_, _>>()?;
        let relation = self.source.relation;
        let changes = flow.relations[relation].changes.as_ref();
        let rows = changes
            .map(|it| it.added.project(&self.source.columns))
            .transpose()?;
        let mut parts =
            self.join_released(&own, rows.as_ref().map_or(0, RecordBatch::num_rows), flow)?;
        if let Some(rows) = rows {
            let mut joined = self.join(&rows, flow)?;
            flow.unmatched += joined.unmatched;
            for (row, cause) in joined.failed {
                joined.absent.remove(&row);
                flow.failed.push(Failed {
                    place: Place::Row { relation, row },
                    cause,
                });
            }
            if let Some(waiting) = &self.waiting {
                waiting.add((relation, &rows, &self.source.key), &joined.absent, flow)?;
            }
            parts.extend(joined.parts);
        }
        let mut found = Changes::none(self.runner.schema());
        found.added = concat_batches(self.runner.schema(), &parts)?;
        Ok(found)
    }

    /// Joins the events whose key the table has got. `own` has the changed entries of each table that the stage stores itself.
    fn join_released(
        &mut self,
        own: &[Vec<Touched>],
        new_rows: usize,
        flow: &mut Flow<'_>,
    ) -> Result<Vec<RecordBatch>, StepError> {
        let Some(waiting) = &self.waiting else {
            return Ok(Vec::new());
        };
        waiting.expire(new_rows, flow)?;
        let table = &self.tables[waiting.table];
        if !waiting.is_empty(flow.state) {
            for entry in table.touched(&own[waiting.table], &flow.relations) {
                if entry.before.is_none() {
                    waiting.arrive(table.key_of(&entry.key)?, flow.state);
                }
            }
        }
        let Some(ReleasedRows { rows, places }) = waiting.release(table, flow)? else {
            return Ok(Vec::new());
        };
        let joined = self.join(&rows, flow)?;
        for (row, cause) in joined.failed {
            let place = match places[row] {
                Some(row) => Place::Row {
                    relation: ReleasedEvent::SOURCE,
                    row,
                },
                None => Place::Key(Cells::new(&rows.slice(row, 1))?.json(0)?),
            };
            flow.failed.push(Failed { place, cause });
        }
        Ok(joined.parts)
    }

    fn join(&mut self, rows: &RecordBatch, flow: &Flow<'_>) -> Result<Joined, StepError> {
        let mut run = Run {
            keys: RowWriter::new(self.source.key.iter().map(|at| rows.column(*at)))?,
            rows,
            stage: self,
            state: flow.state,
            found: Joined::default(),
            room: flow.room,
        };
        let parts = run.result(0..rows.num_rows())?;
        Ok(Joined { parts, ..run.found })
    }
}

#[derive(Default)]
struct Joined {
    parts: Vec<RecordBatch>,
    failed: Vec<(usize, String)>,
    /// The number of rows whose key some table lacks.
    unmatched: usize,
    /// The rows whose key the table of [`WaitingEvents::table`] lacks.
    absent: BTreeSet<usize>,
}

struct Run<'a> {
    stage: &'a mut Lookup,
    keys: RowWriter,
    rows: &'a RecordBatch,
    state: &'a JobState,
    found: Joined,
    /// Bytes that the result may still take.
    room: usize,
}

impl Run<'_> {
    /// Runs the plan over some rows. One bad row fails a whole run, so a failed run is halved until the bad row is alone.
    fn result(&mut self, range: Range<usize>) -> Result<Vec<RecordBatch>, StepError> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let keys: BTreeSet<Vec<u8>> = range.clone().map(|row| self.key(row)).collect();
        let (mut inputs, mut missing) = (Vec::new(), BTreeSet::new());
        let (awaited, mut absent) = (
            self.stage.waiting.as_ref().map(|it| it.table),
            BTreeSet::new(),
        );
        for (at, table) in self.stage.tables.iter_mut().enumerate() {
            for key in &keys {
                if !table.read(key, self.state)? {
                    missing.insert(key);
                    absent.extend((awaited == Some(at)).then_some(key));
                }
            }
            inputs.push(table.finish()?);
        }
        if range.len() == self.rows.num_rows() && !missing.is_empty() {
            for row in range.clone() {
                let key = self.key(row);
                self.found.unmatched += usize::from(missing.contains(&key));
                self.found
                    .absent
                    .extend(absent.contains(&key).then_some(row));
            }
        }
        let rows = self.rows.slice(range.start, range.len());
        inputs.insert(self.stage.source.leaf, rows);
        match self.stage.runner.run(inputs) {
            Ok(found) => {
                let room = self.room.checked_sub(size(&found));
                self.room = room.ok_or(StepError::TooLarge { room: self.room })?;
                Ok(vec![found])
            }
            Err(error) if range.len() == 1 => {
                self.found
                    .failed
                    .push((range.start, explain(&error, &[]).message));
                Ok(Vec::new())
            }
            Err(_) => {
                let middle = range.start + range.len() / 2;
                let mut found = self.result(range.start..middle)?;
                found.extend(self.result(middle..range.end)?);
                Ok(found)
            }
        }
    }

    fn key(&self, row: usize) -> Vec<u8> {
        let mut key = Vec::new();
        self.keys.write(row, &mut key);
        key
    }
}
