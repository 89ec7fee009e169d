//! The entries of one state in an LSM tree of fjall.
//!
//! The only write is the ingestion of a sorted run, which is atomic. The state topic is the journal and [`super::Disk`] has the memtable, so
//! fjall's own are never used.
//!
//! fjall's keys end at 64 KiB. So entries whose keys have [`DISK_KEY_BYTES`] or more are stored as a [`list`] under that many of their first
//! bytes, which keeps their order.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::JoinHandle;

use fjall::config::{
    BlockSizePolicy, BloomConstructionPolicy, FilterPolicy, FilterPolicyEntry, PartitioningPolicy,
    RestartIntervalPolicy,
};
use fjall::{AbstractTree, Database, Keyspace, KeyspaceCreateOptions, SeqNo, Slice};

use super::space::Directory;
use super::{DiskError, list};
use crate::limits::{DISK_BLOCK_BYTES, DISK_KEY_BYTES};
use crate::state::small::SmallBytes;

/// The first byte of the keys of entries.
const ENTRY: u8 = 0;
/// The key of the label. It comes last, so that a run of ascending keys overlaps only the newest table.
const LABEL: &[u8] = &[1];

pub(super) struct Tree {
    keyspace: Keyspace,
    _database: Database,
    compaction: Option<JoinHandle<Result<(), DiskError>>>,
    is_closing: Arc<AtomicBool>,
    /// Last, so that the files are closed before they are unlocked or deleted.
    pub(super) directory: Directory,
}

impl Tree {
    /// Opens or creates the tree. If that fails, its files are deleted.
    pub(super) fn open(mut directory: Directory) -> Result<Self, DiskError> {
        directory.is_kept = false;
        check_manifests(&directory)?;
        // fjall panics on some corrupt files.
        let opened = catch_unwind(AssertUnwindSafe(|| {
            let database = Database::open(directory.config())?;
            fjall::Result::Ok((database.keyspace("state", options)?, database))
        }));
        let (keyspace, database) = opened.map_err(|_| DiskError::Damaged)??;
        directory.is_kept = true;
        directory.set_bytes(keyspace.disk_space());
        Ok(Self {
            keyspace,
            _database: database,
            compaction: None,
            is_closing: Arc::default(),
            directory,
        })
    }

    /// The size of the files. Compaction changes it at any time, so this also updates the count of the worker.
    pub(super) fn measure(&mut self) -> u64 {
        let bytes = self.keyspace.disk_space();
        self.directory.set_bytes(bytes);
        bytes
    }

    /// The label of the last write.
    pub(super) fn label(&self) -> Result<Option<Slice>, DiskError> {
        Ok(self.keyspace.get(LABEL)?)
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Slice>, DiskError> {
        let value = self.keyspace.get(stored_key(key))?;
        Ok(match key.get(DISK_KEY_BYTES..) {
            None => value,
            Some(rest) => value.and_then(|all| {
                Some(
                    list::decode(&all)
                        .find(|(other, _)| *other == rest)?
                        .1
                        .into(),
                )
            }),
        })
    }

    /// The entries from `start` until before `end`, in order.
    pub(super) fn range(
        &self,
        start: SmallBytes,
        end: Option<SmallBytes>,
    ) -> impl Iterator<Item = Result<(SmallBytes, Slice), DiskError>> {
        let last = end
            .as_deref()
            .map_or(Excluded(LABEL.into()), |end| Included(stored_key(end)));
        let mut stored = self
            .keyspace
            .range::<Slice, _>((Included(stored_key(&start)), last));
        let mut long = Vec::new().into_iter();
        let mut next = move || {
            if long.len() == 0
                && let Some(entry) = stored.next()
            {
                let (key, value) = entry.into_inner()?;
                let key = &key[1..];
                if key.len() < DISK_KEY_BYTES {
                    return Ok(Some((SmallBytes::new(key), value)));
                }
                let entries = list::decode(&value).map(|(rest, value)| {
                    (SmallBytes::new(&[key, rest].concat()), Slice::from(value))
                });
                long = Vec::from_iter(entries).into_iter();
            }
            Ok(long.next())
        };
        std::iter::from_fn(move || next().transpose()).filter(move |entry| match entry {
            Ok((key, _)) => start <= *key && end.as_ref().is_none_or(|end| key < end),
            Err(_) => true,
        })
    }

    /// Stores changes, which are in the order of their keys, together with a label.
    pub(super) fn write<'a>(
        &mut self,
        changes: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
        label: &[u8],
    ) -> Result<(), DiskError> {
        let (mut run, mut changes) = (self.keyspace.start_ingestion()?, changes.peekable());
        while let Some((key, value)) = changes.next() {
            let value = match key.get(..DISK_KEY_BYTES) {
                None => value.map(Slice::from),
                Some(head) => {
                    let others =
                        std::iter::from_fn(|| changes.next_if(|(key, _)| key.starts_with(head)));
                    self.changed_list(head, std::iter::once((key, value)).chain(others))?
                }
            };
            match value {
                Some(value) => run.write(stored_key(key), value)?,
                None => run.write_tombstone(stored_key(key))?,
            }
        }
        run.write(LABEL, label)?;
        // Backpressure: each run that isn't merged yet slows down every read.
        if let Some(compaction) = self.compaction.take() {
            compaction.join().map_err(|_| DiskError::Damaged)??;
        }
        run.finish()?;
        self.directory.touch();
        let (keyspace, is_closing) = (self.keyspace.clone(), self.is_closing.clone());
        let thread = std::thread::Builder::new().name("compaction".to_owned());
        self.compaction = Some(thread.spawn(move || compact(&keyspace, &is_closing))?);
        Ok(())
    }

