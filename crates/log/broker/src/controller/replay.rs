//! Replays `__cluster_metadata-0`: builds an image from the latest snapshot and the log after it. Apache Kafka may have written both.
//!
//! | file | content |
//! |---|---|
//! | `<offset>-<epoch>.checkpoint` | a snapshot: the image before that offset, between a header and a footer |
//! | `00000000000000000000-0000000000.checkpoint` | no image, but the first records of a new cluster. The log repeats them |
//! | `bootstrap.checkpoint`, next to the partitions | the same, written by older formatting tools |
//!
//! Invariant: after [`Replayed::roll_back`], the image has no changes from an unfinished transaction.

use std::path::Path;

use bytes::Bytes;
use mainstem_metadata::control::{KRAFT_FEATURE, StoredLevelError, check_stored_level};
use mainstem_metadata::{Changed, MetadataImage, OffsetAndEpoch};
use mainstem_protocol::batch::{BatchHeader, ControlKind, batches, control_kind, records};
use mainstem_protocol::codec::{Decoder, Message};
use mainstem_protocol::messages::{
    KRaftVersionRecord, MetadataRecord, VotersRecord, voters_record,
};
use mainstem_storage::Log;
use mainstem_storage::disk::Disk;

use super::metadata_log::MetadataLogError;
use super::snapshots::{self, SnapshotId};

const OLD_FIRST_SNAPSHOT: &str = "bootstrap.checkpoint";
/// Bytes read at a time while replaying.
const REPLAY_BYTES: usize = 1 << 20;
/// The maximum decompressed size of a metadata batch.
const BATCH_BYTES_MAX: usize = 64 << 20;

/// The voters, if the log lists them (kraft.version 1). Empty for a static quorum.
#[derive(Debug, Default)]
pub(super) struct Quorum {
    pub(super) kraft_version: i16,
    pub(super) voters: Vec<voters_record::Voter>,
}

/// The result of a replay.
#[derive(Debug, Default)]
pub(super) struct Replayed {
    pub(super) image: MetadataImage,
    pub(super) changed: Changed,
    pub(super) last_epoch: i32,
    pub(super) quorum: Quorum,
    /// Bytes of the log after the latest snapshot.
    pub(super) bytes_since_snapshot: u64,
    /// When the last batch was appended.
    pub(super) last_ms: i64,
    /// The first records of the cluster, as the formatting tool wrote them.
    pub(super) first_records: Vec<MetadataRecord>,
    /// The image before the unfinished transaction.
    begun: Option<(MetadataImage, Changed)>,
}

impl Replayed {
    /// Undoes an unfinished transaction. Returns true if there was one.
    pub(super) fn roll_back(&mut self) -> bool {
        let at = self.image.at;
        let Some((image, changed)) = self.begun.take() else {
            return false;
        };
        (self.image, self.changed) = (image, changed);
        self.image.at = at;
        true
    }

    /// Fails if a feature has a level that is newer than this build. Only the last level counts, so lowering it allows a downgrade.
    pub(super) fn check_levels(&self) -> Result<(), StoredLevelError> {
        for (name, level) in self.image.features() {
            check_stored_level(name, level)?;
        }
        let is_new = self.image.features().next().is_none();
        for record in self.first_records.iter().filter(|_| is_new) {
            if let MetadataRecord::FeatureLevel(fields) = record {
                check_stored_level(&fields.name, fields.feature_level)?;
            }
        }
        check_stored_level(KRAFT_FEATURE, self.quorum.kraft_version)
    }

    /// Applies one batch of the log or of a snapshot. Skips metadata records before offset `from`.
    pub(super) fn batch(
        &mut self,
        header: &BatchHeader,
        batch: &Bytes,
        from: i64,
    ) -> Result<(), MetadataLogError> {
        header.check_crc(batch)?;
        for record in records(header, batch, BATCH_BYTES_MAX)?.iter() {
            let record = record?;
            let offset = record.offset;
            let value = Bytes::copy_from_slice(record.value.unwrap_or_default());
            let bad = |cause| MetadataLogError::Record { offset, cause };
            if header.attributes.is_control() {
                match control_kind(&record) {
                    Some(ControlKind::KraftVersion) => {
                        let read = KRaftVersionRecord::decode(&mut Decoder::new(value), 0);
                        self.quorum.kraft_version = read.map_err(bad)?.k_raft_version;
                    }
                    Some(ControlKind::KraftVoters) => {
                        let read = VotersRecord::decode(&mut Decoder::new(value), 0);
                        self.quorum.voters = read.map_err(bad)?.voters;
                    }
                    _ => {}
                }
            } else if offset >= from {
                let decoded = MetadataRecord::decode_value(value).map_err(bad)?;
                self.record(&decoded)
                    .map_err(|cause| MetadataLogError::Apply { offset, cause })?;
            }
        }
        Ok(())
    }

    fn record(&mut self, record: &MetadataRecord) -> Result<(), mainstem_metadata::ApplyError> {
        match record {
            MetadataRecord::BeginTransaction(_) => {
                self.begun = Some((self.image.clone(), self.changed.clone()));
            }
            MetadataRecord::EndTransaction(_) => self.begun = None,
            MetadataRecord::AbortTransaction(_) => {
                self.roll_back();
            }
            other => self.image.apply(other, &mut self.changed)?,
        }
        Ok(())
    }

    pub(super) fn snapshot(
        &mut self,
        path: &Path,
        id: SnapshotId,
        bytes: &Bytes,
    ) -> Result<(), MetadataLogError> {
        let mut whole = false;
        for one in batches(bytes) {
            let (header, batch) = one?;
            self.batch(&header, &batch, 0)?;
            whole = ends(&header, &batch)?;
        }
        if !whole {
            return Err(MetadataLogError::Snapshot {
                path: path.to_owned(),
                what: "it has no end".to_owned(),
            });
        }
        self.image.at = OffsetAndEpoch {
            offset: id.end - 1,
            epoch: id.epoch,
        };
        self.last_epoch = id.epoch;
        Ok(())
    }
}

/// Whether a batch is the footer of a snapshot.
fn ends(header: &BatchHeader, batch: &Bytes) -> Result<bool, MetadataLogError> {
    if !header.attributes.is_control() {
        return Ok(false);
    }
    let mut last = None;
    for record in records(header, batch, BATCH_BYTES_MAX)?.iter() {
        last = control_kind(&record?);
    }
    Ok(last == Some(ControlKind::SnapshotFooter))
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
            into.batch(&header, &batch, i64::MAX)?;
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
    let first = from;
    while from < log.log_end() {
        let slice = log.read(from, log.log_end(), REPLAY_BYTES, true)?;
        if slice.bytes.is_empty() {
            return Err(MetadataLogError::Missing { offset: from });
        }
        for found in batches(&slice.bytes) {
            let (header, batch) = found?;
            // The checksum of a batch doesn't cover its offset, and no batch of this log may be skipped.
            if header.base_offset > from || header.next_offset() <= from {
                return Err(MetadataLogError::Missing { offset: from });
            }
            from = header.next_offset();
            replayed.batch(&header, &batch, first)?;
            replayed.bytes_since_snapshot += u64::try_from(batch.len()).unwrap_or_default();
            replayed.last_ms = header.max_timestamp;
            replayed.last_epoch = replayed.last_epoch.max(header.leader_epoch);
            replayed.image.at = OffsetAndEpoch {
                offset: header.last_offset(),
                epoch: header.leader_epoch,
            };
        }
    }
    Ok(replayed)
}
