//! Finite queries: a `SELECT` over the records that topics have when it begins.

mod edges;
mod filters;
pub(crate) mod lake;
mod plans;
mod table;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use datafusion::arrow::array::timezone::Tz;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{DataFusionError, Result};
use datafusion::execution::{SendableRecordBatchStream, SessionState, TaskContext};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{ExecutionPlan, execute_stream};
use datafusion::prelude::DataFrame;
use datafusion::sql::sqlparser::ast;
use futures::{StreamExt, TryStreamExt};
use mainstem_access::Permissions;
use mainstem_client::ClusterOptions;
use mainstem_dialect::meaning::{declare_tables, digits};
use mainstem_dialect::memory::{self, Budget};
use mainstem_dialect::planner::{frame_in, planner_for_query, shared_state};
use mainstem_dialect::tree::{PlanTree, Tree};
use mainstem_dialect::window;
use mainstem_exec::result::{Lease, Rows, on_own_thread};
use mainstem_exec::scan::{ScanBatches, SharedScanState, UncommittedWrites};
use mainstem_exec::shared::QueryConnection;
use mainstem_exec::snapshot::QuerySnapshot;
use mainstem_registry::Registry;
use mainstem_rows::schema::{TopicSchema, quoted};
use mainstem_sinks::LakeTable;
use mainstem_syntax::casts::Casts;
use mainstem_syntax::error::{SqlError, refusal};
use mainstem_syntax::planner_error::explain;
use mainstem_syntax::statement::{hide_system_columns, names_system_column};
use mainstem_views::broken::Broken;

use plans::{Outline, Plan, Subject};
use table::Table;

/// What a session adds to a query.
pub(crate) struct Notes {
    /// The query fails if a topic has another id.
    pub(crate) ids: BTreeMap<String, String>,
    pub(crate) snapshot: QuerySnapshot,
    /// By topic.
    pub(crate) uncommitted: BTreeMap<String, UncommittedWrites>,
    pub(crate) connection: QueryConnection,
    /// Adds a hint to an error that occurs while the query runs.
    pub(crate) hint: Box<dyn Fn(SqlError) -> SqlError + Send>,
    /// See [`SharedScanState::has_raw_keys`].
    pub(crate) has_raw_keys: bool,
}

impl Default for Notes {
    fn default() -> Self {
        Self {
            ids: BTreeMap::new(),
            snapshot: QuerySnapshot::default(),
            uncommitted: BTreeMap::new(),
            connection: QueryConnection::default(),
            hint: Box::new(|error| error),
            has_raw_keys: false,
        }
    }
}

/// How far a query is planned when its thread starts. Only that thread can be cancelled, and the optimizer can take long.
enum Planned {
    Kept(Arc<Plan>),
    /// With the subject, if the plan may be kept.
    New(Box<DataFrame>, Option<Subject>),
}

/// Starts a query over these sources, tables and views, and over tables in lakes. With `has_caches`, it uses and fills the indexes, the
/// decoded columns and the plans of the process.
pub(crate) async fn start(
    query: Box<ast::Query>,
    topics: &BTreeMap<String, TopicSchema>,
    lakes: Vec<(String, LakeTable)>,
    (cluster, rights): (&ClusterOptions, &Permissions),
    (lease, has_caches, zone): (Lease, bool, Option<Tz>),
    notes: Notes,
) -> Result<Rows> {
    let shared = topics
        .iter()
        .map(|(name, it)| (name.clone(), Arc::new(it.clone())));
    let subject = Subject {
        text: query.to_string(),
        query,
        zone: zone.map(|it| it.to_string()),
        topics: shared.collect(),
    };
    let (casts, may_keep) = (Casts::of(&subject.query), has_caches && lakes.is_empty());
    let (outline, planned) = if let Some(plan) = may_keep.then(|| subject.find()).flatten() {
        (plan.outline.clone(), Planned::Kept(plan))
    } else {
        let declared = window::Declared::new(&subject.query, topics);
        let (frame, outline) = plan((&subject, declared), lakes, (has_caches, zone)).await?;
        let is_lasting = may_keep && plans::is_lasting(frame.logical_plan());
        (
            outline,
            Planned::New(Box::new(frame), is_lasting.then_some(subject)),
        )
    };
    let reading = Arc::new(SharedScanState {
        cluster: cluster.clone(),
        rights: rights.clone(),
        connection: notes.connection,
        has_cache: has_caches,
        has_raw_keys: notes.has_raw_keys,
        topic_ids: notes.ids,
        snapshot: notes.snapshot,
        uncommitted: notes.uncommitted,
        registry: Registry::for_statement(cluster.clone()).with_rights(rights),
        broken: Arc::default(),
        scanned: Arc::default(),
    });
    let (broken, scanned, kept) = (
        reading.broken.clone(),
        reading.scanned.clone(),
        outline.clone(),
    );
    let work =
        async move |batches: &ScanBatches| run(planned.optimize(kept)?, reading, batches).await;
    let named = on_own_thread(outline.schema.clone(), lease, work)?;
    let named = named.map_err(move |error| improved(error, &casts, &notes.hint));
    let batches = Box::pin(RecordBatchStreamAdapter::new(outline.schema, named));
    Ok(Rows {
        warnings: outline.warnings,
        scanned,
        ..Rows::new(batches, broken)
    })
}

