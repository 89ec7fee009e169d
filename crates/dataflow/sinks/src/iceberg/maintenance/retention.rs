//! Decides which snapshots and metadata files of a table may go.
//!
//! Invariant: a snapshot of another writer goes only if the table has [`KEPT`]. The sinks set it only on the tables that they create. In any other
//! table, expiry stops at the first such snapshot, because Iceberg clears the log of snapshots up to the last one that expires.

use std::collections::{BTreeSet, HashMap};

use iceberg::spec::{MAIN_BRANCH, SnapshotRef, TableMetadata};

use crate::iceberg::mark::JOB_PREFIX;
use crate::iceberg::snapshot::{ancestry, is_ours};
use crate::iceberg::{DELETED, Loaded, names};
use crate::limits::{EXPIRED_MAX, GUEST_SNAPSHOTS_KEPT, SNAPSHOTS_KEPT};

pub(crate) const KEPT: &str = "mainstem.snapshots-kept";
pub(crate) const VERSIONS: &str = "write.metadata.previous-versions-max";
const DELETES_METADATA: &str = "write.metadata.delete-after-commit.enabled";

/// The properties that keep one of our tables tidy.
pub(crate) fn properties() -> HashMap<String, String> {
    HashMap::from([
        (KEPT.to_owned(), SNAPSHOTS_KEPT.to_string()),
        (DELETES_METADATA.to_owned(), true.to_string()),
    ])
}

/// Those of [`properties`] that a table lacks, if it is ours.
pub(crate) fn missing_properties(metadata: &TableMetadata) -> HashMap<String, String> {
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

/// False if the owner has turned maintenance off. Without garbage collection, merges would only take more space.
pub(super) fn allows_maintenance(metadata: &TableMetadata) -> bool {
    ["mainstem.upkeep", "gc.enabled"]
        .iter()
        .all(|name| flag(metadata, name) != Some(false))
}

pub(super) fn deletes_metadata(metadata: &TableMetadata) -> bool {
    flag(metadata, DELETES_METADATA) == Some(true)
}

/// The snapshots to expire. They go in bulk, so most calls return none.
pub(crate) fn expired(now: &Loaded, now_ms: i64) -> Vec<i64> {
    let ((due, bulk), end) = (due(now, now_ms), barrier_ms(now.table.metadata()));
    let free = due.iter().filter(|snapshot| snapshot.timestamp_ms() < end);
    let free = Vec::from_iter(free.map(|it| it.snapshot_id()).take(EXPIRED_MAX));
    Some(free).filter(|it| it.len() > bulk).unwrap_or_default()
}

/// How many of our snapshots stay only because another program has an older one.
pub(super) fn held_back(now: &Loaded, now_ms: i64) -> usize {
    let ((due, _), end) = (due(now, now_ms), barrier_ms(now.table.metadata()));
    due.iter().filter(|it| it.timestamp_ms() >= end).count()
}

/// The time of the oldest snapshot of another program that the owner of the table can travel to.
fn barrier_ms(metadata: &TableMetadata) -> i64 {
    if metadata.properties().contains_key(KEPT) {
        return i64::MAX;
    }
    let logged = metadata.history().iter();
    let logged = logged.filter_map(|entry| metadata.snapshot_by_id(entry.snapshot_id));
    let all = ancestry(metadata, metadata.current_snapshot_id()).chain(logged);
    let times = all.filter(|it| !is_ours(it)).map(|it| it.timestamp_ms());
    times.min().unwrap_or(i64::MAX)
}

/// The old snapshots of the main branch that no ref, retention setting or statistics file needs, and how many may wait.
fn due(now: &Loaded, now_ms: i64) -> (Vec<&SnapshotRef>, usize) {
    let metadata = now.table.metadata();
    // A setting that can't be read keeps everything.
    let setting = |name: &str| {
        Some(
            metadata
                .properties()
                .get(name)?
                .parse()
                .unwrap_or(usize::MAX),
        )
    };
    let is_guest = setting(KEPT).is_none();
    let kept = setting(KEPT).unwrap_or(GUEST_SNAPSHOTS_KEPT).max(1);
    let bulk = kept.min(SNAPSHOTS_KEPT);
    if !allows_maintenance(metadata) || metadata.snapshots().len() <= kept.saturating_add(bulk) {
        return (Vec::new(), bulk);
    }
    // As in Iceberg, a setting of the branch wins over the table's.
    let retention = |name: &str| {
        let of_branch = now.refs[MAIN_BRANCH][name]
            .as_u64()
            .and_then(|it| it.try_into().ok());
        of_branch.or_else(|| setting(&format!("history.expire.{name}")))
    };
    let cutoff =
        retention("max-snapshot-age-ms").map(|age| now_ms.saturating_sub_unsigned(age as u64));
    let mut history = Vec::from_iter(ancestry(metadata, metadata.current_snapshot_id()));
    // A rollback leaves snapshots outside the history, and so does a tag that is dropped after its neighbours have expired.
    let start = history.iter().map(|it| it.timestamp_ms()).min();
    history.extend(
        metadata
            .snapshots()
            .filter(|it| is_ours(it) && Some(it.timestamp_ms()) < start),
    );
    let needed = needed(now);
    let old = history
        .into_iter()
        .skip(kept.max(retention("min-snapshots-to-keep").unwrap_or(0)))
        .rev()
        .filter(|snapshot| !is_guest || is_ours(snapshot))
        .filter(|snapshot| cutoff.is_none_or(|cutoff| snapshot.timestamp_ms() < cutoff))
        .filter(|snapshot| !needed.contains(&snapshot.snapshot_id()));
    (old.collect(), bulk)
}

/// The metadata files that have left the log of earlier versions, if they may be deleted.
///
/// A table that was registered from a file of another table has that table's files in its log, so only those in its own folders count.
pub(crate) fn unused_metadata(old: &TableMetadata, new: &TableMetadata) -> Vec<String> {
    let log = old.metadata_log().iter();
    let unused =
        log.take_while(|entry| deletes_metadata(new) && !new.metadata_log().contains(entry));
    let files = unused.map(|entry| entry.metadata_file.clone());
    files.filter(|file| names::is_inside(new, file)).collect()
}

fn flag(metadata: &TableMetadata, name: &str) -> Option<bool> {
    let value = metadata.properties().get(name)?;
    Some(value.eq_ignore_ascii_case("true"))
}

/// The snapshots that are tagged, are part of another branch, or have statistics.
fn needed(now: &Loaded) -> BTreeSet<i64> {
    let metadata = now.table.metadata();
    let mut needed = metadata
        .statistics_iter()
        .map(|file| file.snapshot_id)
        .collect::<BTreeSet<_>>();
    let partition_statistics = metadata.partition_statistics_iter();
    needed.extend(partition_statistics.map(|file| file.snapshot_id));
    let refs = now.refs.as_object().into_iter().flatten();
    for (_, other) in refs.filter(|(name, _)| *name != MAIN_BRANCH) {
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
