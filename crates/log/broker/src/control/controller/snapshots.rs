//! Snapshots of the cluster's metadata: files `<end>-<epoch>.checkpoint` next to the metadata log. Each has the image of all records before offset
//! `end`, between a header and a footer (KIP-630).
//!
//! Invariants:
//! - A snapshot exists completely or not at all.
//! - The log is on stable storage up to the end of every snapshot.
//! - Every remaining snapshot covers what was deleted at the start of the log.

use std::path::Path;

use bytes::Bytes;
use mainstem_metadata::stream::{SnapshotId, Voters, encode_snapshot};
use mainstem_protocol::Message;
use mainstem_protocol::batch::{ControlKind, batches, control_kind, records};
use mainstem_protocol::codec::Decoder;
use mainstem_protocol::messages::{MetadataRecord, SnapshotHeaderRecord};
use mainstem_storage::disk::{Disk, write_small};

use super::metadata_log::MetadataLogError;
use crate::limits::SNAPSHOT_BYTES_MAX;
use crate::runtime::clock::now_ms;

/// Enough bytes for the first batch of a snapshot.
const HEADER_BYTES: usize = 1 << 10;

/// An existing snapshot.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stored {
    pub(super) id: SnapshotId,
    pub(super) bytes: u64,
    /// When the last record in it was appended.
    pub(super) last_ms: i64,
}

/// All snapshots in the directory, oldest first.
pub(super) fn list(disk: &dyn Disk, dir: &Path) -> Result<Vec<SnapshotId>, MetadataLogError> {
    let entries = disk.list(dir)?;
    let names = entries.iter().map(|entry| entry.name.as_str());
    let mut found: Vec<_> = names.filter_map(SnapshotId::parse).collect();
    found.sort();
    Ok(found)
}

/// Finds the snapshots for a log that starts at `log_start`, oldest first. Removes older ones, which remain after a crash.
pub(super) fn find(
    disk: &dyn Disk,
    dir: &Path,
    log_start: i64,
) -> Result<Vec<Stored>, MetadataLogError> {
    let mut found = Vec::new();
    for id in list(disk, dir)? {
        if id.end < log_start {
            remove(disk, dir, id)?;
        } else {
            found.push(look(disk, dir, id)?);
        }
    }
    Ok(found)
}

/// Reads the size and the header of a snapshot.
fn look(disk: &dyn Disk, dir: &Path, id: SnapshotId) -> Result<Stored, MetadataLogError> {
    let file = disk.open(&dir.join(id.file_name()), false)?;
    let mut head = vec![0; HEADER_BYTES];
    let read = file.read_at(0, &mut head)?;
    head.truncate(read);
    Ok(Stored {
        id,
        bytes: file.length()?,
        // Without a timestamp, the snapshot counts as old.
        last_ms: last_ms(&Bytes::from(head)).unwrap_or(0),
    })
}

fn last_ms(head: &Bytes) -> Option<i64> {
    let (header, batch) = batches(head).next()?.ok()?;
    let found = records(&header, &batch, HEADER_BYTES).ok()?;
    let first = found.iter().next()?.ok()?;
    if !header.attributes.is_control() || control_kind(&first) != Some(ControlKind::SnapshotHeader)
    {
        return None;
    }
    let mut value = Decoder::new(Bytes::copy_from_slice(first.value?));
    let header = SnapshotHeaderRecord::decode(&mut value, 0).ok()?;
    Some(header.last_contained_log_timestamp)
}

/// Reads a whole snapshot. Returns `None` if it doesn't exist.
pub(super) fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Bytes>, MetadataLogError> {
    let file = match disk.open(path, false) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let length = file.length()?;
    if length > SNAPSHOT_BYTES_MAX {
        return Err(MetadataLogError::Snapshot {
            path: path.to_owned(),
            what: format!("it is {length} bytes long, which it cannot be"),
        });
    }
    let mut bytes = vec![0; usize::try_from(length).map_err(std::io::Error::other)?];
    let mut at = 0;
    while at < bytes.len() {
        let place = u64::try_from(at).map_err(std::io::Error::other)?;
        match file.read_at(place, &mut bytes[at..])? {
            0 => break,
            count => at += count,
        }
    }
    bytes.truncate(at);
    Ok(Some(Bytes::from(bytes)))
}

/// Writes a snapshot of the voters and of an image, which is given as records.
pub(super) fn write(
    disk: &dyn Disk,
    dir: &Path,
    id: SnapshotId,
    last_ms: i64,
    quorum: &Voters,
    records: &[MetadataRecord],
) -> Result<Stored, MetadataLogError> {
    let bytes = encode_snapshot(id, last_ms, now_ms(), quorum, records)?;
    if u64::try_from(bytes.len()).unwrap_or(u64::MAX) > SNAPSHOT_BYTES_MAX {
        // The next start couldn't read it, but the log would be cut because of it.
        return Err(MetadataLogError::Snapshot {
            path: dir.join(id.file_name()),
            what: format!("it would be {} bytes long, more than are read", bytes.len()),
        });
    }
    write_small(disk, &dir.join(id.file_name()), &bytes)?;
    Ok(Stored {
        id,
        bytes: u64::try_from(bytes.len()).unwrap_or(u64::MAX),
        last_ms,
    })
}

/// Removes a snapshot, if it exists.
pub(super) fn remove(disk: &dyn Disk, dir: &Path, id: SnapshotId) -> Result<(), MetadataLogError> {
    match disk.remove_file(&dir.join(id.file_name())) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}
