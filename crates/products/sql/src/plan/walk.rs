//! Walks a plan from its tables to its result, and cuts it into stages.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::catalog::streaming::StreamingTable;
use datafusion::common::{Column as Name, DFSchema, Result as PlanResult};
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableScan};
use datafusion::sql::TableReference;
use mainstem_dialect::meaning::Edition;
use mainstem_dialect::window::{Pairing, ProcessingTime};
use mainstem_rows::codec::ColumnEncoding;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::planner_error::{correlated, explain};
use mainstem_syntax::statement::Emit;
use mainstem_views::stage::{
    AggregateCall, DedupeTime, DistinctInput, Leaf, Ranks, RepresentativeRow, Ttl,
};

use super::check::is_fallible;
use super::fragment::{Column, Fragment, Growth, Input, Share};
use super::interval::JoinSpec;
use super::known::{note_conditions, project};
use super::missing_key::KeyPart;
use super::moving::MovingSpec;
use super::prepared::Prepared;
use super::processing::check_input;
use super::retained::RetainedSpec;
use super::running::RunningSpec;
use super::scalar::ThresholdSpec;
use super::stream_joins::StreamJoin;
use super::time::EventTime;
use super::top::{TopSpec, kept_ranks};
use super::windows::PerWindow;
use super::{clocked, unsupported};

/// The rows of a topic, or the result of a stage.
#[derive(Clone)]
pub(super) struct Relation {
    pub(super) name: String,
    pub(super) schema: SchemaRef,
    /// The columns that identify a row. `None` if equal rows can be there several times.
    pub(super) identity: Option<Vec<usize>>,
    /// The sets of columns that identify a row of another view's closed windows.
    pub(super) unique: Vec<Vec<usize>>,
    /// Columns without nulls.
    pub(super) null_free: Vec<usize>,
    pub(super) growth: Growth,
    /// The columns of the topic that are read. Empty for the result of a stage.
    pub(super) topic_columns: Vec<usize>,
    /// The columns of a source that have event time, with their trails. If there are any, the last column has tickets.
    pub(super) times: Vec<(usize, i64)>,
}

impl Relation {
    /// The column of a source that has its tickets.
    pub(super) fn ticket(&self) -> Option<usize> {
        self.times.first().map(|_| self.topic_columns.len())
    }
}

pub(super) struct Walker {
    /// The topics, then the results of `stages`.
    pub(super) relations: Vec<Relation>,
    pub(super) stages: Vec<Spec>,
    pub(super) emit: Option<Emit>,
    /// See [`super::Rules::corrects`].
    pub(super) corrects: bool,
    /// The keys of the query's `DISTINCT ON` clauses.
    pub(super) distinct_on: Vec<BTreeSet<String>>,
    /// Set on the way from a filter down to its ranking function, which takes it.
    pub(super) ranks: Option<Ranks>,
    pub(super) edition: Edition,
    /// The earliest edition that gives the same stages. Workers of that release can run the view too.
    pub(super) needed: Edition,
    /// See [`mainstem_views::planned::ViewPlan::doubt`].
    pub(super) doubt: Option<String>,
    /// Set if the query calls `PROCTIME()`.
    pub(super) processing: Option<ProcessingTime>,
    /// The option `state.ttl`, in microseconds.
    pub(super) ttl: Option<i64>,
    /// Set on the way from an aggregate down to its joins.
    pub(super) stream_join: StreamJoin,
    /// See [`mainstem_views::pipeline::StagePipeline::awaits_tables`].
    pub(super) awaits_tables: bool,
}

/// What a stage does.
pub(super) enum Spec {
    /// Runs a plan.
    Plan(Box<Fragment>),
    /// Keeps partial results or rows until their window closes.
    PerWindow(PerWindow),
    Prepared(Box<Prepared>),
    /// Computes window functions in the order of event time.
    Moving(Box<MovingSpec>),
    /// Keeps partial results of each group.
    Aggregate {
        relation: usize,
        groups: Vec<usize>,
        calls: Vec<AggregateCall>,
        /// The ticket and the trail for [`mainstem_views::stage::Settling`].
        settling: Option<(usize, i64)>,
    },
    /// Keeps the first row of each key. The key comes first.
    Dedupe {
        relation: usize,
        columns: Vec<usize>,
        key: usize,
        time: Option<DedupeTime>,
    },
    /// Keeps the first rows of each group, in some order.
    Top(TopSpec),
    /// Appends a hidden key to these columns.
    RowKeys {
        relation: usize,
        columns: Vec<usize>,
        expiry: Option<(usize, Ttl)>,
    },
    /// Keeps the rows that pass a comparison with a single value.
    Threshold(ThresholdSpec),
    /// Marks the rows that bring a value into their group.
    Distinct(DistinctInput),
    /// Adds totals of all earlier rows.
    Running(RunningSpec),
    /// Joins rows that are stored for `state.ttl`.
    Retained(Box<RetainedSpec>),
    /// Joins two sources within a time bound.
    IntervalJoin(Box<JoinSpec>),
}

