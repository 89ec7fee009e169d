//! Parses options.

use bytes::Bytes;
use mainstem_protocol::Str;

use super::*;

#[test]
fn escapes_stand_for_bytes() {
    for (text, expected) in [
        (":", &b":"[..]),
        ("\\t", b"\t"),
        ("a\\n\\r\\0z", b"a\n\r\0z"),
        ("\\x1F\\xff", b"\x1f\xff"),
        ("\\\\t", b"\\t"),
        ("→", "→".as_bytes()),
    ] {
        assert_eq!(separator(text), Ok(Separator(expected.to_vec())), "{text}");
    }
    for text in ["", "\\", "\\q", "\\x", "\\x1", "\\x+1", "\\x1→"] {
        assert!(separator(text).is_err(), "{text}");
    }
}

#[test]
fn start_positions_are_offsets_or_words() {
    for (text, expected) in [
        ("42", StartPosition::At(42)),
        ("0", StartPosition::At(0)),
        ("-5", StartPosition::Last(5)),
        ("-0", StartPosition::Last(0)),
        ("beginning", StartPosition::Beginning),
        ("end", StartPosition::End),
    ] {
        assert_eq!(place(text), Ok(expected), "{text}");
    }
    for text in ["", "-", "soon", "5.0", "-1h"] {
        assert!(place(text).is_err(), "{text}");
    }
}

#[test]
fn records_are_printed_in_the_given_layout() {
    let full = Record {
        topic: Str::from("t"),
        partition: 2,
        offset: 7,
        growths: 0,
        timestamp: 1_700_000_000_000,
        key: Some(Bytes::from_static(b"key")),
        value: Some(Bytes::from_static(b"50%\\n")),
        headers: vec![
            (Bytes::from_static(b"a"), Some(Bytes::from_static(b"1"))),
            (Bytes::from_static(b"b"), None),
        ],
    };
    let tombstone = Record {
        key: None,
        value: None,
        headers: Vec::new(),
        ..full.clone()
    };
    let printed = |text: &str, record: &Record| {
        let mut out = Vec::new();
        let layout = layout(text).unwrap();
        layout
            .write(&mut Escaping::new(&mut out, false), record, b"NULL")
            .unwrap();
        out
    };
    for (text, of_full, of_tombstone) in [
        (
            "%t %p %o\\t%s\\n",
            &b"t 2 7\t50%\\n\n"[..],
            &b"t 2 7\tNULL\n"[..],
        ),
        ("%T %h", b"1700000000000 a=1,b=NULL", b"1700000000000 "),
        ("%k:%K:%S", b"key:3:5", b"NULL:-1:-1"),
        ("%%%k%%", b"%key%", b"%NULL%"),
        ("%R", b"\0\0\0\x05", b"\xff\xff\xff\xff"),
    ] {
        assert_eq!(printed(text, &full), of_full, "{text}");
        assert_eq!(printed(text, &tombstone), of_tombstone, "{text}");
    }
    for text in ["", "json", "100%", "%x", "%%", "%s\\"] {
        assert!(layout(text).is_err(), "{text}");
    }
}

#[test]
fn headers_have_a_name() {
    let check = |text: &str, name: &str, value: Option<&str>| {
        let expected = (name.to_owned(), value.map(str::to_owned));
        assert_eq!(header(text), Ok(expected), "{text}");
    };
    check("a=1", "a", Some("1"));
    check("a=b=c", "a", Some("b=c"));
    check("a=", "a", Some(""));
    check("a", "a", None);
    assert!(header("=1").is_err());
}
