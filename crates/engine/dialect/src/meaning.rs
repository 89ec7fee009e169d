//! Gives a query the meaning that it has in PostgreSQL, where DataFusion's differs. See `docs/adr/0030-postgresql-is-the-judge.md`.
//!
//! One pass corrects the syntax tree, and one the plan. Both run before the optimizer, and refuse what they can't correct.

mod aliases;
mod average;
mod cast_names;
mod choices;
mod coercion;
mod conditions;
pub mod digits;
mod domains;
mod doubles;
mod filters;
mod formula;
mod ignored;
pub(crate) mod interval_totals;
mod intervals;
mod kernel;
mod lateral;
mod mixtures;
mod operators;
mod precedence;
mod printing;
mod quoted;
mod quotients;
mod regexes;
mod relations;
mod repeats;
mod rewrite;
mod rows;
mod runnable;
mod scopes;
mod series;
mod shifts;
mod spellings;
mod statistics;
mod subqueries;
mod syntax;
mod text;
mod times;
mod untyped;
mod using;
mod warnings;
mod widths;
mod windows;
mod zoned;
mod zones;

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::prelude::SessionContext;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast;
use futures::FutureExt;
use mainstem_rows::schema::{TopicSchema, quoted};
use mainstem_syntax::error::{SqlError, refusal};
use mainstem_syntax::planner_error::with_written_call;
use mainstem_syntax::statement;
use serde::{Deserialize, Serialize};

pub(crate) use aliases::ColumnAliases;
pub use average::{is_rounded, rounded_average};
pub(crate) use domains::TextOperators;
pub use domains::{
    LONG_AVERAGE, LONG_SUM, LongSum, ResultTypes, declare_domains, mark_domains, representatives,
};
pub use doubles::NORMAL;
pub(crate) use filters::physical_rules;
pub use intervals::{durations_in_days, respelled_length, stored_as};
pub use kernel::Kernel;
pub(crate) use operators::Operators;
pub use precedence::regroup_all;
pub(crate) use series::Series;
pub use warnings::syntax_warnings;
use widths::Numerics;

/// The rules by which a query computes. A stored view keeps its edition, because it takes rows back by computing them again.
///
/// Example: a sum got 19 for `CAST(19.99 AS INT)`. If it lost 20 when the row is deleted, it would be wrong forever.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Edition {
    /// DataFusion's rules. A definition that names no edition has these.
    #[default]
    DataFusion,
    /// The rules of this module, for all queries and new views.
    PostgreSql,
    /// The same rules. Where a stage exists whose cost follows the change, the view uses it, and so stores something else.
    Incremental,
    /// The same, and a plain join of a source with a table follows that table, or waits for it. In earlier editions, it is a lookup.
    Complete,
    /// The same, and a window without `EMIT` is corrected for the events of a quiet partition. In earlier editions, it is written once.
    Correcting,
}

/// What a job keeps from the statement that created it, because its state and its keys depend on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Conventions {
    /// True if quotients have their digits, and values have PostgreSQL's text. A job of release 0.5 has its own.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_exact: bool,
    /// `None` is UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

impl Conventions {
    /// Those of a new statement.
    pub fn new(zone: Option<Tz>) -> Self {
        Self {
            is_exact: true,
            time_zone: zone.map(|it| it.to_string()),
        }
    }
}

/// How one query is planned.
#[derive(Clone, Copy)]
pub(crate) struct Reading {
    pub(crate) edition: Edition,
    pub(crate) is_exact: bool,
    pub(crate) zone: Option<Tz>,
    /// False if the local times of the result become instants.
    pub(crate) keeps_local_times: bool,
}

