//! The stages of a view, and how a step passes through them.

pub(crate) mod backfill;
mod processing;
pub(crate) mod truncation;

use datafusion::arrow::array::AsArray;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::logical_expr::LogicalPlan;
use mainstem_dialect::window::{ProcessingTime, versions};
use mainstem_jobs::{IdlePartitions, JobState};
use mainstem_rows::codec::{self, Corrupt};
use mainstem_rows::encode::Cells;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;

use crate::decode::RowDecoder;
use crate::stage::{
    Aggregate, AggregateCall, Changes, Decoded, Failed, Flow, Place, Relation, ReleasedEvent,
    RowStore, Stage, StepError, StepInput, Tickets, Time, TotalFunction, unfinished,
};

/// The key of the state's entry that has the layout of all others.
pub(crate) const LAYOUT: [u8; 3] = [codec::VERSION, 0xFF, 0xFF];
/// The start of the keys that say which columns of a captured table the view has read.
pub(crate) const SEEN_COLUMNS: [u8; 3] = [codec::VERSION, 0xFF, 0xFE];

/// A topic that the query reads.
pub struct QueryInput {
    /// The name of the source, table or view.
    pub name: String,
    pub schema: TopicSchema,
    /// The decoded columns that the query uses.
    pub columns: Vec<usize>,
    /// The rows, if it's a TABLE.
    pub store: Option<RowStore>,
    /// True if a stage reads the changed rows.
    pub needs_rows: bool,
    /// True if its event times move the watermark.
    pub is_timed: bool,
    /// Its columns with the ticket, if its rows get one.
    pub ticketed: Option<SchemaRef>,
}

impl QueryInput {
    pub fn decoder(&self) -> RowDecoder {
        let declared = self.schema.columns.len();
        let decoder = match self.columns.iter().all(|at| *at < declared) {
            true => RowDecoder::declared(self.schema.clone()),
            false => RowDecoder::new(self.schema.clone()),
        };
        decoder.reading(&self.columns)
    }
}

/// What a step has computed.
pub struct Stepped {
    /// The changes of the result.
    pub changes: Option<Changes>,
    /// Rows that can't be computed.
    pub failed: Vec<Failed>,
    pub late: Vec<Place>,
    pub unmatched: usize,
    /// The records of earlier steps that tickets and places can lead to.
    pub(crate) released: Vec<ReleasedEvent>,
    /// More has closed than fits into this step.
    pub(crate) is_unfinished: bool,
    pub warnings: Vec<String>,
}

/// All stages of a query.
pub struct StagePipeline {
    pub sources: Vec<QueryInput>,
    pub stages: Vec<Stage>,
    /// The plan of each stage that runs one. `EXPLAIN` leaves out too much to compare two of them.
    pub plans: Vec<Option<LogicalPlan>>,
    pub processing: Option<ProcessingTime>,
    /// See [`mainstem_jobs::Body::awaits_tables`].
    pub awaits_tables: bool,
    /// The relation that has the result, and its columns there.
    pub result: (usize, Vec<usize>),
    /// For each relation, the columns that identify a row.
    pub identities: Vec<Vec<usize>>,
    /// Says how the state is laid out. Another layout can't read it. The state has a copy, so `crates/products/sql/testdata/layouts.txt` pins this text.
    pub layout: String,
}

impl StagePipeline {
    /// True if rows use a table as it is when they are processed.
    pub fn has_lookup(&self) -> bool {
        self.stages
            .iter()
            .any(|stage| matches!(stage, Stage::Lookup(_)))
    }

    /// True if events can wait for the rows of a table.
    pub(crate) fn has_waiting_join(&self) -> bool {
        self.stages
            .iter()
            .any(|stage| matches!(stage, Stage::Lookup(it) if it.waits()))
    }

    /// True if the order of a source's records decides its rows, or which of them are late for a later view.
    pub(crate) fn needs_order(&self) -> bool {
        let picks = |call: &AggregateCall| matches!(call.function, TotalFunction::Pick { .. });
        let depends = |stage: &Stage| match stage {
            Stage::Aggregate(it) => it.calls.iter().any(picks),
            Stage::Dedupe(_) => true,
            _ => stage.uses_time(),
        };
        let has_times = self.sources.iter().any(|it| it.schema.watermark.is_some());
        let aggregates = self
            .stages
            .iter()
            .any(|it| matches!(it, Stage::Aggregate(_)));
        self.stages.iter().any(depends) || (has_times && !aggregates)
    }

    /// True if a step has left work that must be done before the next record.
    pub(crate) fn is_unfinished(&self, state: &JobState) -> bool {
        let releases =
            |stage: &Stage| matches!(stage, Stage::Lookup(it) if it.is_unfinished(state));
        unfinished(state).is_some()
            || truncation::is_pending(state)
            || self.stages.iter().any(releases)
    }

