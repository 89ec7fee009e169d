//! What database drivers need besides statements: the types of parameters, a list of tables, and queries over a catalog.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, Field, Fields};
use datafusion::common::DataFusionError;
use datafusion::datasource::empty::EmptyTable;
use datafusion::logical_expr::LogicalPlan;
use datafusion::prelude::{SQLOptions, SessionContext};
use datafusion::sql::parser;
use datafusion::sql::sqlparser::ast;
use futures::future::LocalBoxFuture;
use mainstem_access::own_names::COLUMNS_PROPERTY;
use mainstem_dialect::computed::parse;
use mainstem_dialect::meaning;
use mainstem_dialect::memory::{self, Budget};
use mainstem_exec::result::Rows;
use mainstem_exec::scan::ScanBatches;
use mainstem_rows::schema::{Column, quoted};
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::planner_error::explain;
use mainstem_syntax::statement::{Name, ObjectKind, Statement, relations};
use mainstem_views::broken::Broken;
use mainstem_views::decode::{DescribedTable, UNCONSTRAINED_NUMERIC, described};

use super::Session;
use super::undeclared::Resolved;
use crate::limits::{BROWSED_FILES_MAX, BROWSED_TOPICS_MAX};
use crate::query;

/// Something that the user can query.
pub struct Relation {
    pub name: String,
    /// `None` for an undeclared topic.
    pub kind: Option<ObjectKind>,
    /// Empty if no definition stores them. Then [`Session::columns`] finds them.
    pub columns: Fields,
    /// True for a loaded file, and for a source with guessed columns. Only [`Session::columns`] has those that a query gets.
    pub is_guessed: bool,
    /// The primary key, as indexes into the columns.
    pub key: Vec<usize>,
    statement: String,
}

impl Relation {
    /// Makes an undeclared topic the captured table that it is.
    fn describe(&mut self, table: DescribedTable) {
        let place = |name: &String| table.fields.iter().position(|it| it.field == *name);
        self.key = table.key.iter().filter_map(place).collect();
        let fields = table.fields.iter();
        self.columns = fields
            .clone()
            .map(|it| {
                Field::new(
                    &it.field,
                    it.column_type.arrow(),
                    !table.key.contains(&it.field),
                )
            })
            .collect();
        self.is_guessed = fields
            .clone()
            .any(|it| it.column_type == UNCONSTRAINED_NUMERIC);
        self.kind = Some(ObjectKind::Table);
    }

    /// The query of a view.
    pub fn query(&self) -> Option<String> {
        Some(self.parsed()?.to_string())
    }

    /// The names that a view reads.
    pub fn inputs(&self) -> Option<Vec<String>> {
        let names = relations(&*self.parsed()?).into_iter();
        Some(names.map(|it| it.text).collect())
    }

    fn parsed(&self) -> Option<Box<ast::Query>> {
        match parse(&self.statement).ok()?.pop()?.statement {
            Statement::CreateView { query, .. } | Statement::CreatePlainView { query, .. } => {
                Some(query)
            }
            _ => None,
        }
    }
}