async fn plan(
    (subject, mut declared): (&Subject, window::Declared),
    lakes: Vec<(String, LakeTable)>,
    (has_indexes, zone): (bool, Option<Tz>),
) -> Result<(DataFrame, Outline)> {
    let mut query = subject.query.clone();
    let (context, with_system_columns) = (planner_for_query()?, names_system_column(&query));
    for (name, schema) in &subject.topics {
        if schema.has_versions() {
            let versions = Arc::new(Table::of_versions(name, schema));
            declared.versions.insert(name.clone(), versions);
        }
        let table = Table::of_topic(name, schema, with_system_columns, has_indexes)?;
        context.register_table(quoted(name), Arc::new(table))?;
    }
    declared.install(&context);
    for (name, table) in lakes {
        let table = Table::of_lake(table, with_system_columns)?;
        context.register_table(quoted(&name), Arc::new(table))?;
    }
    if with_system_columns {
        hide_system_columns(&mut query);
    }
    declare_tables(
        &context,
        subject.topics.iter().map(|(name, it)| (name, &**it)),
    );
    let planned = frame_in(&context, &query, zone).await?;
    let outline = Outline {
        schema: planned.result,
        warnings: planned.warnings,
    };
    Ok((planned.frame, outline))
}

impl Planned {
    fn optimize(self, outline: Outline) -> Result<Arc<Plan>> {
        let ((state, plan), subject) = match self {
            Self::Kept(plan) => return Ok(plan),
            Self::New(frame, subject) => (frame.into_parts(), subject),
        };
        let plan = Arc::new(Plan {
            outline,
            optimized: edges::push_down(optimize(plan, &state)?, &state)?,
            lost_digits: digits::take_warning(),
        });
        if let Some(subject) = subject {
            subject.keep(&plan);
        }
        Ok(plan)
    }
}

/// Adds the names of casts and a hint to an error, if they apply.
fn improved(
    error: DataFusionError,
    casts: &Casts,
    hint: &dyn Fn(SqlError) -> SqlError,
) -> DataFusionError {
    let explained = explain(&error, &[]);
    let message = casts.name(&explained.message);
    match hint(SqlError {
        message,
        ..explained.clone()
    }) {
        same if same == explained => error,
        better => refusal(better),
    }
}

async fn run(plan: Arc<Plan>, reading: Arc<SharedScanState>, sender: &ScanBatches) -> Result<()> {
    let (broken, state) = (reading.broken.clone(), shared_state());
    plan.lost_digits.inspect(|it| broken.note_lost_digits(it));
    plan.optimized.walk_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            let all = 0..scan.source.schema().fields().len();
            let is_used = |at: &usize| scan.projection.as_ref().is_none_or(|it| it.contains(at));
            broken.note_used(scan.table_name.table(), all.filter(is_used));
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let physical = physical(&plan.optimized, state, &Budget::of_queries()).await?;
    // The operators have their functions already.
    let task = TaskContext::new(
        None,
        String::new(),
        state.config().clone().with_extension(reading),
        HashMap::new(),
        HashMap::new(),
        HashMap::new(),
        HashMap::new(),
        memory::for_query()?,
    );
    send_all(execute_stream(physical, Arc::new(task))?, sender, &broken).await
}

pub(crate) async fn send_all(
    mut batches: SendableRecordBatchStream,
    sender: &ScanBatches,
    broken: &Broken,
) -> Result<()> {
    loop {
        let batch = batches.next().await;
        if let Some(warning) = digits::take_warning() {
            broken.note_lost_digits(warning);
        }
        let Some(batch) = batch else {
            return Ok(());
        };
        if sender.send(batch).await.is_err() {
            return Ok(());
        }
    }
}

/// Runs a plan that reads no topic.
pub(crate) async fn execute(
    frame: DataFrame,
    budget: &Budget,
) -> Result<SendableRecordBatchStream> {
    let (state, plan) = frame.into_parts();
    let plan = physical(&optimize(plan, &state)?, &state, budget).await?;
    execute_stream(plan, state.task_ctx())
}

