//! The computation of a view: records in, records out.

mod lost_columns;
mod newest;
mod origins;
mod read;
mod tap;
mod truncate;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::arrow::error::ArrowError;
use mainstem_client::RecordList;
use mainstem_dialect::meaning::{Edition, digits};
use mainstem_jobs::{
    Body, Clock, IdlePartitions, Job, JobError, JobState, LogTopic, Output, Relay, SamePartitions,
    Timing,
};
use mainstem_protocol::Str;
use mainstem_registry::{Registry, RegistryError};
use mainstem_rows::codec;
use mainstem_rows::schema::{Column, Format, TopicSchema};
use mainstem_syntax::casts::Casts;
use mainstem_syntax::error::SqlError;

use crate::calls::SharedCallResults;
use crate::decode::{RowDecoder, SchemaWidening};
use crate::limits::IDLE_TIME;
use crate::pipeline::{LAYOUT, StagePipeline, backfill};
use crate::planned::{ColumnLineage, Explained, ViewPlan};
use crate::registry::{AvroIds, job_error};
use crate::stage::{SourceLogs, Stage, StepError, StepInput};
use origins::Origins;
pub use tap::{Tap, Tapped};

/// Why a view can't go on.
#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    #[error(transparent)]
    Step(#[from] StepError),
    #[error("{0}")]
    Arrow(#[from] ArrowError),
    /// The query, or the way in which this version runs it, isn't the one that wrote the state.
    #[error(
        "the state was written by another query or version; go back to that version, or drop the view, delete its topic and create it again"
    )]
    OtherLayout,
    #[error(
        "{table} lacks {column:?} now, so the view keeps its last right rows; change its query with CREATE OR REPLACE. For SELECT *, or once the column is back, REBUILD it"
    )]
    LostColumn { table: String, column: String },
    /// The result of a step doesn't fit into its output.
    #[error("its result has more than {} MB", room >> 20)]
    TooLarge { room: usize },
}

/// A topic that a view reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViewInput {
    pub topic: String,
    /// Tables must be read to their ends before the first record of a source is processed.
    pub is_table: bool,
}

/// A view as the body of a job.
pub struct ViewBody {
    pub pipeline: StagePipeline,
    decoders: Vec<(Str, RowDecoder)>,
    topic: Str,
    /// The topic whose subjects get the schemas of the result.
    pub subjects: String,
    /// If set, it gets the result, and no topic does.
    tap: Option<Tap>,
    /// The columns of the result.
    columns: SchemaRef,
    key: Vec<usize>,
    /// True if its result is a table that nobody else writes.
    owns_rows: bool,
    /// See [`ViewPlan::missing_key`].
    pub missing_key: Option<SqlError>,
    /// The source whose partitions the result keeps.
    follows: Option<usize>,
    relays: Vec<Relay>,
    fillers: Vec<Relay>,
    /// See [`ViewPlan::edition`].
    pub edition: Edition,
    /// See [`ViewPlan::doubt`].
    pub lasting_doubt: Option<String>,
    casts: Casts,
    pub answers: SharedCallResults,
    explained: Vec<Explained>,
    pub lineage: Vec<ColumnLineage>,
    /// True if ordinary values can give another result than with `Edition::DataFusion`.
    pub is_corrected: bool,
    /// For each source, the index of the record that each row comes from.
    origins: Vec<Vec<usize>>,
    /// Empty unless a join lets events wait.
    logs: SourceLogs,
    /// True if this run began without a state, so its decoders have seen every record.
    is_from_start: bool,
    /// When its definition was stored. `None` if it has none.
    pub created_ms: Option<i64>,
    /// The warning, if this run has rounded nearly all digits of a value away.
    lost_digits: Option<&'static str>,
    /// `None` if the view runs without a cluster.
    registry: Option<Registry>,
    /// The format of the result: JSON or Avro.
    format: Format,
    /// Set before the first step, if the result is Avro.
    avro: Option<AvroIds>,
    /// Those of every record that it writes.
    pub headers: mainstem_client::HeaderSlices<'static>,
    /// In microseconds.
    pub lateness: i64,
    /// In microseconds. `None`: forever.
    pub dedupe_within: Option<i64>,
    /// See [`Timing::idle`].
    pub idle: Option<Duration>,
    /// True if the user has chosen `idle`, and so accepts that the events of an idle partition are late.
    pub has_idle_timeout: bool,
}

