//! Names the columns of a view that have lost their capitals. Whoever reads its topic or its sinks needs the exact names.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast;
use mainstem_rows::guess::TypeInference;
use mainstem_rows::schema::{Format, TopicSchema, identifier, quoted};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::walk;
use mainstem_views::decode::{guess_changes, guess_rows};
use mainstem_views::registry::schema_fields;

use super::Session;
use super::sample::Sample;

impl Session {
    /// Warns if a stored view has the column `userid`, and its query or an undeclared topic has `"userId"`.
    pub(super) async fn warn_of_spellings(
        &mut self,
        name: &str,
        query: &ast::Query,
    ) -> Result<(), SqlError> {
        let catalog = self.catalog().await?;
        let Some((view, Some(result))) = catalog.get(name).map(|it| (it, &it.schema)) else {
            return Ok(());
        };
        let mut spellings = Vec::new();
        let _ = walk::expressions(query, |expr| {
            let name = match expr {
                ast::Expr::Identifier(name) => Some(name),
                ast::Expr::CompoundIdentifier(parts) => parts.last(),
                _ => None,
            };
            spellings.extend(
                name.filter(|it| it.quote_style.is_some())
                    .map(|it| it.value.clone()),
            );
            ControlFlow::<()>::Continue(())
        });
        for input in &view.reads {
            if let Some(rows) = catalog
                .get(input)
                .filter(|it| it.is_inferred())
                .and_then(|it| it.schema.as_ref())
            {
                // The view exists already, and its job reports an input that fails.
                spellings.extend(self.fields_of(rows).await.unwrap_or_default());
            }
        }
        let columns = result.shown();
        spellings.retain(|it| columns.iter().all(|column| column.name != *it));
        let remedies = columns.iter().filter_map(|column| {
            let spelling = spellings
                .iter()
                .find(|it| it.to_ascii_lowercase() == column.name)?;
            Some(format!(
                "{} AS {}",
                identifier(&column.name),
                quoted(spelling)
            ))
        });
        let remedies = Vec::from_iter(remedies).join(", ");
        if !remedies.is_empty() {
            self.warnings.push(format!(
                "{name} has columns whose names became lower case; to keep their capitals, select {remedies}"
            ));
        }
        Ok(())
    }

    /// The names of the fields in a topic's schema, or else in its newest records.
    async fn fields_of(&self, rows: &TopicSchema) -> Option<Vec<String>> {
        let cluster = &self.connected.as_ref()?.cluster;
        let fields = match rows.format {
            Format::Registry(_) => {
                let latest = self
                    .registry()
                    .latest(&format!("{}-value", rows.topic))
                    .await;
                let fields = schema_fields(&latest.ok()?.schema);
                return Some(fields.into_iter().map(|(name, _)| name).collect());
            }
            Format::Json | Format::Debezium => {
                let values = Sample::of_newest(cluster, &rows.topic).await.ok()?.values();
                match rows.is_table() {
                    true => guess_changes(&values),
                    false => guess_rows(&values, TypeInference::default()),
                }
            }
            _ => return None,
        };
        Some(fields.into_iter().map(|it| it.field).collect())
    }
}
