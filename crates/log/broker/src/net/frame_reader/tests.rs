//! Splits bytes into frames, with and without memory for them.

use std::time::Duration;

use super::*;
use crate::limits::{ARRIVING_BYTES_MAX, GRACE, MEMORY_BYTES, MEMORY_RESERVE_BYTES};

const FRAME_MAX: usize = 100 * 1024 * 1024;
/// The largest frame that fits into an idle buffer.
const IDLE: usize = READ_IDLE_BYTES - LENGTH_BYTES;
const SMALL: usize = FRAME_SMALL_BYTES;
const LARGE: usize = 3 * READ_STEP_BYTES;

fn reader() -> FrameReader {
    let memory = Arc::new(Memory::new(-1));
    FrameReader::new(FRAME_MAX, memory, Arc::new(Memory::arriving()))
}

/// The first `received` bytes of a frame, including its length.
fn part(size: usize, received: usize) -> Vec<u8> {
    let length = i32::try_from(size).unwrap();
    let mut bytes = length.to_be_bytes().to_vec();
    bytes.resize(received, 7);
    bytes
}

fn frame(size: usize) -> Vec<u8> {
    part(size, LENGTH_BYTES + size)
}

/// Passes bytes to the reader as a socket does: no more at a time than there is space for.
fn receive(reader: &mut FrameReader, mut bytes: &[u8]) {
    while !bytes.is_empty() {
        assert_eq!(need(reader), Some(Need::Bytes));
        let mut space = reader.space();
        let count = space.chunk_mut().len().min(bytes.len());
        space.put_slice(&bytes[..count]);
        bytes = &bytes[count..];
    }
}

/// What the reader needs, or `None` if it returns a frame.
fn need(reader: &mut FrameReader) -> Option<Need> {
    match reader.next(Instant::now()).unwrap() {
        Next::Frame(..) => None,
        Next::Needs(need) => Some(need),
    }
}

fn charge(memory: &Arc<Memory>, bytes: u64) -> Charge {
    memory.charge(usize::try_from(bytes).unwrap())
}

#[test]
fn bytes_are_split_into_frames() {
    let invalid = |length| Err(InvalidLength { length });
    let too_long = i32::try_from(FRAME_MAX).unwrap() + 1;
    // What `psql` sends with `sslmode=disable`.
    let login = b"\0\0\0\x10\0\x03\0\0user\0a\0\0";
    let cases = [
        (vec![], vec![], Ok(Need::Bytes)),
        (vec![0, 0, 0], vec![], Ok(Need::Bytes)),
        (login.to_vec(), vec![], invalid(16)),
        (login[..15].to_vec(), vec![], Ok(Need::Bytes)),
        (part(9, 12), vec![], Ok(Need::Bytes)),
        (frame(9), vec![9], Ok(Need::Bytes)),
        (
            [frame(9), frame(1), part(5, 6)].concat(),
            vec![9, 1],
            Ok(Need::Bytes),
        ),
        ([frame(9), frame(0)].concat(), vec![9], invalid(0)),
        (vec![0xff; 4], vec![], invalid(-1)),
        (too_long.to_be_bytes().to_vec(), vec![], invalid(too_long)),
    ];
    for (bytes, sizes, end) in cases {
        let mut reader = reader();
        receive(&mut reader, &bytes);
        let mut found = Vec::new();
        let found_end = loop {
            match reader.next(Instant::now()) {
                Ok(Next::Frame(frame, _)) => found.push(frame.len()),
                Ok(Next::Needs(need)) => break Ok(need),
                Err(error) => break Err(error),
            }
        };
        assert_eq!((found, found_end), (sizes, end), "{bytes:?}");
    }
}

