//! Converts a stream to UTF-8 with `encoding_rs`.
//!
//! `encoding_rs_io` doesn't suit: it replaces invalid sequences without a word, and drops a character that the end of the input cuts.

use std::io::{self, BufRead, BufReader, Cursor, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding};

use super::{EncodingError, line_ends};

/// The most text that one step of the decoder writes.
const TEXT_BYTES: usize = 8_192;

/// Returns the text before the first invalid sequence or NUL, and then an [`EncodingError`] on every read.
pub struct Transcoder<R> {
    input: BufReader<R>,
    decoder: Decoder,
    /// What is decoded, and not yet read.
    text: Cursor<String>,
    /// What follows that text, once the input has ended or failed.
    end: Option<Result<(), EncodingError>>,
    line: u64,
}

impl<R: Read> Transcoder<R> {
    pub fn new(input: R, encoding: &'static Encoding) -> Self {
        Self {
            input: BufReader::new(input),
            decoder: encoding.new_decoder_with_bom_removal(),
            text: Cursor::default(),
            end: None,
            line: 1,
        }
    }

    fn decode(&mut self) -> io::Result<()> {
        let (bytes, mut text) = (self.input.fill_buf()?, String::with_capacity(TEXT_BYTES));
        let is_last = bytes.is_empty();
        let (result, read) =
            (self.decoder).decode_to_string_without_replacement(bytes, &mut text, is_last);
        self.input.consume(read);
        let nul = text.find('\0');
        text.truncate(nul.unwrap_or(text.len()));
        if !text.is_empty() {
            // A step may end between CR and LF.
            let is_split = self.text.get_ref().ends_with('\r') && text.starts_with('\n');
            self.line += line_ends(text.as_bytes()) - u64::from(is_split);
            self.text = Cursor::new(text);
        }
        let (line, encoding) = (self.line, self.decoder.encoding());
        self.end = match result {
            _ if nul.is_some() => Some(Err(EncodingError::NulCharacter { line })),
            DecoderResult::Malformed(..) => Some(Err(EncodingError::Invalid { line, encoding })),
            _ => is_last.then_some(Ok(())),
        };
        Ok(())
    }
}

impl<R: Read> Read for Transcoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.text.fill_buf()?.is_empty() {
            match self.end {
                Some(end) => return Ok(end.map(|()| 0)?),
                None => self.decode()?,
            }
        }
        self.text.read(buffer)
    }
}
