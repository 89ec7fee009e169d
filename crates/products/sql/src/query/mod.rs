//! Finite queries: a `SELECT` over the records that topics have when it begins.

pub(crate) mod indexed_table;
pub(crate) mod lake;

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::timezone::Tz;
use datafusion::catalog::TableProvider;
use datafusion::catalog::streaming::StreamingTable;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{DataFusionError, Result};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::execute_stream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream as _;
use datafusion::prelude::DataFrame;
use datafusion::sql::sqlparser::ast;
use futures::{StreamExt, TryStreamExt};
use mainstem_access::Rights;
use mainstem_client::ClusterOptions;
use mainstem_dialect::meaning::digits;
use mainstem_dialect::memory::{self, Budget};
use mainstem_dialect::planner::{frame_in, planner_with};
use mainstem_dialect::tree::{PlanTree, Tree};
use mainstem_dialect::window;
use mainstem_exec::history::{Batches, History};
use mainstem_exec::lake_rows::LakeRows;
use mainstem_exec::result::{Lease, Rows, on_own_thread};
use mainstem_exec::scanned::Scanned;
use mainstem_exec::snapshot::Snapshot;
use mainstem_registry::Registry;
use mainstem_rows::schema::{TopicSchema, quoted};
use mainstem_sinks::LakeTable;
use mainstem_syntax::casts::Casts;
use mainstem_syntax::error::{SqlError, refusal};
use mainstem_syntax::planner_error::explain;
use mainstem_syntax::statement::{hide_system_columns, names_system_column};
use mainstem_views::broken::Broken;

use crate::query::indexed_table::IndexedTable;

/// What a session has found out about the topics of a query.
pub(crate) struct Notes<'a> {
    /// The query fails if a topic has another id.
    pub(crate) ids: &'a BTreeMap<String, String>,
    pub(crate) snapshot: Snapshot,
    /// Adds a hint to an error that occurs while the query runs.
    pub(crate) hint: Box<dyn Fn(SqlError) -> SqlError + Send>,
    /// See [`History::has_raw_keys`].
    pub(crate) has_raw_keys: bool,
}

impl Default for Notes<'_> {
    fn default() -> Self {
        static NONE: BTreeMap<String, String> = BTreeMap::new();
        Self {
            ids: &NONE,
            snapshot: Snapshot::default(),
            hint: Box::new(|error| error),
            has_raw_keys: false,
        }
    }
}