impl ViewBody {
    /// A view that writes to `topic`, or to `tap` if there is one. Also returns the schema of its result. It's a SOURCE if rows are only added.
    pub fn new(
        plan: ViewPlan,
        topics: &BTreeMap<String, TopicSchema>,
        topic: &str,
        tap: Option<Tap>,
    ) -> (Self, TopicSchema) {
        let ViewPlan {
            pipeline,
            columns,
            numerics,
            primary_key,
            missing_key,
            is_source,
            explained,
            watermark,
            closed,
            follows,
            lineage,
            is_corrected,
            edition,
            doubt,
            casts,
            answers,
        } = plan;
        let schema = TopicSchema {
            topic: topic.to_owned(),
            watermark,
            closed,
            follows: follows.map(|source| pipeline.sources[source].schema.topic.clone()),
            numerics,
            has_corrections: pipeline.corrects(),
            has_hidden_key: missing_key.is_some(),
            primary_key: if is_source {
                Vec::new()
            } else {
                primary_key.clone()
            },
            ..TopicSchema::of_json(columns)
        };
        let sources = pipeline.sources.iter();
        let decoders = sources.map(|it| (Str::from(&it.schema.topic), it.decoder()));
        let body = Self {
            decoders: decoders.collect(),
            relays: relays(&pipeline, topics),
            origins: vec![Vec::new(); pipeline.sources.len()],
            logs: SourceLogs::new(),
            pipeline,
            topic: Str::from(topic),
            subjects: topic.to_owned(),
            fillers: Vec::new(),
            edition,
            lasting_doubt: doubt,
            casts,
            answers,
            tap,
            columns: arrow(&schema.columns),
            key: primary_key,
            owns_rows: !is_source,
            missing_key,
            follows,
            explained,
            lineage,
            is_corrected,
            is_from_start: false,
            created_ms: None,
            // The optimizer has computed the constants.
            lost_digits: digits::take_warning(),
            registry: None,
            format: Format::Json,
            avro: None,
            headers: &[],
            lateness: 0,
            dedupe_within: None,
            idle: Some(IDLE_TIME),
            has_idle_timeout: false,
        };
        (body, schema)
    }

    /// The columns of the record key.
    pub fn key(&self) -> &[usize] {
        &self.key
    }

    pub fn has_lookup(&self) -> bool {
        self.pipeline.has_lookup()
    }

    /// True if its rows depend only on its inputs' rows, so that its query gives the same ones.
    pub fn is_timeless(&self) -> bool {
        let depends = |stage: &Stage| {
            stage.uses_time() || matches!(stage, Stage::Lookup(_) | Stage::Dedupe(_))
        };
        !self.pipeline.ticks() && !self.pipeline.stages.iter().any(depends)
    }

    /// Sets the columns that become the record key, in place of those that identify a row. The key then decides the partition.
    pub fn set_key(&mut self, columns: Vec<usize>) {
        (self.key, self.follows, self.owns_rows) = (columns, None, false);
    }

    /// Lets it wait for the jobs that compute its inputs. `upstream` has them for each topic, those first that write what others read.
    pub fn wait_for(&mut self, upstream: &BTreeMap<String, Vec<Relay>>) {
        let of = |topics: &mut dyn Iterator<Item = &TopicSchema>| {
            let mut all = Vec::new();
            for relay in topics.filter_map(|it| upstream.get(&it.topic)).flatten() {
                if !all.contains(relay) {
                    all.push(relay.clone());
                }
            }
            all
        };
        let schemas = self.pipeline.sources.iter().map(|it| &it.schema);
        self.fillers = of(&mut schemas.filter(|it| it.is_table()));
        self.relays = of(&mut self.pipeline.timed());
    }

    /// Says which inputs have columns that nobody has declared. With `outgrowth`, a step fails at a record that needs wider ones.
    pub fn set_guessed(&mut self, names: &BTreeSet<String>, outgrowth: Option<&SchemaWidening>) {
        for ((_, decoder), source) in self.decoders.iter_mut().zip(&self.pipeline.sources) {
            decoder.is_guessed = names.contains(&source.name);
            decoder.outgrowth = outgrowth.filter(|_| decoder.is_guessed).cloned();
        }
    }

    /// See [`RowDecoder::has_raw_keys`].
    pub fn set_raw_keys(&mut self, has_raw_keys: bool) {
        for (_, decoder) in &mut self.decoders {
            decoder.has_raw_keys = has_raw_keys;
        }
    }