impl Session {
    /// [`Self::relations`] with what their definitions store.
    pub fn browse(&mut self) -> LocalBoxFuture<'_, Result<Vec<Relation>, SqlError>> {
        Box::pin(async move {
            let (names, catalog) = (self.relations().await?, self.catalog().await?);
            let files = self.loaded_files(&names).await?;
            let field = |it: &Column| Field::new(&it.name, it.column_type.arrow(), it.nullable);
            let relation = |(name, kind): (String, Option<ObjectKind>)| {
                let found = catalog.get(&name);
                let rows = found.and_then(|it| it.schema.as_ref());
                Relation {
                    columns: rows.iter().flat_map(|it| it.shown()).map(field).collect(),
                    key: rows
                        .filter(|it| !it.has_hidden_key)
                        .map(|it| it.primary_key.clone())
                        .unwrap_or_default(),
                    is_guessed: found.map_or_else(|| files.contains(&name), |it| it.is_inferred()),
                    statement: found.map(|it| it.statement.clone()).unwrap_or_default(),
                    name,
                    kind,
                }
            };
            let mut all = Vec::from_iter(names.into_iter().map(relation));
            for (source, _) in catalog
                .connectors()
                .filter(|it| it.1.kind() == ObjectKind::Source)
            {
                for (topic, description) in self.tables_of(source).await? {
                    if let Some(own) = all
                        .iter_mut()
                        .find(|it| it.kind.is_none() && it.name == topic)
                    {
                        own.describe(described(&description));
                    }
                }
            }
            Ok(all)
        })
    }

    /// The undeclared topics whose columns `produce` has stored.
    async fn loaded_files(
        &mut self,
        all: &[(String, Option<ObjectKind>)],
    ) -> Result<Vec<String>, SqlError> {
        let topics = all.iter().filter(|(_, kind)| kind.is_none());
        let topics = Vec::from_iter(topics.map(|(name, _)| &**name).take(BROWSED_TOPICS_MAX));
        if topics.is_empty() {
            return Ok(Vec::new());
        }
        let mut found = self
            .connected()
            .await?
            .cluster
            .topic_properties(&topics, &[COLUMNS_PROPERTY])
            .await?;
        found.retain(|_, properties| {
            let columns = properties.iter().find(|it| it.name == COLUMNS_PROPERTY);
            columns.is_some_and(|it| it.value.as_ref().is_some_and(|it| !it.is_empty()))
        });
        Ok(found.into_keys().take(BROWSED_FILES_MAX).collect())
    }

    /// The types that follow from a statement, by names such as `$1`. A query with a mistake has none, and fails when it runs.
    pub fn parameter_types(
        &mut self,
        statement: Statement,
    ) -> LocalBoxFuture<'_, Result<BTreeMap<String, DataType>, SqlError>> {
        Box::pin(async move {
            let query = match statement {
                Statement::InsertValues {
                    into,
                    columns,
                    rows,
                } => return self.inserted_types(&into, &columns, &rows).await,
                Statement::Query(rows)
                | Statement::Explain(rows)
                | Statement::Delete { rows, .. }
                | Statement::Update { rows, .. } => rows,
                _ => return Ok(BTreeMap::new()),
            };
            let catalog = self.catalog().await?;
            let Resolved {
                mut query, catalog, ..
            } = self.resolve(query, catalog).await?;
            let (topics, planner) = (catalog.topics(), Self::planner()?);
            let with_system_columns = mainstem_syntax::statement::names_system_column(&query);
            for name in relations(&query) {
                if let Some(rows) = topics.get(&name.text) {
                    let table = EmptyTable::new(crate::plan::visible(rows, with_system_columns));
                    planner
                        .register_table(quoted(&name.text), Arc::new(table))
                        .map_err(failed)?;
                }
            }
            if with_system_columns {
                mainstem_syntax::statement::hide_system_columns(&mut query);
            }
            query.settings = None;
            meaning::mark_domains(&mut query)?;
            mainstem_dialect::window::mark(&mut query)?;
            mainstem_dialect::meaning::fold_capitals(&planner.state(), &mut query).await;
            mainstem_dialect::nested::prepare(&mut query)?;
            let found = plan(&planner, query)
                .await
                .ok()
                .and_then(|it| it.get_parameter_types().ok());
            Ok(found
                .into_iter()
                .flatten()
                .filter_map(|(name, found)| Some((name, found?)))
                .collect())
        })
    }

    async fn inserted_types(
        &mut self,
        into: &Name,
        named: &[Name],
        rows: &ast::Query,
    ) -> Result<BTreeMap<String, DataType>, SqlError> {
        let ast::SetExpr::Values(values) = &*rows.body else {
            return Ok(BTreeMap::new());
        };
        let mut columns = self.columns(&into.text).await?;
        if let Some(rows) = self
            .catalog()
            .await?
            .topics()
            .get(&into.text)
            .filter(|it| !it.computed.is_empty())
        {
            columns = rows.stored().arrow();
        }
        let cells = values
            .rows
            .iter()
            .flat_map(|row| row.content.iter().enumerate());
        let types = cells.filter_map(|(at, cell)| {
            let at = named
                .get(at)
                .map_or(Some(at), |it| columns.index_of(&it.text).ok())?;
            let name = Some(cell.to_string()).filter(|it| it.starts_with('$'))?;
            Some((name, columns.fields().get(at)?.data_type().clone()))
        });
        Ok(types.collect())
    }

    /// Waits until a materialized view has processed what its inputs have now.
    pub fn refresh<'a>(&'a mut self, view: &'a Name) -> LocalBoxFuture<'a, Result<(), SqlError>> {
        Box::pin(async move {
            let catalog = self.catalog().await?;
            let found = catalog
                .get(&view.text)
                .ok_or_else(|| super::missing(view, &catalog))?;
            if found.kind() != ObjectKind::View {
                let error = SqlError::new(format!("{} is a {}", view.text, found.kind()));
                return Err(error.of(ErrorClass::WrongKind));
            }
            self.checked.clear();
            self.wait_for(&catalog.origins([view.text.clone()])).await?;
            let unseen = self.unseen_writes(&catalog, &[&view.text]);
            unseen.map_or(Ok(()), |it| {
                Err(SqlError::new(it).of(ErrorClass::Unsupported))
            })
        })
    }

    /// A planner without tables. It has the functions and the memory limits of all queries.
    pub fn planner() -> Result<SessionContext, SqlError> {
        Ok(mainstem_dialect::planner::planner_with(
            memory::for_query().map_err(failed)?,
        ))
    }

    /// The result of a query over the tables of a [`Self::planner`], all at once.
    pub fn rows_in<'a>(
        planner: &'a SessionContext,
        query: &'a str,
    ) -> LocalBoxFuture<'a, Result<Vec<RecordBatch>, DataFusionError>> {
        Box::pin(async move { planner.sql(query).await?.collect().await })
    }

    /// Runs a query over the tables that the caller has put into a [`Self::planner`].
    pub fn query_in<'a>(
        &'a self,
        planner: &'a SessionContext,
        query: &'a ast::Query,
    ) -> LocalBoxFuture<'a, Result<Rows, SqlError>> {
        Box::pin(async move {
            let zone = mainstem_dialect::zone::session_zone(self.time_zone.as_deref())?;
            let planned = mainstem_dialect::planner::frame_in(planner, query, zone).await;
            let planned = planned.map_err(failed)?;
            let (frame, schema, warnings) = (planned.frame, planned.result, planned.warnings);
            only_reads(frame.logical_plan())?;
            let work = async move |batches: &ScanBatches| {
                let rows = query::execute(frame, &Budget::of_queries()).await?;
                query::send_all(rows, batches, &Broken::default()).await
            };
            let batches = mainstem_exec::result::on_own_thread(schema, self.lease.clone(), work);
            let mut rows = Rows::new(batches.map_err(failed)?, Arc::default());
            rows.warnings = warnings;
            Ok(rows)
        })
    }
}

async fn plan(planner: &SessionContext, query: Box<ast::Query>) -> Result<LogicalPlan, SqlError> {
    let statement = parser::Statement::Statement(Box::new(ast::Statement::Query(query)));
    let plan = meaning::guarded(planner.state().statement_to_plan(statement))
        .await?
        .map_err(failed)?;
    only_reads(&plan).map(|()| plan)
}

fn only_reads(plan: &LogicalPlan) -> Result<(), SqlError> {
    let options = SQLOptions::new()
        .with_allow_ddl(false)
        .with_allow_dml(false);
    options.verify_plan(plan).map_err(failed)
}

fn failed(error: DataFusionError) -> SqlError {
    explain(&error, &[])
}
