//! Turns the input into text: unpacks gzip and zstd, converts it to UTF-8, and skips the byte-order mark. Other formats are refused by name.
//!
//! Invariant: unless the format is unknown, it waits for no byte after the first line end, so a record that is typed is sent at once.

use std::io::{self, Cursor, Read};

use mainstem_stdx::text::{self, Binary, Encoding, EncodingError, START_BYTES, Transcoder, UTF_8};

use super::chunks::not_text;
use crate::error::TerminalError;
use crate::options::InputFormat;

pub(super) type Input<'a> = Box<dyn Read + 'a>;

/// An input after gzip or zstd.
pub(super) struct Opened<'a> {
    pub(super) start: Vec<u8>,
    rest: Input<'a>,
    pub(super) was_packed: bool,
}

impl<'a> Opened<'a> {
    pub(super) fn new(input: Input<'a>) -> io::Result<Self> {
        let opened = Self::peek(input, 1)?;
        let Some(format @ (Binary::Gzip | Binary::Zstd)) = Binary::of(&opened.start) else {
            return Ok(opened);
        };
        let unpacked: Input<'a> = match format {
            Binary::Gzip => Box::new(flate2::read::MultiGzDecoder::new(opened.whole())),
            _ => Box::new(zstd::Decoder::new(opened.whole())?),
        };
        let opened = Self::peek(Box::new(Unpacked { unpacked, format }), 1)?;
        Ok(Self {
            was_packed: true,
            ..opened
        })
    }

    /// Waits for this many lines, and unpacks nothing.
    pub(super) fn peek(mut rest: Input<'a>, lines: usize) -> io::Result<Self> {
        let start = read_start(&mut rest, lines)?;
        Ok(Self {
            start,
            rest,
            was_packed: false,
        })
    }

    pub(super) fn whole(self) -> Input<'a> {
        Box::new(Cursor::new(self.start).chain(self.rest))
    }
}

/// `format` is `None` if the text has yet to show it. UTF-8 passes unchecked, because a line may hold any bytes: the reader of each format checks it.
pub(super) fn text<'a>(
    format: Option<InputFormat>,
    Opened {
        start, rest: input, ..
    }: Opened<'a>,
    named: &'static Encoding,
) -> Result<Input<'a>, TerminalError> {
    let (encoding, rest) = text::encoding(&start, named).map_err(|error| refusal(error, format))?;
    let input = Cursor::new(rest.to_vec()).chain(input);
    Ok(match encoding == UTF_8 {
        true => Box::new(input),
        false => Box::new(Transcoder::new(input, encoding)),
    })
}

/// Parquet and ZIP have their index at the end. So an input that isn't a plain `file` is copied to one. `name` is for messages.
#[cfg(feature = "products")]
pub(super) fn seekable(
    input: Input<'_>,
    file: Option<&std::fs::File>,
    bytes_max: Option<u64>,
    name: &str,
) -> Result<std::fs::File, TerminalError> {
    if let Some(file) = file {
        return Ok(file.try_clone()?);
    }
    let bytes_max = bytes_max.unwrap_or(u64::MAX);
    let mut input = input.take(bytes_max.saturating_add(1));
    let copied = tempfile::tempfile()
        .and_then(|mut copy| io::copy(&mut input, &mut copy).map(|bytes| (copy, bytes)));
    let (file, bytes) = copied.map_err(|error| {
        TerminalError::with_hint(
            format!("the {name} can't be copied to a temporary file: {error}"),
            "name a file that isn't compressed, or choose another directory with TMPDIR",
        )
    })?;
    if bytes > bytes_max {
        let message = format!(
            "the {name} has more than {} MiB when it is unpacked",
            bytes_max >> 20
        );
        return Err(TerminalError::with_hint(
            message,
            "load it with mainstem produce",
        ));
    }
    Ok(file)
}

fn read_start(input: &mut Input<'_>, lines: usize) -> io::Result<Vec<u8>> {
    let (mut start, mut length) = (vec![0; START_BYTES], 0);
    while length < START_BYTES && memchr::memchr_iter(b'\n', &start[..length]).count() < lines {
        let count = input.read(&mut start[length..])?;
        if count == 0 {
            // On a terminal, another read would wait for a second Ctrl-D.
            *input = Box::new(io::empty());
            break;
        }
        length += count;
    }
    start.truncate(length);
    Ok(start)
}

fn refusal(error: EncodingError, format: Option<InputFormat>) -> TerminalError {
    let raw = match format {
        Some(InputFormat::Lines) => "   ·   or send its bytes, cut at each line feed: --raw",
        _ => "",
    };
    let EncodingError::Binary(binary) = error else {
        return not_text(error);
    };
    let advice = match binary {
        Binary::Gzip | Binary::Zstd | Binary::Archive(_) => "unpack it first",
        Binary::Table(_) => "export it as CSV, .xlsx, JSON or Parquet",
        Binary::Document(_) => "send text, JSON or CSV",
    };
    TerminalError::with_hint(format!("the input is {binary}"), format!("{advice}{raw}"))
}

/// Names the format in the errors of a decoder, which say only "unexpected end of file" or the like.
struct Unpacked<'a> {
    unpacked: Input<'a>,
    format: Binary,
}

impl Read for Unpacked<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.unpacked.read(buffer).map_err(|error| {
            let format = self.format;
            let message = format!("the input is {format}, but can't be unpacked: {error}");
            io::Error::new(error.kind(), message)
        })
    }
}
