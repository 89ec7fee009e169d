//! The files of a voter or learner, in `__mainstem_quorum-0`.
//!
//! | file | content |
//! |---|---|
//! | `state` | the term and the vote |
//! | `snapshot` | the latest snapshot |
//! | segments | one batch for each entry: offset = index, epoch = term. Its key is the commit index when it was written |
//!
//! Invariants:
//! - The order of writes is: term and vote, snapshot, entries.
//! - Each entry is synced before the next is appended. So only the last can be torn, and any other damage is refused.
//! - An entry that changes the members has a commit index that covers the change before it. So a voter that restarts is never
//!   more than one change behind its own log.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use mainstem_metadata::own_names::QUORUM_DIR;
use mainstem_metadata::stream::SnapshotId;
use mainstem_metadata::{Changed, MetadataImage};
use mainstem_protocol::Uuid;
use mainstem_protocol::batch::{BatchBuilder, BatchHeader, BatchOptions, batches, records};
use mainstem_protocol::messages::MetadataRecord;
use mainstem_storage::disk::{Disk, write_small};
use mainstem_storage::{Log, LogConfig, OpenMode, ReadError, validate_internal};
use raft::eraftpb::Entry;

use crate::codec::{self, Vote};
use crate::limits::{SEGMENT_BYTES, SNAPSHOT_BYTES, VOTERS, VOTERS_MAX};
use crate::roster::{QuorumMember, Roster};
use crate::snapshot::{Base, Capture, Snapshot};

const STATE: &str = "state";
const SNAPSHOT: &str = "snapshot";
/// Nothing in this log depends on the time.
const NO_TIME: i64 = 0;

/// A new cluster.
#[derive(Clone, Debug)]
pub struct ClusterBootstrap {
    pub cluster_id: String,
    /// The directory of the first voter.
    pub founder: Uuid,
    /// All listed nodes.
    pub quorum_members: Vec<QuorumMember>,
    /// The first records.
    pub records: Vec<MetadataRecord>,
    pub now_ms: i64,
}

#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error("can't read or write the quorum's log in {}: {cause}", dir.display())]
    Disk { dir: PathBuf, cause: String },
    #[error(
        "the quorum's log in {} is damaged: {what}. If the other nodes are healthy, empty this node's data directory and start \
         it again: it then rejoins and copies its data from them",
        dir.display()
    )]
    Damaged { dir: PathBuf, what: String },
    #[error("can't found a cluster in {}: {why}", dir.display())]
    Founding { dir: PathBuf, why: String },
}

/// What a store held when it was opened.
#[derive(Debug, Default)]
pub struct Stored {
    pub(crate) vote: Vote,
    pub(crate) commit: u64,
    pub(crate) snapshot: Option<Snapshot>,
    /// Those after the snapshot.
    pub(crate) entries: Vec<Entry>,
}

impl Stored {
    /// `None` until the node has founded a cluster, or has got a snapshot from the leader.
    pub fn cluster_id(&self) -> Option<&str> {
        let snapshot = self.snapshot.as_ref()?;
        Some(&snapshot.base.cluster_id)
    }
}

#[derive(Debug)]
pub struct Write(pub(crate) Box<Job>);

#[derive(Debug)]
pub(crate) enum Job {
    Raft {
        vote: Option<Vote>,
        /// The leader's, which replaces the whole log.
        snapshot: Option<Snapshot>,
        /// They replace the entries from their first index on.
        entries: Vec<Entry>,
        commit: u64,
    },
    /// A snapshot of what this node has applied.
    Compact(Capture),
}

/// Proof that a [`Write`] is durable.
#[derive(Debug)]
pub struct Written {
    /// The result of [`Job::Compact`].
    pub(crate) snapshot: Option<Box<Snapshot>>,
}

#[derive(Debug)]
pub struct QuorumStore {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    log: Log,
}

