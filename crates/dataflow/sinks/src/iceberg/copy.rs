//! The lake table of a SQL sink. A history has the columns of the layout, then [`DELETED`]. An upserted table has only those of the layout.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use arrow_array::{BooleanArray, RecordBatch};
use arrow_schema::{DataType, Field, Schema};
use arrow_select::filter::filter_record_batch;
use iceberg::TableIdent;
use iceberg::arrow::arrow_schema_to_schema_auto_assign_ids;
use mainstem_plugin::Position;

use super::widen::is_promotion;
use super::{
    AppendTarget, ColumnNames, DELETED, IcebergOptions, Lake, NewTable, PartitionField, Stale,
    UpsertTable, Upserts, partition, upsert,
};
use crate::{Changes, RowLayout, SinkError, TableRefill};

/// How a SQL sink arranges its rows in a lake.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LakeForm {
    pub mode: LakeMode,
    /// For a new table.
    pub partition_by: Vec<PartitionField>,
    /// True if a new table gets no identifier fields, because those can't hold the NULL group.
    pub has_null_keys: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LakeMode {
    /// Every change is a row.
    #[default]
    Append,
    /// Every key has one row.
    Upsert { keys_max: u64 },
}

pub(crate) struct LakeCopy {
    pub(crate) table: TableIdent,
    pub(crate) warning: Option<String>,
    schema: Schema,
    partition_by: Vec<PartitionField>,
    /// Sorted. Empty in a history.
    pub(crate) id_columns: Vec<String>,
    has_null_keys: bool,
    upserts: Option<Upserts>,
    /// Rows of an earlier topic, which the next commit deletes.
    stale: Vec<RecordBatch>,
}

impl LakeForm {
    /// Checks that a table for these rows can be created.
    pub fn check(&self, table: &IcebergOptions, layout: &RowLayout) -> Result<(), SinkError> {
        let copy = LakeCopy::new(table, layout, self);
        let invalid = |cause| SinkError::Definition(Box::new(cause));
        let schema = arrow_schema_to_schema_auto_assign_ids(&copy.schema).map_err(invalid)?;
        partition::spec(&schema, &self.partition_by).map_err(invalid)?;
        upsert::identified(&table.table, &schema, &copy.id_columns).map(drop)
    }
}

impl LakeCopy {
    pub(crate) fn new(table: &IcebergOptions, layout: &RowLayout, form: &LakeForm) -> Self {
        // A deleted row has only its key, so every column may be null.
        let fields = layout.schema.fields().iter();
        let mut fields =
            Vec::from_iter(fields.map(|field| field.as_ref().clone().with_nullable(true)));
        let (mut id_columns, mut upserts) = (Vec::new(), None);
        match form.mode {
            LakeMode::Append => fields.push(Field::new(DELETED, DataType::Boolean, false)),
            LakeMode::Upsert { keys_max } => {
                assert!(!layout.primary_key.is_empty(), "upserts have a key");
                id_columns.extend(
                    layout
                        .primary_key
                        .iter()
                        .map(|at| fields[*at].name().clone()),
                );
                id_columns.sort();
                upserts = Some(Upserts::new(keys_max));
            }
        }
        Self {
            table: table.name(),
            warning: None,
            schema: Schema::new(fields),
            partition_by: form.partition_by.clone(),
            id_columns,
            has_null_keys: form.has_null_keys,
            upserts,
            stale: Vec::new(),
        }
    }

    /// Creates or widens the table. With `refill`, the next commit removes the rows of earlier topics.
    pub(crate) async fn prepare(
        &mut self,
        lake: &mut Lake,
        refill: Option<&TableRefill>,
    ) -> Result<(), SinkError> {
        let identifiers = if self.has_null_keys {
            &[][..]
        } else {
            &self.id_columns
        };
        let new = NewTable {
            schema: &self.schema,
            partition_by: &self.partition_by,
            id_columns: identifiers,
            properties: &BTreeMap::new(),
        };
        let target = match (lake.load_at(&self.table).await?, refill) {
            (Some(target), Some(refill)) if refill.replaces_all => {
                lake.replace(target, (&self.schema, identifiers), refill.rows)
                    .await?;
                self.load(lake).await?
            }
            (Some(target), _) => {
                let stale = refill
                    .iter()
                    .flat_map(|it| &it.earlier)
                    .flat_map(|it| &it.stale);
                self.stale = stale.map(|it| it.rows.clone()).collect();
                target
            }
            (None, _) => lake.create_at(self.table.clone(), new).await?,
        };
        self.check(&target)?;
        let is_used = |field: &PartitionField| field.is_in(target.0.metadata());
        let unused = (!self.partition_by.iter().all(is_used)).then(|| {
            format!("table {} keeps its own partitions, because partition.by applies only to a new table", self.table)
        });
        let schema = lake.widen(target, &self.schema).await?.schema()?;
        let misnamed = ColumnNames::default().check(&schema).err();
        let misnamed = misnamed.map(|why| format!("table {}: {why}; rename it", self.table));
        let all = unused.into_iter().chain(misnamed);
        self.warning = all.reduce(|first, next| format!("{first}. Also, {next}"));
        Ok(())
    }

