//! Writes the manifests of a new snapshot. The iceberg crate's transactions can only append data files.
//!
//! Invariant: only a `replace` snapshot, or one that removes data files, drops or rewrites a manifest of its parent. So a commit of rows reads no manifest, and expiry can skip most
//! snapshots.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use iceberg::Result;
use iceberg::spec::{
    DataContentType, DataFile, FormatVersion, ManifestContentType, ManifestEntry, ManifestEntryRef,
    ManifestFile, ManifestListWriter, ManifestStatus, ManifestWriterBuilder, Operation, SchemaRef,
    Snapshot, SnapshotSummaryCollector, Summary, TableMetadata, UNASSIGNED_SEQUENCE_NUMBER,
};
use iceberg::table::Table;
use uuid::Uuid;

use super::inventory::{Inventory, Listing, spec};
use super::{durable, names};
use crate::limits::MANIFEST_FILES_MAX;

/// In the summary of each snapshot that a sink makes.
const COMMIT_ID: &str = "mainstem.commit-id";
/// Each total of a summary, and the counts that raise and lower it.
const TOTALS: [[&str; 3]; 6] = [
    ["total-records", "added-records", "deleted-records"],
    ["total-data-files", "added-data-files", "deleted-data-files"],
    [
        "total-delete-files",
        "added-delete-files",
        "removed-delete-files",
    ],
    ["total-files-size", "added-files-size", "removed-files-size"],
    [
        "total-position-deletes",
        "added-position-deletes",
        "removed-position-deletes",
    ],
    [
        "total-equality-deletes",
        "added-equality-deletes",
        "removed-equality-deletes",
    ],
];

/// A snapshot in the making, on top of the table's current one.
pub(super) struct Draft<'a> {
    table: &'a Table,
    inventory: &'a Inventory,
    id: i64,
    manifests: Vec<ManifestFile>,
    counts: SnapshotSummaryCollector,
    written: Vec<String>,
}

/// Files can share a manifest only if they agree in all of this.
#[derive(Clone, PartialEq)]
pub(super) struct ManifestGroup {
    content: ManifestContentType,
    spec_id: i32,
    schema: SchemaRef,
}

impl ManifestGroup {
    pub(super) fn of(
        table: &TableMetadata,
        manifest: &ManifestFile,
        listing: &Listing,
    ) -> Result<Self> {
        let spec = spec(table, manifest.partition_spec_id)?;
        Ok(Self {
            content: manifest.content,
            spec_id: manifest.partition_spec_id,
            // The crate can't convert a partition whose column was widened or dropped.
            schema: match spec.partition_type(table.current_schema()) {
                Ok(types) if types == spec.partition_type(&listing.schema)? => {
                    table.current_schema().clone()
                }
                _ => listing.schema.clone(),
            },
        })
    }

    /// Adds items to this manifest group's entry in `manifest_groups`.
    pub(super) fn put<T>(
        self,
        manifest_groups: &mut Vec<(Self, Vec<T>)>,
        items: impl IntoIterator<Item = T>,
    ) {
        match manifest_groups.iter_mut().find(|(other, _)| *other == self) {
            Some((_, all)) => all.extend(items),
            None => manifest_groups.push((self, Vec::from_iter(items))),
        }
    }
}

impl<'a> Draft<'a> {
    pub(super) async fn new(table: &'a Table, inventory: &'a Inventory) -> Result<Self> {
        let (high, low) = Uuid::new_v4().as_u64_pair();
        let mut counts = SnapshotSummaryCollector::default();
        let limit = table
            .metadata()
            .properties()
            .get("write.summary.partition-limit");
        counts.set_partition_summary_limit(limit.and_then(|it| it.parse().ok()).unwrap_or(0));
        Ok(Self {
            table,
            inventory,
            id: ((high ^ low) >> 1).cast_signed(),
            manifests: inventory.current(table).await?.to_vec(),
            counts,
            written: Vec::new(),
        })
    }