impl QuorumStore {
    /// Starts a quorum of one. After a crash it exists completely or not at all.
    pub fn found(
        disk: &Arc<dyn Disk>,
        data_dir: &Path,
        founding: &ClusterBootstrap,
    ) -> Result<(), StoreError> {
        let dir = data_dir.join(QUORUM_DIR);
        let refusal = |why| {
            let dir = dir.clone();
            StoreError::Founding { dir, why }
        };
        let snapshot = first_snapshot(founding).map_err(refusal)?;
        create(&**disk, data_dir).map_err(failed(&dir))?;
        let path = dir.join(SNAPSHOT);
        if read(&**disk, &path).map_err(failed(&dir))?.is_some() {
            return Err(refusal("it already belongs to one".to_owned()));
        }
        write_small(&**disk, &path, &snapshot.encoded).map_err(failed(&dir))
    }

    /// Removes the store, if there is one. That is safe only if no quorum counts on its vote. After a crash, repeat it.
    pub fn forget(disk: &dyn Disk, data_dir: &Path) -> Result<(), StoreError> {
        let dir = data_dir.join(QUORUM_DIR);
        let removed = disk.create_dir(&dir).and_then(|()| disk.remove_dir(&dir));
        removed
            .and_then(|()| disk.sync_dir(data_dir))
            .map_err(failed(&dir))
    }

    /// Opens the store, or creates an empty one. Everything that it returns is durable.
    pub fn open(disk: Arc<dyn Disk>, data_dir: &Path) -> Result<(Self, Stored), StoreError> {
        let dir = data_dir.join(QUORUM_DIR);
        create(&*disk, data_dir).map_err(failed(&dir))?;
        let config = LogConfig {
            segment_bytes: SEGMENT_BYTES,
            delete: false,
            ..LogConfig::default()
        };
        let mode = OpenMode {
            refuse_damage: true,
            ..OpenMode::default()
        };
        let opened = Log::open(disk.clone(), dir.clone(), config, mode, NO_TIME);
        let (log, _) =
            opened.map_err(|mainstem_storage::OpenError::Disk { cause, .. }| {
                match cause.kind() {
                    io::ErrorKind::InvalidData => damaged(&dir, cause),
                    _ => failed(&dir)(cause),
                }
            })?;
        let mut store = Self { disk, dir, log };
        // After a kill, some of the files may exist only in the page cache.
        store.sync()?;
        let stored = store.load()?;
        Ok((store, stored))
    }

    /// Durable on return. After an error the node must stop.
    pub fn write(&mut self, write: Write) -> Result<Written, StoreError> {
        match *write.0 {
            Job::Raft {
                vote,
                snapshot,
                entries,
                commit,
            } => {
                if let Some(vote) = vote {
                    self.replace(STATE, &vote.encode())?;
                }
                if let Some(snapshot) = snapshot {
                    self.replace(SNAPSHOT, &snapshot.encoded)?;
                    self.restart_after(&snapshot.base)?;
                }
                for entry in &entries {
                    self.append(entry, commit)?;
                }
                Ok(Written { snapshot: None })
            }
            Job::Compact(capture) => {
                let snapshot = Some(Box::new(self.compact(capture)?));
                Ok(Written { snapshot })
            }
        }
    }

    fn append(&mut self, entry: &Entry, commit: u64) -> Result<(), StoreError> {
        let (offset, dir) = (entry.index.cast_signed(), &self.dir);
        self.log.truncate_to(offset, NO_TIME).map_err(failed(dir))?;
        assert_eq!(offset, self.log.log_end(), "entries are consecutive");
        let mut builder = BatchBuilder::new(BatchOptions {
            base_offset: offset,
            leader_epoch: i32::try_from(entry.term).map_err(failed(dir))?,
            ..BatchOptions::default()
        });
        let key = commit.min(entry.index).to_be_bytes();
        builder.append(NO_TIME, Some(&key), Some(&invert(&entry.context)), &[]);
        let batch = builder.build().map_err(failed(dir))?;
        let batch = validate_internal(batch, 0).map_err(failed(dir))?;
        let appended = self.log.append_as_follower(&batch, NO_TIME);
        appended.map_err(failed(dir))?;
        self.sync()
    }

