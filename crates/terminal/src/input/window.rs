//! The unread part of a text, for readers that look ahead. Offsets count from its first byte.
//!
//! Invariant: it reads only when a caller asks for a byte that it doesn't have. Callers limit how far they look.

use std::io::{self, Read};

use mainstem_stdx::text::{EncodingError, line_ends};

use super::open::Input;
use crate::limits::READ_BYTES;

pub(super) struct Window<'a> {
    input: Input<'a>,
    bytes: Vec<u8>,
    /// The unread bytes are `bytes[start..end]`.
    start: usize,
    end: usize,
    has_ended: bool,
    /// A caller that only guesses ignores errors, and a decoder reports damage only once. So every later read fails, too.
    failure: Option<String>,
    /// Where the first unread byte is. Columns count bytes, and start at 0.
    pub(super) line: u64,
    pub(super) column: usize,
}

impl<'a> Window<'a> {
    pub(super) fn new(input: Input<'a>) -> Self {
        Self {
            input,
            bytes: vec![0; READ_BYTES],
            start: 0,
            end: 0,
            has_ended: false,
            failure: None,
            line: 1,
            column: 0,
        }
    }

    pub(super) fn rest(&self) -> &[u8] {
        &self.bytes[self.start..self.end]
    }

    /// `None` after the end of the input.
    #[inline]
    pub(super) fn peek(&mut self, offset: usize) -> io::Result<Option<u8>> {
        while self.start + offset >= self.end {
            if !self.read()? {
                return Ok(None);
            }
        }
        Ok(Some(self.bytes[self.start + offset]))
    }

    /// The offset of what `search` finds from `from` on. Without a find, the length of [`Self::rest`], which is at the end of the input or
    /// beyond `limit`.
    #[inline]
    pub(super) fn find(
        &mut self,
        mut from: usize,
        limit: usize,
        search: impl Fn(&[u8]) -> Option<usize>,
    ) -> io::Result<usize> {
        loop {
            if let Some(found) = search(&self.rest()[from..]) {
                return Ok(from + found);
            }
            from = self.end - self.start;
            if from > limit || !self.read()? {
                return Ok(from);
            }
        }
    }

    /// Drops bytes without a line end.
    pub(super) fn advance(&mut self, count: usize) {
        self.start += count;
        self.column += count;
    }

    /// Drops bytes that may have line ends.
    pub(super) fn advance_lines(&mut self, count: usize) {
        let last = memchr::memrchr2(b'\n', b'\r', &self.rest()[..count]);
        if let Some(last) = last {
            self.line = self.line_at(count);
            self.start += count;
            self.column = count - last - 1;
        } else {
            self.advance(count);
        }
    }

    /// Drops LF, CR LF or CR. False if something else comes next.
    pub(super) fn skip_line_end(&mut self) -> io::Result<bool> {
        let count = match self.peek(0)? {
            Some(b'\r') if self.peek(1)? == Some(b'\n') => 2,
            Some(b'\r' | b'\n') => 1,
            _ => return Ok(false),
        };
        self.start += count;
        (self.line, self.column) = (self.line + 1, 0);
        Ok(true)
    }

    /// Drops a byte-order mark. Files that were joined with `cat` have several.
    pub(super) fn skip_mark(&mut self) -> io::Result<bool> {
        let is_mark = self.peek(0)? == Some(0xef)
            && self.peek(1)? == Some(0xbb)
            && self.peek(2)? == Some(0xbf);
        self.start += if is_mark { 3 } else { 0 };
        Ok(is_mark)
    }

    pub(super) fn line_at(&self, offset: usize) -> u64 {
        self.line + line_ends(&self.rest()[..offset])
    }

    /// False at the end of the input.
    #[cold]
    fn read(&mut self) -> io::Result<bool> {
        if let Some(failure) = &self.failure {
            return Err(io::Error::other(failure.clone()));
        }
        if self.has_ended {
            return Ok(false);
        }
        if self.start > 0 {
            self.bytes.copy_within(self.start..self.end, 0);
            (self.start, self.end) = (0, self.end - self.start);
        }
        let room = self.end..self.end + READ_BYTES;
        self.bytes.resize(self.bytes.len().max(room.end), 0);
        let read = self.input.read(&mut self.bytes[room]);
        let count = read.inspect_err(|error| {
            // The transcoder repeats its error, whose kind decides on the hint.
            self.failure = EncodingError::of(error)
                .is_none()
                .then(|| error.to_string());
        })?;
        self.end += count;
        self.has_ended = count == 0;
        Ok(count > 0)
    }
}

pub(super) fn line_end(bytes: &[u8]) -> Option<usize> {
    memchr::memchr2(b'\n', b'\r', bytes)
}
