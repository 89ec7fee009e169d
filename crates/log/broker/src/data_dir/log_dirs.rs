//! The node's log directory: its state at startup, the directories of partitions, checkpoints, and the mark of a clean stop.
//!
//! A partition's directory is `TOPIC-INDEX`, with the topic's id in `partition.metadata`. The others are handled like this:
//! - If the id is different, the topic was deleted and created again. The old directory is deleted.
//! - Renamed directories (`…-delete`) that remain after a crash are deleted.
//! - A directory without a topic is renamed (`…-stray`) and kept, as in Apache Kafka. If only the metadata was lost, the records are still there.

mod checkpoints;
mod journal;
mod opening;
mod unopened;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use mainstem_access::own_names::{METADATA_DIR, METADATA_TOPIC, is_own_folder};
use mainstem_protocol::Uuid;
use mainstem_stdx::lock;
use mainstem_storage::disk::{DirectoryEntry, Disk, is_disk_full, is_no_descriptor};
use mainstem_storage::journal::LogId;
use mainstem_storage::log_dir::{
    self, DirLock, LogDirError, MetaProperties, file, leave_clean_mark, read_meta,
    read_partition_metadata, take_clean_mark, write_meta, write_partition_metadata,
};
use mainstem_storage::{
    Log, LogConfig, OpenError, OpenMode, RecoveryRepair, ReplayError, Replayed, read_offsets,
};

use crate::config::BrokerProperties;
use crate::runtime::clock::{now_ms, random_uuid};
use crate::runtime::descriptors::MaybeNoDescriptor;
pub use journal::Replay;

/// The file in the metadata log's directory that Apache Kafka keeps its quorum state in.
pub(crate) const QUORUM_STATE: &str = "quorum-state";
const DELETE_SUFFIX: &str = "-delete";
const STRAY_SUFFIX: &str = "-stray";

#[derive(Debug)]
pub(crate) struct LogDirs {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: PathBuf,
    pub(crate) meta: MetaProperties,
    /// True if names that differ only in letter case are the same file.
    pub(crate) ignores_case: bool,
    pub(crate) is_new: bool,
    pub(crate) was_clean: bool,
    /// The epoch of the broker that stopped cleanly. It's an offset in the metadata log.
    pub(crate) clean_epoch: Option<i64>,
    recovery_points: BTreeMap<(String, i32), i64>,
    log_starts: BTreeMap<(String, i32), i64>,
    compacted: BTreeMap<(String, i32), i64>,
    high_watermarks: BTreeMap<(String, i32), i64>,
    /// The logs that the replay of the journal has opened.
    replayed: Mutex<BTreeMap<LogId, Replayed>>,
    /// See [`OpenMode::is_synced`].
    is_synced: AtomicBool,
    /// True on a member of a cluster. Other replicas can replace its logs, so it keeps what it cuts, and starts without a log that it can't open.
    is_replicated: bool,
    unopened: Mutex<BTreeMap<(String, i32), unopened::Unopened>>,
    /// False if no folder of a corrupt log is left.
    may_have_damaged: AtomicBool,
    has_started: AtomicBool,
    has_lost_data: AtomicBool,
    /// What this run has stored in each checkpoint. Held while they are written, because several threads do that.
    checkpoints: Mutex<BTreeMap<&'static str, checkpoints::Lines>>,
    _lock: DirLock,
}

/// The topic and the index, if an entry of the log directory has a name like a partition.
fn partition_of(entry: &DirectoryEntry) -> Option<(&str, i32)> {
    let (topic, index) = entry.name.rsplit_once('-')?;
    let may_be = entry.is_dir && !is_own_folder(&entry.name);
    may_be.then_some((topic, index.parse().ok()?))
}

/// The name of a partition's directory, such as `orders-0`.
///
/// Stored metadata can have a topic `__mainstem_quorum`. Its first partition gets the ending `-00`, so it never touches the quorum's log.
pub(crate) fn folder_of(topic: &str, index: i32) -> String {
    let usual = format!("{topic}-{index}");
    match is_own_folder(&usual) {
        true => usual + "0",
        false => usual,
    }
}

/// Fails if the file system takes another topic's folder for this one. Metadata from another machine can have both topics.
pub(crate) fn check_case(disk: &dyn Disk, dir: &Path, folder: &str) -> std::io::Result<()> {
    let spellings = [folder.to_uppercase(), folder.to_lowercase()];
    if spellings.iter().any(|it| disk.list(&dir.join(it)).is_err()) {
        return Ok(());
    }
    let mut names = Vec::from_iter(disk.list(dir)?.into_iter().map(|it| it.name));
    names.retain(|it| it.eq_ignore_ascii_case(folder));
    match &names[..] {
        [other] if other != folder => Err(std::io::Error::other(format!(
            "{folder} and {other} need a file system that doesn't ignore letter case"
        ))),
        _ => Ok(()),
    }
}

