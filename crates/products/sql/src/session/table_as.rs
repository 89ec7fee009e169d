//! `CREATE TABLE ... AS`, as dbt and other tools of PostgreSQL send it. It copies a result once, into a [table without a key](super::keyless).

use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::sql::sqlparser::ast;
use futures::StreamExt;
use futures::future::LocalBoxFuture;
use mainstem_access::Operation;
use mainstem_dialect::computed::parse;
use mainstem_exec::result::Rows;
use mainstem_rows::schema::{ColumnType, TopicSchema, identifier, storage_type};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Name, ObjectKind};

use super::drop::DropWords;
use super::values::rows_as_json;
use super::{CopyBatch, Session, StatementResult};
use crate::catalog::permission::require_topic;
use crate::plan::columns;

impl Session {
    /// If the query fails, no table stays.
    pub fn create_table_as(
        &mut self,
        name: Name,
        query: Box<ast::Query>,
        if_not_exists: bool,
    ) -> LocalBoxFuture<'_, Result<StatementResult, SqlError>> {
        Box::pin(async move {
            (self.warnings, self.changed_rows) = Default::default();
            if if_not_exists && self.catalog().await?.get(&name.text).is_some() {
                return Ok(StatementResult::Done(format!(
                    "{} exists already",
                    name.text
                )));
            }
            let rows = self.query(query).await?;
            if rows.is_endless {
                let error = SqlError::new("CREATE TABLE ... AS needs a query that ends");
                return Err(error.hint("to keep a result up to date: CREATE MATERIALIZED VIEW"));
            }
            let text = self.declaration(&name.text, &rows.batches.schema()).await?;
            for source in parse(&text).map_err(|it| SqlError {
                place: name.place,
                ..it
            })? {
                self.create_keyless(source).await?;
            }
            if let Err(error) = self.fill(&name, rows).await {
                let words = DropWords {
                    if_exists: true,
                    cascades: false,
                    deletes_topic: false,
                };
                return Err(
                    match Box::pin(self.drop(ObjectKind::Table, &name, words)).await {
                        Ok(_) => SqlError {
                            hint: None,
                            ..error
                        },
                        Err(_) => error.hint(format!("{} is incomplete, so drop it", name.text)),
                    },
                );
            }
            Ok(StatementResult::Done(format!(
                "created {}, whose rows don't follow its query; those of a MATERIALIZED VIEW do",
                name.text
            )))
        })
    }

    /// The `CREATE SOURCE` for a result. A renamed table keeps its topic, so the topic of this name may belong to another table.
    async fn declaration(&mut self, name: &str, result: &Schema) -> Result<String, SqlError> {
        let mut fields = Vec::new();
        for field in result.fields() {
            let own = field.data_type();
            fields.push(Field::new(
                field.name(),
                storage_type(own).unwrap_or_else(|| own.clone()),
                true,
            ));
        }
        let types = Vec::from_iter(result.fields().iter().map(|it| ColumnType::of_label(it)));
        let columns =
            TopicSchema::of_json(columns(&Schema::new(fields), &types, &[])?).declarations();
        let (all, mut topic) = (
            self.connected().await?.definitions.catalog().await?,
            name.to_owned(),
        );
        for number in 2.. {
            if all.over(&topic).next().is_none() {
                break;
            }
            topic = format!("{name}_{number}");
        }
        // Otherwise an empty table would stay, which the user may not be allowed to drop.
        require_topic(&self.rights, Operation::Write, &topic)?;
        let (name, topic) = (identifier(name), topic.replace('\'', "''"));
        Ok(format!(
            "CREATE SOURCE {name} ({}) WITH (topic = '{topic}')",
            columns.join(", ")
        ))
    }

    async fn fill(&mut self, name: &Name, mut rows: Rows) -> Result<(), SqlError> {
        let mut count = 0;
        while let Some(batch) = rows.batches.next().await {
            let objects = batch.and_then(|it| Ok(rows_as_json(&it)?));
            let batch = CopyBatch {
                objects: objects.map_err(|error| self.explain(&error))?,
                columns: Vec::new(),
                first_row: count + 1,
                writes: true,
            };
            // The table exists at once, also in a transaction. So do its rows, which may be many.
            count += Box::pin(self.copy_rows((name, &[]), batch, false)).await?;
        }
        self.changed_rows = count;
        self.warnings.extend(rows.all_warnings());
        Ok(())
    }
}
