//! Deletes the files that no snapshot names.
//!
//! Invariant: a file is deleted only after a version of the table has been loaded that doesn't need it. If a manifest of that version can't be read,
//! nothing is deleted.

use std::collections::{BTreeSet, HashMap, HashSet};

use futures::TryStreamExt;
use iceberg::Result;
use iceberg::io::FileIO;
use iceberg::spec::{ManifestFile, SnapshotRef, TableMetadata};
use iceberg::table::Table;

use super::retention;
use crate::SinkError;
use crate::iceberg::document::Document;
use crate::iceberg::home::Home;
use crate::iceberg::inventory::{self, Inventory};
use crate::iceberg::names;
use crate::iceberg::snapshot::{ancestry, is_ours, only_adds};
use crate::limits::{ORPHAN_AGE_MS, SWEPT_MAX};

const METADATA_SUFFIX: &str = ".metadata.json";

/// Manifests by their locations.
type Manifests = HashMap<String, ManifestFile>;

/// Deletes files that were never part of the table, or no longer are. If this fails, the sweep finds them.
pub(crate) async fn discard(files: &FileIO, locations: Vec<String>) {
    let _ = delete(files, locations).await;
}

/// Deletes the files of the snapshots that have expired since `before`.
pub(super) async fn collect(
    before: &TableMetadata,
    table: &Table,
    inventory: &Inventory,
) -> Result<()> {
    let now = table.metadata();
    let (expired, witnesses) = split(before, now);
    let kept = manifests(table, &witnesses).await?;
    let mut unused = Vec::from_iter(expired.iter().map(|it| it.manifest_list().to_owned()));
    let mut dead = manifests(table, &expired).await?;
    dead.retain(|location, _| !kept.contains_key(location));
    unused.extend(locations(table, inventory, &dead).await?);
    dead.keys().for_each(|location| inventory.evict(location));
    let used = used_names(table, inventory, &kept).await?;
    unused.retain(|file| !used.contains(names::of(file)) && names::is_inside(now, file));
    delete(table.file_io(), unused).await
}

/// Deletes the old files that a sink has written for this table, and that it doesn't use. Crashes leave them behind.
pub(super) async fn sweep(
    home: &Home,
    table: &Table,
    inventory: &Inventory,
    now_ms: i64,
) -> std::result::Result<(), SinkError> {
    let metadata = table.metadata();
    let current = inventory.current(table).await?;
    let current = current
        .iter()
        .map(|it| (it.manifest_path.clone(), it.clone()))
        .collect();
    let used = used_names(table, inventory, &current).await?;
    let (folders, mut old) = (
        names::folders(metadata).collect::<BTreeSet<_>>(),
        BTreeSet::new(),
    );
    let cutoff = now_ms - ORPHAN_AGE_MS;
    for folder in folders {
        let mut files = home.objects().list(folder);
        while old.len() < SWEPT_MAX
            && let Some(file) = files.try_next().await?
        {
            let is_suspect = match names::written_ms(metadata, &file.location) {
                Some(written) => written < cutoff,
                None => {
                    file.location.ends_with(METADATA_SUFFIX)
                        && retention::deletes_metadata(metadata)
                }
            };
            if is_suspect && file.modified_ms < cutoff && !used.contains(names::of(&file.location))
            {
                old.insert(file.location);
            }
        }
    }
    if old.is_empty() {
        return Ok(());
    }
    let table = &home.reload(table).await?.table;
    let all = Vec::from_iter(table.metadata().snapshots());
    let used = used_names(table, inventory, &manifests(table, &all).await?).await?;
    let mut orphans = Vec::new();
    for file in old {
        if !used.contains(names::of(&file)) && belongs(table, &file).await {
            orphans.push(file);
        }
    }
    Ok(delete(table.file_io(), orphans).await?)
}

/// The name of a metadata file doesn't identify its table.
async fn belongs(table: &Table, file: &str) -> bool {
    let is_same = |found: Document| found.metadata.uuid() == table.metadata().uuid();
    !file.ends_with(METADATA_SUFFIX)
        || Document::read(table.file_io(), file)
            .await
            .is_ok_and(is_same)
}

/// The expired snapshots, and the kept ones that must be read to find every file that the two sets share.
///
/// Our snapshots never bring an old file back. So in the recent history, a file of an expired snapshot is in one of ours only if it is in its parent.
fn split<'a>(
    before: &'a TableMetadata,
    now: &'a TableMetadata,
) -> (Vec<&'a SnapshotRef>, Vec<&'a SnapshotRef>) {
    let is_kept = |id| now.snapshot_by_id(id).is_some();
    let expired = Vec::from_iter(before.snapshots().filter(|it| !is_kept(it.snapshot_id())));
    let forks: HashSet<_> = expired
        .iter()
        .filter_map(|it| it.parent_snapshot_id())
        .collect();
    let implied = ancestry(now, before.current_snapshot_id())
        .take_while(|it| !forks.contains(&it.snapshot_id()))
        .filter(|it| is_ours(it) && it.parent_snapshot_id().is_some_and(is_kept))
        .filter(|it| {
            expired
                .iter()
                .all(|old| old.timestamp_ms() < it.timestamp_ms())
        });
    let implied: HashSet<_> = implied.map(|it| it.snapshot_id()).collect();
    let witnesses = now
        .snapshots()
        .filter(|it| !implied.contains(&it.snapshot_id()));
    (expired, witnesses.collect())
}

/// The manifests of all these snapshots.
async fn manifests(table: &Table, snapshots: &[&SnapshotRef]) -> Result<Manifests> {
    let covered: HashSet<_> = snapshots
        .iter()
        .filter(|it| only_adds(it))
        .filter_map(|it| it.parent_snapshot_id())
        .collect();
    let mut all = Manifests::new();
    for snapshot in snapshots {
        if !covered.contains(&snapshot.snapshot_id()) {
            let list = inventory::manifests(table, snapshot).await?;
            all.extend(list.into_iter().map(|it| (it.manifest_path.clone(), it)));
        }
    }
    Ok(all)
}

/// The locations of manifests and of their live files.
async fn locations(
    table: &Table,
    inventory: &Inventory,
    manifests: &Manifests,
) -> Result<HashSet<String>> {
    let mut all = HashSet::from_iter(manifests.keys().cloned());
    for manifest in manifests.values() {
        let listing = inventory.listing(table, manifest).await?;
        all.extend(listing.files.iter().map(|file| file.path().to_owned()));
    }
    Ok(all)
}

/// The names of all files that these manifests or the table's metadata need.
async fn used_names(
    table: &Table,
    inventory: &Inventory,
    manifests: &Manifests,
) -> Result<HashSet<String>> {
    let listed = locations(table, inventory, manifests).await?;
    let metadata = table.metadata();
    let lists = metadata
        .snapshots()
        .map(|snapshot| snapshot.manifest_list());
    let versions = metadata
        .metadata_log()
        .iter()
        .map(|entry| entry.metadata_file.as_str());
    let all = listed
        .iter()
        .map(String::as_str)
        .chain(lists)
        .chain(versions)
        .chain(table.metadata_location());
    Ok(all.map(|location| names::of(location).to_owned()).collect())
}

async fn delete(files: &FileIO, locations: Vec<String>) -> Result<()> {
    files.delete_stream(futures::stream::iter(locations)).await
}