    /// True if each row of a source is computed once, when it arrives, and a repeated step gives the same arguments.
    pub fn computes_once(&self) -> bool {
        let is_plain = |stage: &Stage| matches!(stage, Stage::Rows(_) | Stage::Lookup(_));
        self.processing.is_none() && self.stages.iter().all(is_plain)
    }

    /// Fails if the state can grow without a bound. Only a new view is checked, so a stored one keeps running.
    pub fn check_bounds(&self) -> Result<(), SqlError> {
        if !self
            .stages
            .iter()
            .any(|stage| matches!(stage, Stage::Sessions(it) if it.is_unbounded()))
        {
            return Ok(());
        }
        Err(SqlError::new("this query stores the events of each session, and a key that never pauses would keep them forever")
            .hint("limit the length of a session: WITH (state.ttl = '1 day'); or group by its keys and bounds, with only count, sum, avg, min and max"))
    }

    /// True if a state with this layout means the same here. The numbers of stages don't count: a stage without a store shifts them.
    pub fn can_read(&self, stored: &str) -> bool {
        stored == self.layout
            || stored
                .lines()
                .map(unnumbered)
                .eq(self.layout.lines().map(unnumbered))
    }

    /// The aggregate from whose groups the whole result is computed, row by row, and the number of its relation.
    pub fn last_aggregate(&self) -> Option<(&Aggregate, usize)> {
        let is_stateful = |stage: &Stage| !matches!(stage, Stage::Rows(_));
        let at = self.stages.iter().rposition(is_stateful)?;
        let result = self.sources.len() + at;
        let follows =
            |stage: &Stage| matches!(stage, Stage::Rows(it) if it.reads_only_from(result));
        match &self.stages[at..] {
            [Stage::Aggregate(stage), rest @ ..] if rest.iter().all(follows) => {
                Some((stage, result))
            }
            _ => None,
        }
    }

    /// The value of an entry of the state that `old` has written, for this pipeline. `None` if it stays. See [`Aggregate::can_follow`].
    pub fn converted(&self, old: &Self, entry: (&[u8], &[u8])) -> Result<Option<Vec<u8>>, Corrupt> {
        match self.last_aggregate().zip(old.last_aggregate()) {
            Some(_) if entry.0 == LAYOUT => {
                let is_readable = old.can_read(&String::from_utf8_lossy(entry.1));
                is_readable.then_some(None).ok_or(Corrupt)
            }
            Some(_) if entry.0.starts_with(&SEEN_COLUMNS) => Ok(None),
            Some(((own, _), (old, _))) => own.converted(old, entry),
            None => Err(Corrupt),
        }
    }

    /// The entries that complete such a state: the layout, and the one that makes it write its rows.
    pub fn first_entries(&self) -> Option<[(Vec<u8>, Vec<u8>); 2]> {
        let (stage, result) = self.last_aggregate()?;
        Some([
            (LAYOUT.to_vec(), self.layout.clone().into_bytes()),
            stage.first_cursor(result),
        ])
    }

    /// The topics whose watermarks the query follows.
    pub(crate) fn timed(&self) -> impl Iterator<Item = &TopicSchema> {
        self.sources
            .iter()
            .filter(|it| it.is_timed && self.uses_time())
            .map(|it| &it.schema)
    }

    /// True if the wall clock closes the windows.
    pub fn uses_wall_clock(&self) -> bool {
        self.processing.as_ref().is_some_and(|it| it.is_watermark)
    }

    /// True if the passing of time alone can change the result.
    pub fn ticks(&self) -> bool {
        self.uses_wall_clock() || self.stages.iter().any(|it| matches!(it, Stage::Clocked(_)))
    }

    /// True if a stage needs watermarks.
    pub fn uses_time(&self) -> bool {
        self.stages.iter().any(Stage::uses_time)
    }

    /// See [`Stage::idle_partitions`].
    pub fn idle_partitions(&self) -> IdlePartitions {
        let needs = self.stages.iter().map(Stage::idle_partitions);
        needs.max().unwrap_or_default()
    }

    /// True if it writes a window at the early watermark, and corrects it afterwards.
    pub fn corrects(&self) -> bool {
        let corrects = |it: &Stage| matches!(it, Stage::Windowed(it) if it.closing.corrects);
        self.stages.iter().any(corrects)
    }

    /// True if the result can depend on when the watermark moves. An inner join uses it only to free its state.
    pub(crate) fn writes_by_time(&self) -> bool {
        self.stages.iter().any(|stage| match stage {
            Stage::IntervalJoin(join) => join.writes_unmatched(),
            Stage::Retained(_) | Stage::Distinct(_) | Stage::Settling(_) | Stage::RowKeys(_) => {
                false
            }
            stage => stage.uses_time(),
        })
    }

