//! Properties files as people save them.

use super::{decode, name_and_pattern, read};

#[test]
fn every_form_of_a_file_has_the_same_properties() {
    let utf16 = "\u{feff}a=1\r\nb=ä\r\n".encode_utf16();
    let utf16: Vec<u8> = utf16.flat_map(u16::to_le_bytes).collect();
    let forms: [&[u8]; 10] = [
        b"a=1\nb=\xc3\xa4",
        b"\xef\xbb\xbfa=1\r\nb=\xc3\xa4\r\n",
        b"# note\ra=1\rb=\xc3\xa4\r",
        b"a=1\n\xef\xbb\xbfb=\xc3\xa4",
        b"# gr\xf6\xdfer\na=1\nb=\xe4",
        b"\xef\xbb\xbfa=1\nb=\xe4",
        b"a: 1\nb \\u00e4",
        b"a=\\\r  1\r! no \\\r\nb=\\\r\n\t\xc3\xa4",
        b"\\\n# note\n\\\n\na=1\nb=\xc3\xa4\\",
        &utf16,
    ];
    for bytes in forms {
        let found: Vec<_> = read(&decode(bytes).unwrap()).collect();
        let expected = [("a", "1"), ("b", "ä")].map(|(a, b)| (a.to_owned(), b.to_owned()));
        assert_eq!(found, expected, "{bytes:?}");
    }
}

#[test]
fn a_pattern_keeps_the_backslashes_that_escape_nothing() {
    let (_, value) = name_and_pattern(r"regex=(\d+)\.\\.\:\u00e4\t\users");
    assert_eq!(value, "(\\d+)\\.\\.:ä\t\\users");
}
