//! Tests every codec: round trips, corrupt data and decompression bombs.

use super::{Codec, CompressError, compress, decompress, with_produced};

fn packed(codec: Codec, input: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    compress(codec, None, input, &mut out).unwrap();
    out
}

fn text(length: usize) -> Vec<u8> {
    (0..length)
        .map(|at| b"flights leave, flights arrive. "[(at * at / 7) % 31])
        .collect()
}

#[test]
fn compressed_data_round_trips() {
    for codec in Codec::ALL {
        for length in [0, 1, 100, 32 * 1024, 200_000] {
            let input = text(length);
            let there = packed(codec, &input);
            assert_eq!(
                decompress(codec, &there, length).unwrap(),
                input,
                "{codec} {length}"
            );
        }
    }
}

#[test]
fn raw_snappy_is_supported() {
    let input = text(5_000);
    let raw = snap::raw::Encoder::new().compress_vec(&input).unwrap();
    assert_eq!(decompress(Codec::Snappy, &raw, 5_000).unwrap(), input);
}

#[test]
fn a_decompression_bomb_stops_at_the_limit() {
    let bomb = vec![0u8; 64 * 1024 * 1024];
    for codec in Codec::ALL {
        let there = packed(codec, &bomb);
        assert_eq!(
            decompress(codec, &there, 1_000_000),
            Err(CompressError::TooLarge {
                codec,
                limit_bytes: 1_000_000
            }),
        );
    }
}

#[test]
fn cut_or_changed_bytes_never_panic() {
    let input = text(3_000);
    for codec in Codec::ALL {
        let there = packed(codec, &input);
        for end in 0..there.len() {
            let _ = decompress(codec, &there[..end], 10_000);
        }
        for at in 0..there.len() {
            let mut changed = there.clone();
            changed[at] ^= 0x5a;
            let _ = decompress(codec, &changed, 10_000);
        }
    }
}

fn produced(codec: Codec, input: &[u8]) -> Result<Vec<u8>, CompressError> {
    with_produced(codec, input, 1 << 20, <[u8]>::to_vec)
}

#[test]
fn a_truncated_or_extended_frame_is_rejected_and_the_next_one_is_read() {
    let input = text(3_000);
    for codec in [Codec::Gzip, Codec::Lz4, Codec::Zstd] {
        let whole = packed(codec, &input);
        let extended = [&whole[..], b"x"].concat();
        let truncated = (0..whole.len()).map(|end| &whole[..end]);
        for bad in truncated.chain([&extended[..]]) {
            assert!(produced(codec, bad).is_err(), "{codec} {}", bad.len());
            assert_eq!(produced(codec, &whole).unwrap(), input);
        }
        assert!(with_produced(codec, &whole, 100, |_| ()).is_err());
        assert_eq!(produced(codec, &whole).unwrap(), input);
    }
}

#[test]
fn an_lz4_frame_may_have_checksums_and_a_size_but_no_linked_blocks() {
    use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
    let input = text(200_000);
    for options in 0..16 {
        let [blocks, content, size, is_linked] = [1, 2, 4, 8].map(|bit| options & bit != 0);
        let info = FrameInfo::new()
            .block_size(BlockSize::Max64KB)
            .block_checksums(blocks)
            .content_checksum(content)
            .content_size(size.then_some(200_000))
            .block_mode(if is_linked {
                BlockMode::Linked
            } else {
                BlockMode::Independent
            });
        let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
        std::io::Write::write_all(&mut encoder, &input).unwrap();
        let frame = encoder.finish().unwrap();
        assert_eq!(produced(Codec::Lz4, &frame).is_err(), is_linked);
        assert_eq!(decompress(Codec::Lz4, &frame, 200_000).unwrap(), input);
    }
}

#[test]
fn several_zstd_frames_are_one_payload() {
    let frames = [packed(Codec::Zstd, b"one"), packed(Codec::Zstd, b"two")];
    assert_eq!(produced(Codec::Zstd, &frames.concat()).unwrap(), b"onetwo");
}

#[test]
fn a_false_snappy_length_reserves_no_memory() {
    // A varint of 4 GiB - 1 before one byte.
    let lie = [0xff, 0xff, 0xff, 0xff, 0x0f, 0x00];
    assert!(matches!(
        decompress(Codec::Snappy, &lie, usize::MAX),
        Err(CompressError::Corrupt { .. })
    ));
}
