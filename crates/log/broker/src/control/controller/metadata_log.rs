//! `__cluster_metadata-0`: the metadata records of the cluster in Apache Kafka's format, and the files next to them.
//!
//! | file | content |
//! |---|---|
//! | `00…0.log` | batches of metadata records. Each start of the node appends a LeaderChange batch first |
//! | `quorum-state` | the leader and its epoch (JSON; data_version 0: a static quorum, 1: the voters are in the log) |
//! | `<end>-<epoch>.checkpoint` | snapshots, see `snapshots` |
//!
//! Invariant: every batch is on stable storage before the next one is written. So only the last batch can be torn, and earlier damage is corruption.
//!
//! Apache Kafka may have written the log, see `replay`. Records that this version doesn't support stay in the log and in snapshots, for software that
//! supports them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use mainstem_access::own_names::METADATA_DIR;
use mainstem_metadata::control::{StoredLevelError, first_levels};
use mainstem_metadata::stream::{
    Fold, RECORDS_PER_BATCH, SnapshotId, StreamError, Voters, encode_records, leader_change,
    record_batch,
};
use mainstem_metadata::{ApplyError, MetadataImage, OffsetAndEpoch};
use mainstem_protocol::batch::{BatchError, BatchOptions};
use mainstem_protocol::messages::{AbortTransactionRecord, MetadataRecord};
use mainstem_protocol::{DecodeError, EncodeError, Str, Uuid};
use mainstem_storage::disk::{Disk, read_small, write_small};
use mainstem_storage::{
    AppendError, Failure, InvalidBatch, Log, LogError, ReadError, validate_internal,
};

use super::replay::{Replayed, replay};
use super::retention::{SnapshotLimits, Snapshots};
use super::snapshots;
use crate::data_dir::log_dirs::QUORUM_STATE;
use crate::runtime::clock::now_ms;
use crate::runtime::descriptors::patiently;

