//! Reads text in every form, or names the form.

use std::io::{self, Read};

use encoding_rs::{SHIFT_JIS, UTF_16BE, UTF_16LE};

use super::EncodingError::{self, Invalid, NotUtf8, NulCharacter};
use super::{Binary, Transcoder, decode, lines};

#[test]
fn text_is_read_exactly_or_refused_with_its_line() {
    let invalid = |line, encoding| Err(Invalid { line, encoding });
    let cases: [(&[u8], _); 19] = [
        (b"", Ok("")),
        (b"a\xc3\xa4", Ok("aä")),
        (b"\xef\xbb\xbfa", Ok("a")),
        (b"\xef\xbb\xbf\xef\xbb\xbfa", Ok("a")),
        (b"\xef\xbb\xbf\xef\xbf\xbd", Ok("\u{fffd}")),
        (b"\xff\xfe", Ok("")),
        (b"\xff\xfea\0\x3d\xd8\x00\xde", Ok("a😀")),
        (b"\xfe\xff\0a\0\xe4", Ok("aä")),
        (b"\xff\xfea\0b", invalid(1, UTF_16LE)),
        (b"\xff\xfea\0\n\0\x3d\xd8", invalid(2, UTF_16LE)),
        (b"\xfe\xff\xde\x00\0a", invalid(1, UTF_16BE)),
        (b"\xff\xfe\xfd\xff", Ok("\u{fffd}")),
        (b"\xe4\0b\0", Err(NulCharacter { line: 1 })),
        (b"\0a\0b", Err(NulCharacter { line: 1 })),
        (b"\xff\xfe\0\0a\0\0\0", Err(NulCharacter { line: 1 })),
        (b"\n\0\0\0", Err(NulCharacter { line: 2 })),
        (b"a\n\xe4", Err(NotUtf8 { line: 2 })),
        (b"\xef\xbb\xbfa\r\n\xe4", Err(NotUtf8 { line: 2 })),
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
fn a_read_may_end_anywhere() {
    // The last character is cut.
    let bytes = b"a\r\n\x93\xfa\r\n\xb1\x96";
    for at in 0..bytes.len() {
        let (first, second) = bytes.split_at(at);
        let mut reader = Transcoder::new(first.chain(second), SHIFT_JIS);
        let mut text = Vec::new();
        let error = reader.read_to_end(&mut text).unwrap_err();
        assert_eq!(text, "a\r\n日\r\nｱ".as_bytes(), "{at}");
        let again = io::read_to_string(reader).unwrap_err();
        for error in [error, again] {
            let (line, encoding) = (3, SHIFT_JIS);
            assert_eq!(EncodingError::of(&error), Some(Invalid { line, encoding }));
        }
    }
}
