//! Bytes that can move from memory to the disk. This bounds memory without ending a file early, which would change its name in a replay.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::os::unix::fs::FileExt;
use std::sync::Arc;

#[derive(Default)]
pub struct Spool {
    spilled: Vec<Extent>,
    /// The bytes after the spilled ones.
    pub tail: Vec<u8>,
}

struct Extent {
    disk: Arc<File>,
    position: u64,
    length: usize,
}

impl Spool {
    /// Appends the tail to a temporary file that other spools may share.
    pub fn spill(&mut self, disk: &Arc<File>) -> io::Result<()> {
        let tail = std::mem::take(&mut self.tail);
        if !tail.is_empty() {
            let position = disk.as_ref().stream_position()?;
            disk.as_ref().write_all(&tail)?;
            self.spilled.push(Extent {
                disk: disk.clone(),
                position,
                length: tail.len(),
            });
        }
        Ok(())
    }

    pub fn into_bytes(self) -> io::Result<Vec<u8>> {
        if self.spilled.is_empty() {
            return Ok(self.tail);
        }
        let spilled: usize = self.spilled.iter().map(|extent| extent.length).sum();
        let mut bytes = Vec::with_capacity(spilled + self.tail.len());
        for extent in self.spilled {
            let start = bytes.len();
            bytes.resize(start + extent.length, 0);
            extent
                .disk
                .read_exact_at(&mut bytes[start..], extent.position)?;
        }
        bytes.extend(self.tail);
        Ok(bytes)
    }
}

impl Write for Spool {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.tail.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
