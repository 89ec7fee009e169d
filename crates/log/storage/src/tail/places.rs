//! What the tails of a node share: their number, their memory and their clock.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::BytesMut;
use mainstem_stdx::lock;

use crate::batch::scan::to_u64;
use crate::journal::LogId;
use crate::limits::{
    TAIL_BLOCK_BYTES, TAIL_BLOCKS_MIN, TAIL_BUSY_BYTES, TAIL_RESERVED_BYTES, TAILS_MAX,
};

#[derive(Clone, Copy, Debug)]
pub struct TailOptions {
    /// The memory of all tails.
    pub bytes: u64,
    /// The unit of that memory. A multiple of [`crate::disk::PAGE_BYTES`].
    pub block_bytes: u64,
    /// A log is busy if it gets so many bytes in one tick.
    pub busy_bytes: u64,
    /// The disk space that a tail keeps ahead of its end.
    pub reserved_bytes: u64,
}

impl TailOptions {
    pub fn with_bytes(bytes: u64) -> Self {
        Self {
            bytes,
            block_bytes: TAIL_BLOCK_BYTES,
            busy_bytes: TAIL_BUSY_BYTES,
            reserved_bytes: TAIL_RESERVED_BYTES,
        }
    }
}

#[derive(Debug)]
pub struct Tails {
    pub(super) options: TailOptions,
    /// The log of each tail. Right after a roll, a log may have two.
    logs: Mutex<Vec<LogId>>,
    /// The allocator would return them to the system, and fresh pages cost more than filling them does.
    spare_blocks: Mutex<Vec<BytesMut>>,
    used_bytes: AtomicU64,
    ticks: AtomicU64,
}

impl Tails {
    pub fn new(options: TailOptions) -> Self {
        Self {
            options,
            logs: Mutex::default(),
            spare_blocks: Mutex::default(),
            used_bytes: AtomicU64::new(0),
            ticks: AtomicU64::new(0),
        }
    }

    /// Call it every second, and flush the logs that it returns. That ends the tails of those that are no longer busy.
    pub fn tick(&self) -> Vec<LogId> {
        self.ticks.fetch_add(1, Ordering::Relaxed);
        lock(&self.logs).clone()
    }

    /// The memory that all tails hold.
    pub fn size_bytes(&self) -> u64 {
        self.used_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn now(&self) -> u64 {
        self.ticks.load(Ordering::Relaxed)
    }
}

/// A log that may ask for a place.
#[derive(Clone, Debug)]
pub(crate) struct Applicant {
    pub(super) tails: Arc<Tails>,
    pub(super) log: LogId,
}

impl Applicant {
    /// `None` if all places are taken.
    pub(super) fn take_place(self) -> Option<Place> {
        let (options, mut logs) = (self.tails.options, lock(&self.tails.logs));
        let places = TAILS_MAX.min(options.bytes / options.block_bytes / TAIL_BLOCKS_MIN);
        if to_u64(logs.len()) >= places {
            return None;
        }
        logs.push(self.log);
        drop(logs);
        Some(Place {
            owner: self,
            bytes: 0,
        })
    }
}

/// The right to have one tail, and the memory that it holds.
#[derive(Debug)]
pub(super) struct Place {
    owner: Applicant,
    bytes: u64,
}

impl Place {
    pub(super) fn options(&self) -> TailOptions {
        self.owner.tails.options
    }

    /// Returns false if the node lacks the memory.
    pub(super) fn resize(&mut self, bytes: u64) -> bool {
        let (used, order) = (&self.owner.tails.used_bytes, Ordering::Relaxed);
        let changed =
            |used: u64| Some(used - self.bytes + bytes).filter(|it| *it <= self.options().bytes);
        let fits = bytes == self.bytes || used.try_update(order, order, changed).is_ok();
        if fits {
            self.bytes = bytes;
        }
        fits
    }

    pub(super) fn is_short(&self) -> bool {
        self.owner.tails.size_bytes() > self.options().bytes / 8 * 7
    }

    /// An empty block. The caller has accounted for it with [`Self::resize`].
    pub(super) fn new_block(&self, capacity: usize) -> BytesMut {
        let mut block = lock(&self.owner.tails.spare_blocks)
            .pop()
            .unwrap_or_default();
        block.clear();
        block.reserve(capacity);
        block
    }

    pub(super) fn recycle(&self, block: BytesMut) {
        lock(&self.owner.tails.spare_blocks).push(block);
    }

    /// The written bytes that a tail keeps for readers. The rest of the memory is for unwritten ones.
    pub(super) fn cache_bytes(&self) -> u64 {
        self.options().bytes / 3 / to_u64(lock(&self.owner.tails.logs).len())
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.resize(0);
        lock(&self.owner.tails.spare_blocks).clear();
        let mut logs = lock(&self.owner.tails.logs);
        if let Some(at) = logs.iter().position(|it| *it == self.owner.log) {
            logs.swap_remove(at);
        }
    }
}
