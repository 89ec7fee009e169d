//! Memory for direct writes, which must start at a page and have whole pages.

use std::fmt;
use std::ops::{Deref, DerefMut};

/// The unit of direct writes. A power cut may keep any of a write's pages.
pub const PAGE_BYTES: usize = 4096;

/// Bytes that start at a page of memory. They never move, because the capacity is fixed.
pub(crate) struct Pages {
    memory: Vec<u8>,
    start: usize,
}

impl Pages {
    pub(crate) fn with_capacity(bytes: usize) -> Self {
        let mut memory = Vec::<u8>::with_capacity(bytes + PAGE_BYTES);
        let start = memory.as_ptr().addr().wrapping_neg() % PAGE_BYTES;
        memory.resize(start, 0);
        Self { memory, start }
    }

    pub(crate) fn zeroed(bytes: usize) -> Self {
        let mut pages = Self::with_capacity(bytes);
        pages.memory.resize(pages.start + bytes, 0);
        pages
    }

    pub(crate) fn push(&mut self, bytes: &[u8]) {
        assert!(self.memory.len() + bytes.len() <= self.memory.capacity());
        self.memory.extend_from_slice(bytes);
    }

    /// Fills the last page with zeros.
    pub(crate) fn pad(&mut self) {
        let length = self.len().next_multiple_of(PAGE_BYTES);
        self.memory.resize(self.start + length, 0);
    }

    pub(crate) fn clear(&mut self) {
        self.memory.truncate(self.start);
    }
}

impl Deref for Pages {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.memory.split_at(self.start).1
    }
}

impl DerefMut for Pages {
    fn deref_mut(&mut self) -> &mut [u8] {
        self.memory.split_at_mut(self.start).1
    }
}

impl fmt::Debug for Pages {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} bytes", self.len())
    }
}
