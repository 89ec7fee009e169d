//! Direct writes to the disk in memory. A power cut can take them too, because a real disk has a cache.

use std::io;
use std::ops::Range;

use super::MemFile;
use crate::disk::{DirectFile, DiskFile, PAGE_BYTES, disk_full};

#[derive(Debug)]
pub(super) struct Direct(pub(super) MemFile);

impl DirectFile for Direct {
    fn write_at(&self, offset: u64, pieces: &[&[u8]]) -> io::Result<()> {
        let start = usize::try_from(offset).map_err(io::Error::other)?;
        let mut numbers = pieces
            .iter()
            .flat_map(|it| [start, it.as_ptr().addr(), it.len()]);
        match numbers.all(|it| it.is_multiple_of(PAGE_BYTES)) {
            true => self.0.write_at(offset, &pieces.concat(), &[]),
            false => Err(io::ErrorKind::InvalidInput.into()),
        }
    }

    fn reserve(&self, _bytes: Range<u64>) -> io::Result<()> {
        match self.0.disk.lock().capacity {
            Some(_) => Err(disk_full()),
            None => Ok(()),
        }
    }

    fn cut(&self, length: u64) -> io::Result<()> {
        self.0.set_length(length)
    }
}
