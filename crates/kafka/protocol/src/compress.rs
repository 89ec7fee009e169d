//! The five codecs of record batches. Only the bytes after the batch header are compressed, as one block.
//!
//! Invariants:
//! - Decompression never produces more bytes than the caller's limit.
//! - Memory is reserved only as output arrives, so a decompression bomb costs at most the limit.
//!
//! | code | codec | framing |
//! |---|---|---|
//! | 0 | none | |
//! | 1 | gzip | RFC 1952 |
//! | 2 | snappy | xerial blocks are written; xerial and raw are read |
//! | 3 | lz4 | the standard frame; independent 64 KiB blocks are written |
//! | 4 | zstd | the standard frame |

mod lz4;
mod snappy;
mod zstandard;

use std::cell::Cell;
use std::io::{BufRead, Read, Write};

use crate::limits::KEPT_BUFFER_BYTES_MAX;

/// How the records of a batch are compressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Codec {
    #[default]
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl Codec {
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// The codec for the low three bits of a batch's attributes.
    pub fn from_bits(bits: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|codec| codec.bits() == bits)
    }

    /// The low three bits of a batch's attributes.
    pub fn bits(self) -> u8 {
        self as u8
    }

    /// Name in configurations.
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }

    /// The codec with this name. "uncompressed" is an alias of "none".
    pub fn from_name(name: &str) -> Option<Self> {
        if name == "uncompressed" {
            return Some(Self::None);
        }
        Self::ALL.into_iter().find(|codec| codec.name() == name)
    }
}

impl std::fmt::Display for Codec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.name())
    }
}

/// Why bytes could not be compressed or decompressed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CompressError {
    /// The bytes aren't valid for the codec.
    #[error("invalid {codec} data: {what}")]
    Corrupt {
        codec: Codec,
        /// The decoder's error message.
        what: String,
    },
    #[error("{codec} data exceeds {limit_bytes} bytes when decompressed")]
    TooLarge { codec: Codec, limit_bytes: usize },
}

/// The default level of a codec; `None` if it has no levels.
pub fn default_level(codec: Codec) -> Option<i32> {
    match codec {
        Codec::Gzip => Some(6),
        Codec::Zstd => Some(3),
        Codec::None | Codec::Snappy | Codec::Lz4 => None,
    }
}

/// Compresses `input` and appends it to `out`.
pub fn compress(
    codec: Codec,
    level: Option<i32>,
    input: &[u8],
    out: &mut Vec<u8>,
) -> Result<(), CompressError> {
    let level = level.or_else(|| default_level(codec)).unwrap_or(0);
    let result = match codec {
        Codec::None => {
            out.extend_from_slice(input);
            Ok(())
        }
        Codec::Gzip => {
            let level = flate2::Compression::new(u32::try_from(level).unwrap_or(6).min(9));
            let mut encoder = flate2::write::GzEncoder::new(out, level);
            encoder
                .write_all(input)
                .and_then(|()| encoder.finish().map(|_| ()))
        }
        Codec::Snappy => snappy::compress(input, out),
        Codec::Lz4 => {
            let info = lz4_flex::frame::FrameInfo::new()
                .block_size(lz4_flex::frame::BlockSize::Max64KB)
                .block_mode(lz4_flex::frame::BlockMode::Independent);
            let mut encoder = lz4_flex::frame::FrameEncoder::with_frame_info(info, out);
            encoder
                .write_all(input)
                .and_then(|()| encoder.finish().map(|_| ()).map_err(std::io::Error::from))
        }
        Codec::Zstd => zstd::stream::write::Encoder::new(out, level).and_then(|mut encoder| {
            encoder
                .write_all(input)
                .and_then(|()| encoder.finish().map(|_| ()))
        }),
    };
    result.map_err(|error| CompressError::Corrupt {
        codec,
        what: error.to_string(),
    })
}

/// Decompresses `input`. Fails if the output exceeds `limit_bytes`.
pub fn decompress(
    codec: Codec,
    input: &[u8],
    limit_bytes: usize,
) -> Result<Vec<u8>, CompressError> {
    let mut out = Vec::new();
    decompress_into(codec, input, limit_bytes, &mut out)?;
    Ok(out)
}

/// Lends the output of a producer's `input` to `look`. Unlike [`decompress`], it rejects frames that only some consumers can read.
///
/// Each thread keeps its buffer, so that most batches allocate no memory for their output.
pub(crate) fn with_produced<T>(
    codec: Codec,
    input: &[u8],
    limit_bytes: usize,
    look: impl FnOnce(&[u8]) -> T,
) -> Result<T, CompressError> {
    thread_local!(static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) });
    match codec {
        Codec::None => return Ok(look(input)),
        Codec::Lz4 => lz4::check_frame(input).map_err(|what| corrupt(codec, &what))?,
        Codec::Gzip | Codec::Snappy | Codec::Zstd => {}
    }
    let mut out = BUFFER.take();
    let seen = decompress_into(codec, input, limit_bytes, &mut out).map(|()| look(&out));
    if out.capacity() <= KEPT_BUFFER_BYTES_MAX {
        out.clear();
        BUFFER.set(out);
    }
    seen
}

/// `out` must be empty.
fn decompress_into(
    codec: Codec,
    input: &[u8],
    limit_bytes: usize,
    out: &mut Vec<u8>,
) -> Result<(), CompressError> {
    match codec {
        Codec::None => copy_blocks(input, limit_bytes, out),
        Codec::Gzip => {
            let most = u64::try_from(limit_bytes).unwrap_or(u64::MAX);
            let mut decoder =
                flate2::bufread::MultiGzDecoder::new(input).take(most.saturating_add(1));
            decoder.read_to_end(out).map(|length| length <= limit_bytes)
        }
        Codec::Snappy => return snappy::decompress(input, limit_bytes, out),
        Codec::Lz4 => copy_blocks(lz4_flex::frame::FrameDecoder::new(input), limit_bytes, out),
        Codec::Zstd => zstandard::decompress(input, limit_bytes, out),
    }
    .map_err(|error| corrupt(codec, &error))?
    .then_some(())
    .ok_or(CompressError::TooLarge { codec, limit_bytes })
}

/// Returns false if the output exceeds `limit_bytes`.
fn copy_blocks(
    mut reader: impl BufRead,
    limit_bytes: usize,
    out: &mut Vec<u8>,
) -> std::io::Result<bool> {
    loop {
        let block = reader.fill_buf()?;
        let length = block.len();
        if length == 0 || length > limit_bytes - out.len() {
            return Ok(length == 0);
        }
        out.extend_from_slice(block);
        reader.consume(length);
    }
}

fn corrupt(codec: Codec, what: &dyn std::fmt::Display) -> CompressError {
    let what = what.to_string();
    CompressError::Corrupt { codec, what }
}

#[cfg(test)]
mod tests;