/// Converts an error of DataFusion that a checked query can't cause.
pub(super) fn failed(error: datafusion::error::DataFusionError) -> SqlError {
    explain(&error, &[])
}

pub(super) fn index_of(schema: &DFSchema, expr: &Expr) -> Option<usize> {
    match expr {
        Expr::Column(column) => schema.maybe_index_of_column(column),
        Expr::Alias(alias) => index_of(schema, &alias.expr),
        _ => None,
    }
}

impl Walker {
    /// Whether the view takes a stage that stored views of earlier editions lack. Ask only if that stage is taken then.
    pub(super) fn takes_new_stage(&mut self) -> bool {
        self.needed = self.needed.max(self.edition.min(Edition::Incremental));
        self.edition >= Edition::Incremental
    }

    pub(super) fn walk(&mut self, plan: &LogicalPlan) -> Result<Fragment, SqlError> {
        if self.stream_join != StreamJoin::Once && self.passes_changes(plan) {
            return self.node(plan);
        }
        let outer = std::mem::replace(&mut self.stream_join, StreamJoin::Once);
        let walked = self.node(plan);
        self.stream_join = outer;
        walked
    }

    fn node(&mut self, plan: &LogicalPlan) -> Result<Fragment, SqlError> {
        self.ranks = self.ranks.or_else(|| kept_ranks(plan));
        match plan {
            LogicalPlan::TableScan(scan) => self.scan(scan),
            LogicalPlan::SubqueryAlias(alias) => {
                let mut input = self.walk(&alias.input)?;
                for part in &mut input.missing {
                    part.add_alias(alias.alias.table());
                }
                over(plan, input)
            }
            LogicalPlan::Filter(filter) if clocked::is_in(&filter.predicate) => {
                self.clocked(filter)
            }
            LogicalPlan::Filter(filter) => {
                let input = self.walk(&filter.input)?;
                check_input(plan, &input)?;
                let input = self.isolate(input, std::slice::from_ref(&filter.predicate))?;
                let mut filtered = over(plan, input)?;
                filtered.is_scan = false;
                note_conditions(&mut filtered, &filter.predicate);
                Ok(filtered)
            }
            LogicalPlan::Projection(projection) => {
                let input = self.before_windows(plan, &projection.input)?;
                check_input(plan, &input)?;
                let input = self.keep_time(input, &projection.expr)?;
                let input = self.isolate(input, &projection.expr)?;
                match input.ticket() {
                    Some(_) => input.select_with_ticket(projection.expr.clone()),
                    None => project(plan, projection, input),
                }
            }
            LogicalPlan::Unnest(unnest) => self.unnest(unnest),
            LogicalPlan::Union(union) => self.union(plan, union),
            LogicalPlan::Join(join) => self.join(plan, join),
            LogicalPlan::Aggregate(aggregate) => self.aggregate(aggregate),
            LogicalPlan::Window(window) => self.window(window),
            LogicalPlan::Sort(sort) => match sort.fetch {
                Some(end) => self.sorted(sort, 0, end),
                // The rows of a view have no order.
                None => self.walk(&sort.input),
            },
            LogicalPlan::Limit(limit) => self.limit(limit),
            LogicalPlan::EmptyRelation(_) | LogicalPlan::Values(_) => {
                Err(unsupported("a SELECT without a table"))
            }
            LogicalPlan::Subquery(_) => Err(correlated()),
            other => match Pairing::of(other) {
                Some(join) => self.pair(join),
                None => Err(unsupported(&other.display().to_string())),
            },
        }
    }