    /// Adds files, each with the id of its partition spec.
    pub(super) async fn add(&mut self, files: &[(i32, DataFile)]) -> Result<()> {
        let metadata = self.table.metadata();
        let schema = metadata.current_schema();
        let sequence = Some(metadata.next_sequence_number());
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (spec_id, file) in files {
            self.counts
                .add_file(file, schema.clone(), spec(metadata, *spec_id)?.clone());
            let is_data = file.content_type() == DataContentType::Data;
            groups
                .entry((*spec_id, is_data))
                .or_default()
                .push(Arc::new(ManifestEntry {
                    status: ManifestStatus::Added,
                    snapshot_id: Some(self.id),
                    sequence_number: sequence,
                    file_sequence_number: sequence,
                    data_file: file.clone(),
                }));
        }
        for ((spec_id, is_data), entries) in groups {
            let content = match is_data {
                true => ManifestContentType::Data,
                false => ManifestContentType::Deletes,
            };
            let manifest_group = ManifestGroup {
                content,
                spec_id,
                schema: schema.clone(),
            };
            self.write(&manifest_group, &entries, &HashSet::new())
                .await?;
        }
        Ok(())
    }

    /// Removes files. Their manifests are merged, together with the `crowded` ones.
    pub(super) async fn remove(
        &mut self,
        files: &HashSet<String>,
        crowded: &HashSet<String>,
    ) -> Result<()> {
        let mut groups: Vec<(ManifestGroup, Vec<_>)> = Vec::new();
        for manifest in std::mem::take(&mut self.manifests) {
            let listing = self.inventory.listing(self.table, &manifest).await?;
            let is_changed = listing.files.iter().any(|file| files.contains(file.path()));
            if is_changed || crowded.contains(&manifest.manifest_path) {
                let manifest_group = ManifestGroup::of(self.table.metadata(), &manifest, &listing)?;
                let entries = self.inventory.entries(self.table, &manifest).await?;
                manifest_group.put(&mut groups, entries);
            } else if !listing.files.is_empty() {
                self.manifests.push(manifest);
            }
        }
        for (manifest_group, entries) in groups {
            self.write(&manifest_group, &entries, files).await?;
        }
        Ok(())
    }

    async fn write(
        &mut self,
        manifest_group: &ManifestGroup,
        entries: &[ManifestEntryRef],
        removed: &HashSet<String>,
    ) -> Result<()> {
        let metadata = self.table.metadata();
        let (schema, spec) = (
            &manifest_group.schema,
            spec(metadata, manifest_group.spec_id)?,
        );
        for entries in entries.chunks(MANIFEST_FILES_MAX) {
            let output = self.table.file_io().new_output(self.new_file("", "-m0")?)?;
            let builder =
                ManifestWriterBuilder::new(output, Some(self.id), schema.clone(), (**spec).clone());
            let mut writer = match (metadata.format_version(), manifest_group.content) {
                (FormatVersion::V1, _) => builder.build_v1(),
                (FormatVersion::V2, ManifestContentType::Data) => builder.build_v2_data(),
                (FormatVersion::V2, ManifestContentType::Deletes) => builder.build_v2_deletes(),
                (FormatVersion::V3, ManifestContentType::Data) => builder.build_v3_data(),
                (FormatVersion::V3, ManifestContentType::Deletes) => builder.build_v3_deletes(),
            };
            let mut live = Vec::new();
            for entry in entries {
                let (file, sequence) =
                    (entry.data_file.clone(), entry.sequence_number.unwrap_or(0));
                let file_sequence = entry.file_sequence_number.or(Some(sequence));
                if removed.contains(entry.file_path()) {
                    self.counts.remove_file(&file, schema.clone(), spec.clone());
                    // Other writers detect conflicts by these entries.
                    writer.add_delete_file(file, sequence, file_sequence)?;
                    continue;
                }
                match entry.snapshot_id.filter(|id| *id != self.id) {
                    Some(id) => writer.add_existing_file(file, id, sequence, file_sequence)?,
                    None => writer.add_file(file, UNASSIGNED_SEQUENCE_NUMBER)?,
                }
                live.push(entry.clone());
            }
            let mut manifest = writer.write_manifest_file().await?;
            manifest.sequence_number = metadata.next_sequence_number();
            if manifest.min_sequence_number == UNASSIGNED_SEQUENCE_NUMBER {
                manifest.min_sequence_number = manifest.sequence_number;
            }
            self.inventory.store(&manifest, live, schema.clone())?;
            self.manifests.push(manifest);
        }
        Ok(())
    }

