//! Plans a view: cuts its query into stages, and finds the key of its result.
//!
//! DataFusion parses and optimizes the query. What a stage can't keep up to date is refused by name, with a remedy.

mod as_of;
mod build;
mod check;
mod clocked;
mod corrections;
mod describe;
mod distinct;
mod fragment;
mod group;
mod interval;
mod join;
mod join_totals;
mod joined;
mod key;
mod known;
mod lineage;
mod merging;
mod missing_key;
mod moving;
mod prepared;
mod processing;
mod reach;
mod result;
pub(crate) mod result_columns;
mod retained;
mod running;
mod scalar;
mod sessions;
mod sliding;
mod small;
mod stream_joins;
mod time;
mod top;
mod totals;
mod ttl;
mod union;
mod unnest;
mod walk;
mod window_stage;
mod windows;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::common::TableReference;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::MemTable;
use datafusion::logical_expr::LogicalPlan;
use datafusion::prelude::SessionContext;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast;

use fragment::Growth;
pub(crate) use lineage::trace_computed;
use mainstem_dialect::meaning::{self, AnalysedPlan, Conventions, Edition, digits, guarded};
use mainstem_dialect::memory;
use mainstem_dialect::now::run_now;
use mainstem_dialect::planner::planner_with;
use mainstem_dialect::tree::Tree;
use mainstem_rows::schema::{ClosedWindows, TopicSchema, quoted};
use mainstem_syntax::casts::Casts;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::planner_error::explain;
use mainstem_syntax::statement::{Emit, FunctionService, hide_system_columns, names_system_column};
use mainstem_views::body::{Tap, ViewBody};
use mainstem_views::calls::SharedCallResults;
use mainstem_views::planned::ViewPlan;
pub(crate) use result::{columns, storable};
use stream_joins::StreamJoin;
use walk::{Relation, Walker, failed};

#[cfg(test)]
thread_local! {
    /// The tables that this thread has declared to the planner.
    pub(crate) static DECLARED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// What decides a view's plan, besides its query and its topics.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    pub(crate) edition: Edition,
    pub(crate) conventions: Conventions,
    /// The option `state.ttl`, in microseconds.
    pub(crate) ttl: Option<i64>,
    /// The functions of the query that services compute.
    pub(crate) services: Vec<FunctionService>,
    /// True for `INSERT INTO ... SELECT`. It only chooses the words of a refusal.
    pub(crate) is_insert: bool,
    /// True to store the rows of every SOURCE, as if it were a TABLE.
    pub(crate) stores_sources: bool,
    /// True to plan the last windows so that they can be corrected. Only [`corrections`] sets it.
    pub(crate) corrects: bool,
}

impl From<Edition> for Rules {
    fn from(edition: Edition) -> Self {
        Self {
            edition,
            conventions: match edition {
                Edition::DataFusion => Conventions::default(),
                _ => Conventions::new(None),
            },
            ttl: None,
            services: Vec::new(),
            is_insert: false,
            stores_sources: false,
            corrects: false,
        }
    }
}

fn unsupported(what: &str) -> SqlError {
    SqlError::new(format!("{what} isn't supported in a materialized view"))
}

/// Plans a view that writes to `topic`. Also returns the schema of its result.
pub fn view(
    query: &ast::Query,
    topics: &BTreeMap<String, TopicSchema>,
    topic: &str,
) -> Result<(ViewBody, TopicSchema), SqlError> {
    view_by(query, topics, topic, Edition::Complete)
}

pub(crate) fn view_by(
    query: &ast::Query,
    topics: &BTreeMap<String, TopicSchema>,
    topic: &str,
    rules: impl Into<Rules>,
) -> Result<(ViewBody, TopicSchema), SqlError> {
    let plan = corrections::plan(query, topics, rules.into())?;
    Ok(ViewBody::new(plan, topics, topic, None))
}

/// Plans a view without a topic. Its rows need no key.
pub(crate) fn tapped_view(
    query: &ast::Query,
    topics: &BTreeMap<String, TopicSchema>,
    (tap, conventions): (Tap, Conventions),
) -> Result<(ViewBody, TopicSchema), SqlError> {
    let rules = Rules {
        conventions,
        ..Edition::Complete.into()
    };
    let plan = plan_now(query, topics, rules, false)?;
    Ok(ViewBody::new(plan, topics, "", Some(tap)))
}

fn plan_now(
    query: &ast::Query,
    topics: &BTreeMap<String, TopicSchema>,
    rules: Rules,
    needs_key: bool,
) -> Result<ViewPlan, SqlError> {
    // What the thread computed before isn't part of this view.
    digits::take_warning();
    run_now(guarded(plan(query, topics, rules, needs_key)))?
}

/// The plan without scalar subqueries. Fails if a view can't run what remains.
fn lowered(
    plan: LogicalPlan,
    topics: &BTreeMap<String, TopicSchema>,
) -> Result<LogicalPlan, SqlError> {
    let plan = scalar::lower(plan, topics).map_err(failed)?;
    check::check_optimized(&plan)?;
    clocked::check_places(&plan)?;
    Ok(plan)
}

