//! The names of the files that the sinks write.
//!
//! Invariant: a name starts with the id of its table. Tables can share a folder, for example after a rename, and so can other programs. So only
//! the name shows that an unused file is ours to delete.

use iceberg::spec::TableMetadata;
use uuid::Uuid;

/// A unique start for names: the table's id, the time, and random digits.
pub(super) fn fresh(table: &TableMetadata) -> String {
    let (_, random) = Uuid::new_v4().as_u64_pair();
    format!("{}-{}-{random:x}", table.uuid(), now_ms())
}

/// When a sink began to write a file of this table. `None` for any other file.
pub(super) fn written_ms(table: &TableMetadata, location: &str) -> Option<i64> {
    let (id, rest) = split_id(of(location).trim_start_matches("snap-"))?;
    let (time, _) = rest.strip_prefix('-')?.split_once('-')?;
    time.parse().ok().filter(|_| id == table.uuid())
}

/// True for the Parquet files of the sinks. Those of release 6ac3f61d are named `<random id>-00000.parquet`.
pub(super) fn is_from_sink(table: &TableMetadata, location: &str) -> bool {
    let is_numbered = |rest: &str| rest.len() == "-00000.parquet".len() && rest.starts_with("-0");
    written_ms(table, location).is_some()
        || split_id(of(location)).is_some_and(|(_, rest)| is_numbered(rest))
}

/// The last part of a location. Programs spell the rest in several ways: `file:/a` and `file:///a`, `s3:` and `s3a:`.
pub(super) fn of(location: &str) -> &str {
    location.rsplit('/').next().unwrap_or(location)
}

/// The URIs of the folders that get new files.
pub(super) fn folders(table: &TableMetadata) -> impl Iterator<Item = &str> {
    let properties = table.properties().iter();
    let paths =
        properties.filter(|(name, _)| name.starts_with("write.") && name.ends_with(".path"));
    let all = paths
        .map(|(_, path)| path.as_str())
        .chain([table.location()]);
    all.map(|folder| folder.trim_end_matches('/'))
}

/// False for a file that was imported from another place. It may have other users.
pub(super) fn is_inside(table: &TableMetadata, location: &str) -> bool {
    let mut below = folders(table).filter_map(|folder| location.strip_prefix(folder));
    below.any(|rest| rest.starts_with('/') && !rest.contains("/../"))
}

pub(super) fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

fn split_id(name: &str) -> Option<(Uuid, &str)> {
    let (id, rest) = name.split_at_checked(uuid::fmt::Hyphenated::LENGTH)?;
    Some((id.parse().ok()?, rest))
}