    /// Passes the rows of each source through the stages.
    ///
    /// Fails if a stage changes more than `room` bytes of rows.
    pub fn step(
        &mut self,
        (inputs, origin): (Vec<Decoded>, StepInput<'_>),
        (mut time, room): (Time, usize),
        state: &mut JobState,
    ) -> Result<Stepped, StepError> {
        let Some(processing) = self.processing.clone() else {
            return self.run((inputs, origin), (time, room), state);
        };
        let has_rows = inputs.iter().any(|input| input.rows.num_rows() > 0);
        processing::begin_step(&processing, &mut time, state)?;
        let stepped = self.run((inputs, origin), (time, room), state)?;
        processing::end_step(&processing, has_rows, state);
        Ok(stepped)
    }

    fn run(
        &mut self,
        (inputs, origin): (Vec<Decoded>, StepInput<'_>),
        (time, room): (Time, usize),
        state: &mut JobState,
    ) -> Result<Stepped, StepError> {
        let (may_spread, resumed) = (!self.uses_time() && !self.ticks(), unfinished(state));
        let (mut threads, withheld) = (state.threads, self.begin_backfill(state));
        // Rows get their processing time in the order in which they are computed.
        if self.processing.is_some() {
            threads.count = 1;
        }
        let mut flow = Flow {
            threads,
            may_spread,
            input: origin,
            released: Vec::new(),
            state,
            relations: Vec::new(),
            event_times: Vec::new(),
            failed: Vec::new(),
            late: Vec::new(),
            unmatched: 0,
            warnings: Vec::new(),
            // For stages, lateness is only a watermark that comes later.
            time: Time {
                watermark_before: time.watermark_before.saturating_sub(time.lateness),
                watermark: time.watermark.saturating_sub(time.lateness),
                early: time.early.saturating_sub(time.lateness),
                ..time
            },
            room,
            is_unfinished: false,
        };
        for (source, mut input) in self.sources.iter().zip(inputs) {
            let times = source
                .schema
                .watermark
                .and_then(|watermark| input.rows.columns().get(watermark.column));
            flow.event_times
                .push(times.and_then(AsArray::as_primitive_opt).cloned());
            // No input of a join may change while it has an unfinished key.
            if let Some(store) = source.store.as_ref().filter(|_| resumed.is_none())
                && let Some(removed) = truncation::advance(store, flow.state)
            {
                flow.read_table(store, (removed, Vec::new()), source.needs_rows)?;
                continue;
            }
            if source.schema.is_table() && source.store.is_none() {
                input.rows = versions::of(&source.schema, &input.rows, &input.deleted)?;
            }
            input.rows = input.rows.project(&source.columns)?;
            if let Some(schema) = &source.ticketed {
                input.rows = Tickets::issue(flow.relations.len(), &input.rows, schema.clone())?;
            }
            flow.read(source.store.as_ref(), input, source.needs_rows)?;
        }
        for stage in &mut self.stages {
            if Some(flow.relations.len()) < resumed {
                flow.relations.push(Relation::default());
                continue;
            }
            let changes = match stage {
                Stage::Aggregate(last) if withheld == Some(flow.relations.len()) => {
                    last.withhold(&mut flow)?
                }
                _ => stage.step(&mut flow)?,
            };
            flow.check_room(changes.bytes())?;
            flow.finish(changes);
        }
        if withheld.is_some() && !flow.is_unfinished {
            self.end_backfill(flow.state);
        }
        self.stepped(flow)
    }

    fn stepped(&self, mut flow: Flow<'_>) -> Result<Stepped, StepError> {
        let failed = std::mem::take(&mut flow.failed).into_iter();
        let failed = failed.map(|failed| self.placed(failed, &flow));
        let failed = failed.collect::<Result<_, _>>()?;
        let (relation, columns) = &self.result;
        let result = flow
            .relations
            .get(*relation)
            .and_then(|relation| relation.changes.as_ref());
        Ok(Stepped {
            changes: result.map(|changes| changes.project(columns)).transpose()?,
            failed,
            late: flow.late,
            unmatched: flow.unmatched,
            released: flow.released,
            is_unfinished: flow.is_unfinished || self.is_unfinished(flow.state),
            warnings: flow.warnings,
        })
    }

    /// Only rows of a SOURCE can be reported as records. Others are reported by their key.
    fn placed(&self, failed: Failed, flow: &Flow<'_>) -> Result<Failed, StepError> {
        let Place::Row { relation, row } = failed.place else {
            return Ok(failed);
        };
        let source = self.sources.get(relation);
        if relation == ReleasedEvent::SOURCE || source.is_some_and(|source| source.store.is_none())
        {
            return Ok(failed);
        }
        let Some(changes) = &flow.relations[relation].changes else {
            return Ok(failed);
        };
        let key = changes
            .added
            .slice(row, 1)
            .project(&self.identities[relation])?;
        let place = Place::Key(Cells::new(&key)?.json(0)?);
        Ok(Failed { place, ..failed })
    }
}

/// Turns the line `3 stage 2: k Int64` into `3` and `: k Int64`.
fn unnumbered(line: &str) -> (&str, &str) {
    match line.split_once(" stage ") {
        Some((store, rest)) if store.parse::<u16>().is_ok() => (
            store,
            rest.trim_start_matches(|it: char| it.is_ascii_digit()),
        ),
        _ => (line, ""),
    }
}
