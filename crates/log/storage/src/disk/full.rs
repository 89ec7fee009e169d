//! Tells a full disk from every other failure of a write.
//!
//! Invariant: only writes and the creation of names report a full disk. Then bytes are missing at the end of a file, and truncating the file undoes
//! the write. A failed sync never reports it, even if the system returned ENOSPC: the page cache has lost a write. This holds for
//! local file systems, which reserve space before they accept a write. NFS may report a full disk late, for bytes that it
//! accepted before.
//!
//! A used-up quota (EDQUOT) counts as a full disk, since deleting files frees space in it. A file at the largest allowed size
//! (EFBIG) doesn't: deleting other files doesn't let it grow.

use std::fmt;
use std::io;

use rustix::io::Errno;

#[derive(Debug)]
struct DiskFull(io::Error);

impl fmt::Display for DiskFull {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for DiskFull {}

/// Marks the error of a write, or of creating a name, if the disk is full.
pub(super) fn mark_full(error: io::Error) -> io::Error {
    match Errno::from_io_error(&error) {
        Some(Errno::NOSPC | Errno::DQUOT) => io::Error::new(error.kind(), DiskFull(error)),
        _ => error,
    }
}

/// True if a write failed, or a name could not be created, because the disk is full.
pub fn is_disk_full(error: &io::Error) -> bool {
    let marked = error.get_ref();
    marked.is_some_and(|marked| marked.is::<DiskFull>())
}

/// The error of a write to a full disk, for disks that stand in for the real one.
pub fn disk_full() -> io::Error {
    mark_full(Errno::NOSPC.into())
}