    /// The list of the long keys that start with `head`, after these changes. `None` if it is empty.
    fn changed_list<'a>(
        &self,
        head: &[u8],
        changes: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Result<Option<Slice>, DiskError> {
        let old = self.keyspace.get(stored_key(head))?;
        let mut entries =
            list::decode(old.as_deref().unwrap_or_default()).collect::<BTreeMap<_, _>>();
        for (key, value) in changes {
            match value {
                Some(value) => entries.insert(&key[head.len()..], value),
                None => entries.remove(&key[head.len()..]),
            };
        }
        Ok((!entries.is_empty()).then(|| list::encode(entries.into_iter()).into()))
    }
}

impl Drop for Tree {
    fn drop(&mut self) {
        self.is_closing.store(true, Relaxed);
        if let Some(compaction) = self.compaction.take() {
            let _ = compaction.join(); // a failed one changes nothing
        }
    }
}

fn stored_key(key: &[u8]) -> Slice {
    let key = &key[..key.len().min(DISK_KEY_BYTES)];
    let mut short = [ENTRY; 64];
    match short.get_mut(..=key.len()) {
        Some(stored) => {
            stored[1..].copy_from_slice(key);
            Slice::new(stored)
        }
        None => [&[ENTRY], key].concat().into(),
    }
}

/// Filters and indexes are split into blocks that go through the cache, so that memory hardly grows with the state.
fn options() -> KeyspaceCreateOptions {
    KeyspaceCreateOptions::default()
        .data_block_size_policy(BlockSizePolicy::all(DISK_BLOCK_BYTES))
        .data_block_restart_interval_policy(RestartIntervalPolicy::all(8))
        .filter_policy(FilterPolicy::all(FilterPolicyEntry::Bloom(
            BloomConstructionPolicy::BitsPerKey(8.0),
        )))
        .filter_block_partitioning_policy(PartitioningPolicy::all(true))
        .index_block_partitioning_policy(PartitioningPolicy::all(true))
}

/// Merges runs until every level has its size.
fn compact(keyspace: &Keyspace, is_closing: &AtomicBool) -> Result<(), DiskError> {
    let (tree, mut done) = (&keyspace.tree, None);
    loop {
        let version = tree.current_version().id();
        if done.replace(version) == Some(version) || is_closing.load(Relaxed) {
            return Ok(());
        }
        // Nobody reads old snapshots, so only the newest value of a key stays.
        let compacted = tree.compact(keyspace.config.compaction_strategy.clone(), SeqNo::MAX);
        compacted.map_err(fjall::Error::from)?;
    }
}

/// fjall writes a checksum of its list of tables, but doesn't check it. A corrupt list could put an old value before a new one.
fn check_manifests(directory: &Directory) -> Result<(), DiskError> {
    for keyspace in std::fs::read_dir(directory.database().join("keyspaces"))
        .into_iter()
        .flatten()
    {
        let path = keyspace?.path();
        let current = std::fs::read(path.join("current"))?;
        let (version, checksum) = current.split_first_chunk().ok_or(DiskError::Damaged)?;
        let manifest = std::fs::read(path.join(format!("v{}", u64::from_le_bytes(*version))))?;
        if !checksum.starts_with(&xxhash_rust::xxh3::xxh3_128(&manifest).to_le_bytes()) {
            return Err(DiskError::Damaged);
        }
    }
    Ok(())
}
