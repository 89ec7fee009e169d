//! `O_DIRECT` for a file that is also read and written through the page cache.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::sync::Arc;

use rustix::fs::{FallocateFlags, FsWord, Mode, OFlags, fallocate, fstatfs, fstatvfs, open};

use super::RealFile;
use crate::disk::{DirectFile, PAGE_BYTES, disk_full};
use crate::limits::TAIL_FREE_BYTES_MIN;

/// Ext4 and XFS. They keep the two ways coherent, and reserved space is certain there, because they overwrite in place.
const FILE_SYSTEMS: [FsWord; 2] = [0xEF53, 0x5846_5342];

pub(super) fn is_on_known_system(file: &File) -> bool {
    fstatfs(file).is_ok_and(|it| {
        FILE_SYSTEMS.contains(&it.f_type)
            && usize::try_from(it.f_bsize).is_ok_and(|block| block <= PAGE_BYTES)
    })
}

#[derive(Debug)]
pub(super) struct Direct(RealFile);

impl Direct {
    pub(super) fn beside(file: &File) -> Option<Self> {
        if !is_on_known_system(file) {
            return None;
        }
        // The file's name may belong to another file by now.
        let path = format!("/proc/self/fd/{}", file.as_raw_fd());
        let flags = OFlags::WRONLY | OFlags::DIRECT | OFlags::CLOEXEC;
        let direct = open(path, flags, Mode::empty()).ok()?;
        Some(Self(RealFile(Arc::new(direct.into()))))
    }
}

impl DirectFile for Direct {
    fn write_at(&self, offset: u64, head: &[u8], tail: &[u8]) -> io::Result<()> {
        self.0.write(offset, head, tail)
    }

    fn reserve(&self, Range { start, end }: Range<u64>) -> io::Result<()> {
        let Self(RealFile(file)) = self;
        let system = fstatvfs(file)?;
        if system.f_bavail.saturating_mul(system.f_frsize) < TAIL_FREE_BYTES_MIN {
            return Err(disk_full());
        }
        Ok(fallocate(
            file,
            FallocateFlags::KEEP_SIZE,
            start,
            end - start,
        )?)
    }

    fn release(&self) {
        let Self(RealFile(file)) = self;
        // After a failure, the space comes back when the file is removed.
        let _ = file.metadata().and_then(|it| file.set_len(it.len()));
    }
}