    /// The table as it is now, after [`Self::prepare`].
    pub(crate) async fn load(&self, lake: &Lake) -> Result<AppendTarget, SinkError> {
        let table = self.table.to_string();
        let found = lake.load_at(&self.table).await?;
        found.ok_or(SinkError::Dropped { table })
    }

    pub(crate) async fn commit(
        &mut self,
        lake: &mut Lake,
        changes: &Changes,
        positions: &[Position],
    ) -> Result<(), SinkError> {
        let target = self.load(lake).await?;
        let (schema, rows) = (target.schema()?, self.rows(&target, changes)?);
        let fitted = |rows: RecordBatch| RecordBatch::try_new(schema, rows.columns().to_vec());
        let Some(upserts) = &mut self.upserts else {
            let append = target.write(fitted(rows)?).await?;
            return lake.commit(vec![append], positions).await;
        };
        // Before the filter, so that a refusal has the indexes of the changes.
        target.check(&rows)?;
        let keyed = UpsertTable::new(target.clone(), &self.id_columns)?;
        let keys = keyed.keys_of(&rows)?;
        let (mut later, mut is_kept) =
            (HashSet::with_capacity(keys.len()), vec![false; keys.len()]);
        for (row, key) in keys.into_iter().enumerate().rev() {
            is_kept[row] = later.insert(key) && !changes.deleted.value(row);
        }
        let rows = filter_record_batch(&rows, &BooleanArray::from(is_kept))?;
        let append = target.write(fitted(rows)?).await?;
        for rows in &self.stale {
            later.extend(keyed.keys_of(rows)?);
        }
        let stale = vec![(keyed, Stale::Keys(Vec::from_iter(later)))];
        upserts.commit(lake, vec![append], stale, positions).await?;
        self.stale.clear();
        Ok(())
    }

    /// The table may lack some of our columns, and may have others if they can be null or have a default. Its types may be wider or narrower.
    fn check(&self, target: &AppendTarget) -> Result<(), SinkError> {
        let (found, defaults) = (target.schema()?, target.defaults()?);
        let is_other = |ours: &Field| {
            let (theirs, ours) = (
                found.field_with_name(ours.name()).map(Field::data_type),
                ours.data_type(),
            );
            theirs.is_ok_and(|theirs| {
                theirs != ours && !is_promotion(theirs, ours) && !is_promotion(ours, theirs)
            })
        };
        let is_needed = |theirs: &Field| {
            !theirs.is_nullable()
                && defaults.get(theirs).is_none()
                && self.schema.field_with_name(theirs.name()).is_err()
        };
        let is_foreign = self.upserts.is_none() && found.field_with_name(DELETED).is_err();
        let table = self.table.to_string();
        if is_foreign
            || self.schema.fields().iter().any(|ours| is_other(ours))
            || found.fields().iter().any(|theirs| is_needed(theirs))
        {
            let (found, wanted) = (columns(&found), columns(&self.schema));
            return Err(SinkError::OtherColumns {
                table,
                found,
                wanted,
            });
        }
        let theirs = target.id_columns();
        if self.upserts.is_some() && !theirs.is_empty() && theirs != self.id_columns {
            let (theirs, ours) = (theirs.join(", "), self.id_columns.join(", "));
            let why = format!(
                "its key is ({theirs}), and the rows have the key ({ours}); choose another table"
            );
            return Err(SinkError::Unwritable { table, why });
        }
        Ok(())
    }

    /// Changes in the columns of the table, but all nullable. It may have them in another order, and more of them.
    pub(crate) fn rows(
        &self,
        target: &AppendTarget,
        changes: &Changes,
    ) -> Result<RecordBatch, SinkError> {
        let (schema, defaults) = (target.schema()?, target.defaults()?);
        // The values of a column that was renamed, dropped or replaced with a narrower one would be lost.
        let has_room = |ours: &Field| {
            let theirs = schema.field_with_name(ours.name());
            theirs.is_ok_and(|theirs| !is_promotion(theirs.data_type(), ours.data_type()))
        };
        if !self.schema.fields().iter().all(|ours| has_room(ours)) {
            let table = self.table.to_string();
            return Err(SinkError::Altered { table });
        }
        self.check(target)?;
        let mut ours = changes.rows.columns().to_vec();
        ours.push(Arc::new(changes.deleted.clone()));
        let mut columns = Vec::new();
        for field in schema.fields() {
            let column = match self.schema.index_of(field.name()) {
                Ok(at) => {
                    mainstem_rows::scalar::calendar::cast_in_utc(&ours[at], field.data_type())?
                }
                Err(_) => defaults.column(field, changes.deleted.len())?,
            };
            columns.push((field.name(), column, true));
        }
        Ok(RecordBatch::try_from_iter_with_nullable(columns)?)
    }
}

/// Names and types, for an error.
fn columns(schema: &Schema) -> String {
    let fields = schema.fields().iter();
    let columns = fields.map(|field| format!("{} {}", field.name(), field.data_type()));
    columns.collect::<Vec<_>>().join(", ")
}