/// What a renamed directory keeps of its name, so that the ending fits.
fn stem_of(name: &str) -> String {
    name.chars().take(200).collect()
}

fn is_partition(entry: &DirectoryEntry) -> bool {
    partition_of(entry).is_some()
}

/// Why the directory can't be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// The directory or one of its files can't be used.
    #[error(transparent)]
    Dir(#[from] LogDirError),
    #[error("{} belongs to node {found}, not to node {wanted}", dir.display())]
    OtherNode {
        dir: PathBuf,
        /// The node id in `meta.properties`.
        found: i32,
        /// The configured node id.
        wanted: i32,
    },
    #[error(transparent)]
    Log(#[from] OpenError),
    #[error("the journal can't be replayed: {0}")]
    Journal(#[from] ReplayError),
    /// A checkpoint or a directory can't be read or written.
    #[error("{}: {cause}", path.display())]
    Disk {
        /// The file or directory.
        path: PathBuf,
        cause: std::io::Error,
    },
}

impl DataDirError {
    /// True if something couldn't be written because the disk is full.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.cause().is_some_and(is_disk_full)
    }

    pub(crate) fn cause(&self) -> Option<&std::io::Error> {
        match self {
            Self::Dir(LogDirError::Disk { cause, .. })
            | Self::Log(OpenError::Disk { cause, .. })
            | Self::Disk { cause, .. } => Some(cause),
            Self::Dir(LogDirError::Locked { .. } | LogDirError::Damaged { .. })
            | Self::Journal(_)
            | Self::OtherNode { .. } => None,
        }
    }
}

impl MaybeNoDescriptor for DataDirError {
    fn is_no_descriptor(&self) -> bool {
        self.cause().is_some_and(is_no_descriptor)
    }
}

type Offsets = BTreeMap<(String, i32), i64>;

impl LogDirs {
    /// Locks and reads the directory. Creates it if it's new.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        node_id: i32,
    ) -> Result<Self, DataDirError> {
        let missing = missing_above(&*disk, dir);
        let lock = log_dir::lock(dir)?;
        keep_names(&*disk, dir, &missing)?;
        let found = read_meta(&*disk, dir)?;
        let was_formatted = found.is_some();
        let meta = match found {
            Some(meta) if meta.node_id != node_id => {
                return Err(DataDirError::OtherNode {
                    dir: dir.to_owned(),
                    found: meta.node_id,
                    wanted: node_id,
                });
            }
            Some(meta) => meta,
            None => {
                let cluster_id = random_uuid().to_string();
                let meta = MetaProperties {
                    cluster_id,
                    node_id,
                    directory_id: random_uuid(),
                };
                write_meta(&*disk, dir, &meta)?;
                meta
            }
        };
        let offsets = |name: &str| -> Result<Offsets, DataDirError> {
            let path = dir.join(name);
            let entries =
                read_offsets(&*disk, &path).map_err(|cause| DataDirError::Disk { path, cause })?;
            Ok(entries
                .into_iter()
                .map(|(topic, index, offset)| ((topic, index), offset))
                .collect())
        };
        let recovery_points = offsets(file::RECOVERY_POINTS)?;
        let log_starts = offsets(file::LOG_STARTS)?;
        let compacted = offsets(file::COMPACTED)?;
        // Without this file, a replica only shows its records a little later.
        let high_watermarks = offsets(file::HIGH_WATERMARKS).unwrap_or_default();
        // Take the mark last, so that a start that fails earlier leaves it in place.
        let clean_epoch = take_clean_mark(&*disk, dir)?;
        // A directory that was formatted but never used is also new.
        let is_new = !was_formatted || !has_begun(&*disk, dir);
        Ok(Self {
            disk: disk.clone(),
            dir: dir.to_owned(),
            meta,
            ignores_case: disk
                .open(&dir.join(file::META.to_uppercase()), false)
                .is_ok(),
            is_new,
            was_clean: clean_epoch.is_some(),
            clean_epoch,
            recovery_points,
            log_starts,
            compacted,
            high_watermarks,
            replayed: Mutex::default(),
            is_synced: AtomicBool::new(false),
            is_replicated: false,
            unopened: Mutex::default(),
            may_have_damaged: AtomicBool::new(true),
            has_started: AtomicBool::new(false),
            has_lost_data: AtomicBool::new(false),
            checkpoints: Mutex::default(),
            _lock: lock,
        })
    }

    pub(crate) fn of_member(self) -> Self {
        Self {
            is_replicated: true,
            ..self
        }
    }

    /// True if what the start has read still describes a log.
    fn is_as_found(&self, topic: &str, index: i32) -> bool {
        !self.has_started.load(Ordering::Acquire)
            || self.unopened(topic, index).is_some_and(|it| it.is_stored)
    }

    /// Called once all existing partitions are open. The state found at startup doesn't apply to logs that are opened later.
    pub(crate) fn note_started(&self) {
        self.has_started.store(true, Ordering::Release);
        lock(&self.replayed).clear();
    }

    /// True if a log that the checkpoints know was missing at the start, or ended below its recovery point. The next checkpoint removes the
    /// evidence, so store the consequence first.
    pub(crate) fn has_lost_data(&self) -> bool {
        self.has_lost_data.load(Ordering::Acquire)
    }

    /// True if the checkpoints at the start had the partition of a directory such as `orders-0`.
    pub(crate) fn was_checkpointed(&self, directory: &str) -> bool {
        let (topic, index) = directory.rsplit_once('-').unwrap_or_default();
        let stored = |index| self.stored(&self.recovery_points, topic, index);
        index.parse().ok().and_then(stored).is_some()
    }

    /// The offset that a checkpoint had at the start.
    fn stored(&self, offsets: &Offsets, topic: &str, index: i32) -> Option<i64> {
        let offset = offsets.get(&(topic.to_owned(), index)).copied();
        offset.filter(|_| self.is_as_found(topic, index))
    }

    fn mode(&self, topic: &str, index: i32) -> OpenMode {
        if !self.is_as_found(topic, index) {
            return OpenMode::default();
        }
        let key = (topic.to_owned(), index);
        let at = |offsets: &Offsets| offsets.get(&key).copied().unwrap_or(0);
        OpenMode {
            clean: self.was_clean,
            is_synced: self.is_synced.load(Ordering::Acquire),
            recovery_point: at(&self.recovery_points),
            log_start: at(&self.log_starts),
            compacted_to: at(&self.compacted),
            // Only Mainstem lists the metadata log in this file. If it isn't there, Apache Kafka wrote the recovery points.
            compacted_by_kafka: !self
                .recovery_points
                .contains_key(&(METADATA_TOPIC.to_owned(), 0)),
            refuse_damage: false,
            keeps_cuts: self.is_replicated,
        }
    }

    pub(crate) fn open_metadata(
        &self,
        properties: &BrokerProperties,
    ) -> Result<(Log, Option<RecoveryRepair>), DataDirError> {
        let path = self.dir.join(METADATA_DIR);
        let config = LogConfig {
            // Snapshots decide which old records are deleted, see `control::controller::retention`.
            delete: false,
            segment_bytes: u64::try_from(properties.number("metadata.log.segment.bytes"))
                .unwrap_or(u64::MAX),
            segment_ms: properties.number("metadata.log.segment.ms").max(1),
            ..LogConfig::default()
        };
        // Every decision was synced before its response, so only the last batch can be torn.
        let mode = OpenMode {
            clean: self.was_clean,
            refuse_damage: true,
            ..OpenMode::default()
        };
        let (log, repair) = Log::open(self.disk.clone(), path.clone(), config, mode, now_ms())?;
        self.check_whole(&log)?;
        if self.is_new {
            write_partition_metadata(&*self.disk, &path, Uuid::METADATA_TOPIC)?;
        }
        Ok((log, repair))
    }

    /// Fails if the metadata log ends before an offset that it certainly had. Otherwise the cluster would look empty, and every topic would be moved
    /// aside.
    fn check_whole(&self, log: &Log) -> Result<(), DataDirError> {
        let dir = self.dir.join(METADATA_DIR);
        let name = (METADATA_TOPIC.to_owned(), 0);
        let checkpointed = self.recovery_points.get(&name).copied().unwrap_or(0);
        let held = checkpointed.max(self.clean_epoch.map_or(0, |epoch| epoch + 1));
        // If the whole directory is missing, it was deleted on purpose.
        let began = self.disk.open(&dir.join(QUORUM_STATE), false).is_ok();
        let emptied = log.log_end() == 0 && self.has_partitions()?;
        if !began || (log.log_end() >= held && !emptied) {
            return Ok(());
        }
        let end = log.log_end();
        let what =
            format!("the log ends at offset {end}, but it held more (at least up to {held})");
        Err(LogDirError::Damaged { path: dir, what }.into())
    }

    fn entries(&self) -> Result<Vec<DirectoryEntry>, DataDirError> {
        self.disk.list(&self.dir).map_err(|cause| self.error(cause))
    }

    fn has_partitions(&self) -> Result<bool, DataDirError> {
        Ok(self.entries()?.iter().any(is_partition))
    }

    /// Renames a directory so that no start takes it for a partition. Returns the new path.
    pub(crate) fn rename_for_deletion(&self, path: &Path) -> Result<PathBuf, DataDirError> {
        self.rename(path, DELETE_SUFFIX)
    }

    fn rename(&self, path: &Path, suffix: &str) -> Result<PathBuf, DataDirError> {
        let name = path
            .file_name()
            .map(|name| name.to_string_lossy().into_owned())
            .unwrap_or_default();
        let stem = stem_of(&name);
        let renamed = path.with_file_name(format!("{stem}.{}{suffix}", random_uuid()));
        let disk_error = |cause| DataDirError::Disk {
            path: path.to_owned(),
            cause,
        };
        self.disk.rename(path, &renamed).map_err(disk_error)?;
        self.disk.sync_dir(&self.dir).map_err(disk_error)?;
        Ok(renamed)
    }

    fn doom(&self, path: &Path) -> Result<(), DataDirError> {
        let renamed = self.rename_for_deletion(path)?;
        self.disk
            .remove_dir(&renamed)
            .map_err(|cause| DataDirError::Disk {
                path: renamed,
                cause,
            })
    }

    /// Moves directories aside that belong to no partition in `wanted` (names such as `orders-0`). Removes what is left of deletions: renamed
    /// directories, and those for whose name and topic id `is_removed` holds.
    pub(crate) fn clear_strays(
        &self,
        wanted: impl Fn(&str) -> bool,
        is_removed: impl Fn(&str, Uuid) -> bool,
    ) -> Result<(), DataDirError> {
        for entry in self.entries()?.into_iter().filter(|entry| entry.is_dir) {
            let path = self.dir.join(&entry.name);
            let is_partition = is_partition(&entry);
            let is_leftover = entry.name.ends_with(DELETE_SUFFIX);
            if is_leftover {
                self.disk
                    .remove_dir(&path)
                    .map_err(|cause| DataDirError::Disk { path, cause })?;
            } else if is_partition && !wanted(&entry.name) {
                let id = read_partition_metadata(&*self.disk, &path).ok().flatten();
                if id.is_some_and(|id| is_removed(&entry.name, id)) {
                    self.doom(&path)?;
                    continue;
                }
                let kept = self.rename(&path, STRAY_SUFFIX)?;
                tracing::warn!(directory = %path.display(), kept = %kept.display(), "this directory belongs to no topic; moved it aside");
            }
        }
        Ok(())
    }

    pub(crate) fn path_of(&self, topic: &str, index: i32) -> PathBuf {
        self.dir.join(folder_of(topic, index))
    }

    pub(crate) fn error(&self, cause: std::io::Error) -> DataDirError {
        let path = self.dir.clone();
        DataDirError::Disk { path, cause }
    }

    /// The absolute path of the directory.
    pub(crate) fn path_text(&self) -> String {
        full(&self.dir).to_string_lossy().into_owned()
    }

    /// Whether `path` is this directory.
    pub(crate) fn is_at(&self, path: &str) -> bool {
        full(Path::new(path)) == full(&self.dir)
    }

    /// The size of the disk, and how much of it is free for this process.
    pub(crate) fn space(&self) -> std::io::Result<(i64, i64)> {
        let space = self.disk.space(&self.dir)?;
        let bytes = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
        Ok((bytes(space.total), bytes(space.free)))
    }

    /// Leaves the mark of a clean stop.
    pub(crate) fn leave_clean(&self, broker_epoch: i64) -> Result<(), DataDirError> {
        Ok(leave_clean_mark(&*self.disk, &self.dir, broker_epoch)?)
    }
}

