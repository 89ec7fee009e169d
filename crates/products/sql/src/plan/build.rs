//! Turns fragments into stages that run.

use std::collections::BTreeMap;

use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::NullEquality;
use datafusion::prelude::SessionContext;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;
use mainstem_views::pipeline::{QueryInput, StagePipeline};
use mainstem_views::stage::{
    Aggregate, Comparison, Dedupe, KeyedInput, KeyedStage, Lookup, RepresentativeRow, RowKeys,
    RowStore, Runner, Settling, Stage, Streamed, Threshold, Unkeyed, WaitingEvents,
};

use super::check::may_fail;
use super::fragment::{Fragment, Input};
use super::time::TICKET;
use super::walk::{Relation, Spec, Walker, failed};
use super::windows::copies;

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
) -> Result<StagePipeline, SqlError> {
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
    let stores: Vec<Option<RowStore>> = (0..sources).map(|at| builder.table(at)).collect();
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
        Some(QueryInput {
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
    let plans = walker.stages.iter().map(|stage| match stage {
        Spec::Plan(fragment) => Some(fragment.plan.clone()),
        _ => None,
    });
    Ok(StagePipeline {
        plans: plans.collect(),
        sources: sources.collect(),
        identities: identities.collect(),
        processing: walker.processing.clone(),
        awaits_tables: walker.awaits_tables,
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

async fn runner(
    context: &SessionContext,
    fragment: &Fragment,
    schema: SchemaRef,
) -> Result<Runner, SqlError> {
    let state = context.state();
    let planned = state
        .query_planner()
        .create_physical_plan(&fragment.plan, &state);
    let leaves = fragment.inputs.iter().map(|input| input.leaf.clone());
    let plan = planned.await.map_err(failed)?;
    Runner::new(plan, leaves.collect(), context.task_ctx(), schema).map_err(failed)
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

    fn store(&mut self, relation: usize, lookup: &[usize], identity: Option<&[usize]>) -> RowStore {
        let schema = &self.relations[relation].schema;
        let store = RowStore::new(self.stores, schema.clone(), lookup, identity);
        self.layout += &format!(
            "{} {}: {store}\n",
            self.stores, self.relations[relation].name
        );
        self.stores += 1;
        store
    }

    fn table(&mut self, relation: usize) -> Option<RowStore> {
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
        tables: &[Option<RowStore>],
    ) -> Result<Stage, SqlError> {
        let schema = self.relations[result].schema.clone();
        match stage {
            Spec::Plan(fragment) => {
                self.planned(fragment, runner(context, fragment, schema).await?, tables)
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
        tables: &[Option<RowStore>],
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
                    key: fragment.key.iter().flatten().map(|it| it[leaf]).collect(),
                });
                continue;
            }
            stored.push(self.input((fragment, leaf, input), &key, tables)?);
        }
        match streamed {
            Some(source) => {
                let waiting = self.waiting(fragment, &source);
                Ok(Stage::Lookup(Lookup::new(source, stored, runner, waiting)))
            }
            None => {
                let keyed = KeyedStage::new(stored, runner, fragment.is_tie_sensitive);
                Ok(Stage::Keyed(keyed.map_err(|error| failed(error.into()))?))
            }
        }
    }

    /// `None` if the events of this join don't wait.
    fn waiting(&mut self, fragment: &Fragment, source: &Streamed) -> Option<WaitingEvents> {
        let leaf = fragment.inputs.iter().position(|it| it.awaited.is_some())?;
        let all = &self.relations[source.relation].schema;
        let fields = Vec::from_iter(source.columns.iter().map(|at| all.field(*at).clone()));
        let types = Vec::from_iter(fields.iter().map(|it| it.data_type().to_string()));
        let store = self.reserve(format!("waiting by {:?}: {}", source.key, types.join(", ")));
        self.reserve("marks and arrived keys".to_owned());
        Some(WaitingEvents {
            store,
            table: leaf - usize::from(source.leaf < leaf),
            ticket: fields.iter().position(|it| it.name() == TICKET),
            schema: Schema::new(fields).into(),
            joins_nulls: fragment.inputs[leaf].awaited == Some(NullEquality::NullEqualsNull),
        })
    }

    fn input(
        &mut self,
        (fragment, leaf, input): (&Fragment, usize, &Input),
        key: &[usize],
        tables: &[Option<RowStore>],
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
        let mut made = made.map_err(|error| failed(error.into()))?;
        if input.witness == RepresentativeRow::Always || !may_fail(&fragment.plan) {
            made.witness = input.witness;
        }
        Ok(made)
    }
}
