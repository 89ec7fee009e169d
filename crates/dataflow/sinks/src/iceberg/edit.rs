//! The changes that a sink makes to a table, and the updates that they need in either kind of catalog.
//!
//! Invariant: an edit is checked against one version of the table, and its update requires that version.

use std::collections::HashMap;

use arrow_schema::Schema;
use iceberg::arrow::schema_to_arrow_schema;
use iceberg::spec::{
    DataFile, MAIN_BRANCH, Operation, Snapshot, SnapshotReference, SnapshotRetention,
    TableMetadataBuilder,
};
use iceberg::table::Table;
use iceberg::{TableRequirement, TableUpdate};
use serde::Serialize;
use serde_json::Value;

use super::inventory::Inventory;
use super::maintenance::{Merge, retention};
use super::replace::Replacement;
use super::snapshot::Draft;
use super::{Append, ColumnNames, names, widen};
use crate::SinkError;
use crate::limits::ORPHAN_AGE_MS;

/// One version of a table.
pub struct Loaded {
    pub table: Table,
    /// The branches and tags, as JSON. The crate hides them, and drops those of a version 1 table.
    pub refs: Value,
}

/// One commit to a catalog, in the form of Iceberg's REST API.
#[derive(Debug, Default, Serialize)]
pub struct Update {
    pub requirements: Vec<TableRequirement>,
    pub updates: Vec<TableUpdate>,
}

/// A change of a table.
#[derive(Clone, Copy)]
pub(super) struct Edit<'a> {
    /// The table as the caller has seen it.
    pub(super) base: &'a Table,
    pub(super) inventory: &'a Inventory,
    pub(super) kind: Kind<'a>,
}

