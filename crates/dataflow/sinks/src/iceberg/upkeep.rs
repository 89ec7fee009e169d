//! Decides which snapshots and files of a table may go.
//!
//! Invariant: nothing goes unless a property of the table allows it. The sinks set these properties only on their own tables.

use std::collections::{BTreeSet, HashMap};

use iceberg::spec::{MAIN_BRANCH, SnapshotRef, TableMetadata};

use super::DELETED;
use super::document::Document;
use super::mark::JOB_PREFIX;
use crate::limits::SNAPSHOTS_KEPT;

/// Only tables with this property lose old snapshots. The history of other tables belongs to their owners.
pub(super) const KEPT: &str = "mainstem.snapshots-kept";
const DELETES_METADATA: &str = "write.metadata.delete-after-commit.enabled";
pub(super) const VERSIONS: &str = "write.metadata.previous-versions-max";

/// The properties that keep one of our tables tidy.
pub(super) fn properties() -> HashMap<String, String> {
    HashMap::from([
        (KEPT.to_owned(), SNAPSHOTS_KEPT.to_string()),
        (DELETES_METADATA.to_owned(), true.to_string()),
    ])
}

/// Those of [`properties`] that a table lacks, if it is ours.
pub(super) fn missing_properties(metadata: &TableMetadata) -> HashMap<String, String> {
    let found = metadata.properties();
    // Only these signs identify a table that the SQL sink of release 6ac3f61d created.
    let is_from_sql = found.get(VERSIONS).is_some_and(|count| count == "100")
        && metadata.current_schema().field_by_name(DELETED).is_some()
        && found.keys().any(|name| name.starts_with(JOB_PREFIX));
    let is_ours = found.contains_key(KEPT) || is_from_sql;
    let mut missing = properties();
    missing.retain(|name, _| is_ours && !found.contains_key(name));
    missing
}

/// Snapshots expire in bulk, once there are twice as many as the table keeps.
pub(super) fn may_expire(metadata: &TableMetadata) -> bool {
    kept(metadata).is_some_and(|kept| metadata.snapshots().len() > kept.saturating_mul(2))
}

/// The old snapshots of the main branch that no ref, retention setting or statistics file needs.
pub(super) fn expired(document: &Document, now_ms: i64) -> Vec<i64> {
    let metadata = &document.metadata;
    let Some(kept) = kept(metadata) else {
        return Vec::new();
    };
    // As in Iceberg, a setting of the branch wins over the table's.
    let retention = |name: &str| -> Option<i64> {
        let main = document.refs().find(|(branch, _)| *branch == MAIN_BRANCH);
        let of_table = metadata.properties().get(&format!("history.expire.{name}"));
        // A setting that can't be read keeps everything.
        let of_table = of_table.map(|text| text.parse().unwrap_or(i64::MAX));
        main.and_then(|(_, main)| main[name].as_i64()).or(of_table)
    };
    let count = retention("min-snapshots-to-keep").and_then(|count| count.try_into().ok());
    let cutoff = retention("max-snapshot-age-ms").map(|age| now_ms.saturating_sub(age));
    let needed = needed(document);
    let old = ancestry(metadata, metadata.current_snapshot_id())
        .skip(kept.max(count.unwrap_or(0)))
        .filter(|snapshot| cutoff.is_none_or(|cutoff| snapshot.timestamp_ms() < cutoff))
        .map(|snapshot| snapshot.snapshot_id())
        .filter(|id| !needed.contains(id));
    Some(Vec::from_iter(old))
        .filter(|old| old.len() > kept)
        .unwrap_or_default()
}

/// The files that only the old version of the metadata needs, and that may be deleted.
pub(super) fn unused_files(old: &TableMetadata, new: &TableMetadata) -> Vec<String> {
    let deletes_metadata = flag(new, DELETES_METADATA).unwrap_or(false);
    let files = |metadata: &TableMetadata| -> BTreeSet<String> {
        let log = metadata.metadata_log().iter().filter(|_| deletes_metadata);
        let lists = metadata
            .snapshots()
            .map(|snapshot| snapshot.manifest_list());
        log.map(|entry| entry.metadata_file.clone())
            .chain(lists.map(str::to_owned))
            .collect()
    };
    files(old).difference(&files(new)).cloned().collect()
}

/// `None` if the table keeps all snapshots.
fn kept(metadata: &TableMetadata) -> Option<usize> {
    let kept: usize = metadata.properties().get(KEPT)?.parse().ok()?;
    (flag(metadata, "gc.enabled") != Some(false)).then_some(kept.max(1))
}

fn flag(metadata: &TableMetadata, name: &str) -> Option<bool> {
    let value = metadata.properties().get(name)?;
    Some(value.eq_ignore_ascii_case("true"))
}

/// The snapshots that are tagged, are part of another branch, or have statistics.
fn needed(document: &Document) -> BTreeSet<i64> {
    let metadata = &document.metadata;
    let mut needed = BTreeSet::from_iter(metadata.statistics_iter().map(|file| file.snapshot_id));
    let partition_statistics = metadata.partition_statistics_iter();
    needed.extend(partition_statistics.map(|file| file.snapshot_id));
    for (_, other) in document.refs().filter(|(name, _)| *name != MAIN_BRANCH) {
        let depth = if other["type"] == "tag" {
            1
        } else {
            usize::MAX
        };
        let history = ancestry(metadata, other["snapshot-id"].as_i64()).take(depth);
        needed.extend(history.map(|snapshot| snapshot.snapshot_id()));
    }
    needed
}

/// A snapshot and its ancestors, newest first.
fn ancestry(metadata: &TableMetadata, head: Option<i64>) -> impl Iterator<Item = &SnapshotRef> {
    let find = |id: Option<i64>| metadata.snapshot_by_id(id?);
    let all = std::iter::successors(find(head), move |child| find(child.parent_snapshot_id()));
    // Damaged metadata may have a cycle.
    all.take(metadata.snapshots().len())
}
