//! Checks the ZIP archive of a workbook, and opens it.
//!
//! The limits use the sizes that the archive declares. That is safe against ZIP bombs, because `zip` fails if a part exceeds its declared size.

use std::fs::File;
use std::io::{self, BufReader};
use std::os::unix::fs::FileExt;

use calamine::{Reader, Xlsx, XlsxError};
use zip::ZipArchive;

use crate::error::WorkbookError;
use crate::limits::{
    COMPRESSION_RATIO_MAX, METADATA_BYTES_MAX, STRINGS_BYTES_MAX, UNPACKED_BYTES_MAX,
};

pub(crate) type Input = BufReader<File>;
pub(crate) type Book = Xlsx<Input>;

/// The start of an OLE compound file. Both `.xls` and an encrypted `.xlsx` are such files.
const COMPOUND_FILE: [u8; 4] = [0xd0, 0xcf, 0x11, 0xe0];
/// The ends of the names of the parts that calamine keeps in memory, besides the shared strings.
const METADATA: [&str; 4] = ["styles.xml", "theme1.xml", "workbook.xml", ".rels"];

/// What any part of a workbook has. Each of them takes another pass over the sheet.
#[derive(Default)]
pub(crate) struct Features {
    pub(crate) has_merges: bool,
    pub(crate) has_sums: bool,
    /// The end of the last bytes, where a word may start.
    tail: Vec<u8>,
}

impl io::Write for Features {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        const MERGES: &str = "mergeCells";
        self.tail.extend_from_slice(bytes);
        let has = |word: &str| memchr::memmem::find(&self.tail, word.as_bytes()).is_some();
        self.has_merges |= has(MERGES);
        self.has_sums |= has("SUM(") || has("SUBTOTAL(");
        self.tail
            .drain(..self.tail.len().saturating_sub(MERGES.len()));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(crate) fn open(file: File) -> Result<(Book, Features), WorkbookError> {
    let mut start = [0; 4];
    file.read_exact_at(&mut start, 0).map_err(XlsxError::Io)?;
    let input = BufReader::new(file);
    if start == COMPOUND_FILE {
        return Err(match Book::new(input) {
            Err(XlsxError::Password) => WorkbookError::Encrypted,
            _ => WorkbookError::OldFormat,
        });
    }
    let mut archive = ZipArchive::new(input).map_err(XlsxError::Zip)?;
    if !check_parts(&mut archive)? {
        return Err(WorkbookError::NoSheets);
    }
    // calamine stops before the end of a part, so it never verifies the checksum.
    let mut features = Features::default();
    for index in 0..archive.len() {
        let mut part = archive.by_index(index).map_err(XlsxError::Zip)?;
        io::copy(&mut part, &mut features).map_err(XlsxError::Io)?;
    }
    Ok((Book::new(archive.into_inner())?, features))
}

/// Enforces the limits. Returns false if no part belongs to a workbook.
fn check_parts(archive: &mut ZipArchive<Input>) -> Result<bool, WorkbookError> {
    let (mut total, mut is_workbook) = (0u64, false);
    for index in 0..archive.len() {
        let entry = archive.by_index_raw(index).map_err(XlsxError::Zip)?;
        let name = String::from_utf8_lossy(entry.name_raw());
        let (part, name) = (format!("the workbook's part {name:?}"), name.to_lowercase());
        if name.ends_with("workbook.bin") {
            return Err(WorkbookError::BinaryFormat);
        }
        is_workbook |= name.contains("workbook") && name.ends_with(".xml");
        let size = entry.size();
        total = total.saturating_add(size);
        if total > UNPACKED_BYTES_MAX {
            return Err(WorkbookError::TooLarge {
                part: "the workbook".to_owned(),
                limit: UNPACKED_BYTES_MAX,
            });
        }
        let limit = match () {
            () if name.ends_with("sharedstrings.xml") => STRINGS_BYTES_MAX,
            () if METADATA.iter().any(|end| name.ends_with(end)) => METADATA_BYTES_MAX,
            () => UNPACKED_BYTES_MAX,
        };
        if size > limit {
            return Err(WorkbookError::TooLarge { part, limit });
        }
        if size > METADATA_BYTES_MAX && size / COMPRESSION_RATIO_MAX > entry.compressed_size() {
            return Err(WorkbookError::TooCompressed { part });
        }
    }
    Ok(is_workbook)
}
