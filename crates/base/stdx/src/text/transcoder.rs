//! Converts a stream to UTF-8 with `encoding_rs_io`, and turns its replacements into errors.

use std::io::{self, BufRead, BufReader, Read};

use encoding_rs::Encoding;
use encoding_rs_io::{DecodeReaderBytes, DecodeReaderBytesBuilder};

use super::{EncodingError, line_ends};

const REPLACEMENT: &[u8] = "\u{fffd}".as_bytes();

/// Returns the text before the first invalid sequence or NUL, and then an [`EncodingError`] on every read.
///
/// The library writes U+FFFD for an invalid sequence, and doesn't report it. So a U+FFFD that the input really has is an error, too.
/// UTF-8 needs no transcoder, and keeps that character.
pub struct Transcoder<R> {
    /// The library fills the buffer with whole characters.
    decoded: BufReader<DecodeReaderBytes<R, Vec<u8>>>,
    encoding: &'static Encoding,
    line: u64,
    /// A read may end between CR and LF.
    is_after_cr: bool,
}

impl<R: Read> Transcoder<R> {
    pub fn new(input: R, encoding: &'static Encoding) -> Self {
        let mut builder = DecodeReaderBytesBuilder::new();
        Self {
            decoded: BufReader::new(builder.encoding(Some(encoding)).build(input)),
            encoding,
            line: 1,
            is_after_cr: false,
        }
    }
}

impl<R: Read> Read for Transcoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let (line, encoding) = (self.line, self.encoding);
        let text = self.decoded.fill_buf()?;
        let wanted = &text[..text.len().min(buffer.len())];
        let invalid = memchr::memchr2_iter(0, REPLACEMENT[0], wanted)
            .find(|at| text[*at] == 0 || text[*at..].starts_with(REPLACEMENT));
        let valid = match invalid {
            Some(0) if text[0] == 0 => return Err(EncodingError::NulCharacter { line }.into()),
            Some(0) => return Err(EncodingError::Invalid { line, encoding }.into()),
            Some(at) => &wanted[..at],
            None => wanted,
        };
        let length = valid.len();
        buffer[..length].copy_from_slice(valid);
        self.line += line_ends(valid) - u64::from(self.is_after_cr && valid.starts_with(b"\n"));
        self.is_after_cr = valid.ends_with(b"\r");
        self.decoded.consume(length);
        Ok(length)
    }
}
