//! Checks the structure of an lz4 frame. The decoder takes a frame without its end for a whole one, but Java and librdkafka don't.
//!
//! | bytes | field |
//! |---|---|
//! | 4 | `04 22 4d 18` |
//! | 3 | flags, block size and a checksum. A content size of 8 bytes may precede the checksum |
//! | then | blocks: a little-endian length of 31 bits, the data, and perhaps a checksum of 4 bytes |
//! | 4 | the end mark, a length of 0. A checksum of 4 bytes may follow |

const INDEPENDENT_BLOCKS: u8 = 0x20;
const BLOCK_CHECKSUMS: u8 = 0x10;
const CONTENT_SIZE: u8 = 0x08;
const CONTENT_CHECKSUM: u8 = 0x04;
const TRUNCATED: &str = "the frame is truncated";

/// Checks that `input` is exactly one frame that all clients can read. The decoder checks its content.
pub(super) fn check_frame(input: &[u8]) -> Result<(), &'static str> {
    let [0x04, 0x22, 0x4d, 0x18, flags, rest @ ..] = input else {
        return Err("it doesn't start with a frame");
    };
    if flags & INDEPENDENT_BLOCKS == 0 {
        return Err("Java clients can't read linked blocks");
    }
    let optional = |flag: u8, bytes: usize| if flags & flag == 0 { 0 } else { bytes };
    let mut rest = rest.get(2 + optional(CONTENT_SIZE, 8)..).ok_or(TRUNCATED)?;
    loop {
        let (length, after) = rest.split_first_chunk().ok_or(TRUNCATED)?;
        let length = u32::from_le_bytes(*length);
        if length == 0 {
            return match after.get(optional(CONTENT_CHECKSUM, 4)..) {
                Some([]) => Ok(()),
                Some(_) => Err("bytes follow the frame"),
                None => Err(TRUNCATED),
            };
        }
        let length = usize::try_from(length & 0x7fff_ffff).map_err(|_| TRUNCATED)?;
        rest = (after.get(length + optional(BLOCK_CHECKSUMS, 4)..)).ok_or(TRUNCATED)?;
    }
}
