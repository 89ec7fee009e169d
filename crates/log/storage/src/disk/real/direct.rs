//! `O_DIRECT` for a file that is also read and written through the page cache.

use std::fs::File;
use std::io::{self, IoSlice};
use std::ops::Range;

use rustix::fs::fstatvfs;
use rustix::io::{pwritev, retry_on_intr};

use crate::disk::{DirectFile, disk_full};
use crate::limits::TAIL_FREE_BYTES_MIN;

#[derive(Debug)]
pub(super) struct Direct(pub(super) File);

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

    fn reserve(&self, bytes: Range<u64>) -> io::Result<()> {
        let Self(file) = self;
        let system = fstatvfs(file)?;
        if system.f_bavail.saturating_mul(system.f_frsize) < TAIL_FREE_BYTES_MIN {
            return Err(disk_full());
        }
        mainstem_os::system().reserve(file, bytes)
    }

    fn cut(&self, length: u64) -> io::Result<()> {
        self.0.set_len(length)
    }
}