/// A query that is ready for the optimizer.
pub struct AnalysedPlan {
    /// The plan with the expressions as the user wrote them.
    pub written: LogicalPlan,
    pub plan: LogicalPlan,
    pub types: ResultTypes,
    /// See [`TopicSchema::numerics`].
    pub numerics: Vec<String>,
    /// True if it turns a timestamp into text.
    pub prints_time: bool,
    /// True if ordinary values can give another result than with [`Edition::DataFusion`].
    pub is_corrected: bool,
    /// Where the query ignores the time zone of its session, or mixes unrelated types.
    pub warnings: Vec<String>,
}

impl AnalysedPlan {
    /// The columns of the result, each with [the label](mainstem_rows::schema::ColumnType::label) of its domain.
    pub fn result(&self) -> Schema {
        let fields = self.plan.schema().fields().iter().zip(&self.types);
        Schema::new(Vec::from_iter(fields.map(|(field, own)| match own {
            Some(own) => own.label(Field::clone(field)),
            None => Field::clone(field),
        })))
    }
}

/// Adds the functions that DataFusion lacks.
pub(crate) fn install(context: &SessionContext) {
    choices::install(context);
    domains::install(context);
    zones::install(context);
    context.register_udf(doubles::sign());
    context.register_udf(text::TypeName.function(1, DataType::Utf8));
}

/// Tells a planner what Arrow's types don't say about the columns of its tables.
pub fn declare_tables<'a>(
    context: &SessionContext,
    tables: impl Iterator<Item = (&'a String, &'a TopicSchema)> + Clone,
) {
    declare_domains(
        context,
        tables.clone().map(|(name, it)| (&**name, &it.columns[..])),
    );
    let numerics = tables.map(|(name, it)| (name.clone(), it.numerics.clone()));
    let (numerics, state) = (Numerics(numerics.collect()), context.state_ref());
    state.write().config_mut().set_extension(Arc::new(numerics));
}

/// Plans the query of a job. An `INSERT` writes its local times as instants.
pub async fn plan(
    state: &SessionState,
    query: &ast::Query,
    (edition, conventions): (Edition, &Conventions),
    is_insert: bool,
) -> Result<AnalysedPlan> {
    let zone = conventions
        .time_zone
        .as_deref()
        .map(str::parse)
        .transpose()?;
    let reading = Reading {
        edition,
        is_exact: conventions.is_exact,
        zone,
        keeps_local_times: zone.is_some() && !is_insert,
    };
    plan_in(state, query, reading).await
}

pub(crate) async fn plan_in(
    state: &SessionState,
    query: &ast::Query,
    reading: Reading,
) -> Result<AnalysedPlan> {
    let mut query = Box::new(query.clone());
    if reading.is_exact {
        repeats::correct(&mut query).map_err(refusal)?;
        fold_capitals(state, &mut query).await;
        // The catalog is in memory, so planning never waits.
        scopes::correct(&mut query, &|part| {
            let planned = Box::pin(plan_named(state, part, reading))
                .now_or_never()?
                .ok()?;
            let fields = planned.plan.schema().fields().iter();
            Some(fields.map(|it| it.name().clone()).collect())
        });
    }
    let query = &*query;
    let planned = plan_named(state, query, reading).await?;
    // Only a plan with a zone tells local times from instants, whose text has an offset.
    if planned.prints_time && reading.zone.is_none() {
        let zone = Some(zoned::UTC.parse()?);
        return plan_named(state, query, Reading { zone, ..reading }).await;
    }
    Ok(planned)
}

async fn plan_named(
    state: &SessionState,
    query: &ast::Query,
    reading: Reading,
) -> Result<AnalysedPlan> {
    let error = match Box::pin(plan_once(state, query, reading)).await {
        Err(error) => error,
        meant => return meant,
    };
    match cast_names::with_distinct_names(query, &error) {
        Some(renamed) => Box::pin(plan_once(state, &renamed, reading))
            .await
            .or(Err(error)),
        None => Err(error),
    }
}

