//! Splits a row in each dialect.

use super::QuoteError::{TextAfterQuote, Unclosed};
use super::Quoting::{Anywhere, Never, PaddedField, WholeField};
use super::{CsvDialect, CsvText, QuoteError};

/// Offers one byte at a time.
struct Trickle<'a>(&'a [u8]);

impl CsvText for Trickle<'_> {
    fn bytes_from(&mut self, offset: usize) -> &[u8] {
        self.0.get(offset..=offset).unwrap_or_default()
    }
}

/// The values, with a slash between them.
fn split(dialect: CsvDialect, mut row: &[u8]) -> Result<String, QuoteError> {
    let (mut start, mut values) = (0, Vec::new());
    loop {
        let field = dialect.field(&mut row, start);
        assert_eq!(dialect.field(&mut Trickle(row), start), field);
        let field = field?;
        dialect.append(row, &field, &mut values);
        if row.get(field.end) != Some(&dialect.delimiter) {
            return Ok(String::from_utf8(values).unwrap());
        }
        values.push(b'/');
        start = field.end + 1;
    }
}

#[test]
fn each_dialect_has_its_quotes() {
    let comma = |quoting| CsvDialect::new(b',', quoting);
    let backslash = CsvDialect {
        escape: b'\\',
        ..comma(Anywhere)
    };
    let after_quote = TextAfterQuote { open: 0, end: 3 };
    for (dialect, row, expected) in [
        (comma(Never), r#""a,b","#, Ok(r#""a/b"/"#)),
        (comma(WholeField), r#""a,""b""" ,5" x"#, Ok(r#"a,"b"/5" x"#)),
        (comma(WholeField), "\"a\nb\",\"\",c\r\nd", Ok("a\nb//c")),
        (comma(WholeField), r#"a, "b""#, Ok(r#"a/ "b""#)),
        (comma(WholeField), r#""a"b"#, Err(after_quote)),
        (
            comma(WholeField),
            r#"a,"b"""#,
            Err(Unclosed { open: 2, end: 6 }),
        ),
        (comma(PaddedField), r#" a , "b" "#, Ok(" a /b")),
        (
            CsvDialect::new(b' ', PaddedField),
            r#""a"  "b""#,
            Ok("a//b"),
        ),
        (comma(Anywhere), "a\"b,\"\"\"c,d\re", Ok("ab,\"c/d\re")),
        (comma(Anywhere), r#"a"b"#, Err(Unclosed { open: 1, end: 3 })),
        (backslash, r#""a\"\\\b""c",\"d""#, Ok(r#"a"\\bc/\d"#)),
    ] {
        let found = split(dialect, row.as_bytes());
        assert_eq!(found, expected.map(str::to_owned), "{row}");
    }
}
