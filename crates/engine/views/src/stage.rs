//! The stages that keep the result of a query up to date.
//!
//! A step passes the changed rows of the topics through all stages, in order. A stage is pure: what it stores is in the job's state.

mod aggregate;
mod as_of;
mod changes;
mod clocked;
mod condition;
mod counter;
mod cumulated;
mod dedupe;
mod difference;
mod distinct;
mod expiry;
mod histogram;
mod interval;
mod keyed;
mod lookup;
mod moving;
mod retained;
mod row_keys;
mod rows;
mod run;
mod sessions;
mod sketch;
mod store;
mod sums;
mod threshold;
mod tickets;
mod timers;
mod top;
mod total;
mod windowed;

use datafusion::arrow::array::{BooleanArray, RecordBatch, TimestampMicrosecondArray};
use datafusion::arrow::error::ArrowError;
use datafusion::error::DataFusionError;
use mainstem_client::{BorrowedRecord, RecordList};
use mainstem_jobs::{IdlePartitions, JobState, Threads};
use mainstem_rows::codec::Corrupt;
use mainstem_syntax::statement::Emit;

pub use aggregate::{Aggregate, AggregateCall, Running, Settling, Sliding};
pub use as_of::{AsOf, Versions};
pub(crate) use changes::Changes;
pub use clocked::Clocked;
pub use condition::Condition;
pub use cumulated::Cumulated;
pub use dedupe::{Dedupe, DedupeTime};
pub use distinct::{Distinct, DistinctInput};
pub use expiry::Ttl;
pub use interval::{IntervalJoin, JoinInput, JoinSide, UnmatchedSideRows};
pub(crate) use keyed::spread::unfinished;
pub use keyed::{KeyedInput, KeyedStage, RepresentativeRow};
pub use lookup::{Lookup, ReleasedEvent, SourceLogs, Streamed, WaitingEvents};
pub use moving::{FrameOrder, Moving, MovingInput, Reach};
pub use retained::{RetainedJoin, RetainedSide, UnmatchedRows};
pub use row_keys::RowKeys;
pub use rows::Unkeyed;
pub use run::{Leaf, Runner};
pub use sessions::{SessionContent, SessionWindows};
pub use store::RowStore;
pub(crate) use store::Touched;
pub use threshold::{Comparison, Threshold};
pub use tickets::Tickets;
pub use timers::Timers;
pub use top::{Ranking, Ranks, Ties, Top};
pub use total::TotalFunction;
pub use windowed::{Closing, WindowRows, WindowState, Windowed};

/// Why a step failed. Rows that can't be computed are no reason: the others pass.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    #[error(transparent)]
    Corrupt(#[from] Corrupt),
    #[error("{0}")]
    Arrow(#[from] ArrowError),
    #[error("{0}")]
    Query(#[from] DataFusionError),
    /// The rows with this key can't be computed within the limits of [`crate::limits`].
    #[error("the rows with the key {key} are too many: {cause}")]
    Key { key: String, cause: String },
    /// The changes of a step don't fit into its output.
    #[error("more than {} MB of rows change", room >> 20)]
    TooLarge { room: usize },
}

impl StepError {
    /// True if fewer records may change fewer rows.
    pub fn is_too_large(&self) -> bool {
        matches!(self, Self::Key { .. } | Self::TooLarge { .. })
    }
}

/// What a step knows about time, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Time {
    /// The median of the records' timestamps. A few wrong clocks don't change it.
    pub records: i64,
    /// The newest of them.
    pub newest: i64,
    /// The clock of the job.
    pub now: i64,
    /// The query's watermark before and after this step, in microseconds. It starts at [`mainstem_jobs::Clock::START`].
    pub(crate) watermark_before: i64,
    pub watermark: i64,
    /// See [`mainstem_jobs::Clock::early`].
    pub early: i64,
    /// How long windows stay open after their end, in microseconds.
    pub lateness: i64,
    /// How long `DISTINCT ON` stores a key, in microseconds. `None`: forever.
    pub dedupe_within: Option<i64>,
}

/// A row that can't be computed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failed {
    pub place: Place,
    pub cause: String,
}

