//! The columns of a history: those of a layout, then [`DELETED`].

use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_schema::{DataType, Field, Schema};
use iceberg::TableIdent;

use super::{DELETED, IcebergOptions, Lake, Target};
use crate::{Changes, Layout, SinkError};

pub(crate) struct History {
    pub(crate) table: TableIdent,
    pub(crate) schema: Schema,
}

impl History {
    pub(crate) fn new(table: &IcebergOptions, layout: &Layout) -> Self {
        // A deleted row has only its key, so every column may be null.
        let fields = layout.schema.fields().iter();
        let fields = fields.map(|field| field.as_ref().clone().with_nullable(true));
        let deleted = Field::new(DELETED, DataType::Boolean, false);
        Self {
            table: table.name(),
            schema: Schema::new(Vec::from_iter(fields.chain([deleted]))),
        }
    }

    /// The table as it is now, after a claim has created it.
    pub(crate) async fn load(&self, lake: &Lake) -> Result<Target, SinkError> {
        let table = self.table.to_string();
        let found = lake.load_at(&self.table).await?;
        found.ok_or(SinkError::Dropped { table })
    }

    /// The table may lack some of our columns, and may have others if they can be null or have a default.
    pub(crate) fn check(&self, target: &Target) -> Result<(), SinkError> {
        let (found, defaults) = (target.schema()?, target.defaults()?);
        let is_other = |ours: &Field| {
            let theirs = found.field_with_name(ours.name());
            theirs.is_ok_and(|theirs| theirs.data_type() != ours.data_type())
        };
        let is_needed = |theirs: &Field| {
            !theirs.is_nullable()
                && defaults.get(theirs).is_none()
                && self.schema.field_with_name(theirs.name()).is_err()
        };
        let is_foreign = found.field_with_name(DELETED).is_err();
        if is_foreign
            || self.schema.fields().iter().any(|ours| is_other(ours))
            || found.fields().iter().any(|theirs| is_needed(theirs))
        {
            return Err(SinkError::OtherColumns {
                table: self.table.to_string(),
                found: columns(&found),
                wanted: columns(&self.schema),
            });
        }
        Ok(())
    }

    /// Changes as rows of the table. It may have its columns in another order, and more of them.
    pub(crate) fn rows(
        &self,
        target: &Target,
        changes: &Changes,
    ) -> Result<RecordBatch, SinkError> {
        let (schema, defaults) = (target.schema()?, target.defaults()?);
        // The values of a column that was renamed or dropped would be left out.
        if self
            .schema
            .fields()
            .iter()
            .any(|ours| schema.index_of(ours.name()).is_err())
        {
            let table = self.table.to_string();
            return Err(SinkError::Altered { table });
        }
        self.check(target)?;
        let mut columns = changes.rows.columns().to_vec();
        columns.push(Arc::new(changes.deleted.clone()));
        let columns = schema.fields().iter().map(|field| {
            let ours = self.schema.index_of(field.name()).ok();
            let ours = ours.and_then(|at| columns.get(at).cloned());
            ours.map_or_else(|| defaults.column(field, changes.deleted.len()), Ok)
        });
        let columns = columns.collect::<Result<_, _>>()?;
        Ok(RecordBatch::try_new(schema, columns)?)
    }
}

/// Names and types, for an error.
fn columns(schema: &Schema) -> String {
    let fields = schema.fields().iter();
    let columns = fields.map(|field| format!("{} {}", field.name(), field.data_type()));
    columns.collect::<Vec<_>>().join(", ")
}