/// Why the metadata log cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum MetadataLogError {
    #[error("metadata log in __cluster_metadata-0: {0}")]
    Batch(#[from] BatchError),
    /// A record cannot be read.
    #[error("metadata log in __cluster_metadata-0, offset {offset}: {cause}")]
    Record { offset: i64, cause: DecodeError },
    /// A record can't be applied to the image.
    #[error("metadata log in __cluster_metadata-0, offset {offset}: {cause}")]
    Apply { offset: i64, cause: ApplyError },
    /// A newer release has raised a feature's level.
    #[error("metadata log in __cluster_metadata-0: {0}")]
    Level(#[from] StoredLevelError),
    /// A snapshot can't be used.
    #[error("snapshot of the metadata log {}: {what}", path.display())]
    Snapshot { path: PathBuf, what: String },
    /// The start of the log was deleted, and no snapshot covers that part.
    #[error(
        "metadata log in __cluster_metadata-0 starts at offset {log_start}, and no snapshot covers what came before"
    )]
    NoSnapshot {
        /// Its first offset.
        log_start: i64,
    },
    /// A batch is missing, or its offset is wrong.
    #[error("metadata log in __cluster_metadata-0: the batch at offset {offset} is missing")]
    Missing {
        /// The first missing offset.
        offset: i64,
    },
    /// Other nodes vote on this log.
    #[error(
        "metadata log in __cluster_metadata-0: node {id} is also a voter, but a standalone node must be the only one"
    )]
    OtherVoter {
        /// One of them.
        id: i32,
    },
    /// A record cannot be written.
    #[error("metadata record: {0}")]
    Encode(#[from] EncodeError),
    #[error("metadata log: {0}")]
    Read(#[from] ReadError),
    #[error(transparent)]
    Append(#[from] AppendError),
    /// A batch that this node built is invalid.
    #[error(transparent)]
    Invalid(#[from] InvalidBatch),
    #[error(transparent)]
    Log(#[from] LogError),
    /// A file next to the log can't be read or written.
    #[error("metadata log in __cluster_metadata-0: {0}")]
    Disk(#[from] std::io::Error),
}

impl From<StreamError> for MetadataLogError {
    fn from(error: StreamError) -> Self {
        match error {
            StreamError::Batch(cause) => Self::Batch(cause),
            StreamError::Record { offset, cause } => Self::Record { offset, cause },
            StreamError::Apply { offset, cause } => Self::Apply { offset, cause },
            StreamError::Missing { offset } => Self::Missing { offset },
            StreamError::Encode(cause) => Self::Encode(cause),
            StreamError::Unfinished => Self::Disk(std::io::Error::other(error)),
        }
    }
}

impl MetadataLogError {
    /// True if nothing was written because the disk is full.
    pub(super) fn is_disk_full(&self) -> bool {
        matches!(
            self,
            Self::Append(AppendError::Log(LogError::DiskFull { .. }))
        )
    }

    /// Converts to an I/O error, for callers that handle only those.
    pub(crate) fn into_io(self) -> std::io::Error {
        match self {
            Self::Disk(cause) => cause,
            other => std::io::Error::other(other),
        }
    }
}

/// The metadata log, of which this node is the only voter.
#[derive(Debug)]
pub(crate) struct MetadataLog {
    pub(super) log: Log,
    pub(super) disk: Arc<dyn Disk>,
    epoch: i32,
    pub(super) quorum: Voters,
    pub(super) snapshots: Snapshots,
    /// When the last record was appended.
    pub(super) last_ms: i64,
    /// Topics that were deleted before this start, according to the log.
    removed_topics: BTreeSet<Uuid>,
    /// The first records of a new cluster, as the formatting tool wrote them.
    first_records: Vec<MetadataRecord>,
}

impl MetadataLog {
    /// Replays the log, starts a new epoch, and returns the image.
    pub(crate) fn begin(
        log: Log,
        disk: Arc<dyn Disk>,
        node_id: i32,
        limits: SnapshotLimits,
    ) -> Result<(Self, MetadataImage), MetadataLogError> {
        let dir = log.dir().to_owned();
        let mut replayed = replay(&log, &*disk)?;
        let within_transaction = replayed.fold.roll_back();
        replayed.check_levels()?;
        let Replayed {
            fold:
                Fold {
                    mut image,
                    changed,
                    quorum,
                    ..
                },
            last_epoch,
            first_records,
            bytes_since_snapshot,
            last_ms,
        } = replayed;
        let stored = stored_state(&*disk, &dir)?;
        let mut voters = stored.voters.iter().copied();
        let mut logged = quorum.voters.iter().map(|voter| voter.voter_id);
        let is_other = |id: &i32| *id != node_id;
        if let Some(id) = voters.find(is_other).or_else(|| logged.find(is_other)) {
            return Err(MetadataLogError::OtherVoter { id });
        }
        let epoch = last_epoch.max(stored.epoch) + 1;
        if log.log_end() == 0 && snapshots::list(&*disk, &dir)?.is_empty() {
            write_first_snapshot(&*disk, &dir, &first_levels(&BTreeMap::new()))?;
        }
        let found = snapshots::find(&*disk, &dir, log.log_start())?;
        let state = quorum_state(&quorum, node_id, epoch);
        write_small(&*disk, &dir.join(QUORUM_STATE), state.as_bytes())?;
        let mut this = Self {
            log,
            disk,
            epoch,
            quorum,
            snapshots: Snapshots::new(limits, found, bytes_since_snapshot),
            last_ms,
            removed_topics: changed.removed_topics,
            first_records,
        };
        this.append_batch(leader_change(
            this.options(),
            now_ms(),
            node_id,
            &[node_id],
        )?)?;
        if within_transaction {
            // Otherwise the next records would belong to the unfinished transaction.
            let reason = Some(Str::from_static("Its controller stopped"));
            image.at = this.append(&[AbortTransactionRecord { reason }.into()])?;
        }
        Ok((this, image))
    }

    /// The topics that were deleted before this start. Only the first call returns them.
    pub(crate) fn take_removed_topics(&mut self) -> BTreeSet<Uuid> {
        std::mem::take(&mut self.removed_topics)
    }

    /// The first records of a new cluster, as the formatting tool wrote them. Only the first call returns them.
    pub(crate) fn take_first_records(&mut self) -> Vec<MetadataRecord> {
        std::mem::take(&mut self.first_records)
    }

    pub(crate) fn next_offset(&self) -> i64 {
        self.log.log_end()
    }

    /// Appends records as one batch. Returns the offset and epoch of the last one.
    fn append(&mut self, records: &[MetadataRecord]) -> Result<OffsetAndEpoch, MetadataLogError> {
        self.append_values(&encode_records(records)?)
    }

    /// Appends encoded records as one batch. Returns the offset and epoch of the last one.
    pub(crate) fn append_values(
        &mut self,
        values: &[Bytes],
    ) -> Result<OffsetAndEpoch, MetadataLogError> {
        self.append_batch(record_batch(self.options(), now_ms(), values)?)
    }

    fn options(&self) -> BatchOptions {
        BatchOptions {
            leader_epoch: self.epoch,
            ..BatchOptions::default()
        }
    }

    /// Appends any number of records. They may be split into several batches, so they must not depend on being applied together. Returns the offset
    /// and epoch of the last one.
    pub(crate) fn append_many(
        &mut self,
        records: &[MetadataRecord],
    ) -> Result<Option<OffsetAndEpoch>, MetadataLogError> {
        let mut last = None;
        for some in records.chunks(RECORDS_PER_BATCH) {
            last = Some(self.append(some)?);
        }
        Ok(last)
    }

    fn append_batch(&mut self, batch: Bytes) -> Result<OffsetAndEpoch, MetadataLogError> {
        let valid = validate_internal(batch, 0)?;
        self.last_ms = now_ms();
        self.snapshots.note_appended(valid.len());
        let appended = patiently(|| self.log.append_as_leader(&valid, self.epoch, self.last_ms))?;
        self.sync()?;
        Ok(OffsetAndEpoch {
            offset: appended.last,
            epoch: self.epoch,
        })
    }

    fn sync(&mut self) -> Result<(), MetadataLogError> {
        let ticket = self.log.sync_ticket();
        if let Err(error) = patiently(|| ticket.sync()) {
            self.log.fail(Failure::Sync, &error);
            return Err(error.into());
        }
        self.log.on_synced(&ticket);
        Ok(())
    }

    /// Closes the log at a clean shutdown.
    pub(crate) fn close(&mut self) -> Result<(), MetadataLogError> {
        Ok(self.log.close()?)
    }
}

fn quorum_state(quorum: &Voters, node_id: i32, epoch: i32) -> String {
    if quorum.kraft_version > 0 {
        let nobody = Uuid::ZERO;
        return format!(
            "{{\"leaderId\":{node_id},\"leaderEpoch\":{epoch},\"votedId\":-1,\"votedDirectoryId\":\"{nobody}\",\"data_version\":1}}"
        );
    }
    format!(
        "{{\"clusterId\":\"\",\"leaderId\":{node_id},\"leaderEpoch\":{epoch},\"votedId\":-1,\"appliedOffset\":0,\
         \"currentVoters\":[{{\"voterId\":{node_id}}}],\"data_version\":0}}"
    )
}

/// The content of `quorum-state`, or the default if there is no such file.
#[derive(Debug, Default)]
struct StoredState {
    epoch: i32,
    voters: Vec<i32>,
}

fn stored_state(disk: &dyn Disk, dir: &Path) -> Result<StoredState, MetadataLogError> {
    let Some(bytes) = read_small(disk, &dir.join(QUORUM_STATE))? else {
        return Ok(StoredState::default());
    };
    let state: serde_json::Value = serde_json::from_slice(&bytes).map_err(|error| {
        std::io::Error::new(
            std::io::ErrorKind::InvalidData,
            format!("{QUORUM_STATE}: {error}"),
        )
    })?;
    let number = |value: &serde_json::Value| value.as_i64().and_then(|id| i32::try_from(id).ok());
    if let Some(version @ 2..) = state.get("data_version").and_then(number) {
        let what = format!(
            "{QUORUM_STATE} has data_version {version}, and this release reads only 0 and 1"
        );
        return Err(std::io::Error::new(std::io::ErrorKind::InvalidData, what).into());
    }
    let voters = state.get("currentVoters").and_then(|all| all.as_array());
    let voters = voters.into_iter().flatten();
    Ok(StoredState {
        epoch: state.get("leaderEpoch").and_then(number).unwrap_or(0),
        voters: voters
            .filter_map(|voter| voter.get("voterId").and_then(number))
            .collect(),
    })
}

/// The `quorum-state` of a member.
const REPLICATED: &str = r#"{"leaderId":-1,"leaderEpoch":0,"votedId":-1,"currentVoters":[{"voterId":1},{"voterId":2},{"voterId":3}],"data_version":0}"#;

pub(crate) fn is_marked_as_replicated(disk: &dyn Disk, data_dir: &Path) -> std::io::Result<bool> {
    let state = read_small(disk, &data_dir.join(METADATA_DIR).join(QUORUM_STATE))?;
    Ok(state.is_some_and(|it| it == REPLICATED.as_bytes()))
}

/// Makes every program that knows no clusters refuse a member's directory. It finds voters that it can't be.
pub(crate) fn mark_as_replicated(disk: &dyn Disk, data_dir: &Path) -> Result<(), MetadataLogError> {
    let dir = data_dir.join(METADATA_DIR);
    if !is_marked_as_replicated(disk, data_dir)? {
        disk.create_dir(&dir)?;
        write_small(disk, &dir.join(QUORUM_STATE), REPLICATED.as_bytes())?;
        disk.sync_dir(data_dir)?;
    }
    Ok(())
}

/// Writes the same as `kafka-storage format`: a snapshot with the first records of the new cluster (KIP-1170).
pub(crate) fn write_first_snapshot(
    disk: &dyn Disk,
    dir: &Path,
    records: &[MetadataRecord],
) -> Result<(), MetadataLogError> {
    write_snapshot(disk, dir, SnapshotId::FIRST, records)
}

/// Writes the snapshot from which an empty log starts.
pub(crate) fn write_snapshot(
    disk: &dyn Disk,
    dir: &Path,
    id: SnapshotId,
    records: &[MetadataRecord],
) -> Result<(), MetadataLogError> {
    snapshots::write(disk, dir, id, 0, &Voters::default(), records)?;
    Ok(())
}