    /// Lets the view read topics with schemas, and write its result in `format`.
    pub fn with_registry(self, registry: Registry, format: Format) -> Self {
        Self {
            registry: Some(registry),
            format,
            ..self
        }
    }

    /// Registers the schemas of the result, and loads those of the records.
    pub async fn resolve_schemas(&mut self, records: &RecordList) -> Result<(), RegistryError> {
        let Some(registry) = &self.registry else {
            return Ok(());
        };
        if self.format == Format::AVRO && self.avro.is_none() {
            let ids = AvroIds::register(registry, &self.subjects, &self.columns, &self.key);
            self.avro = Some(ids.await?);
        }
        for (_, decoder) in &mut self.decoders {
            decoder.prepare_any(registry, records).await?;
        }
        Ok(())
    }

    /// See [`StagePipeline::check_bounds`].
    pub fn check_bounds(&self) -> Result<(), SqlError> {
        self.pipeline.check_bounds()
    }

    /// The names of the sources, tables and views that the view reads.
    pub fn reads(&self) -> Vec<String> {
        let sources = self.pipeline.sources.iter();
        sources.map(|source| source.name.clone()).collect()
    }

    /// The topics that the view reads.
    pub fn inputs(&self) -> Vec<ViewInput> {
        let mut inputs: Vec<ViewInput> = Vec::new();
        for source in &self.pipeline.sources {
            let is_table = source.schema.is_table();
            match inputs
                .iter_mut()
                .find(|input| input.topic == source.schema.topic)
            {
                Some(input) => input.is_table &= is_table,
                None => inputs.push(ViewInput {
                    topic: source.schema.topic.clone(),
                    is_table,
                }),
            }
        }
        inputs
    }

    pub fn job(&self, name: &str, dead_letters: &str) -> Job {
        let inputs = self.inputs();
        let (tables, streams): (Vec<_>, Vec<_>) =
            inputs.into_iter().partition(|input| input.is_table);
        let names =
            |inputs: Vec<ViewInput>| inputs.iter().map(|input| Str::from(&input.topic)).collect();
        Job {
            name: Str::from(name),
            tables: names(tables),
            streams: names(streams),
            dead_letters: Str::from(dead_letters),
        }
    }

    /// The topics and stages of the view, in the order in which rows pass them.
    pub fn explain(&self) -> &[Explained] {
        &self.explained
    }

    fn check_layout(&self, state: &mut JobState) -> Result<(), BodyError> {
        // Keys are sorted, and each starts with the version of its format.
        let first = state.scan_before(&[]).next();
        let is_older = first.is_some_and(|(key, _)| !key.starts_with(&[codec::VERSION]));
        let is_newer = state
            .scan_before_from(&[], &[codec::VERSION + 1])
            .next()
            .is_some();
        if is_older || is_newer || (first.is_some() && state.get(&LAYOUT).is_none()) {
            return Err(BodyError::OtherLayout);
        }
        match state.get(&LAYOUT) {
            Some(layout) if !self.pipeline.can_read(&String::from_utf8_lossy(layout)) => {
                return Err(BodyError::OtherLayout);
            }
            Some(_) => {}
            None => {
                let layout = self.pipeline.layout.clone();
                state.put(Bytes::from_static(&LAYOUT), Bytes::from(layout));
            }
        }
        Ok(())
    }
}

/// See [`Timing::relays`].
fn relays(pipeline: &StagePipeline, topics: &BTreeMap<String, TopicSchema>) -> Vec<Relay> {
    let writer = |topic: &str| {
        let mut over = topics.iter().filter(|(_, rows)| rows.topic == topic);
        over.find_map(|(view, rows)| {
            Some(Relay {
                id: Job::new(view, &[]).id(),
                input: Str::from(rows.follows.as_ref()?),
            })
        })
    };
    let timed = pipeline.timed();
    let chains = timed
        .flat_map(|rows| std::iter::successors(writer(&rows.topic), |relay| writer(&relay.input)));
    let mut relays: Vec<Relay> = chains.collect();
    relays.reverse();
    relays
}

fn arrow(columns: &[Column]) -> SchemaRef {
    let fields = columns
        .iter()
        .map(|column| Field::new(&column.name, column.column_type.arrow(), true));
    SchemaRef::new(Schema::new(fields.collect::<Vec<_>>()))
}