/// Whether a node ever started in the directory. It would have left a quorum state or partitions.
fn has_begun(disk: &dyn Disk, dir: &Path) -> bool {
    let began = disk
        .open(&dir.join(METADATA_DIR).join(QUORUM_STATE), false)
        .is_ok();
    began || disk.list(dir).is_ok_and(|all| all.iter().any(is_partition))
}

/// The missing ones among the directory and its ancestors.
pub(crate) fn missing_above<'a>(disk: &dyn Disk, dir: &'a Path) -> Vec<&'a Path> {
    dir.ancestors()
        .take_while(|path| !path.as_os_str().is_empty() && disk.list(path).is_err())
        .collect()
}

/// Makes a new directory and its new ancestors survive a power cut.
pub(crate) fn keep_names(
    disk: &dyn Disk,
    dir: &Path,
    missing: &[&Path],
) -> Result<(), DataDirError> {
    if missing.is_empty() {
        return Ok(());
    }
    let disk_error = |cause| DataDirError::Disk {
        path: dir.to_owned(),
        cause,
    };
    disk.create_dir(dir).map_err(disk_error)?;
    for above in missing.iter().filter_map(|path| path.parent()) {
        let above = match above.as_os_str().is_empty() {
            true => Path::new("."),
            false => above,
        };
        disk.sync_dir(above).map_err(disk_error)?;
    }
    Ok(())
}

fn full(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}