async fn plan_once(
    state: &SessionState,
    query: &ast::Query,
    reading: Reading,
) -> Result<AnalysedPlan> {
    let Reading { edition, zone, .. } = reading;
    let mut corrected = Box::new(query.clone());
    if edition != Edition::DataFusion {
        syntax::correct(&mut corrected).map_err(refusal)?;
    }
    let is_respelled = *corrected != *query;
    if reading.is_exact {
        quotients::mark_casts(&mut corrected);
    }
    crate::window::mark(&mut corrected).map_err(refusal)?;
    fold_capitals(state, &mut corrected).await;
    crate::nested::prepare(&mut corrected).map_err(refusal)?;
    if edition != Edition::DataFusion {
        aliases::move_into_queries(&mut corrected).map_err(refusal)?;
        untyped::correct(state, &mut corrected);
    }
    let marking = zone.map(|zone| zoned::prepare(state, &mut corrected, zone));
    let marking = marking.transpose()?;
    let planner = marking.as_deref().unwrap_or(state);
    let statement = |query| Statement::Statement(Box::new(ast::Statement::Query(query)));
    if reading.is_exact {
        corrected = series::with_column_names(&corrected, false).unwrap_or(corrected);
    }
    let renamed = series::with_column_names(&corrected, true);
    let mut written = planner
        .statement_to_plan(statement(corrected.clone()))
        .await;
    if written.is_err()
        && let Some(lenient) = domains::for_long_numbers(planner, &corrected)
    {
        written = lenient.statement_to_plan(statement(corrected)).await;
    }
    // Only as a second try, because the new name could hide a column of another table.
    if let (Err(_), Some(renamed)) = (&written, renamed) {
        written = planner.statement_to_plan(statement(renamed)).await;
    }
    let written = written.map_err(|error| with_written_call(error, query))?;
    let written = scopes::unmark(written)?;
    cast_names::check_groups(&written)?;
    let written = lateral::rank(crate::window::lower(state, written)?)?;
    let (plan, mut types) = domains::correct(state, written.clone(), zone.is_some())?;
    let (plan, warnings) = match zone {
        Some(zone) => zoned::correct(plan, zone, reading.keeps_local_times.then_some(&mut types))?,
        None => (plan, Vec::new()),
    };
    let mut planned = AnalysedPlan {
        written,
        plan,
        types,
        numerics: Vec::new(),
        prints_time: false,
        is_corrected: is_respelled,
        warnings,
    };
    if edition != Edition::DataFusion {
        let declared = state.config().get_extension::<Numerics>();
        let declared = declared.filter(|_| reading.is_exact).unwrap_or_default();
        let (plan, numerics) = widths::correct(planned.plan, &declared)?;
        let rewritten = rewrite::correct(plan, reading.is_exact, &mut planned.warnings)?;
        (planned.plan, planned.prints_time) = (rewritten.plan, rewritten.prints_time);
        planned.is_corrected |= rewritten.is_corrected;
        planned
            .numerics
            .extend(numerics.into_iter().filter(|_| reading.is_exact));
    }
    Ok(planned)
}

/// Turns a panic of the planner into an error. Planning changes nothing outside itself, so the caller can go on.
pub async fn guarded<T>(planning: impl Future<Output = T>) -> Result<T, SqlError> {
    let planned = AssertUnwindSafe(planning).catch_unwind().await;
    planned.map_err(|_| {
        SqlError::new("the planner panicked, so the statement didn't run")
            .hint("this is a bug; the log names its place")
    })
}

/// Spells the names in a query as its tables do.
pub async fn fold_capitals(state: &SessionState, query: &mut ast::Query) {
    let mut columns = BTreeSet::new();
    for name in statement::relations(query) {
        // The planner reports an unknown table.
        if let Ok(schema) = state.schema_for_ref(quoted(&name.text))
            && let Ok(Some(table)) = schema.table(&name.text).await
        {
            columns.extend(table.schema().fields().iter().map(|it| it.name().clone()));
        }
    }
    statement::fold_capitals(query, &columns);
}