    fn compact(&mut self, capture: Capture) -> Result<Snapshot, StoreError> {
        let checkpoint = capture.checkpoint().map_err(failed(&self.dir))?;
        let snapshot = codec::encode_snapshot(capture.base, &checkpoint);
        self.replace(SNAPSHOT, &snapshot.encoded)?;
        let (start, dir) = (snapshot.base.index.cast_signed(), &self.dir);
        let moved = self.log.move_log_start(start, start);
        moved.map_err(failed(dir))?;
        let removed = self.log.apply_retention(NO_TIME, start);
        removed
            .map_err(failed(dir))?
            .remove()
            .map_err(failed(dir))?;
        Ok(snapshot)
    }

    fn restart_after(&mut self, base: &Base) -> Result<(), StoreError> {
        let restarted = self.log.restart_at(base.index.cast_signed() + 1, NO_TIME);
        restarted.map_err(failed(&self.dir))
    }

    fn replace(&self, name: &str, bytes: &[u8]) -> Result<(), StoreError> {
        write_small(&*self.disk, &self.dir.join(name), bytes).map_err(failed(&self.dir))
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        let ticket = self.log.sync_ticket();
        ticket.sync().map_err(failed(&self.dir))?;
        self.log.on_synced(&ticket);
        Ok(())
    }

    fn load_file<T>(
        &self,
        name: &str,
        decode: impl FnOnce(Bytes) -> Option<T>,
    ) -> Result<Option<T>, StoreError> {
        let bytes = read(&*self.disk, &self.dir.join(name)).map_err(failed(&self.dir))?;
        let what = || format!("`{name}` has a wrong checksum or an unknown format");
        let decoded = bytes.map(|bytes| decode(bytes).ok_or_else(|| damaged(&self.dir, what())));
        decoded.transpose()
    }

    fn load(&mut self) -> Result<Stored, StoreError> {
        let vote = self.load_file(STATE, |bytes| Vote::decode(&bytes))?;
        let mut stored = Stored {
            vote: vote.unwrap_or_default(),
            ..Stored::default()
        };
        let Some(snapshot) = self.load_file(SNAPSHOT, codec::decode_snapshot)? else {
            return match self.log.log_end() {
                0 => Ok(stored),
                _ => Err(damaged(&self.dir, "`snapshot` is missing")),
            };
        };
        let base = &snapshot.base;
        if self.log.log_start() > base.index.cast_signed() + 1 {
            return Err(damaged(
                &self.dir,
                "the entries after the snapshot are missing",
            ));
        }
        let mut entries = self.read_from(base.index.cast_signed())?;
        if self.log.log_start() <= base.index.cast_signed() {
            // A crash came between storing the leader's snapshot and emptying the log, unless the log has its last entry.
            if entries.first().map(|(entry, _)| entry.term) == Some(base.term) {
                entries.remove(0);
            } else {
                entries.clear();
                self.restart_after(base)?;
            }
        }
        let commits = entries.iter().map(|(_, commit)| *commit);
        stored.commit = commits.fold(base.index, u64::max);
        stored.entries = entries.into_iter().map(|(entry, _)| entry).collect();
        let last_term = stored.entries.last().map_or(base.term, |entry| entry.term);
        if stored.vote.term < last_term {
            // Only the founder's snapshot is written without a term before it.
            if base.index > 1 || !stored.entries.is_empty() {
                return Err(damaged(
                    &self.dir,
                    "`state` is missing or older than the log",
                ));
            }
            stored.vote = Vote {
                term: last_term,
                candidate: 0,
            };
        }
        stored.snapshot = Some(snapshot);
        Ok(stored)
    }

    /// The entries, each with its commit index.
    fn read_from(&self, offset: i64) -> Result<Vec<(Entry, u64)>, StoreError> {
        let (mut next, end) = (offset.max(self.log.log_start()), self.log.log_end());
        let mut entries = Vec::new();
        while next < end {
            let slice = self.log.read(next, end, SNAPSHOT_BYTES, true);
            let slice = slice.map_err(|error| match error {
                ReadError::Corrupt { .. } => damaged(&self.dir, error),
                _ => failed(&self.dir)(error),
            })?;
            let missing = |index| damaged(&self.dir, format!("entry {index} is missing"));
            if slice.bytes.is_empty() {
                return Err(missing(next));
            }
            for found in batches(&slice.bytes) {
                // The checksum of a batch doesn't cover its offset.
                let found = found.ok().filter(|(header, _)| header.base_offset == next);
                let entry = found.and_then(|(header, batch)| read_entry(&header, &batch));
                entries.push(entry.ok_or_else(|| missing(next))?);
                next += 1;
            }
        }
        Ok(entries)
    }
}

