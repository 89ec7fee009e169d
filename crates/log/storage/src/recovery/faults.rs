//! Tells the faults of a segment apart: padding, a torn write, damage, and a batch of a later format.

use std::io;
use std::ops::Range;

use mainstem_protocol::batch::{BatchError, BatchHeader, HEADER_BYTES};

use crate::batch::scan::{Found, HeaderScan, read_exact, to_u64, to_usize};
use crate::disk::{DiskFile, PAGE_BYTES};
use crate::limits::SMALL_FILE_BYTES_MAX;
use crate::segment::{Segment, file_name};

/// The format of the batches that this build reads.
pub(super) const MAGIC: i8 = 2;
/// Every format starts with an offset and a length. The length counts the bytes after these.
const FRAME_BYTES: u64 = 12;
/// Every format has its magic at this byte.
const MAGIC_AT: usize = 16;

/// True if the batch has some of these offsets, and no others.
pub(super) fn lies_within(header: &BatchHeader, offsets: Range<i64>) -> bool {
    let is_inside = offsets.start <= header.base_offset && header.next_offset() <= offsets.end;
    is_inside && header.last_offset_delta >= 0
}

/// No checksum covers the offset and the leader epoch of a batch. This finds those that contradict the batches around them.
///
/// `last` has the next offset and the epoch of the batch before.
pub(super) fn is_misplaced(
    file: &dyn DiskFile,
    bytes: Range<u64>,
    header: &BatchHeader,
    last: (i64, i32),
) -> io::Result<bool> {
    if (header.base_offset, header.leader_epoch) == last {
        return Ok(false);
    }
    // A compacted log has a gap before most batches, so this reads little.
    let after = bytes.start + to_u64(header.size_in_bytes());
    let mut scan = HeaderScan::with_window(file, after, bytes.end, HEADER_BYTES);
    let is_refuted = match scan.next()? {
        Found::Batch(position, next) => {
            (next.base_offset < header.next_offset() || next.leader_epoch < header.leader_epoch)
                && next.check_crc(&scan.batch(position, &next)?).is_ok()
        }
        Found::Bad(..) | Found::End => false,
    };
    Ok(is_refuted || header.leader_epoch < last.1)
}

/// True if only the zeros follow with which a [tail](crate::Tails) fills its last page.
pub(super) fn is_padding(segment: &Segment, length: u64) -> io::Result<bool> {
    let size = segment.size();
    let rest = || read_exact(&*segment.file(), size, to_usize(length - size));
    Ok(length == size.next_multiple_of(to_u64(PAGE_BYTES)) && rest()?.iter().all(|it| *it == 0))
}

pub(super) fn damaged(base: i64, position: u64, what: &BatchError) -> io::Error {
    let name = file_name(base, "log");
    let what = format!("{name}, byte {position}: {what}, and sound batches follow");
    io::Error::new(io::ErrorKind::InvalidData, what)
}

pub(super) fn unknown_format(base: i64, position: u64, magic: i8) -> io::Error {
    let (name, what) = (file_name(base, "log"), BatchError::Magic { magic });
    let what = format!("{name}, byte {position}: {what}; use the release that wrote it");
    io::Error::new(io::ErrorKind::InvalidData, what)
}

/// The magic of the batch at the start of `bytes`, if the batch ends inside them and may follow offset `end`.
pub(super) fn whole_batch_magic(
    file: &dyn DiskFile,
    bytes: Range<u64>,
    end: i64,
) -> io::Result<Option<i8>> {
    let left = bytes.end.saturating_sub(bytes.start);
    if to_usize(left) <= MAGIC_AT {
        return Ok(None);
    }
    let head = read_exact(file, bytes.start, MAGIC_AT + 1)?;
    let magic = || {
        let (offset, rest) = head.split_first_chunk::<8>()?;
        let length = u64::try_from(i32::from_be_bytes(*rest.first_chunk::<4>()?)).ok()?;
        let size = FRAME_BYTES + length;
        let is_whole = to_usize(size) > MAGIC_AT && size <= left;
        let magic = i8::from_be_bytes([*head.get(MAGIC_AT)?]);
        (is_whole && i64::from_be_bytes(*offset) >= end).then_some(magic)
    };
    Ok(magic())
}

/// Whether a valid batch that may follow offset `end` starts at any byte after the corrupt place. Then the damage isn't a torn
/// write. Only [`SMALL_FILE_BYTES_MAX`] bytes are checked.
pub(super) fn has_sound_batch(
    file: &dyn DiskFile,
    from: u64,
    length: u64,
    end: i64,
) -> io::Result<bool> {
    let left = length.saturating_sub(from).min(SMALL_FILE_BYTES_MAX);
    let bytes = read_exact(file, from, usize::try_from(left).unwrap_or(0))?;
    let sound = |at: usize| {
        let rest = bytes.get(at..).unwrap_or_default();
        let Ok(header) = BatchHeader::parse(rest) else {
            return false;
        };
        let whole = rest.get(..header.size_in_bytes());
        header.base_offset >= end && whole.is_some_and(|whole| header.check_crc(whole).is_ok())
    };
    Ok((1..bytes.len()).any(sound))
}
