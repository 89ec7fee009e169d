//! Snappy in both framings.
//!
//! | bytes | xerial framing |
//! |---|---|
//! | 8 | `82 S N A P P Y 00` |
//! | 4 | version, big endian: 1 |
//! | 4 | lowest version that can read it: 1 |
//! | then | blocks: int32 length, a raw snappy block |
//!
//! Java clients write and read xerial framing. librdkafka and others also write a single raw block.

use super::{Codec, CompressError};

const MAGIC: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];
const HEADER_BYTES: usize = 16;
/// Java's stream compresses this many bytes at a time.
const BLOCK_BYTES: usize = 32 * 1024;

fn corrupt(what: impl ToString) -> CompressError {
    CompressError::Corrupt {
        codec: Codec::Snappy,
        what: what.to_string(),
    }
}

pub(super) fn compress(input: &[u8], out: &mut Vec<u8>) -> std::io::Result<()> {
    out.extend_from_slice(&MAGIC);
    out.extend_from_slice(&1i32.to_be_bytes());
    out.extend_from_slice(&1i32.to_be_bytes());
    let mut encoder = snap::raw::Encoder::new();
    for block in input.chunks(BLOCK_BYTES) {
        let packed = encoder.compress_vec(block)?;
        let length = i32::try_from(packed.len()).map_err(std::io::Error::other)?;
        out.extend_from_slice(&length.to_be_bytes());
        out.extend_from_slice(&packed);
    }
    Ok(())
}

pub(super) fn decompress(
    input: &[u8],
    limit_bytes: usize,
    out: &mut Vec<u8>,
) -> Result<(), CompressError> {
    if !input.starts_with(&MAGIC) {
        return unpack_block(input, out, limit_bytes);
    }
    let mut rest = input
        .get(HEADER_BYTES..)
        .ok_or_else(|| corrupt("truncated header"))?;
    while !rest.is_empty() {
        let (length, behind) = rest
            .split_first_chunk::<4>()
            .ok_or_else(|| corrupt("truncated block length"))?;
        let length = usize::try_from(i32::from_be_bytes(*length)).map_err(corrupt)?;
        let block = behind
            .get(..length)
            .ok_or_else(|| corrupt("truncated block"))?;
        unpack_block(block, out, limit_bytes)?;
        rest = behind.get(length..).unwrap_or_default();
    }
    Ok(())
}

fn unpack_block(block: &[u8], out: &mut Vec<u8>, limit_bytes: usize) -> Result<(), CompressError> {
    let claimed = snap::raw::decompress_len(block).map_err(corrupt)?;
    // A snappy copy of 64 bytes takes at least two bytes, so a block can't unpack to more than 64 times its size. Reject a larger
    // claim before reserving memory for it.
    if claimed > block.len().saturating_mul(64).saturating_add(64) {
        return Err(corrupt("impossible block size"));
    }
    let start = out.len();
    if claimed > limit_bytes.saturating_sub(start) {
        return Err(CompressError::TooLarge {
            codec: Codec::Snappy,
            limit_bytes,
        });
    }
    out.resize(start + claimed, 0);
    let target = out.get_mut(start..).unwrap_or_default();
    let written = snap::raw::Decoder::new()
        .decompress(block, target)
        .map_err(corrupt)?;
    out.truncate(start + written);
    Ok(())
}
