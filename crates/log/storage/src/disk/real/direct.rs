//! `O_DIRECT` for a file that is also read and written through the page cache.

use std::fs::File;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::fd::AsRawFd;

use rustix::fs::{FallocateFlags, FsWord, Mode, OFlags, fallocate, fstatfs, fstatvfs, open};
use rustix::io::{pwritev, retry_on_intr};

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
pub(super) struct Direct(File);

impl Direct {
    pub(super) fn beside(file: &File) -> Option<Self> {
        if !is_on_known_system(file) {
            return None;
        }
        // The file's name may belong to another file by now.
        let path = format!("/proc/self/fd/{}", file.as_raw_fd());
        let flags = OFlags::WRONLY | OFlags::DIRECT | OFlags::CLOEXEC;
        let direct = open(path, flags, Mode::empty()).ok()?;
        Some(Self(direct.into()))
    }
}

impl DirectFile for Direct {
    fn write_at(&self, mut offset: u64, pieces: &[&[u8]]) -> io::Result<()> {
        let mut slices = Vec::from_iter(pieces.iter().map(|it| IoSlice::new(it)));
        let mut rest = slices.as_mut_slice();
        while !rest.is_empty() {
            let written = retry_on_intr(|| pwritev(&self.0, rest, offset))?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            IoSlice::advance_slices(&mut rest, written);
            offset += u64::try_from(written).map_err(io::Error::other)?;
        }
        Ok(())
    }

    fn reserve(&self, Range { start, end }: Range<u64>) -> io::Result<()> {
        let Self(file) = self;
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

    fn cut(&self, length: u64) -> io::Result<()> {
        self.0.set_len(length)
    }
}
