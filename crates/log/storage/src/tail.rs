//! Tails: a busy log keeps its latest bytes in memory, and each flush writes them past the page cache. See `docs/adr/0034-tails.md`.
//!
//! `kill -9` takes a tail's unwritten bytes, as a power cut takes those of the page cache. So only a batch that is acknowledged after its sync may
//! stay there.

mod buffer;
mod file;
mod heat;
mod places;
mod trust;

pub(crate) use file::SegmentFile;
pub(crate) use heat::Heat;
pub use places::{TailOptions, Tails};
