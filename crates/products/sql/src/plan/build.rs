//! Turns fragments into stages that run.

use std::collections::BTreeMap;

use datafusion::arrow::array::AsArray;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::prelude::SessionContext;
use mainstem_jobs::State;

use super::check::may_fail;
use super::fragment::{Fragment, Input};
use super::time::TICKET;
use super::walk::{Relation, Spec, Walker, failed};
use super::windows::copies;
use crate::decode::Decoder;
use crate::encode::Cells;
use crate::error::SqlError;
use crate::schema::TopicSchema;
use crate::stage::{
    Aggregate, Changes, Comparison, Decoded, Dedupe, Failed, Flow, Keyed, KeyedInput, Lookup,
    Place, RowKeys, Runner, Settling, Stage, StepError, Store, Streamed, Threshold, Tickets, Time,
    Unkeyed,
};
use crate::window::{ProcessingTime, versions};

/// A topic that the query reads.
pub(crate) struct Source {
    /// The name of the source, table or view.
    pub(crate) name: String,
    pub(crate) schema: TopicSchema,
    /// The decoded columns that the query uses.
    pub(crate) columns: Vec<usize>,
    /// The rows, if it's a TABLE.
    store: Option<Store>,
    /// True if a stage reads the changed rows.
    needs_rows: bool,
    /// True if its event times move the watermark.
    pub(crate) is_timed: bool,
    /// Its columns with the ticket, if its rows get one.
    ticketed: Option<SchemaRef>,
}

impl Source {
    pub(crate) fn decoder(&self) -> Decoder {
        let declared = self.schema.columns.len();
        match self.columns.iter().all(|at| *at < declared) {
            true => Decoder::declared(self.schema.clone()),
            false => Decoder::new(self.schema.clone()),
        }
    }
}

/// What a step has computed.
pub(crate) struct Stepped {
    /// The changes of the result.
    pub(crate) changes: Option<Changes>,
    /// Rows that can't be computed.
    pub(crate) failed: Vec<Failed>,
    pub(crate) late: Vec<Place>,
    /// More has closed than fits into this step.
    pub(crate) is_unfinished: bool,
    pub(crate) warnings: Vec<String>,
}

/// All stages of a query.
pub(crate) struct Pipeline {
    pub(crate) sources: Vec<Source>,
    stages: Vec<Stage>,
    processing: Option<ProcessingTime>,
    /// The relation that has the result, and its columns there.
    result: (usize, Vec<usize>),
    /// For each relation, the columns that identify a row.
    identities: Vec<Vec<usize>>,
    /// Says how the state is laid out. Another layout can't read it. The state has a copy, so `crates/products/sql/testdata/layouts.txt` pins this text.
    pub(crate) layout: String,
}

impl Pipeline {
    /// True if rows use a table as it is when they are processed.
    pub(crate) fn has_lookup(&self) -> bool {
        self.stages
            .iter()
            .any(|stage| matches!(stage, Stage::Lookup(_)))
    }

    /// True if a state with this layout means the same here. The numbers of stages don't count: a stage without a store shifts them.
    pub(crate) fn can_read(&self, stored: &str) -> bool {
        stored == self.layout
            || stored
                .lines()
                .map(unnumbered)
                .eq(self.layout.lines().map(unnumbered))
    }

    /// The topics whose watermarks the query follows.
    pub(crate) fn timed(&self) -> impl Iterator<Item = &TopicSchema> {
        self.sources
            .iter()
            .filter(|it| it.is_timed && self.uses_time())
            .map(|it| &it.schema)
    }

    /// True if the wall clock closes the windows.
    pub(crate) fn uses_wall_clock(&self) -> bool {
        self.processing.as_ref().is_some_and(|it| it.is_watermark)
    }

