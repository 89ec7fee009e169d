//! Formats and truncation of payloads.

use super::payload::PayloadFormat::{Base64, Json, Text};
use super::*;

#[test]
fn payloads_are_exact_and_bounded() {
    let rows: [(&[u8], _, _); 6] = [
        (
            b"9223372036854775807",
            19,
            (Json, "9223372036854775807", false),
        ),
        (b"[1,2,3]", 4, (Json, "[1,2", true)),
        (b"", 4, (Text, "", false)),
        ("a€".as_bytes(), 3, (Text, "a", true)),
        (b"\0\0\x01", 4, (Base64, "AAAB", false)),
        (&[0xff; 9], 3, (Base64, "////", true)),
    ];
    for (bytes, bytes_max, expected) in rows {
        let view = Decoded::plain(bytes).view(bytes_max);
        assert_eq!((view.format, &*view.text, view.is_truncated), expected);
    }
}