fn optimize(plan: LogicalPlan, state: &SessionState) -> Result<LogicalPlan> {
    memory::optimize(state, &memory::slice_patterns(plan)?)
}

/// DataFusion yields only when it reads input. A join can turn a little input into hours of work, so it must yield too. Otherwise the query
/// couldn't be cancelled.
async fn physical(
    plan: &LogicalPlan,
    state: &SessionState,
    budget: &Budget,
) -> Result<Arc<dyn ExecutionPlan>> {
    let plan = state
        .query_planner()
        .create_physical_plan(plan, state)
        .await?;
    let plan = budget.meter(plan)?.rewrite_up(|node| {
        Ok(match node.children().len() {
            0 | 1 => Transformed::no(node),
            _ => Transformed::yes(Arc::new(CooperativeExec::new(node)) as _),
        })
    })?;
    Ok(plan.data)
}

#[cfg(test)]
mod tests {
    use super::*;
    use mainstem_dialect::planner::planner;

    async fn started(sql: &str) -> Rows {
        let mut topics = BTreeMap::new();
        for parsed in
            mainstem_dialect::computed::parse(&format!("CREATE SOURCE n (a ARRAY<INT>); {sql}"))
                .unwrap()
        {
            match parsed.statement {
                mainstem_syntax::statement::Statement::CreateTopic { name, schema } => {
                    topics.insert(name.text, schema)
                }
                mainstem_syntax::statement::Statement::Query(query) => {
                    let user = (&ClusterOptions::default(), &Permissions::UNRESTRICTED);
                    let rows = start(
                        query,
                        &topics,
                        Vec::new(),
                        user,
                        (Arc::new(()), false, None),
                        Notes::default(),
                    );
                    return rows.await.expect(sql);
                }
                _ => break,
            };
        }
        panic!("not a query");
    }

    async fn printed(mut rows: Rows) -> String {
        let mut lines = Vec::new();
        while let Some(batch) = rows.batches.try_next().await.unwrap() {
            let cells = mainstem_rows::encode::Cells::new(&batch).unwrap();
            lines.extend((0..batch.num_rows()).map(|row| cells.json(row).unwrap()));
        }
        lines.join("\n")
    }

    #[tokio::test]
    async fn edge_cases_have_their_results() {
        for case in include_str!("../testdata/edge-cases.txt")
            .trim()
            .split("\n\n")
        {
            let (sql, wanted) = case.split_once('\n').unwrap();
            assert_eq!(printed(started(sql).await).await, wanted, "{sql}");
        }
    }

    #[tokio::test]
    async fn nested_values_are_json() {
        let built = started("SELECT {'a': 1} AS s").await;
        // The optimizer removes the scan, so this needs no cluster.
        let nested = started("SELECT {'a': count(*) + 1} AS s FROM n WHERE false").await;
        for rows in [built, nested] {
            assert_eq!(printed(rows).await, r#"{"s":{"a":1}}"#);
        }
    }

    #[tokio::test]
    async fn a_query_keeps_its_lease_until_its_thread_ends() {
        let mut statements =
            mainstem_dialect::computed::parse("SELECT * FROM range(1000000000)").unwrap();
        let mainstem_syntax::statement::Statement::Query(query) = statements.remove(0).statement
        else {
            panic!("not a query");
        };
        let (lease, mut ended) = tokio::sync::mpsc::channel::<()>(1);
        let (topics, cluster) = (BTreeMap::new(), ClusterOptions::default());
        let user = (&cluster, &Permissions::UNRESTRICTED);
        let rows = start(
            query,
            &topics,
            Vec::new(),
            user,
            (Arc::new(lease), false, None),
            Notes::default(),
        );
        let mut rows = rows.await.unwrap();
        rows.batches.next().await.unwrap().unwrap();
        assert!(!ended.is_closed());
        drop(rows);
        assert_eq!(ended.recv().await, None);
    }

    #[tokio::test]
    async fn a_join_of_small_inputs_yields_before_it_ends() {
        let digits = "(VALUES (0), (1), (2), (3), (4), (5), (6), (7), (8), (9))";
        let tables = ["a", "b", "c", "d", "e"].map(|name| format!("{digits} AS {name}"));
        let sql = format!("SELECT sum(random()) FROM {}", tables.join(", "));
        let mut rows = execute(planner().sql(&sql).await.unwrap(), &Budget::of_queries())
            .await
            .unwrap();
        assert!(futures::FutureExt::now_or_never(rows.next()).is_none());
        assert_eq!(rows.next().await.unwrap().unwrap().num_rows(), 1);
    }
}