impl Failed {
    /// About the size of its dead letter.
    fn bytes(&self) -> usize {
        match &self.place {
            Place::Key(key) => key.len() + self.cause.len(),
            Place::Row { .. } => self.cause.len(),
        }
    }
}

/// What a failed row was computed from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// The rows with this key, a JSON object.
    Key(String),
    /// An added row: its relation and its index there.
    Row { relation: usize, row: usize },
}

/// The rows of a topic in one step.
pub struct Decoded {
    pub rows: RecordBatch,
    pub deleted: BooleanArray,
    /// See [`Relation::watermarks`].
    pub(crate) watermarks: Vec<i64>,
}

/// What changed in a relation: in the rows of a topic, or in the result of a stage.
#[derive(Default)]
pub struct Relation {
    /// `None` if nothing changed, or if nobody needs the rows.
    pub changes: Option<Changes>,
    /// The changed keys of a TABLE, in order.
    pub(crate) touched: Vec<Touched>,
    /// For each added row of a SOURCE, the watermark that decides whether it is late. Empty without event time.
    pub watermarks: Vec<i64>,
}

/// What the rows of a step come from.
#[derive(Clone, Copy)]
pub struct StepInput<'a> {
    pub(crate) records: &'a RecordList,
    /// For each topic, the index of the record of each row.
    pub(crate) origins: &'a [Vec<usize>],
    pub(crate) logs: &'a SourceLogs,
}

/// A step on its way through the stages.
pub struct Flow<'a> {
    pub state: &'a mut JobState,
    pub(crate) input: StepInput<'a>,
    pub(crate) released: Vec<ReleasedEvent>,
    /// Those that may run plans.
    pub(crate) threads: Threads,
    /// The topics, then the results of the stages so far.
    pub relations: Vec<Relation>,
    /// For each topic, the event times of its rows, if it has a watermark.
    pub event_times: Vec<Option<TimestampMicrosecondArray>>,
    pub failed: Vec<Failed>,
    /// Rows of sources that came too late.
    pub late: Vec<Place>,
    /// Rows for which a lookup join has found no row at their arrival.
    pub unmatched: usize,
    /// Problems that don't stop the view.
    pub warnings: Vec<String>,
    pub time: Time,
    /// Bytes of rows that each stage may change.
    pub room: usize,
    /// A stage has more to close than fits into this step.
    pub(crate) is_unfinished: bool,
    /// Whether a join may leave a part of its change to later steps. No other stage may have work in those.
    pub(crate) may_spread: bool,
}

impl Flow<'_> {
    /// Adds the rows of a topic, in the order of their records. A TABLE has a store.
    pub fn read(
        &mut self,
        store: Option<&RowStore>,
        Decoded {
            rows,
            deleted,
            watermarks,
        }: Decoded,
        needs_rows: bool,
    ) -> Result<(), StepError> {
        if let Some(store) = store {
            let touched = store.upsert(self.state, &rows, &deleted)?;
            return self.read_table(store, (touched, watermarks), needs_rows);
        }
        self.relations.push(Relation {
            changes: (rows.num_rows() > 0).then(|| Changes {
                removed: RecordBatch::new_empty(rows.schema()),
                added: rows,
            }),
            touched: Vec::new(),
            watermarks,
        });
        Ok(())
    }

    /// The same for the entries of a TABLE that have changed in its store.
    pub(crate) fn read_table(
        &mut self,
        store: &RowStore,
        (touched, watermarks): (Vec<Touched>, Vec<i64>),
        needs_rows: bool,
    ) -> Result<(), StepError> {
        let changes = needs_rows && !touched.is_empty();
        self.relations.push(Relation {
            changes: changes.then(|| store.changes(&touched)).transpose()?,
            touched,
            watermarks,
        });
        Ok(())
    }

    /// The record of a row. `None` for the rows of a stage.
    pub(crate) fn record(&self, source: usize, row: usize) -> Option<BorrowedRecord<'_>> {
        match source {
            ReleasedEvent::SOURCE => Some(self.released.get(row)?.record.borrowed()),
            _ => self
                .input
                .records
                .get(*self.input.origins.get(source)?.get(row)?),
        }
    }

    /// Fails if a stage changes more bytes than it may.
    pub(crate) fn check_room(&self, bytes: usize) -> Result<(), StepError> {
        let room = self.room;
        match bytes > room {
            true => Err(StepError::TooLarge { room }),
            false => Ok(()),
        }
    }

    /// Leaves what is due at `time` or later to the next step. Later stages must not close it either, because some of its rows are still to come.
    pub(crate) fn hold_back(&mut self, time: i64) {
        self.time.watermark = self.time.watermark.min(time.saturating_sub(1));
        self.time.early = self.time.early.min(time.saturating_sub(1));
        self.is_unfinished = true;
    }

    /// Adds the result of a stage.
    pub fn finish(&mut self, changes: Changes) {
        self.relations.push(Relation {
            changes: (!changes.is_empty()).then_some(changes),
            ..Relation::default()
        });
    }
}

