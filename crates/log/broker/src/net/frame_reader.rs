//! Splits the bytes of a connection into frames, and decides whether there is memory for them.
//!
//! It reads neither the socket nor the clock. [`FrameReader::next`] returns a frame, or what is needed for the next one. The connection provides that
//! and calls it again.
//!
//! Invariants:
//! - The buffer of a large frame grows only while the node has memory for it (see [`crate::guard::memory`]). It grows with the bytes that arrive, not with
//!   the length that the client claims.
//! - Buffer memory beyond [`READ_IDLE_BYTES`] is charged to the node's accounts.

use std::sync::Arc;
use std::time::Instant;

use bytes::buf::Limit;
use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::eviction::Evicted;
use crate::guard::memory::{Charge, FrameClass, Memory, OverLimitPermit};
use crate::limits::{
    FRAME_RATE_MIN, FRAME_SMALL_BYTES, FRAME_SMALL_RATE_MIN, READ_IDLE_BYTES, READ_STEP_BYTES,
};

/// The int32 before each frame.
const LENGTH_BYTES: usize = 4;

#[derive(Debug)]
pub(super) enum Next {
    /// A whole frame without its length, and the charge for its memory.
    Frame(Bytes, Charge),
    Needs(Need),
}

/// What the connection must wait for before it can handle another frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// Bytes from the client.
    Bytes,
    /// Memory of the node.
    Room(Room),
}

/// Each kind of room has its own limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Room {
    /// For a large frame to grow or to be handled.
    LargeFrame,
    /// For a small frame to grow.
    SmallFrameGrowth,
    /// For a small frame to be handled.
    SmallFrame,
}

/// The length isn't positive or exceeds `socket.request.max.bytes`, or the smaller limit before a login.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("a frame of {length} bytes")]
pub(super) struct InvalidLength {
    length: i32,
}

pub(super) struct FrameReader {
    frame_bytes_max: usize,
    /// The account for large frames and for all frames that are handled.
    memory: Arc<Memory>,
    /// The account for small frames that are still arriving.
    arriving_memory: Arc<Memory>,
    buffer: BytesMut,
    arriving: Option<ArrivingFrame>,
}

/// A partly received frame at the front of the buffer that is larger than an idle buffer.
struct ArrivingFrame {
    class: FrameClass,
    charge: Charge,
    permit: Option<OverLimitPermit>,
    /// The pace of the peer is measured from this time, when the buffer held `from` bytes.
    since: Instant,
    from: usize,
}

impl FrameReader {
    pub(super) fn new(
        frame_bytes_max: usize,
        memory: Arc<Memory>,
        arriving_memory: Arc<Memory>,
    ) -> Self {
        Self {
            frame_bytes_max,
            memory,
            arriving_memory,
            buffer: BytesMut::new(),
            arriving: None,
        }
    }

    /// Changes the largest frame that is accepted, from the next frame on.
    pub(super) fn limit_to(&mut self, frame_bytes_max: usize) {
        self.frame_bytes_max = frame_bytes_max;
    }

    /// Takes the next frame out of the buffer, if it has arrived and there is memory to handle it.
    pub(super) fn next(&mut self, now: Instant) -> Result<Next, InvalidLength> {
        let Some(size) = self.frame_bytes()? else {
            return Ok(Next::Needs(Need::Bytes));
        };
        if self.buffer.len() < LENGTH_BYTES + size {
            if let Some(length) = postgres_greeting(&self.buffer) {
                return Err(InvalidLength { length });
            }
            return Ok(Next::Needs(self.need_of_partial_frame(size, now)));
        }
        if let Some(room) = self.missing_room() {
            return Ok(Next::Needs(Need::Room(room)));
        }
        let charge = match self.arriving.take() {
            Some(large) if large.class == FrameClass::Large => {
                large.charge.with_permit(large.permit)
            }
            _ => self.memory.charge(size),
        };
        self.buffer.advance(LENGTH_BYTES);
        let frame = self.buffer.split_to(size).freeze();
        Ok(Next::Frame(frame, charge))
    }

    /// The length of the frame at the front of the buffer.
    fn frame_bytes(&self) -> Result<Option<usize>, InvalidLength> {
        let Some(length) = self.buffer.first_chunk::<LENGTH_BYTES>() else {
            return Ok(None);
        };
        let length = i32::from_be_bytes(*length);
        let size = usize::try_from(length).ok();
        let size = size.filter(|size| *size > 0 && *size <= self.frame_bytes_max);
        size.map(Some).ok_or(InvalidLength { length })
    }

    /// What a partly received frame needs.
    fn need_of_partial_frame(&mut self, size: usize, now: Instant) -> Need {
        if LENGTH_BYTES + size <= READ_IDLE_BYTES {
            return Need::Bytes;
        }
        let (class, account, room) = if size <= FRAME_SMALL_BYTES {
            let account = &self.arriving_memory;
            (FrameClass::Small, account, Room::SmallFrameGrowth)
        } else {
            (FrameClass::Large, &self.memory, Room::LargeFrame)
        };
        let arriving = self.arriving.get_or_insert_with(|| ArrivingFrame {
            class,
            charge: account.charge(0),
            permit: None,
            since: now,
            from: 0,
        });
        let is_full = self.buffer.len() == self.buffer.capacity();
        if is_full && arriving.permit.is_none() && account.is_short() {
            return Need::Room(room);
        }
        Need::Bytes
    }