/// Starts a query over these sources, tables and views, and over tables in lakes.
pub(crate) async fn start(
    mut query: Box<ast::Query>,
    topics: &BTreeMap<String, TopicSchema>,
    lakes: Vec<(String, LakeTable)>,
    (cluster, rights): (&ClusterOptions, &Rights),
    (lease, has_indexes, zone): (Lease, bool, Option<Tz>),
    Notes {
        ids,
        snapshot,
        hint,
        has_raw_keys,
    }: Notes<'_>,
) -> Result<Rows> {
    let broken = Arc::new(Broken::default());
    let scanned = Arc::new(Scanned::default());
    let with_system_columns = names_system_column(&query);
    let context = planner_with(memory::for_query()?);
    let mut declared = window::Declared::new(&query, topics);
    for (name, schema) in topics {
        let queried = Vec::from_iter(schema.queried(with_system_columns));
        let visible = Arc::new(schema.arrow().project(&queried)?);
        let is_indexed = has_indexes && schema.is_table() && !with_system_columns;
        let mut history = History {
            has_indexes: false,
            has_raw_keys,
            topic_id: ids.get(&schema.topic).cloned(),
            cut: snapshot.cut(&schema.topic).cloned(),
            cluster: cluster.clone(),
            rights: rights.clone(),
            keys: None,
            registry: Registry::new(cluster.clone()).with_rights(rights),
            name: name.clone(),
            schema: schema.clone(),
            visible: visible.clone(),
            broken: broken.clone(),
            scanned: scanned.clone(),
        };
        if schema.has_versions() {
            declared
                .versions
                .insert(name.clone(), Arc::new(history.versions()?));
        }
        history.has_indexes = is_indexed;
        let table: Arc<dyn TableProvider> = match is_indexed {
            true => Arc::new(IndexedTable(history)),
            false => Arc::new(StreamingTable::try_new(visible, vec![Arc::new(history)])?),
        };
        context.register_table(quoted(name), table)?;
    }
    declared.install(&context);
    for (name, table) in lakes {
        let rows = LakeRows::new(table, with_system_columns)?;
        let table = StreamingTable::try_new(rows.schema().clone(), vec![Arc::new(rows)])?;
        context.register_table(quoted(&name), Arc::new(table))?;
    }
    if with_system_columns {
        hide_system_columns(&mut query);
    }
    let (frame, warnings) = frame_in(&context, &query, zone).await?;
    let schema = Arc::new(frame.schema().as_arrow().clone());
    let has_flat_input = !mainstem_dialect::nested::reads_nested(frame.logical_plan())?;
    let noted = broken.clone();
    let work = async move |batches: &Batches| send_all(frame, batches, &noted).await;
    let casts = Casts::of(&query);
    let named = on_own_thread(schema.clone(), lease, work)?;
    let named = named.map_err(move |error| improved(error, &casts, &hint));
    let batches = Box::pin(RecordBatchStreamAdapter::new(schema, named));
    Ok(Rows {
        warnings,
        scanned,
        has_flat_input,
        ..Rows::new(batches, broken)
    })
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

pub(crate) async fn send_all(frame: DataFrame, sender: &Batches, broken: &Broken) -> Result<()> {
    let mut batches = execute_noting(frame, &Budget::of_queries(), broken).await?;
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

/// Runs a plan whose tables have no doubts to report.
pub(crate) async fn execute(
    frame: DataFrame,
    budget: &Budget,
) -> Result<SendableRecordBatchStream> {
    execute_noting(frame, budget, &Broken::default()).await
}

/// DataFusion yields only when it reads input. A join can turn a little input into hours of work, so it must yield too. Otherwise the query
/// couldn't be cancelled.
async fn execute_noting(
    frame: DataFrame,
    budget: &Budget,
    broken: &Broken,
) -> Result<SendableRecordBatchStream> {
    let (state, plan) = frame.into_parts();
    let plan = memory::optimize(&state, &memory::slice_patterns(plan)?)?;
    plan.walk_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            let all = 0..scan.source.schema().fields().len();
            let is_used = |at: &usize| scan.projection.as_ref().is_none_or(|it| it.contains(at));
            broken.note_used(scan.table_name.table(), all.filter(is_used));
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let plan = state
        .query_planner()
        .create_physical_plan(&plan, &state)
        .await?;
    let plan = budget.meter(plan)?.rewrite_up(|node| {
        Ok(match node.children().len() {
            0 | 1 => Transformed::no(node),
            _ => Transformed::yes(Arc::new(CooperativeExec::new(node)) as _),
        })
    })?;
    execute_stream(plan.data, state.task_ctx())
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
                    let user = (&ClusterOptions::default(), &Rights::UNRESTRICTED);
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
    async fn queries_of_a_release_keep_their_results() {
        for case in include_str!("../../testdata/released.txt")
            .trim()
            .split("\n\n")
        {
            let (sql, wanted) = case.split_once('\n').unwrap();
            assert_eq!(
                printed(started(sql).await.in_default_format()).await,
                wanted,
                "{sql}"
            );
        }
    }

    #[tokio::test]
    async fn files_and_queries_of_nested_topics_have_json() {
        let file = started("SELECT {'a': 1} AS s").await;
        // The optimizer removes the scan, so this needs no cluster.
        let nested = started("SELECT {'a': count(*) + 1} AS s FROM n WHERE false").await;
        for rows in [file, nested.in_default_format()] {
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
        let user = (&cluster, &Rights::UNRESTRICTED);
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