/// One part of a query.
pub enum Stage {
    Rows(Unkeyed),
    Keyed(KeyedStage),
    Lookup(Lookup),
    Moving(Box<Moving>),
    Windowed(Windowed),
    Sessions(Box<SessionWindows>),
    Cumulated(Box<Cumulated>),
    AsOf(Box<AsOf>),
    Aggregate(Aggregate),
    Dedupe(Dedupe),
    Distinct(Distinct),
    Running(Running),
    Settling(Settling),
    Retained(Box<RetainedJoin>),
    Threshold(Threshold),
    Top(Top),
    RowKeys(RowKeys),
    IntervalJoin(Box<IntervalJoin>),
    Clocked(Clocked),
}

impl Stage {
    /// True if the stage needs watermarks.
    pub(crate) fn uses_time(&self) -> bool {
        match self {
            Self::IntervalJoin(_)
            | Self::Retained(_)
            | Self::Running(_)
            | Self::Settling(_)
            | Self::Moving(_)
            | Self::Windowed(_)
            | Self::Sessions(_)
            | Self::Cumulated(_)
            | Self::AsOf(_) => true,
            Self::Rows(_)
            | Self::Threshold(_)
            | Self::Top(_)
            | Self::Clocked(_)
            | Self::Keyed(_)
            | Self::Lookup(_)
            | Self::Aggregate(_) => false,
            Self::Dedupe(stage) => stage.time.is_some(),
            Self::RowKeys(stage) => stage.expiry.is_some(),
            Self::Distinct(stage) => stage.input.ticket.is_some(),
        }
    }

    /// What the stage needs so that every event of an idle partition counts.
    pub fn idle_partitions(&self) -> IdlePartitions {
        match self {
            Self::Windowed(stage) if stage.closing.emit == Emit::Changes => IdlePartitions::Kept,
            Self::IntervalJoin(join) if !join.writes_unmatched() => IdlePartitions::Kept,
            Self::Dedupe(_) if self.uses_time() => IdlePartitions::Kept,
            // A quiet partition must not extend `state.ttl`.
            Self::Retained(_) | Self::Distinct(_) | Self::Settling(_) | Self::RowKeys(_) => {
                IdlePartitions::Skipped
            }
            stage if stage.uses_time() => IdlePartitions::Awaited,
            _ => IdlePartitions::Skipped,
        }
    }

    /// Returns what changed in the result of this stage.
    pub fn step(&mut self, flow: &mut Flow<'_>) -> Result<Changes, StepError> {
        match self {
            Self::Rows(stage) => stage.step(flow),
            Self::Keyed(stage) => stage.step(flow),
            Self::Lookup(stage) => stage.step(flow),
            Self::Moving(stage) => stage.step(flow),
            Self::Windowed(stage) => stage.step(flow),
            Self::Sessions(stage) => stage.step(flow),
            Self::Cumulated(stage) => stage.step(flow),
            Self::AsOf(stage) => stage.step(flow),
            Self::Aggregate(stage) => stage.step(flow),
            Self::Dedupe(stage) => stage.step(flow),
            Self::Distinct(stage) => stage.step(flow),
            Self::Settling(stage) => stage.step(flow),
            Self::Running(stage) => stage.step(flow),
            Self::Retained(stage) => stage.step(flow),
            Self::Threshold(stage) => stage.step(flow),
            Self::Top(stage) => stage.step(flow),
            Self::RowKeys(stage) => stage.step(flow),
            Self::IntervalJoin(stage) => stage.step(flow),
            Self::Clocked(stage) => stage.step(flow),
        }
    }
}
