//! DataFusion with our functions, rules and limits. Queries, views and computed columns all plan with it.

use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{
    CatalogProvider, CatalogProviderList, MemoryCatalogProvider, MemoryCatalogProviderList,
    MemorySchemaProvider,
};
use datafusion::common::Result;
use datafusion::execution::SessionState;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::logical_expr::LogicalPlan;
use datafusion::prelude::{DataFrame, SessionConfig, SessionContext};
use datafusion::sql::sqlparser::ast;
use mainstem_syntax::error::{SqlError, refusal};

use crate::limits::BATCH_ROWS;
use crate::meaning::{self, Edition};
use crate::{exact, hash, json, memory, time_pattern, window};

/// Creates a planner and executor with exact arithmetic that runs everything in one task.
pub fn planner() -> SessionContext {
    planner_with(Arc::default())
}

/// The same, with limits for memory.
pub fn planner_with(memory: Arc<RuntimeEnv>) -> SessionContext {
    let mut config = SessionConfig::new()
        .with_target_partitions(1)
        .with_batch_size(BATCH_ROWS);
    // It allocates room for as many groups as the LIMIT says, and tells no pool.
    config.options_mut().optimizer.enable_topk_aggregation = false;
    // The executor takes `x IS NOT TRUE` for nullable, and the planner doesn't. The check would refuse such a query.
    let execution = &mut config.options_mut().execution;
    execution.skip_physical_aggregate_schema_check = true;
    let parser = &mut config.options_mut().sql_parser;
    parser.parse_float_as_decimal = true;
    parser.collect_spans = true;
    parser.map_string_types_to_utf8view = false;
    let state = crate::functions::offered()
        .with_config(config)
        .with_runtime_env(memory)
        .with_physical_optimizer_rules(meaning::physical_rules());
    let mut context = SessionContext::new_with_state(state.build());
    meaning::install(&context);
    exact::install(&context);
    meaning::interval_totals::install(&context);
    time_pattern::install(&context);
    memory::install(&context);
    hash::install(&context);
    // They parse a type from a text, without a limit on its depth or its size. A stack overflow would end the node.
    for name in ["arrow_cast", "arrow_try_cast"] {
        context.deregister_udf(name);
    }
    // They copy names into every row. A name can be long, and no meter sees it.
    for name in ["arrow_typeof", "arrow_field", "arrow_metadata"] {
        context.deregister_udf(name);
    }
    if let Err(error) = window::install(&context) {
        tracing::warn!(%error, "TUMBLE and HOP aren't available");
    }
    if let Err(error) = json::install(&mut context) {
        tracing::warn!(%error, "-> and ->> aren't available");
    }
    context
}

/// What [`planner`] has, without tables. A process builds it once, because that takes longer than a small query.
pub fn shared_state() -> &'static SessionState {
    static STATE: LazyLock<SessionState> = LazyLock::new(|| planner().state());
    &STATE
}

/// A copy of [`shared_state`] for the tables of one query. To run a plan, pass the limits for memory with its task.
pub fn planner_for_query() -> Result<SessionContext> {
    let mut state = shared_state().clone();
    let (names, catalog) = (
        &state.config_options().catalog,
        MemoryCatalogProvider::new(),
    );
    catalog.register_schema(&names.default_schema, Arc::new(MemorySchemaProvider::new()))?;
    let catalogs = MemoryCatalogProviderList::new();
    catalogs.register_catalog(names.default_catalog.clone(), Arc::new(catalog));
    state.register_catalog_list(Arc::new(catalogs));
    let context = SessionContext::new_with_state(state);
    window::start_processing_time(&context);
    Ok(context)
}

/// Plans a query over the tables of a context. It computes in UTC.
pub async fn frame(context: &SessionContext, query: &ast::Query) -> Result<DataFrame> {
    Ok(frame_in(context, query, None).await?.frame)
}

/// A query that is ready to run.
pub struct PlannedQuery {
    pub frame: DataFrame,
    /// See [`meaning::AnalysedPlan::result`].
    pub result: SchemaRef,
    /// See [`meaning::AnalysedPlan::warnings`].
    pub warnings: Vec<String>,
}

/// The same in the time zone of a session.
pub async fn frame_in(
    context: &SessionContext,
    query: &ast::Query,
    zone: Option<Tz>,
) -> Result<PlannedQuery> {
    frame_by(context, query, (true, zone)).await
}

/// See [`meaning::Conventions::is_exact`].
pub(crate) async fn frame_by(
    context: &SessionContext,
    query: &ast::Query,
    (is_exact, zone): (bool, Option<Tz>),
) -> Result<PlannedQuery> {
    let state = context.state();
    let reading = meaning::Reading {
        edition: Edition::PostgreSql,
        is_exact,
        zone,
        keeps_local_times: false,
    };
    let meant = meaning::guarded(meaning::plan_in(&state, query, reading));
    let meant = meant.await.map_err(refusal)??;
    Ok(PlannedQuery {
        result: Arc::new(meant.result()),
        frame: frame_of(state, meant.plan)?,
        warnings: meant.warnings,
    })
}

/// `SELECT ... INTO` plans a table in memory, which no pool would limit.
fn frame_of(state: SessionState, plan: LogicalPlan) -> Result<DataFrame> {
    if let LogicalPlan::Ddl(_) = plan {
        let error = SqlError::new("SELECT INTO isn't supported")
            .hint("CREATE MATERIALIZED VIEW name AS SELECT ...");
        return Err(refusal(error));
    }
    Ok(DataFrame::new(state, plan))
}

#[cfg(test)]
mod tests;