#[derive(Clone, Copy)]
pub(super) enum Kind<'a> {
    Rows(&'a [Append]),
    Replace(&'a Replacement, &'a [Append]),
    Widen(&'a Schema),
    Merge(&'a Merge),
    Expire(&'a [i64]),
}

/// An edit that only the catalog has yet to accept.
#[derive(Default)]
pub(super) struct Staged {
    pub(super) update: Update,
    pub(super) snapshot_id: Option<i64>,
    /// The files that no other attempt uses.
    pub(super) written: Vec<String>,
}

impl Edit<'_> {
    pub(super) async fn stage(self, now: &Loaded) -> Result<Staged, SinkError> {
        let (table, uuid) = (&now.table, self.base.metadata().uuid());
        // The files have the column ids of the table that they were written for.
        if table.metadata().uuid() != uuid {
            let table = table.identifier().to_string();
            return Err(SinkError::Dropped { table });
        }
        let mut staged = match self.kind {
            Kind::Rows([]) => Staged::default(),
            Kind::Rows(appends) => {
                Staged::snapshot(now, rows(table, self.inventory, appends).await?)
            }
            Kind::Replace(all, appends) => all.stage(now, self.inventory, appends).await?,
            Kind::Merge(merge) => {
                Staged::snapshot(now, merge.snapshot(table, self.inventory).await?)
            }
            Kind::Widen(wanted) => {
                check_names(self.base, table, wanted)?;
                Staged::of(widen(table, wanted)?)
            }
            Kind::Expire(ids) => Staged::of(expire(now, ids)?),
        };
        staged
            .update
            .requirements
            .push(TableRequirement::UuidMatch { uuid });
        Ok(staged)
    }
}

impl Staged {
    fn of(update: Update) -> Self {
        Self {
            update,
            ..Self::default()
        }
    }

    pub(super) fn snapshot(now: &Loaded, (snapshot, written): (Snapshot, Vec<String>)) -> Self {
        // An update that omits a setting of the branch erases it.
        let setting = |name: &str| now.refs[MAIN_BRANCH][name].as_i64();
        let retention = SnapshotRetention::branch(
            setting("min-snapshots-to-keep").and_then(|count| count.try_into().ok()),
            setting("max-snapshot-age-ms"),
            setting("max-ref-age-ms"),
        );
        let id = snapshot.snapshot_id();
        let moved = TableUpdate::SetSnapshotRef {
            ref_name: MAIN_BRANCH.to_owned(),
            reference: SnapshotReference::new(id, retention),
        };
        let update = Update {
            requirements: vec![same_head(&now.table)],
            updates: vec![TableUpdate::AddSnapshot { snapshot }, moved],
        };
        Self {
            update,
            snapshot_id: Some(id),
            written,
        }
    }
}

impl Update {
    pub(super) fn set(&mut self, updates: HashMap<String, String>) {
        if !updates.is_empty() {
            self.updates.push(TableUpdate::SetProperties { updates });
        }
    }
}

async fn rows(
    table: &Table,
    inventory: &Inventory,
    appends: &[Append],
) -> Result<(Snapshot, Vec<String>), SinkError> {
    let files = files(table, appends)?;
    let has_rows = appends.iter().any(|append| !append.files.is_empty());
    let operation = match appends.iter().all(|append| append.deletes.is_empty()) {
        true => Operation::Append,
        false if has_rows => Operation::Overwrite,
        false => Operation::Delete,
    };
    let mut draft = Draft::new(table, inventory).await?;
    draft.add(&files).await?;
    Ok(draft.finish(operation).await?)
}

/// Each with the id of its partition spec.
pub(super) fn files(table: &Table, appends: &[Append]) -> Result<Vec<(i32, DataFile)>, SinkError> {
    let (spec_id, mut files) = (table.metadata().default_partition_spec_id(), Vec::new());
    for append in appends {
        check(table, append)?;
        files.extend(append.files.iter().map(|file| (spec_id, file.clone())));
        files.extend_from_slice(&append.deletes);
    }
    Ok(files)
}

fn check(table: &Table, append: &Append) -> Result<(), SinkError> {
    let (now, then) = (table.metadata(), append.table.metadata());
    let table = table.identifier().to_string();
    let is_repartitioned = now.default_partition_spec_id() != then.default_partition_spec_id()
        || now.default_partition_type() != then.default_partition_type();
    if is_repartitioned && !append.is_empty() {
        return Err(SinkError::Repartitioned { table });
    }
    if append.exact && now.current_snapshot_id() != then.current_snapshot_id() {
        return Err(SinkError::Conflict { table });
    }
    let deletes = append.deletes.iter().map(|(_, file)| file);
    let mut files = append.files.iter().chain(deletes);
    files.try_for_each(|file| check_fresh(&append.table, file.file_path()))
}

/// Refuses a file that has waited so long, in a frozen process, that another task may sweep it.
pub(super) fn check_fresh(table: &Table, file: &str) -> Result<(), SinkError> {
    match names::written_ms(table.metadata(), file) {
        Some(written) if written < names::now_ms() - ORPHAN_AGE_MS / 2 => Err(SinkError::Stale {
            table: table.identifier().to_string(),
        }),
        _ => Ok(()),
    }
}

/// Another task may have added a column with a similar name since the caller has checked `wanted`.
fn check_names(base: &Table, now: &Table, wanted: &Schema) -> Result<(), SinkError> {
    let fits = |table: &Table| {
        let found = schema_to_arrow_schema(table.metadata().current_schema())?;
        Ok::<_, SinkError>(ColumnNames::of(&found).check(wanted).is_ok())
    };
    let table = now.identifier().to_string();
    match fits(base)? && !fits(now)? {
        true => Err(SinkError::Altered { table }),
        false => Ok(()),
    }
}

fn widen(table: &Table, wanted: &Schema) -> Result<Update, SinkError> {
    let schema = widen::widened(table, wanted)?;
    Ok(schema.map_or_else(Update::default, |it| set_schema(table, it)))
}

pub(super) fn set_schema(table: &Table, schema: iceberg::spec::Schema) -> Update {
    let metadata = table.metadata();
    let ids = |it: &iceberg::spec::Schema| {
        std::collections::BTreeSet::from_iter(it.identifier_field_ids())
    };
    // Apache's catalog adds no schema twice, and then refuses `LAST_ADDED`.
    let known = (metadata.schemas_iter())
        .find(|it| it.as_struct() == schema.as_struct() && ids(it) == ids(&schema));
    let current = |schema_id| TableUpdate::SetCurrentSchema { schema_id };
    Update {
        requirements: vec![
            TableRequirement::CurrentSchemaIdMatch {
                current_schema_id: metadata.current_schema_id(),
            },
            TableRequirement::LastAssignedFieldIdMatch {
                last_assigned_field_id: metadata.last_column_id(),
            },
        ],
        updates: match known {
            Some(known) => vec![current(known.schema_id())],
            None => vec![
                TableUpdate::AddSchema { schema },
                current(TableMetadataBuilder::LAST_ADDED),
            ],
        },
    }
}

fn expire(now: &Loaded, ids: &[i64]) -> Result<Update, SinkError> {
    // Another writer may have tagged or expired some meanwhile.
    let mut expired = retention::expired(now, names::now_ms());
    expired.retain(|id| ids.contains(id));
    if expired.is_empty() {
        return Err(conflict(&now.table));
    }
    Ok(Update {
        // A rollback may have made one of them the current snapshot.
        requirements: vec![same_head(&now.table)],
        // Catalogues on older releases of Iceberg's Java library accept only one id in each update.
        updates: Vec::from_iter(expired.into_iter().map(|id| TableUpdate::RemoveSnapshots {
            snapshot_ids: vec![id],
        })),
    })
}

pub(super) fn conflict(table: &Table) -> SinkError {
    let table = table.identifier().to_string();
    SinkError::Conflict { table }
}

fn same_head(table: &Table) -> TableRequirement {
    TableRequirement::RefSnapshotIdMatch {
        r#ref: MAIN_BRANCH.to_owned(),
        snapshot_id: table.metadata().current_snapshot_id(),
    }
}