    fn scan(&self, scan: &TableScan) -> Result<Fragment, SqlError> {
        let name = scan.table_name.table();
        let relation = self
            .relations
            .iter()
            .position(|relation| relation.name == name);
        let relation = relation.ok_or_else(|| unsupported(&format!("reading {name}")))?;
        let read = &self.relations[relation];
        // For count(*), the planner reads no column. But a row needs one.
        let mut columns = match &scan.projection {
            Some(columns) if columns.is_empty() => vec![0],
            Some(columns) => {
                let all = scan.source.schema();
                let stored = |at: &usize| read.schema.index_of(all.field(*at).name()).ok();
                columns.iter().filter_map(stored).collect()
            }
            None => (0..read.topic_columns.len()).collect(),
        };
        columns.extend(read.ticket());
        let fields = columns.iter().map(|at| read.schema.field(*at).clone());
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let made = leaf(scan.table_name.clone(), schema, read.growth);
        let (leaf, builder) = made.map_err(failed)?;
        let plan = builder.build().map_err(failed)?;
        Ok(self.read(relation, columns, leaf, plan))
    }

    /// A fragment that only reads a relation.
    fn read(
        &self,
        relation: usize,
        columns: Vec<usize>,
        leaf: Arc<Leaf>,
        plan: LogicalPlan,
    ) -> Fragment {
        let read = &self.relations[relation];
        let known = (0..columns.len()).map(|at| Column {
            origin: Some((vec![at], Share::Whole)),
            is_null_free: read.null_free.contains(&columns[at])
                || read.ticket() == Some(columns[at]),
            time: read
                .times
                .iter()
                .find(|(time, _)| *time == columns[at])
                .map(|&(_, trail)| EventTime {
                    trail,
                    is_sorted: false,
                    is_original: trail == 0,
                }),
            is_ticket: read.ticket() == Some(columns[at]),
            ..Column::default()
        });
        let mut fragment = Fragment {
            columns: known.collect(),
            plan,
            key: None,
            unique: Vec::new(),
            missing: Vec::new(),
            ambiguous: Vec::new(),
            growth: read.growth,
            is_scan: true,
            is_tie_sensitive: false,
            inputs: Vec::new(),
        };
        let place = |at: &usize| columns.iter().position(|column| column == at);
        for unique in read
            .unique
            .iter()
            .filter_map(|key| key.iter().map(place).collect())
        {
            fragment.add_unique(unique);
        }
        if let Some(identity) = &read.identity {
            match identity.iter().map(place).collect::<Option<Vec<usize>>>() {
                Some(unique) => fragment.add_unique(unique),
                None => {
                    let lost = |at: &usize| {
                        let table = TableReference::bare(read.name.as_str());
                        KeyPart::Lost(vec![Name::new(Some(table), read.schema.field(*at).name())])
                    };
                    let part = |at: &usize| place(at).map_or_else(|| lost(at), KeyPart::Kept);
                    fragment.missing = identity.iter().map(part).collect();
                }
            }
        }
        fragment.inputs.push(Input {
            relation,
            columns,
            leaf,
            is_linear: true,
            witness: RepresentativeRow::Never,
            awaited: None,
        });
        fragment
    }

    /// Starts a new stage before expressions that can fail. The rows of a key are computed together, so one order that divides by zero would
    /// otherwise remove all orders of its customer.
    pub(super) fn isolate(&mut self, input: Fragment, next: &[Expr]) -> Result<Fragment, SqlError> {
        let mut fields = input.plan.schema().fields().iter();
        // A stored view over flat topics has no stage that ends with a nested value, and its layout must not change.
        let mut read = self.relations.iter().flat_map(|it| it.schema.fields());
        let may_nest = read.any(|field| field.data_type().is_nested());
        let can_cut = fields.all(|field| {
            ColumnEncoding::of(field.data_type())
                .is_some_and(|kind| may_nest || kind != ColumnEncoding::Nested)
        });
        match can_cut && input.has_shared_keys() && next.iter().any(is_fallible) {
            true => self.cut(input),
            false => Ok(input),
        }
    }

    /// Makes a fragment a stage of its own. Returns a fragment that reads its result.
    pub(super) fn cut(&mut self, fragment: Fragment) -> Result<Fragment, SqlError> {
        if fragment.is_scan && fragment.key.is_none() {
            return Ok(fragment);
        }
        let relation = self.finish(fragment.clone())?;
        let read = self.read_again(relation, fragment.plan.schema())?;
        Ok(read.with_facts_of(fragment))
    }

