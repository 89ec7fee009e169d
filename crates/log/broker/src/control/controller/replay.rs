//! Replays `__cluster_metadata-0`: builds an image from the latest snapshot and the log after it. Apache Kafka may have written both.
//!
//! | file | content |
//! |---|---|
//! | `<offset>-<epoch>.checkpoint` | a snapshot: the image before that offset, between a header and a footer |
//! | `00000000000000000000-0000000000.checkpoint` | no image, but the first records of a new cluster. The log repeats them |
//! | `bootstrap.checkpoint`, next to the partitions | the same, written by older formatting tools |

use std::path::Path;

use bytes::Bytes;
use mainstem_metadata::control::{KRAFT_FEATURE, StoredLevelError, check_stored_level};
use mainstem_metadata::stream::{BATCH_BYTES_MAX, Fold, SnapshotId, StreamError};
use mainstem_protocol::batch::{batches, records};
use mainstem_protocol::messages::MetadataRecord;
use mainstem_storage::Log;
use mainstem_storage::disk::Disk;

use super::metadata_log::MetadataLogError;
use super::snapshots;

const OLD_FIRST_SNAPSHOT: &str = "bootstrap.checkpoint";
/// Bytes read at a time while replaying.
const REPLAY_BYTES: usize = 1 << 20;

/// The result of a replay.
#[derive(Debug, Default)]
pub(super) struct Replayed {
    pub(super) fold: Fold,
    pub(super) last_epoch: i32,
    /// Bytes of the log after the latest snapshot.
    pub(super) bytes_since_snapshot: u64,
    /// When the last batch was appended.
    pub(super) last_ms: i64,
    /// The first records of the cluster, as the formatting tool wrote them.
    pub(super) first_records: Vec<MetadataRecord>,
}

impl Replayed {
    /// Fails if a feature has a level that is newer than this build. Only the last level counts, so lowering it allows a downgrade.
    pub(super) fn check_levels(&self) -> Result<(), StoredLevelError> {
        for (name, level) in self.fold.image.features() {
            check_stored_level(name, level)?;
        }
        let is_new = self.fold.image.features().next().is_none();
        for record in self.first_records.iter().filter(|_| is_new) {
            if let MetadataRecord::FeatureLevel(fields) = record {
                check_stored_level(&fields.name, fields.feature_level)?;
            }
        }
        check_stored_level(KRAFT_FEATURE, self.fold.quorum.kraft_version)
    }

    pub(super) fn snapshot(
        &mut self,
        path: &Path,
        id: SnapshotId,
        bytes: &Bytes,
    ) -> Result<(), MetadataLogError> {
        match self.fold.snapshot(id, bytes) {
            Err(StreamError::Unfinished) => {
                let (path, what) = (path.to_owned(), "it has no end".to_owned());
                return Err(MetadataLogError::Snapshot { path, what });
            }
            read => read?,
        }
        self.last_epoch = id.epoch;
        Ok(())
    }
}

/// Reads what the formatting tool wrote for a new cluster: its first records and the voters.
fn formatted(disk: &dyn Disk, dir: &Path, into: &mut Replayed) -> Result<(), MetadataLogError> {
    let old = dir.parent().map(|above| above.join(OLD_FIRST_SNAPSHOT));
    let first = dir.join(SnapshotId::FIRST.file_name());
    for path in [Some(first), old].into_iter().flatten() {
        let Some(bytes) = snapshots::read(disk, &path)? else {
            continue;
        };
        for one in batches(&bytes) {
            let (header, batch) = one?;
            // With this offset, only control records are applied. They list the voters.
            into.fold.batch(&header, &batch, i64::MAX)?;
            if header.attributes.is_control() {
                continue;
            }
            for record in records(&header, &batch, BATCH_BYTES_MAX)?.iter() {
                let record = record?;
                let offset = record.offset;
                let value = Bytes::copy_from_slice(record.value.unwrap_or_default());
                let decoded = MetadataRecord::decode_value(value)
                    .map_err(|cause| MetadataLogError::Record { offset, cause })?;
                into.first_records.push(decoded);
            }
        }
        return Ok(());
    }
    Ok(())
}

/// Replays the latest snapshot and the log after it.
pub(super) fn replay(log: &Log, disk: &dyn Disk) -> Result<Replayed, MetadataLogError> {
    let mut replayed = Replayed::default();
    let mut from = log.log_start();
    let latest = snapshots::list(disk, log.dir())?.pop();
    // The snapshot of a new cluster has no image.
    if let Some(found) = latest.filter(|id| id.end > 0) {
        let path = log.dir().join(found.file_name());
        if found.end < log.log_start() || found.end > log.log_end() {
            let what = format!(
                "it ends at offset {}, the log holds {} to {}",
                found.end,
                log.log_start(),
                log.log_end()
            );
            return Err(MetadataLogError::Snapshot { path, what });
        }
        let bytes = snapshots::read(disk, &path)?.unwrap_or_default();
        replayed.snapshot(&path, found, &bytes)?;
        from = found.end;
    } else if log.log_start() > 0 {
        return Err(MetadataLogError::NoSnapshot {
            log_start: log.log_start(),
        });
    } else {
        formatted(disk, log.dir(), &mut replayed)?;
    }
    while from < log.log_end() {
        let slice = log.read(from, log.log_end(), REPLAY_BYTES, true)?;
        if slice.bytes.is_empty() {
            return Err(MetadataLogError::Missing { offset: from });
        }
        for found in batches(&slice.bytes) {
            let (header, batch) = found?;
            replayed.fold.follow(&header, &batch)?;
            from = header.next_offset();
            replayed.bytes_since_snapshot += u64::try_from(batch.len()).unwrap_or_default();
            replayed.last_ms = header.max_timestamp;
            replayed.last_epoch = replayed.last_epoch.max(header.leader_epoch);
        }
    }
    Ok(replayed)
}