    /// True if a stage needs watermarks.
    pub(crate) fn uses_time(&self) -> bool {
        self.stages.iter().any(Stage::uses_time)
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
    pub(crate) fn step(
        &mut self,
        inputs: Vec<Decoded>,
        (mut time, room): (Time, usize),
        state: &mut State,
    ) -> Result<Stepped, StepError> {
        let Some(processing) = self.processing.clone() else {
            return self.run(inputs, (time, room), state);
        };
        let has_rows = inputs.iter().any(|input| input.rows.num_rows() > 0);
        processing.begin_step(&mut time, state)?;
        let stepped = self.run(inputs, (time, room), state)?;
        processing.end_step(has_rows, state);
        Ok(stepped)
    }

    fn run(
        &mut self,
        inputs: Vec<Decoded>,
        (time, room): (Time, usize),
        state: &mut State,
    ) -> Result<Stepped, StepError> {
        let mut flow = Flow {
            state,
            relations: Vec::new(),
            event_times: Vec::new(),
            failed: Vec::new(),
            late: Vec::new(),
            warnings: Vec::new(),
            // For stages, lateness is only a watermark that comes later.
            time: Time {
                watermark_before: time.watermark_before.saturating_sub(time.lateness),
                watermark: time.watermark.saturating_sub(time.lateness),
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
            let changes = stage.step(&mut flow)?;
            flow.check_room(changes.bytes())?;
            flow.finish(changes);
        }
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
            is_unfinished: flow.is_unfinished,
            warnings: flow.warnings,
        })
    }

