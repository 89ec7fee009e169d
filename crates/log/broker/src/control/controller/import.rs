//! Reads the SCRAM credentials, ACLs and quotas of another cluster from the `__cluster_metadata-0` of one of its nodes.
//!
//! That node may be running, so this doesn't use `Log` or `Disk`: they open files for writing, and repair them.
//!
//! Invariants:
//! - The other node's files are only read.
//! - Only a torn end of the log is skipped. Any other gap is an error, because it could hide a DENY or the removal of a user.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use mainstem_access::own_names::METADATA_DIR;
use mainstem_metadata::stream::SnapshotId;
use mainstem_protocol::batch::BatchHeader;
use mainstem_protocol::messages::MetadataRecord;

use super::metadata_log::MetadataLogError;
use super::replay::Replayed;
use crate::limits::IMPORTED_FILE_BYTES_MAX;

/// Why another node's metadata can't be used.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    #[error("{}: {cause}", path.display())]
    Unreadable { path: PathBuf, cause: io::Error },
    #[error("{} has no metadata log of a cluster that has run", dir.display())]
    NoMetadata { dir: PathBuf },
    #[error("{}: {cause}", path.display())]
    Damaged {
        path: PathBuf,
        cause: MetadataLogError,
    },
}

/// The SCRAM credentials, ACLs and quotas of another cluster.
#[derive(Clone, Default)]
pub struct ImportedSecurity {
    records: Vec<MetadataRecord>,
    /// A user has one for each mechanism.
    pub credentials: usize,
    pub acls: usize,
    /// An entity has one for each limited rate.
    pub quotas: usize,
    /// The size of the skipped, incomplete batch at the end of the log.
    pub torn_bytes: usize,
}

/// Leaves out the records, because they hold keys.
impl fmt::Debug for ImportedSecurity {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("ImportedSecurity").finish_non_exhaustive()
    }
}

impl ImportedSecurity {
    /// Reads a metadata log. `dir` is its folder, or the log directory that holds it.
    pub fn read(dir: &Path) -> Result<Self, ImportError> {
        let inner = dir.join(METADATA_DIR);
        let dir = if inner.is_dir() { &inner } else { dir };
        let (mut replayed, torn_bytes) = replay_folder(dir)?;
        replayed.fold.roll_back();
        if replayed.fold.image.feature("metadata.version") == 0 {
            let dir = dir.to_owned();
            return Err(ImportError::NoMetadata { dir });
        }
        let mut imported = Self {
            torn_bytes,
            ..Self::default()
        };
        for record in replayed.fold.image.records() {
            match record {
                MetadataRecord::UserScramCredential(_) => imported.credentials += 1,
                MetadataRecord::AccessControlEntry(_) => imported.acls += 1,
                MetadataRecord::ClientQuota(_) => imported.quotas += 1,
                _ => continue,
            }
            imported.records.push(record);
        }
        Ok(imported)
    }

    pub(crate) fn records(&self) -> &[MetadataRecord] {
        &self.records
    }
}

/// Replays the latest snapshot and the segments after it. Also returns the size of the torn end.
fn replay_folder(dir: &Path) -> Result<(Replayed, usize), ImportError> {
    let names = sorted_names(dir).map_err(unreadable(dir))?;
    let snapshots = names.iter().filter_map(|name| SnapshotId::parse(name));
    let mut replayed = Replayed::default();
    let mut next = 0;
    // The snapshot of a new cluster has no image.
    if let Some(id) = snapshots.max().filter(|id| id.end > 0) {
        let path = dir.join(id.file_name());
        let bytes = read_file(&path).map_err(unreadable(&path))?;
        let applied = replayed.snapshot(&path, id, &bytes);
        applied.map_err(damaged(dir))?;
        next = id.end;
    }
    let segments = names
        .iter()
        .filter_map(|name| Some((base_offset(name)?, name)));
    let segments: Vec<_> = segments.collect();
    let first = segments.iter().rposition(|(base, _)| *base <= next);
    let mut torn_bytes = 0;
    for (base, name) in segments.into_iter().skip(first.unwrap_or(0)) {
        let path = dir.join(name);
        if base > next {
            return Err(damaged(dir)(MetadataLogError::Missing { offset: next }));
        }
        let bytes = read_file(&path).map_err(unreadable(&path))?;
        torn_bytes = replay_segment(&mut replayed, &mut next, bytes).map_err(damaged(&path))?;
    }
    Ok((replayed, torn_bytes))
}

/// Applies the records from offset `next` on, and advances it. Returns the size of the torn end.
fn replay_segment(
    replayed: &mut Replayed,
    next: &mut i64,
    mut rest: Bytes,
) -> Result<usize, MetadataLogError> {
    let first = *next;
    while let Some(header) = intact_batch(&rest) {
        let batch = rest.split_to(header.size_in_bytes());
        if *next == first && header.next_offset() <= first {
            continue;
        }
        // The checksum of a batch doesn't cover its offset.
        if header.base_offset > *next || header.next_offset() <= *next {
            return Err(MetadataLogError::Missing { offset: *next });
        }
        replayed.fold.batch(&header, &batch, first)?;
        *next = header.next_offset();
    }
    // A corrupt length looks like a torn end. The difference is that a batch follows.
    if (1..rest.len()).any(|at| intact_batch(&rest[at..]).is_some()) {
        return Err(MetadataLogError::Missing { offset: *next });
    }
    Ok(rest.len())
}

/// The header of the batch at the start of `bytes`, if the batch is whole and its checksum is right.
fn intact_batch(bytes: &[u8]) -> Option<BatchHeader> {
    let header = BatchHeader::parse(bytes).ok()?;
    header
        .check_crc(bytes.get(..header.size_in_bytes())?)
        .ok()?;
    Some(header)
}

/// For example 42 for `00000000000000000042.log`.
fn base_offset(name: &str) -> Option<i64> {
    let digits = name.strip_suffix(".log")?;
    digits.parse().ok().filter(|_| digits.len() == 20)
}

fn sorted_names(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        names.extend(entry?.file_name().into_string());
    }
    names.sort();
    Ok(names)
}

fn read_file(path: &Path) -> io::Result<Bytes> {
    if path.metadata()?.len() > IMPORTED_FILE_BYTES_MAX {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    std::fs::read(path).map(Bytes::from)
}

fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> ImportError {
    let path = path.to_owned();
    |cause| ImportError::Unreadable { path, cause }
}

fn damaged(path: &Path) -> impl FnOnce(MetadataLogError) -> ImportError {
    let path = path.to_owned();
    |cause| ImportError::Damaged { path, cause }
}