/// Plans a query over these sources, tables and views. Fails if a view can't run it.
pub(crate) async fn plan(
    query: &ast::Query,
    declared: &BTreeMap<String, TopicSchema>,
    Rules {
        edition,
        conventions,
        ttl,
        services,
        is_insert,
        stores_sources,
        corrects,
    }: Rules,
    needs_key: bool,
) -> Result<ViewPlan, SqlError> {
    let tables = stores_sources.then(|| as_tables(declared));
    let topics = tables.as_ref().unwrap_or(declared);
    let context = planner_with(memory::for_view().map_err(failed)?);
    let answers = SharedCallResults::install(&context, &services);
    let (marked, rules) = (clocked::mark(&context, query), (edition, &conventions));
    let plan = explained(&context, &marked, topics, (rules, is_insert)).await?;
    let (doubt, types, numerics) = (plan.warnings.into_iter().next(), plan.types, plan.numerics);
    let (before, plan, is_corrected) = (plan.written, plan.plan, plan.is_corrected);
    check::check(&before, is_insert)?;
    if ttl.is_none() {
        check::check_distinct(&before, topics).map_err(ttl::suggest_ttl)?;
    }
    let (plan, processing) = processing::bind(lowered(plan, topics)?)?;
    let distinct_on = totals::distinct_on(&before);
    let needs_time = ttl.is_some() || !distinct_on.is_empty();
    let mut walker = Walker {
        relations: relations(&plan, topics, needs_time).map_err(failed)?,
        stages: Vec::new(),
        processing: None,
        ranks: None,
        emit: Emit::of(query).or(corrects.then_some(Emit::Changes)),
        corrects,
        distinct_on,
        edition,
        needed: edition.min(Edition::PostgreSql),
        doubt,
        ttl,
        stream_join: StreamJoin::Once,
        awaits_tables: false,
    };
    walker.follow(processing);
    let ticketed = walker.walk(&plan).map_err(|it| walker.blame(it, topics))?;
    let (follows, inherited) = time::inherited(&ticketed, &walker.relations, topics).unzip();
    let mut result = ticketed.clone().without_ticket()?;
    check::check_emit(walker.emit, result.growth)?;
    walker.check_outer_joins(&result)?;
    let (primary_key, missing_key) = match needs_key {
        true => walker.key(&before, &ticketed, &mut result)?,
        false => check::check_unsorted(&before).map(|()| (Vec::new(), None))?,
    };
    let (watermark, closed) = time::of_result(&result, &primary_key).unzip();
    // A view's key can be null, such as the group of rows without a status.
    let mut never_null = primary_key.clone();
    never_null.retain(|at| result.columns[*at].is_null_free);
    let columns = columns(result.plan.schema().as_arrow(), &types, &never_null)?;
    let is_source = result.growth.is_append_only && !result.growth.is_bounded;
    let result = walker.result(match follows {
        Some(_) if ticketed.ticket() == Some(columns.len()) => ticketed,
        Some(_) => ticketed.clone().select_with_ticket(ticketed.visible())?,
        None => result,
    })?;
    Ok(ViewPlan {
        lineage: lineage::trace(&before, &columns),
        explained: describe::describe(&walker),
        edition: walker.needed,
        doubt: walker.doubt.take(),
        casts: Casts::of(query),
        answers,
        pipeline: build::build(&context, walker, result, declared).await?,
        columns,
        numerics,
        primary_key,
        missing_key,
        is_source,
        watermark: watermark.or(inherited),
        follows,
        closed,
        is_corrected,
    })
}

/// Gives each SOURCE the primary key (`_partition`, `_offset`).
fn as_tables(topics: &BTreeMap<String, TopicSchema>) -> BTreeMap<String, TopicSchema> {
    let mut tables = topics.clone();
    for rows in tables.values_mut().filter(|it| !it.is_table()) {
        rows.primary_key = vec![rows.columns.len() + 1, rows.columns.len() + 2];
    }
    tables
}

/// The optimized plan, or an error in the user's terms.
async fn explained(
    context: &SessionContext,
    query: &ast::Query,
    topics: &BTreeMap<String, TopicSchema>,
    rules: ((Edition, &Conventions), bool),
) -> Result<AnalysedPlan, SqlError> {
    let names = || Vec::from_iter(topics.keys().map(String::as_str));
    let plan = optimized(context, query, topics, rules).await;
    plan.map_err(|error| explain(&error, &names()))
}

