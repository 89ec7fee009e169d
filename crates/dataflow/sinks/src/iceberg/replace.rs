//! Replaces all rows of a table, and gives it another key and other types, in one commit.
//!
//! Until that commit, the lake shows its caller an empty table with the new schema. So the rows are written as for any other table.

use std::collections::HashSet;

use futures::TryStreamExt;
use futures::future::BoxFuture;
use iceberg::spec::{
    FormatVersion, MAIN_BRANCH, Operation, Schema, SnapshotReference, SnapshotRetention,
    TableMetadataBuilder,
};
use iceberg::table::Table;
use iceberg::{Runtime, TableUpdate};

use super::edit::{self, Staged};
use super::inventory::Inventory;
use super::snapshot::Draft;
use super::{Append, AppendTarget, Lake, Loaded, mark, names, upsert, widen};
use crate::SinkError;

pub(super) struct Replacement {
    /// The table as it was checked.
    base: Table,
    /// The same without rows, and with the new schema.
    pub(super) empty: Table,
    /// True if a tag must keep the old rows, because no topic has them any more.
    is_tagged: bool,
}

impl Lake {
    /// Makes the next commit replace the rows of a table. `own_rows` is the most that the sink can have written, or `None` for a history.
    pub fn replace<'a>(
        &'a mut self,
        target: AppendTarget,
        (wanted, id_columns): (&'a arrow_schema::Schema, &'a [String]),
        own_rows: Option<u64>,
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move {
            let (base, table) = (&target.0, target.0.identifier().to_string());
            let unwritable = |why: &str| {
                SinkError::Unalterable {
                    why: why.to_owned(),
                }
                .in_refill(&table)
            };
            if let Some(own) = own_rows {
                let (batches, add) = (
                    target.batches().await?,
                    async |sum, rows: arrow_array::RecordBatch| Ok(sum + rows.num_rows() as u64),
                );
                SinkError::check_own_rows(&table, batches.try_fold(0, add).await?, own)?;
            } else {
                if base.metadata().format_version() == FormatVersion::V1 {
                    return Err(unwritable(
                        "in format version 1, no tag can keep its history",
                    ));
                }
                let files = target.1.files(base).await?;
                let is_own = files
                    .iter()
                    .all(|it| names::is_from_sink(base.metadata(), it.path()));
                if !is_own || mark::sinks(base) > 1 {
                    return Err(unwritable("another sink or program has written to it"));
                }
            }
            let schema = upsert::identified(&table, &widen::reshaped(base, wanted)?, id_columns)?;
            let mut sources = base
                .metadata()
                .partition_specs_iter()
                .flat_map(|it| it.fields());
            if sources.any(|it| schema.field_by_id(it.source_id).is_none()) {
                return Err(unwritable(
                    "it is partitioned by a column that needs another type",
                ));
            }
            self.replacement = Some(Box::new(Replacement {
                empty: with_schema(base, schema, |it| it.remove_ref(MAIN_BRANCH))?,
                base: base.clone(),
                is_tagged: own_rows.is_none(),
            }));
            Ok(())
        })
    }
}

impl Replacement {
    pub(super) async fn stage(
        &self,
        now: &Loaded,
        inventory: &Inventory,
        appends: &[Append],
    ) -> Result<Staged, SinkError> {
        let (base, old) = (self.base.metadata(), now.table.metadata());
        if old.current_snapshot_id() != base.current_snapshot_id()
            || old.current_schema_id() != base.current_schema_id()
        {
            return Err(edit::conflict(&now.table));
        }
        let schema = Schema::clone(self.empty.metadata().current_schema());
        let table = with_schema(&now.table, schema.clone(), |it| it)?;
        let files = inventory.files(&now.table).await?;
        let removed = files.iter().map(|it| it.path().to_owned()).collect();
        let mut draft = Draft::new(&table, inventory).await?;
        draft.remove(&removed, &HashSet::new()).await?;
        draft.add(&edit::files(&self.empty, appends)?).await?;
        let mut staged = Staged::snapshot(now, draft.finish(Operation::Overwrite).await?);
        let mut update = edit::set_schema(&now.table, schema);
        if let Some(id) = old.current_snapshot_id().filter(|_| self.is_tagged) {
            let retention = SnapshotRetention::Tag {
                max_ref_age_ms: None,
            };
            update.updates.push(TableUpdate::SetSnapshotRef {
                ref_name: format!("mainstem_replaced_{}", names::now_ms()),
                reference: SnapshotReference::new(id, retention),
            });
        }
        update.updates.append(&mut staged.update.updates);
        update.requirements.append(&mut staged.update.requirements);
        Ok(Staged { update, ..staged })
    }
}

fn with_schema(
    table: &Table,
    schema: Schema,
    change: fn(TableMetadataBuilder) -> TableMetadataBuilder,
) -> Result<Table, SinkError> {
    let builder = super::document::next_version(table.metadata().clone(), None)?;
    let metadata = change(builder.add_current_schema(schema)?)
        .build()?
        .metadata;
    let table = Table::builder()
        .identifier(table.identifier().clone())
        .metadata(metadata)
        .file_io(table.file_io().clone())
        .runtime(Runtime::current());
    Ok(table.disable_cache().build()?)
}