fn read_entry(header: &BatchHeader, batch: &Bytes) -> Option<(Entry, u64)> {
    let all = records(header, batch, batch.len()).ok()?;
    let record = all.iter().next()?.ok()?;
    let commit = u64::from_be_bytes(record.key?.try_into().ok()?);
    let index = u64::try_from(header.base_offset).ok()?;
    let term = u64::try_from(header.leader_epoch).ok()?;
    let entry = codec::entry(index, term, invert(record.value?).into());
    (commit <= index).then_some((entry, commit))
}

/// Payloads are stored inverted. Otherwise recovery would find a sound batch inside a torn one, and take the tear for damage.
fn invert(bytes: &[u8]) -> Vec<u8> {
    bytes.iter().map(|byte| !byte).collect()
}

fn first_snapshot(founding: &ClusterBootstrap) -> Result<Snapshot, String> {
    let mut quorum_members = founding.quorum_members.clone();
    quorum_members.sort_by_key(|quorum_member| quorum_member.node_id);
    for (position, quorum_member) in quorum_members.iter().enumerate() {
        let is_same = |it: &QuorumMember| {
            it.node_id == quorum_member.node_id || it.directory == quorum_member.directory
        };
        if let Some(other) = quorum_members.iter().take(position).find(|it| is_same(it)) {
            let (one, other) = (&quorum_member.address, &other.address);
            return Err(format!(
                "{one} and {other} have the same node id or directory id"
            ));
        }
    }
    let mut roster = Roster {
        voters_wanted: match quorum_members.len() >= VOTERS_MAX {
            true => VOTERS_MAX,
            false => VOTERS,
        },
        quorum_members,
        ..Roster::default()
    };
    let founder = roster.quorum_member(founding.founder).cloned();
    roster.voters = vec![founder.ok_or("the founder isn't listed")?];
    let base = Base {
        cluster_id: founding.cluster_id.clone(),
        index: 1,
        term: 1,
        roster,
        // A snapshot that ends at 0 has another meaning in Kafka.
        id: SnapshotId { end: 1, epoch: 1 },
        last_ms: founding.now_ms,
    };
    snapshot_of(base, &founding.records)
}

/// A broker's epoch is an offset, and must never fall. So the snapshot ends after all of them.
pub(crate) fn snapshot_of(mut base: Base, records: &[MetadataRecord]) -> Result<Snapshot, String> {
    let mut image = MetadataImage::default();
    for record in records {
        let applied = image.apply(record, &mut Changed::default());
        applied.map_err(|error| error.to_string())?;
    }
    base.id.end = image
        .brokers()
        .map(|it| it.epoch + 1)
        .fold(base.id.end, i64::max);
    let voters = base.roster.listed_voters();
    let capture = Capture {
        base,
        image,
        voters,
    };
    let checkpoint = capture.checkpoint().map_err(|error| error.to_string())?;
    Ok(codec::encode_snapshot(capture.base, &checkpoint))
}

fn create(disk: &dyn Disk, data_dir: &Path) -> io::Result<()> {
    let dir = data_dir.join(QUORUM_DIR);
    disk.create_dir(&dir)?;
    disk.sync_dir(&dir)?;
    disk.sync_dir(data_dir)
}

/// Reads a whole file of any size. `None` if it doesn't exist.
fn read(disk: &dyn Disk, path: &Path) -> io::Result<Option<Bytes>> {
    let file = match disk.open(path, false) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    let length = usize::try_from(file.length()?).map_err(io::Error::other)?;
    let mut bytes = Vec::new();
    file.read_to(0, length, &mut bytes)?;
    Ok(Some(bytes.into()))
}

fn failed<E: ToString>(dir: &Path) -> impl FnOnce(E) -> StoreError {
    move |cause| StoreError::Disk {
        dir: dir.to_owned(),
        cause: cause.to_string(),
    }
}

fn damaged(dir: &Path, what: impl ToString) -> StoreError {
    StoreError::Damaged {
        dir: dir.to_owned(),
        what: what.to_string(),
    }
}