/// Plans a query and optimizes it.
async fn optimized(
    context: &SessionContext,
    query: &ast::Query,
    topics: &BTreeMap<String, TopicSchema>,
    (rules, is_insert): ((Edition, &Conventions), bool),
) -> datafusion::common::Result<AnalysedPlan> {
    let with_system_columns = names_system_column(query);
    let mut declared = mainstem_dialect::window::Declared::new(query, topics);
    declared.is_view = true;
    declared.install(context);
    declare_domains(context, query, topics);
    let mut state = context.state();
    let mut query = Box::new(query.clone());
    if with_system_columns {
        hide_system_columns(&mut query);
    }
    let statement = Statement::Statement(Box::new(ast::Statement::Query(query.clone())));
    let named = state.resolve_table_references(&statement)?;
    let named: BTreeSet<&str> = named.iter().map(TableReference::table).collect();
    for (name, schema) in named.iter().filter_map(|name| topics.get_key_value(*name)) {
        #[cfg(test)]
        DECLARED.set(DECLARED.get() + 1);
        let schema = visible(schema, with_system_columns);
        let table = MemTable::try_new(schema, vec![vec![]])?;
        context.register_table(quoted(name), Arc::new(table))?;
    }
    let meant = meaning::plan(&state, &query, rules, is_insert).await?;
    if check::check_distinct(&meant.written, topics).is_err() {
        // The rule would turn the values into groups, which never expire.
        context.remove_optimizer_rule("single_distinct_aggregation_to_group_by");
        state = context.state();
    }
    let plan = memory::optimize(&state, &storable(meant.plan)?)?;
    let plan = mainstem_dialect::nested::reveal_keys(plan)?;
    Ok(AnalysedPlan { plan, ..meant })
}

/// Tells a planner the domains in the columns that a query reads.
pub(crate) fn declare_domains(
    context: &SessionContext,
    query: &ast::Query,
    topics: &BTreeMap<String, TopicSchema>,
) {
    let names = mainstem_syntax::statement::relations(query);
    let used = names.iter().filter_map(|it| topics.get_key_value(&it.text));
    meaning::declare_tables(context, used);
}

/// The columns that a query can use. All can be null, because some joins leave rows out.
pub(crate) fn visible(schema: &TopicSchema, with_system_columns: bool) -> SchemaRef {
    let all = schema.arrow();
    let fields = schema.queried(with_system_columns).map(|at| all.field(at));
    let fields = fields.map(|field| Field::new(field.name(), field.data_type().clone(), true));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

/// The topics that a plan reads, with the columns that it uses.
fn relations(
    plan: &LogicalPlan,
    topics: &BTreeMap<String, TopicSchema>,
    needs_time: bool,
) -> datafusion::common::Result<Vec<Relation>> {
    let mut used: BTreeMap<String, BTreeSet<usize>> = BTreeMap::new();
    plan.walk(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            let columns = used.entry(scan.table_name.table().to_owned()).or_default();
            match &scan.projection {
                Some(projection) => columns.extend(projection),
                None => columns.extend(0..scan.source.schema().fields().len()),
            }
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let versioned = as_of::versioned(plan)?;
    let relation = |(name, used): (String, BTreeSet<usize>)| {
        let schema = topics.get(&name)?;
        if versioned.contains(&name) {
            return as_of::relation(name, schema, used);
        }
        let queried = schema.queried(true).enumerate();
        let mut columns = queried
            .filter_map(|(at, column)| used.contains(&at).then_some(column))
            .collect::<BTreeSet<_>>();
        columns.extend(&schema.primary_key);
        // DISTINCT ON and state.ttl need the event time, even if the query doesn't name it.
        let watermark = schema.watermark.filter(|_| needs_time);
        columns.extend(watermark.map(|watermark| watermark.column));
        if columns.is_empty() {
            columns.insert(0);
        }
        let all = schema.arrow();
        let topic_columns: Vec<usize> = columns.into_iter().collect();
        let place = |at: &usize| topic_columns.iter().position(|column| column == at);
        let identity: Vec<usize> = schema.primary_key.iter().filter_map(place).collect();
        let is_null_free = |at: &usize| {
            let column = schema.columns.get(*at);
            schema.primary_key.contains(at) && column.is_some_and(|column| !column.nullable)
        };
        let null_free = topic_columns.iter().enumerate();
        let null_free = null_free.filter(|(_, column)| is_null_free(column));
        let null_free = null_free.map(|(at, _)| at).collect();
        let keys = schema.closed.iter().flat_map(ClosedWindows::keys);
        let unique = keys.filter_map(|key| key.iter().map(place).collect());
        let times: Vec<(usize, i64)> = schema
            .event_times()
            .filter_map(|(at, trail)| Some((place(&at)?, trail)))
            .collect();
        let fields = topic_columns
            .iter()
            .map(|at| all.field(*at).clone().with_nullable(true));
        let fields = fields.chain(times.first().map(|_| time::ticket_field()));
        Some(Relation {
            name,
            schema: Arc::new(Schema::new(fields.collect::<Vec<_>>())),
            identity: schema.is_table().then_some(identity),
            null_free,
            unique: unique.collect(),
            growth: Growth {
                is_bounded: schema.is_table(),
                is_append_only: !schema.is_table(),
            },
            topic_columns,
            times,
        })
    };
    Ok(used.into_iter().filter_map(relation).collect())
}

#[cfg(test)]
mod tests;
