//! Tells a lack of file descriptors from every other failure.
//!
//! Invariant: only opening a file or directory reports this error. Nothing was read, written or synced yet, so the caller can retry. A
//! failed write or sync never reports it, whatever error number the system returned.

use std::fmt;
use std::io;

use rustix::io::Errno;

#[derive(Debug)]
struct NoDescriptor(io::Error);

impl fmt::Display for NoDescriptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for NoDescriptor {}

/// Marks the error of an open if the process or the system has too many open files.
pub(super) fn mark(error: io::Error) -> io::Error {
    match Errno::from_io_error(&error) {
        Some(Errno::MFILE | Errno::NFILE) => io::Error::new(error.kind(), NoDescriptor(error)),
        _ => error,
    }
}

/// True if an open failed because no file descriptor was left.
pub fn is_no_descriptor(error: &io::Error) -> bool {
    let marked = error.get_ref();
    marked.is_some_and(|marked| marked.is::<NoDescriptor>())
}

/// The error of an open without a free descriptor, for disks that stand in for the real one.
pub fn no_descriptor() -> io::Error {
    mark(Errno::MFILE.into())
}