#[test]
fn frames_wait_for_the_kind_of_memory_that_they_need() {
    let room = |room| Some(Need::Room(room));
    let (bytes, handled) = (Some(Need::Bytes), None);
    let (short, used_up) = (MEMORY_BYTES, MEMORY_BYTES + MEMORY_RESERVE_BYTES);
    let arriving = ARRIVING_BYTES_MAX;
    // The size of a frame, how much of it has arrived, what others use of both accounts, and what the frame needs.
    let cases = [
        (IDLE, 100, used_up, arriving, bytes),
        (IDLE, IDLE + 4, short, arriving, handled),
        (IDLE, IDLE + 4, used_up, 0, room(Room::SmallFrame)),
        // The buffer is full.
        (SMALL, READ_IDLE_BYTES, used_up, 0, bytes),
        (
            SMALL,
            READ_IDLE_BYTES,
            0,
            arriving,
            room(Room::SmallFrameGrowth),
        ),
        // The buffer has grown before.
        (SMALL, READ_IDLE_BYTES + 1, used_up, arriving, bytes),
        (SMALL, SMALL + 4, short, arriving, handled),
        (SMALL, SMALL + 4, used_up, 0, room(Room::SmallFrame)),
        (LARGE, READ_IDLE_BYTES, 0, arriving, bytes),
        (LARGE, READ_IDLE_BYTES, short, 0, room(Room::LargeFrame)),
        (LARGE, READ_IDLE_BYTES + 1, short, 0, bytes),
        (LARGE, LARGE + 4, 0, arriving, handled),
        (LARGE, LARGE + 4, short, 0, room(Room::LargeFrame)),
    ];
    for (size, received, memory, arriving, expected) in cases {
        let mut reader = reader();
        receive(&mut reader, &part(size, received));
        let _others = (
            charge(&reader.memory, memory),
            charge(&reader.arriving_memory, arriving),
        );
        let case = format!("{received} of {size} bytes, {memory} and {arriving} in use");
        assert_eq!(need(&mut reader), expected, "{case}");
    }
}

#[test]
fn the_buffer_grows_with_the_bytes_that_arrive() {
    for received in [1, READ_IDLE_BYTES, READ_IDLE_BYTES + 1, LARGE, 2 * LARGE] {
        let mut reader = reader();
        receive(&mut reader, &part(FRAME_MAX, received));
        let capacity = reader.buffer.capacity();
        assert!(capacity <= received + received.max(READ_STEP_BYTES));
        let charged = if received > READ_IDLE_BYTES {
            capacity
        } else {
            0
        };
        assert_eq!(reader.memory.used(), u64::try_from(charged).unwrap());
    }
}

#[test]
fn charges_are_released_with_the_frame() {
    for size in [IDLE, SMALL, LARGE] {
        let mut reader = reader();
        receive(&mut reader, &frame(size));
        let Ok(Next::Frame(_, charge)) = reader.next(Instant::now()) else {
            panic!("a frame of {size} bytes has arrived");
        };
        assert_eq!(reader.arriving_memory.used(), 0);
        assert!(reader.memory.used() >= u64::try_from(size).unwrap());
        drop(charge);
        assert_eq!(reader.memory.used(), 0);
    }
}

#[tokio::test]
async fn a_large_frame_with_a_permit_needs_no_room() {
    let mut reader = reader();
    let whole = frame(LARGE);
    let (first, rest) = whole.split_at(READ_IDLE_BYTES);
    receive(&mut reader, first);
    let _others = charge(&reader.memory, MEMORY_BYTES);
    assert_eq!(need(&mut reader), Some(Need::Room(Room::LargeFrame)));
    let permit = reader.memory.room_or_permit().await;
    reader.resume(permit, Instant::now());
    receive(&mut reader, rest);
    let next = reader.next(Instant::now());
    assert!(matches!(next, Ok(Next::Frame(_, charge)) if charge.has_permit()));
}

#[test]
fn slow_peers_are_evicted_while_their_account_is_short() {
    let (short, arriving) = (MEMORY_BYTES, ARRIVING_BYTES_MAX);
    let cases = [
        (IDLE, short, arriving, false),
        (SMALL, short, 0, false),
        (SMALL, 0, arriving, true),
        (LARGE, 0, arriving, false),
        (LARGE, short, 0, true),
    ];
    for (size, memory, arriving, is_evicted) in cases {
        let mut reader = reader();
        receive(&mut reader, &part(size, 100));
        assert_eq!(need(&mut reader), Some(Need::Bytes));
        let _others = (
            charge(&reader.memory, memory),
            charge(&reader.arriving_memory, arriving),
        );
        let late = Instant::now() + GRACE + Duration::from_secs(1);
        assert_eq!(reader.check_pace(late).is_err(), is_evicted, "{size}");
        reader.resume(None, late);
        assert_eq!(reader.check_pace(late + GRACE), Ok(()));
    }
}
