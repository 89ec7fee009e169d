//! Shows the small files of a log: `.snapshot` with its producers, `.txnindex` with aborted transactions, and checkpoints.

use std::io;
use std::path::Path;

use mainstem_client::when::rfc3339;
use serde_json::json;

use super::Sink;

/// Larger files are rejected. Nodes never write files of this size.
const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;
const PRODUCER_BYTES: usize = 46;
const ABORTED_BYTES: usize = 34;

fn read(path: &Path) -> io::Result<Vec<u8>> {
    let length = std::fs::metadata(path)?.len();
    if length > FILE_BYTES_MAX {
        let what = format!("the file has {length} bytes, which is too large for its kind");
        return Err(io::Error::new(io::ErrorKind::InvalidData, what));
    }
    std::fs::read(path)
}

/// Reads consecutive big-endian fields. The caller checks that there are enough bytes. Missing bytes are read as zeros.
struct Fields<'a>(&'a [u8]);

impl Fields<'_> {
    fn take<const SIZE: usize>(&mut self) -> [u8; SIZE] {
        match self.0.split_first_chunk::<SIZE>() {
            Some((field, rest)) => {
                self.0 = rest;
                *field
            }
            None => [0; SIZE],
        }
    }

    fn i16(&mut self) -> i16 {
        i16::from_be_bytes(self.take())
    }

    fn i32(&mut self) -> i32 {
        i32::from_be_bytes(self.take())
    }

    fn i64(&mut self) -> i64 {
        i64::from_be_bytes(self.take())
    }
}

/// Shows the producers of a log. The file name is the offset at which the snapshot was taken.
pub(super) fn producers(sink: &mut Sink, path: &Path) -> io::Result<()> {
    let bytes = read(path)?;
    let mut head = Fields(&bytes);
    let (version, crc, count) = (head.i16(), head.i32().cast_unsigned(), head.i32());
    if bytes.len() < 10 || version != 1 {
        return sink.damage(
            0,
            &format!("version {version} of snapshots is not supported, only 1"),
        );
    }
    if crc32c::crc32c(bytes.get(6..).unwrap_or_default()) != crc {
        sink.damage(2, "the checksum is wrong")?;
    }
    if i32::try_from(head.0.len() / PRODUCER_BYTES) != Ok(count)
        || head.0.len() % PRODUCER_BYTES > 0
    {
        sink.damage(
            6,
            &format!("the file should hold {count} entries, but its size differs"),
        )?;
    }
    for entry in head.0.as_chunks::<PRODUCER_BYTES>().0 {
        let mut entry = Fields(entry);
        let fields = [
            ("producer_id", json!(entry.i64())),
            ("epoch", json!(entry.i16())),
            ("last_sequence", json!(entry.i32())),
            ("last_offset", json!(entry.i64())),
            ("offset_delta", json!(entry.i32())),
            ("time", json!(rfc3339(entry.i64()))),
            ("coordinator_epoch", json!(entry.i32())),
            ("transaction_begins", json!(entry.i64())),
        ];
        sink.put("producer", &fields)?;
    }
    Ok(())
}

/// Shows the aborted transactions of a segment.
pub(super) fn aborted(sink: &mut Sink, path: &Path) -> io::Result<()> {
    let bytes = read(path)?;
    let (entries, rest) = bytes.as_chunks::<ABORTED_BYTES>();
    let rest = rest.len();
    for (at, entry) in (0u64..).step_by(ABORTED_BYTES).zip(entries) {
        let mut entry = Fields(entry);
        let version = entry.i16();
        if version != 0 {
            sink.damage(
                at,
                &format!("version {version} of entries is not supported"),
            )?;
        }
        let fields = [
            ("producer_id", json!(entry.i64())),
            ("first_offset", json!(entry.i64())),
            ("last_offset", json!(entry.i64())),
            ("last_stable_offset", json!(entry.i64())),
        ];
        sink.put("aborted", &fields)?;
    }
    match rest {
        0 => Ok(()),
        rest => sink.damage(
            u64::try_from(bytes.len() - rest).unwrap_or(0),
            &format!("the last {rest} bytes are not a complete entry"),
        ),
    }
}

/// Shows a checkpoint: a version, a count, and one line for each entry.
pub(super) fn checkpoint(sink: &mut Sink, path: &Path) -> io::Result<()> {
    let text = String::from_utf8(read(path)?)
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "the file is not text"))?;
    if text.is_empty() {
        return Ok(()); // Apache Kafka creates the file before it has an entry
    }
    let mut lines = text.lines();
    if lines.next() != Some("0") {
        sink.damage(0, "the version in line 1 is not 0")?;
    }
    let count = lines.next().and_then(|count| count.parse::<usize>().ok());
    let entries: Vec<&str> = lines.collect();
    if count != Some(entries.len()) {
        let what = format!(
            "the number of entries in line 2 should be {}",
            entries.len()
        );
        sink.damage(2, &what)?;
    }
    for entry in entries {
        let words: Vec<&str> = entry.split(' ').collect();
        match words[..] {
            [epoch, offset] => sink.put(
                "epoch",
                &[("epoch", json!(epoch)), ("begins", json!(offset))],
            )?,
            [topic, partition, offset] => {
                let name = format!("{topic}-{partition}");
                sink.put(
                    "checkpoint",
                    &[("partition", json!(name)), ("offset", json!(offset))],
                )?;
            }
            _ => sink.damage(0, &format!("{entry:?} is not an entry"))?,
        }
    }
    Ok(())
}