    /// Only rows of a SOURCE can be reported as records. Others are reported by their key.
    fn placed(&self, failed: Failed, flow: &Flow<'_>) -> Result<Failed, StepError> {
        let Place::Row { relation, row } = failed.place else {
            return Ok(failed);
        };
        let source = self.sources.get(relation);
        if source.is_some_and(|source| source.store.is_none()) {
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

/// Numbers the stores, and remembers by which columns each TABLE is stored.
struct Builder<'a> {
    relations: &'a [Relation],
    /// The key of each TABLE's store, once a stage has chosen it.
    keys: Vec<Option<Vec<usize>>>,
    stores: u16,
    layout: String,
}

pub(super) async fn build(
    context: &SessionContext,
    walker: Walker,
    result: (usize, Vec<usize>),
    topics: &BTreeMap<String, TopicSchema>,
) -> Result<Pipeline, SqlError> {
    let sources = walker.relations.len() - walker.stages.len();
    let mut builder = Builder {
        relations: &walker.relations,
        keys: vec![None; sources],
        stores: 0,
        layout: String::new(),
    };
    // Decides how tables are stored before any stage reads them.
    for stage in &walker.stages {
        if let Spec::Plan(fragment) = stage {
            builder.choose_keys(fragment);
        }
    }
    let stores: Vec<Option<Store>> = (0..sources).map(|at| builder.table(at)).collect();
    let mut stages = Vec::new();
    for result in walker.stages.iter().zip(sources..) {
        stages.push(builder.stage(context, result, &stores).await?);
    }
    let needs_rows = |relation: usize| {
        let is_result = result.0 == relation;
        is_result
            || walker
                .stages
                .iter()
                .any(|stage| builder.needs_rows(stage, relation))
    };
    let needs_rows: Vec<bool> = (0..sources).map(needs_rows).collect();
    let sources = walker.relations.iter().zip(stores).zip(needs_rows);
    let sources = sources.filter_map(|((relation, store), needs_rows)| {
        Some(Source {
            name: relation.name.clone(),
            schema: topics.get(&relation.name)?.clone(),
            columns: relation.topic_columns.clone(),
            is_timed: store.is_none()
                && topics.get(&relation.name)?.watermark.is_some()
                && !walker.uses_wall_clock(),
            ticketed: relation.ticket().map(|_| relation.schema.clone()),
            store,
            needs_rows,
        })
    });
    let identities = walker.relations.iter().map(|relation| {
        let is_visible = |at: &usize| relation.schema.field(*at).name() != TICKET;
        let all = || {
            (0..relation.schema.fields().len())
                .filter(is_visible)
                .collect()
        };
        relation.identity.clone().unwrap_or_else(all)
    });
    Ok(Pipeline {
        sources: sources.collect(),
        identities: identities.collect(),
        processing: walker.processing.clone(),
        result,
        stages,
        layout: builder.layout,
    })
}

/// The columns of the relation that hold the key of a fragment's input.
pub(super) fn key_columns(fragment: &Fragment, at: usize, input: &Input) -> Option<Vec<usize>> {
    let key = fragment.key.as_ref()?;
    Some(key.iter().map(|origin| input.columns[origin[at]]).collect())
}

impl Builder<'_> {
    fn choose_keys(&mut self, fragment: &Fragment) {
        for (at, input) in fragment.inputs.iter().enumerate() {
            let relation = &self.relations[input.relation];
            let (Some(key), Some(chosen), Some(identity)) = (
                key_columns(fragment, at, input),
                self.keys.get_mut(input.relation),
                &relation.identity,
            ) else {
                continue;
            };
            let is_part = key.iter().all(|column| identity.contains(column));
            if chosen.is_none() && is_part && relation.growth.is_bounded {
                let rest = identity.iter().filter(|column| !key.contains(column));
                *chosen = Some(key.iter().chain(rest).copied().collect());
            }
        }
    }

    /// True if the stage reads the changed rows of this relation.
    fn needs_rows(&self, stage: &Spec, relation: usize) -> bool {
        match stage {
            Spec::Plan(fragment) => {
                let mut inputs = fragment.inputs.iter().enumerate();
                inputs.any(|(at, input)| {
                    input.relation == relation && !self.is_shared(fragment, at, input)
                })
            }
            Spec::Top(top) => top.ranking.relation == relation,
            Spec::Threshold(stage) => stage.comparison.value.0 == relation,
            Spec::Moving(stage) => stage.input.relation == relation,
            Spec::Distinct(stage) => stage.relation == relation,
            Spec::Running(stage) => stage.relation == relation,
            Spec::Retained(join) => join.sides.iter().any(|side| side.relation == relation),
            Spec::IntervalJoin(join) => join.inputs.iter().any(|input| input.relation == relation),
            Spec::PerWindow(stage) => stage.closing.relation == relation,
            Spec::Prepared(stage) => stage.reads.contains(&relation),
            Spec::RowKeys { relation: read, .. }
            | Spec::Aggregate { relation: read, .. }
            | Spec::Dedupe { relation: read, .. } => *read == relation,
        }
    }

    /// True if the stage uses the rows that the TABLE's own store has.
    fn is_shared(&self, fragment: &Fragment, at: usize, input: &Input) -> bool {
        let key = key_columns(fragment, at, input);
        let chosen = self.keys.get(input.relation).and_then(Option::as_ref);
        matches!((key, chosen), (Some(key), Some(chosen)) if chosen.starts_with(&key))
    }

    fn store(&mut self, relation: usize, lookup: &[usize], identity: Option<&[usize]>) -> Store {
        let schema = &self.relations[relation].schema;
        let store = Store::new(self.stores, schema.clone(), lookup, identity);
        self.layout += &format!(
            "{} {}: {store}\n",
            self.stores, self.relations[relation].name
        );
        self.stores += 1;
        store
    }

    fn table(&mut self, relation: usize) -> Option<Store> {
        let read = &self.relations[relation];
        let identity = read.identity.clone().filter(|_| read.growth.is_bounded)?;
        let key = self.keys[relation].clone().unwrap_or(identity);
        Some(self.store(relation, &key, Some(&key)))
    }

    /// Reserves two stores whose entries the stage writes itself.
    fn reserve(&mut self, layout: String) -> u16 {
        self.layout += &format!("{} {layout}\n", self.stores);
        self.stores += 2;
        self.stores - 2
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each kind of stage")]
    async fn stage(
        &mut self,
        context: &SessionContext,
        (stage, result): (&Spec, usize),
        tables: &[Option<Store>],
    ) -> Result<Stage, SqlError> {
        let schema = self.relations[result].schema.clone();
        match stage {
            Spec::Plan(fragment) => {
                let state = context.state();
                let planned = state
                    .query_planner()
                    .create_physical_plan(&fragment.plan, &state);
                let leaves = fragment.inputs.iter().map(|input| input.leaf.clone());
                let plan = planned.await.map_err(failed)?;
                let runner = Runner::new(plan, leaves.collect(), context.task_ctx(), schema);
                self.planned(fragment, runner.map_err(failed)?, tables)
            }
            Spec::Top(top) => Ok(top.build(schema, |layout| self.reserve(layout))),
            Spec::RowKeys {
                relation,
                columns,
                expiry,
            } => Ok(Stage::RowKeys(RowKeys {
                expiry: *expiry,
                relation: *relation,
                columns: columns.clone(),
                store: self.reserve(format!("copies of {columns:?}")),
                schema,
            })),
            Spec::Threshold(stage) => Ok(self.threshold(stage.comparison.clone(), schema)),
            Spec::Distinct(input) => Ok(super::distinct::build(input, schema, |layout| {
                self.reserve(layout)
            })),
            Spec::Running(stage) => {
                Ok(stage.build(self.relations, schema, |layout| self.reserve(layout)))
            }
            Spec::Retained(join) => join.build(context, self.relations, schema, |layout| {
                self.reserve(layout)
            }),
            Spec::Moving(stage) => {
                let stores = stage.layouts().map(|layout| self.reserve(layout));
                stage.build(context, schema, stores).map_err(failed)
            }
            Spec::IntervalJoin(join) => {
                let join = join.build(context, schema, |layout| self.reserve(layout))?;
                Ok(Stage::IntervalJoin(Box::new(join)))
            }
            Spec::Prepared(stage) => Ok(stage.build(schema, |layout| self.reserve(layout))),
            Spec::PerWindow(stage) => {
                let store = self.reserve(stage.layout());
                stage
                    .build(context, self.relations, schema, store)
                    .await
                    .map(Stage::Windowed)
            }
            Spec::Aggregate {
                relation,
                groups,
                calls,
                settling,
            } => {
                let totals = Aggregate {
                    relation: *relation,
                    groups: groups.clone(),
                    calls: calls.clone(),
                    is_append_only: self.relations[*relation].growth.is_append_only,
                    store: self.reserve(format!("{groups:?} -> {calls:?}")),
                    schema,
                };
                Ok(self.aggregate(totals, *settling))
            }
            Spec::Dedupe {
                relation,
                columns,
                key,
                time,
            } => Ok(Stage::Dedupe(Dedupe {
                time: *time,
                relation: *relation,
                columns: columns.clone(),
                key: *key,
                store: self.reserve(match time {
                    Some(_) => format!("first of {key} {columns:?} by event time"),
                    None => format!("first of {key} {columns:?}"),
                }),
                schema,
            })),
        }
    }

    fn threshold(&mut self, comparison: Comparison, schema: SchemaRef) -> Stage {
        let identity = self.relations[comparison.rows].identity.clone();
        Stage::Threshold(Threshold {
            rows: self.store(comparison.rows, &[comparison.compared], identity.as_deref()),
            value: self.reserve("threshold".to_owned()),
            comparison,
            schema,
        })
    }

    fn aggregate(&mut self, totals: Aggregate, settling: Option<(usize, i64)>) -> Stage {
        let Some((ticket, trail)) = settling else {
            return Stage::Aggregate(totals);
        };
        let store = self.reserve("settled values".to_owned());
        Stage::Settling(Settling {
            totals,
            ticket,
            trail,
            store,
        })
    }

    fn planned(
        &mut self,
        fragment: &Fragment,
        runner: Runner,
        tables: &[Option<Store>],
    ) -> Result<Stage, SqlError> {
        if fragment.key.is_none() {
            let inputs = fragment.inputs.iter();
            let inputs = inputs.map(|input| (input.relation, input.columns.clone()));
            return Ok(Stage::Rows(Unkeyed::new(
                inputs.collect(),
                runner,
                copies(&fragment.plan),
            )));
        }
        let mut stored = Vec::new();
        let mut streamed = None;
        for (leaf, input) in fragment.inputs.iter().enumerate() {
            let key = key_columns(fragment, leaf, input).unwrap_or_default();
            if !self.relations[input.relation].growth.is_bounded {
                streamed = Some(Streamed {
                    leaf,
                    relation: input.relation,
                    columns: input.columns.clone(),
                    key,
                });
                continue;
            }
            stored.push(self.input((fragment, leaf, input), &key, tables)?);
        }
        match streamed {
            Some(source) => Ok(Stage::Lookup(Lookup::new(source, stored, runner))),
            None => {
                let keyed = Keyed::new(stored, runner, fragment.is_tie_sensitive);
                Ok(Stage::Keyed(keyed.map_err(|error| failed(error.into()))?))
            }
        }
    }

    fn input(
        &mut self,
        (fragment, leaf, input): (&Fragment, usize, &Input),
        key: &[usize],
        tables: &[Option<Store>],
    ) -> Result<KeyedInput, SqlError> {
        // If one row of a key can't be computed, neither are the others, so the plan must always see all of them.
        let is_linear = input.is_linear && !may_fail(&fragment.plan);
        let shared = tables.get(input.relation).and_then(Option::as_ref);
        let shared = shared.filter(|_| self.is_shared(fragment, leaf, input));
        let made = match shared {
            Some(store) => KeyedInput::new(input.relation, store, key, &input.columns, is_linear),
            None => {
                let identity = self.relations[input.relation].identity.clone();
                let store = self.store(input.relation, key, identity.as_deref());
                KeyedInput::new(input.relation, &store, key, &input.columns, is_linear)
                    .map(|input| input.owning(store))
            }
        };
        made.map_err(|error| failed(error.into()))
    }
}