    /// Writes the list of manifests. Returns the snapshot and its new metadata files, which are durable.
    pub(super) async fn finish(mut self, operation: Operation) -> Result<(Snapshot, Vec<String>)> {
        let metadata = self.table.metadata();
        let (parent, sequence) = (
            metadata.current_snapshot_id(),
            metadata.next_sequence_number(),
        );
        let (location, first_row) = (self.new_file("snap-", "")?, metadata.next_row_id());
        let output = self.table.file_io().new_output(&location)?.writer().await?;
        let mut list = match metadata.format_version() {
            FormatVersion::V1 => ManifestListWriter::v1(output, self.id, parent),
            FormatVersion::V2 => ManifestListWriter::v2(output, self.id, parent, sequence),
            FormatVersion::V3 => {
                ManifestListWriter::v3(output, self.id, parent, sequence, Some(first_row))
            }
        };
        list.add_manifests(self.manifests.iter().cloned())?;
        let next_row = list.next_row_id();
        list.close().await?;
        durable::sync(self.written.iter().map(String::as_str))?;
        let snapshot = Snapshot::builder()
            .with_manifest_list(location.clone())
            .with_snapshot_id(self.id)
            .with_parent_snapshot_id(parent)
            .with_sequence_number(sequence)
            .with_summary(summary(metadata, operation, self.counts.build()))
            .with_schema_id(metadata.current_schema_id())
            .with_timestamp_ms(names::now_ms().max(latest_ms(metadata).saturating_add(1)));
        let snapshot = match next_row {
            // The writer has assigned row ids that our copy of the list lacks.
            Some(next_row) => snapshot
                .with_row_range(first_row, next_row - first_row)
                .build(),
            None => {
                self.inventory.store_list(&location, self.manifests.into());
                snapshot.build()
            }
        };
        Ok((snapshot, self.written))
    }

    fn new_file(&mut self, prefix: &str, suffix: &str) -> Result<String> {
        let metadata = self.table.metadata();
        let (folder, name) = (metadata.metadata_location()?, names::fresh(metadata));
        let location = format!("{folder}/{prefix}{name}{suffix}.avro");
        self.written.push(location.clone());
        Ok(location)
    }
}

/// The time of a table's last change. It is in the future if a writer's clock was ahead, and Iceberg refuses an earlier one.
pub(super) fn latest_ms(table: &TableMetadata) -> i64 {
    let logged = table.history().last().map(|entry| entry.timestamp_ms);
    table.last_updated_ms().max(logged.unwrap_or(i64::MIN))
}

pub(super) fn is_ours(snapshot: &Snapshot) -> bool {
    snapshot
        .summary()
        .additional_properties
        .contains_key(COMMIT_ID)
}

/// True if a snapshot is known to have all manifests of its parent.
pub(super) fn only_adds(snapshot: &Snapshot) -> bool {
    let summary = snapshot.summary();
    is_ours(snapshot)
        && summary.operation != Operation::Replace
        && !summary
            .additional_properties
            .contains_key("deleted-data-files")
}

/// A snapshot and its ancestors, newest first.
pub(super) fn ancestry(
    table: &TableMetadata,
    head: Option<i64>,
) -> impl Iterator<Item = &Arc<Snapshot>> {
    let find = |id: Option<i64>| table.snapshot_by_id(id?);
    let all = std::iter::successors(find(head), move |child| find(child.parent_snapshot_id()));
    // Corrupt metadata may have a cycle.
    all.take(table.snapshots().len())
}

/// A total that the parent lacks stays unknown.
fn summary(
    table: &TableMetadata,
    operation: Operation,
    mut counts: HashMap<String, String>,
) -> Summary {
    let number = |all: &HashMap<String, String>, name: &str| all.get(name)?.parse::<u64>().ok();
    for [total, added, removed] in TOTALS {
        let before = table.current_snapshot().map_or(Some(0), |parent| {
            number(&parent.summary().additional_properties, total)
        });
        let [added, removed] = [added, removed].map(|name| number(&counts, name).unwrap_or(0));
        let after = before.and_then(|before| before.checked_add(added)?.checked_sub(removed));
        counts.extend(after.map(|after| (total.to_owned(), after.to_string())));
    }
    counts.insert(COMMIT_ID.to_owned(), Uuid::new_v4().to_string());
    Summary {
        operation,
        additional_properties: counts,
    }
}
