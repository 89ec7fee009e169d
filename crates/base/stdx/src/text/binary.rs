//! Recognises archives and binary formats by their first bytes, so that no reader takes them for text.
//!
//! Invariant: ordinary text never matches. A signature of letters counts only together with bytes that text doesn't have.

use std::fmt;

/// A kind of file that isn't text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Binary {
    Gzip,
    Zstd,
    /// Has files inside, or compresses one.
    Archive(&'static str),
    /// Has rows that another program can export.
    Table(&'static str),
    Document(&'static str),
}

impl Binary {
    /// `start` is the start of a file: [`super::START_BYTES`], or less.
    pub fn of(start: &[u8]) -> Option<Self> {
        let has = |part: &[u8]| start.windows(part.len()).any(|window| window == part);
        let at = |place: usize, part: &[u8]| start.get(place..place + part.len()) == Some(part);
        Some(match start {
            [0x1f, 0x8b, 8, ..] => Self::Gzip,
            // pzstd starts with a skippable frame.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50, 0x2a, 0x4d, 0x18, ..] => Self::Zstd,
            _ if at(0, b"PK\x03\x04") => match () {
                () if has(b"xl/") || has(b"sheet1.xml") => Self::Table("an Excel workbook"),
                () if has(b"opendocument.spreadsheet") => Self::Table("an OpenDocument sheet"),
                () if has(b"[Content_Types].xml") || has(b"docProps/") || has(b"_rels/") => {
                    Self::Table("an Excel workbook or another Office file")
                }
                () => Self::Archive("a ZIP archive"),
            },
            _ if at(0, b"BZh") && at(4, b"1AY&SY") => Self::Archive("compressed with bzip2"),
            _ if at(0, b"\xfd7zXZ\0") => Self::Archive("compressed with xz"),
            _ if at(0, b"\x04\x22\x4d\x18") => Self::Archive("compressed with LZ4"),
            _ if at(0, b"\xff\x06\0\0sNaPpY") => Self::Archive("compressed with Snappy"),
            _ if at(0, b"7z\xbc\xaf\x27\x1c") => Self::Archive("a 7-Zip archive"),
            _ if at(0, b"Rar!\x1a\x07") => Self::Archive("a RAR archive"),
            _ if at(257, b"ustar\0") || at(257, b"ustar  \0") => Self::Archive("a tar archive"),
            _ if at(0, b"PAR1\x15") || (at(0, b"PAR1") && has(b"\0")) => Self::Table("Parquet"),
            _ if at(0, b"ORC") && has(b"\0\0") => Self::Table("ORC"),
            _ if at(0, b"Obj\x01") => Self::Table("an Avro container"),
            _ if at(0, b"ARROW1\0\0") => Self::Table("Arrow (Feather)"),
            _ if at(0, b"SQLite format 3\0") => Self::Table("an SQLite database"),
            _ if at(8, b"DUCK") && has(b"\0\0") => Self::Table("a DuckDB database"),
            _ if at(0, b"PGDMP\x01") => Self::Table("a PostgreSQL dump"),
            _ if at(0, b"\xd0\xcf\x11\xe0") => Self::Table("an Excel 97 workbook or Office file"),
            _ if at(0, b"%PDF-") && (has(b" obj") || !start.is_ascii()) => Self::Document("a PDF"),
            _ if at(0, b"\x89PNG\r") => Self::Document("a PNG image"),
            _ if at(0, b"\xff\xd8\xff\xe0") || at(0, b"\xff\xd8\xff\xe1") => {
                Self::Document("a JPEG image")
            }
            _ => return None,
        })
    }
}

/// Completes "the file is ...".
impl fmt::Display for Binary {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Gzip => "compressed with gzip",
            Self::Zstd => "compressed with zstd",
            Self::Archive(name) | Self::Table(name) | Self::Document(name) => name,
        })
    }
}
