//! Record batches as a field of a message: bytes in memory, or a reference to where they are stored.
//!
//! Decoded batches are always in memory. A broker can respond with batches from a file without reading them: it encodes a
//! reference, and the transport sends the bytes directly from the file. The codec only needs their length.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

/// Zero or more record batches in a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordBatches {
    /// In memory.
    Memory(Bytes),
    /// Stored elsewhere, such as in a file.
    Stored(Stored),
}

/// Bytes that are stored elsewhere. The transport knows how to send them.
#[derive(Clone)]
pub struct Stored {
    length: usize,
    place: Arc<dyn Any + Send + Sync>,
}

impl RecordBatches {
    /// Total size in bytes.
    pub fn len(&self) -> usize {
        match self {
            Self::Memory(bytes) => bytes.len(),
            Self::Stored(stored) => stored.length,
        }
    }

    /// True if there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes, if they are in memory.
    pub fn in_memory(&self) -> Option<&[u8]> {
        match self {
            Self::Memory(bytes) => Some(bytes),
            Self::Stored(_) => None,
        }
    }

    /// The bytes, or `None` if they are stored elsewhere. Decoded batches are always in memory.
    pub fn into_memory(self) -> Option<Bytes> {
        match self {
            Self::Memory(bytes) => Some(bytes),
            Self::Stored(_) => None,
        }
    }
}

impl Default for RecordBatches {
    fn default() -> Self {
        Self::Memory(Bytes::new())
    }
}

impl From<Bytes> for RecordBatches {
    fn from(bytes: Bytes) -> Self {
        Self::Memory(bytes)
    }
}

impl Stored {
    /// `length` bytes at a place that the transport understands.
    pub fn new(length: usize, place: Arc<dyn Any + Send + Sync>) -> Self {
        Self { length, place }
    }

    /// Size in bytes.
    pub fn len(&self) -> usize {
        self.length
    }

    /// True if there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// The place, if it has the type `T`.
    pub fn place<T: 'static>(&self) -> Option<&T> {
        self.place.downcast_ref()
    }
}

impl fmt::Debug for Stored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Stored({} bytes)", self.length)
    }
}

impl PartialEq for Stored {
    fn eq(&self, other: &Self) -> bool {
        self.length == other.length && Arc::ptr_eq(&self.place, &other.place)
    }
}

impl Eq for Stored {}