impl Body for ViewBody {
    type Error = BodyError;

    fn output(&self) -> Option<Str> {
        self.tap.is_none().then(|| self.topic.clone())
    }

    fn timing(&self) -> Timing {
        let topic = |schema: &TopicSchema| Str::from(&schema.topic);
        let sorted = self.pipeline.timed().filter(|it| it.closed.is_some());
        Timing {
            topics: self.pipeline.timed().map(topic).collect(),
            idle: self.idle,
            idle_partitions: match self.has_idle_timeout {
                true => IdlePartitions::Skipped,
                false => self.pipeline.idle_partitions(),
            },
            sorted: sorted.map(topic).collect(),
            doubts_future: true,
            relays: self.relays.clone(),
            awaits_first_events: !self.pipeline.writes_by_time(),
        }
    }

    fn needs_order(&self) -> bool {
        self.pipeline.needs_order()
    }

    fn awaits_tables(&self) -> bool {
        self.pipeline.awaits_tables
    }

    fn fillers(&self) -> Vec<Relay> {
        self.fillers.clone()
    }

    fn is_unfinished(&self, state: &JobState) -> bool {
        self.pipeline.is_unfinished(state)
    }

    fn withholds_results(&self, state: &JobState) -> bool {
        backfill::is_withheld(state)
    }

    fn follows_wall_clock(&self) -> bool {
        self.pipeline.ticks()
    }

    fn same_partitions(&self) -> Option<SamePartitions> {
        let (input, _) = self.decoders.get(self.follows?)?;
        Some(SamePartitions {
            input: input.clone(),
            output: self.topic.clone(),
        })
    }

    fn keeps_keys_in_place(&self) -> bool {
        self.owns_rows
    }

    async fn prepare(&mut self, records: &RecordList) -> Result<(), JobError> {
        self.resolve_schemas(records).await.map_err(job_error)
    }

    fn step_size(&mut self, records: &RecordList, inputs: &BTreeMap<Str, LogTopic>) -> usize {
        self.note_logs(records, inputs);
        self.count_until_truncate(records, inputs)
    }

    fn step(
        &mut self,
        records: &RecordList,
        clock: &mut Clock,
        state: &mut JobState,
        output: &mut Output,
    ) -> Result<(), BodyError> {
        self.is_from_start |= state.get(&LAYOUT).is_none();
        self.check_layout(state)?;
        // Somebody watches every step of a live query.
        state.has_more_input &= self.tap.is_none();
        let records = match records.only() {
            Some(only) if self.begin_truncate(&only, state) => RecordList::EMPTY,
            _ => records,
        };
        let mut inputs = self.decode(records, state.threads, clock, output)?;
        self.keep_newest(records, &mut inputs, state)?;
        self.check_columns(state)?;
        let clocks = self.advance(records, clock);
        // Readers reject an event time that is long after the timestamp of its record.
        let time = match self.pipeline.uses_wall_clock() {
            true => clocks.now,
            false => clocks.newest.max(clocks.watermark / 1000),
        };
        let input = StepInput {
            records,
            origins: &self.origins,
            logs: &self.logs,
        };
        let stepped = self
            .pipeline
            .step((inputs, input), (clocks, output.room()), state)?;
        let origins = Origins {
            input,
            released: &stepped.released,
        };
        self.lost_digits = digits::take_warning().or(self.lost_digits);
        (output.doubts, output.stored_doubts) = (self.doubts(), self.absent_fields());
        if let (Some(changes), None) = (&stepped.changes, &self.tap) {
            self.write(changes, (origins, time), state.threads, output)?;
        }
        if stepped.is_unfinished {
            output.ask_for_step();
        }
        output.unmatched = stepped.unmatched;
        let warnings = stepped.warnings.into_iter();
        warnings.for_each(|warning| output.warn(warning));
        origins.set_aside(&stepped.late, output);
        origins.reject(&stepped.failed, &self.casts, output);
        if let Some(tap) = &self.tap {
            tap.set(stepped.changes, output);
        }
        // An idle view would otherwise keep a megabyte of its last step.
        self.origins.fill_with(Vec::new);
        Ok(())
    }

    fn is_too_large(error: &BodyError) -> bool {
        match error {
            BodyError::Step(error) => error.is_too_large(),
            error => matches!(error, BodyError::TooLarge { .. }),
        }
    }
}
