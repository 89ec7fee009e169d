//! Reads text in every form, or names the form.

use std::io::{self, Read};

use super::EncodingError::{DamagedUtf16, NotUtf8, UnmarkedUtf16, Utf32};
use super::{Binary, Utf16, decode, lines};

#[test]
fn an_encoding_is_read_or_named() {
    let cases: [(&[u8], _); 14] = [
        (b"", Ok("")),
        (b"a\xc3\xa4", Ok("aä")),
        (b"\xef\xbb\xbfa", Ok("a")),
        (b"\xef\xbb\xbf\xef\xbb\xbfa", Ok("a")),
        (b"\xff\xfea\0\x3d\xd8\x00\xde", Ok("a😀")),
        (b"\xfe\xff\0a\0\xe4", Ok("aä")),
        (b"\xff\xfea\0b", Err(DamagedUtf16)),
        (b"\xff\xfea\0\x3d\xd8", Err(DamagedUtf16)),
        (b"a\0b\0", Err(UnmarkedUtf16)),
        (b"\0a\0b", Err(UnmarkedUtf16)),
        (b"\xff\xfe\0\0a\0\0\0", Err(Utf32)),
        (b"a\0\0\0", Err(Utf32)),
        (b"a\n\xe4", Err(NotUtf8 { line: 2 })),
        (b"a\rb\r\xe4", Err(NotUtf8 { line: 3 })),
    ];
    for (bytes, expected) in cases {
        assert_eq!(decode(bytes), expected.map(str::to_owned), "{bytes:?}");
    }
}

#[test]
fn every_line_end_counts_once() {
    let found: Vec<_> = lines("a\nb\r\nc\r\r\n\u{feff}d\r").collect();
    assert_eq!(found, ["a", "b", "c", "", "d"]);
}

#[test]
fn a_binary_format_is_named() {
    let tar = [&[b'a'; 257][..], b"ustar\0"].concat();
    for (bytes, name) in [
        (&b"\x1f\x8b\x08\0"[..], "gzip"),
        (b"\x28\xb5\x2f\xfd", "zstd"),
        (b"PK\x03\x04\x14\0a.csv", "ZIP"),
        (b"PK\x03\x04\x14\0[Content_Types].xml", "Excel"),
        (b"BZh91AY&SY", "bzip2"),
        (b"PAR1\x15\x04", "Parquet"),
        (b"Obj\x01\x04", "Avro"),
        (&tar, "tar"),
    ] {
        let error = crate::properties::decode(bytes).unwrap_err().to_string();
        assert!(error.contains(name), "{error}");
    }
    for text in [
        "PAR1\n",
        "ORC\nELF\n",
        "PK,name",
        "BZh9",
        "%PDF-1.7\n",
        "Obj",
    ] {
        assert_eq!(Binary::of(text.as_bytes()), None, "{text}");
    }
}

#[test]
fn a_read_may_end_inside_a_character_of_utf16() {
    let text = "a😀ä😀";
    let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
    for at in 0..bytes.len() {
        let (first, second) = bytes.split_at(at);
        let found = io::read_to_string(Utf16::new(first.chain(second), true));
        assert_eq!(found.unwrap(), text, "{at}");
    }
}