    /// Reads the result of a stage under the names that the rest of the plan uses.
    pub(super) fn read_again(
        &self,
        relation: usize,
        names: &DFSchema,
    ) -> Result<Fragment, SqlError> {
        let stored = &self.relations[relation];
        let (leaf, plan) = renamed_leaf(&stored.name, names, stored.growth)?;
        let columns = (0..stored.schema.fields().len()).collect();
        Ok(self.read(relation, columns, leaf, plan))
    }

    /// The relation that has the result of the query, and its columns there.
    pub(super) fn result(&mut self, fragment: Fragment) -> Result<(usize, Vec<usize>), SqlError> {
        let columns: Vec<usize> = (0..fragment.columns.len()).collect();
        match fragment.read_columns(&columns) {
            Some(read) => Ok(read),
            None => Ok((self.finish(fragment)?, columns)),
        }
    }

    /// Makes a fragment a stage, and returns its result.
    pub(super) fn finish(&mut self, fragment: Fragment) -> Result<usize, SqlError> {
        let schema = fragment.plan.schema().clone();
        let (identity, growth) = (fragment.identity().cloned(), fragment.growth);
        self.add(Spec::Plan(Box::new(fragment)), &schema, identity, growth)
    }

    /// Adds a stage, and returns its result.
    pub(super) fn add(
        &mut self,
        stage: Spec,
        schema: &DFSchema,
        identity: Option<Vec<usize>>,
        growth: Growth,
    ) -> Result<usize, SqlError> {
        let mut fields = Vec::new();
        for field in schema.fields() {
            let data_type = field.data_type();
            if ColumnEncoding::of(data_type).is_none() {
                let message = format!(
                    "a view can't store {}, which has type {data_type}",
                    field.name()
                );
                return Err(SqlError::new(message)
                    .hint("CAST it to TEXT, BIGINT or another type of a column"));
            }
            fields.push(Field::new(field.name(), data_type.clone(), true));
        }
        self.relations.push(Relation {
            name: format!("stage {}", self.stages.len() + 1),
            schema: Arc::new(Schema::new(fields)),
            identity,
            unique: Vec::new(),
            null_free: Vec::new(),
            growth,
            topic_columns: Vec::new(),
            times: Vec::new(),
        });
        self.stages.push(stage);
        Ok(self.relations.len() - 1)
    }
}

/// A leaf, and a plan that reads it under these names.
pub(super) fn renamed_leaf(
    table: &str,
    names: &DFSchema,
    growth: Growth,
) -> Result<(Arc<Leaf>, LogicalPlan), SqlError> {
    let fields = names.fields().iter().enumerate();
    let fields =
        fields.map(|(at, field)| Field::new(format!("c{at}"), field.data_type().clone(), true));
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    let (leaf, builder) = leaf(table, schema, growth).map_err(failed)?;
    let renamed = names.iter().enumerate().map(|(at, (qualifier, field))| {
        let column = Expr::Column(Name::new(Some(table), format!("c{at}")));
        column.alias_qualified(qualifier.cloned(), field.name())
    });
    let plan = builder.project(renamed).and_then(LogicalPlanBuilder::build);
    Ok((leaf, plan.map_err(failed)?))
}

/// A leaf, and a plan that reads it.
fn leaf(
    name: impl Into<TableReference>,
    schema: SchemaRef,
    growth: Growth,
) -> PlanResult<(Arc<Leaf>, LogicalPlanBuilder)> {
    let leaf = Leaf::new(schema.clone());
    let mut table = StreamingTable::try_new(schema.clone(), vec![leaf.clone()])?;
    // A join keeps the order of rows only if they are said to be sorted. The rows of a source are in the order of their records, and no stage that
    // reads them needs a sorted column, so any column will do.
    if !growth.is_bounded
        && let Some(field) = schema.fields().first()
    {
        let column = Expr::Column(Name::new_unqualified(field.name()));
        table = table.with_sort_order(vec![column.sort(true, false)]);
    }
    let source = provider_as_source(Arc::new(table));
    Ok((leaf, LogicalPlanBuilder::scan(name, source, None)?))
}

/// Puts a node of the plan on top of a fragment. Its columns stay the same.
pub(super) fn over(node: &LogicalPlan, input: Fragment) -> Result<Fragment, SqlError> {
    let plan = node
        .with_new_exprs(node.expressions(), vec![input.plan.clone()])
        .map_err(failed)?;
    Ok(Fragment { plan, ..input })
}