    /// The room that a whole frame needs to be handled, if there is none.
    fn missing_room(&self) -> Option<Room> {
        match &self.arriving {
            Some(large) if large.class == FrameClass::Large => {
                (large.permit.is_none() && self.memory.is_short()).then_some(Room::LargeFrame)
            }
            _ => (!self.memory.has_room(FrameClass::Small)).then_some(Room::SmallFrame),
        }
    }

    /// Continues after a wait for room. A large frame may have got a permit instead. Restarts the measurement of the peer's pace.
    pub(super) fn resume(&mut self, permit: Option<OverLimitPermit>, now: Instant) {
        if let Some(arriving) = &mut self.arriving {
            arriving.permit = permit;
            (arriving.since, arriving.from) = (now, self.buffer.len());
        }
    }

    /// Whether a frame that is larger than an idle buffer is partly received.
    pub(super) fn is_arriving(&self) -> bool {
        self.arriving.is_some()
    }

    /// Evicts the peer if its frame arrives too slowly while others wait for memory.
    pub(super) fn check_pace(&self, now: Instant) -> Result<(), Evicted> {
        let Some(arriving) = &self.arriving else {
            return Ok(());
        };
        let (account, rate) = match arriving.class {
            FrameClass::Small => (&self.arriving_memory, FRAME_SMALL_RATE_MIN),
            FrameClass::Large => (&self.memory, FRAME_RATE_MIN),
        };
        if !account.is_short() {
            return Ok(());
        }
        let received = self.buffer.len().saturating_sub(arriving.from);
        Evicted::check(rate, received, now.duration_since(arriving.since))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Frees the buffer if it's empty. An idle connection needs none.
    pub(super) fn free_empty_buffer(&mut self) {
        if self.buffer.is_empty() {
            self.buffer = BytesMut::new();
        }
    }

    /// Space for the bytes that [`Need::Bytes`] asked for.
    pub(super) fn space(&mut self) -> Limit<&mut BytesMut> {
        let claimed = match self.frame_bytes() {
            Ok(Some(size)) => LENGTH_BYTES + size,
            _ => READ_IDLE_BYTES,
        };
        let missing = claimed.saturating_sub(self.buffer.len());
        self.grow(claimed, missing);
        // While a frame is partly received, don't read past its end: the next frame would keep its memory in use.
        let limit = match self.arriving {
            Some(_) => missing,
            None => usize::MAX,
        };
        (&mut self.buffer).limit(limit)
    }

    /// Grows the buffer in steps, up to `claimed` bytes for the frame at its front. `missing` of them haven't arrived.
    fn grow(&mut self, claimed: usize, missing: usize) {
        let held = self.buffer.len();
        let free = self.buffer.capacity() - held;
        match &mut self.arriving {
            None if free > 0 && free >= missing.min(READ_IDLE_BYTES / 2) => {}
            None => grow_to(&mut self.buffer, READ_IDLE_BYTES),
            Some(_) if free > 0 => {}
            Some(small) if small.class == FrameClass::Small => {
                // The first bytes may have come at the end of a used buffer. They don't earn a large one yet.
                let is_start = held < READ_IDLE_BYTES / 2;
                let size = if is_start { READ_IDLE_BYTES } else { claimed };
                grow_to(&mut self.buffer, size);
                let beyond = self.buffer.capacity().saturating_sub(READ_IDLE_BYTES);
                small.charge.raise_to(beyond);
            }
            Some(large) => {
                self.buffer.reserve(missing.min(held.max(READ_STEP_BYTES)));
                large.charge.raise_to(self.buffer.capacity());
            }
        }
    }
}

/// Grows the buffer to exactly `size` bytes. `BytesMut` would double it.
fn grow_to(buffer: &mut BytesMut, size: usize) {
    if buffer.try_reclaim(size.saturating_sub(buffer.len())) {
        return;
    }
    let mut grown = BytesMut::with_capacity(size);
    grown.extend_from_slice(buffer);
    *buffer = grown;
}

/// The length of PostgreSQL's first message, if `bytes` is exactly that. Its length counts itself, so both sides would wait forever.
fn postgres_greeting(bytes: &[u8]) -> Option<i32> {
    let (length, rest) = bytes.split_first_chunk()?;
    let length = i32::from_be_bytes(*length);
    let asks_for_encryption = matches!(rest, [0x04, 0xd2, 0x16, _]);
    let logs_in = matches!(rest, [0, 3, 0, _, b'u', b's', b'e', b'r', 0, .., 0, 0]);
    let is_whole = usize::try_from(length) == Ok(bytes.len());
    (is_whole && (asks_for_encryption || logs_in)).then_some(length)
}

#[cfg(test)]
mod tests;
