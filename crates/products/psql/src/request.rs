//! Reads the client's messages. The decoders of `pgwire` panic on a short message and replace invalid UTF-8, so these are ours.

use std::io;

use bytes::{Buf, Bytes, BytesMut};
use mainstem_web::Stream;
use tokio::io::{AsyncReadExt, ReadHalf};

use crate::error::{PsqlError, Result};
use crate::limits::{MESSAGE_BYTES_MAX, READ_BYTES};

pub(crate) const COPY_DATA: u8 = b'd';
const SHORT: PsqlError = PsqlError::Protocol("it ends too early");

pub(crate) struct Input {
    stream: ReadHalf<Box<dyn Stream>>,
    buffer: BytesMut,
}

impl Input {
    pub(crate) fn new(stream: ReadHalf<Box<dyn Stream>>) -> Self {
        Self {
            stream,
            buffer: BytesMut::new(),
        }
    }

    /// The type and the body of the next message.
    pub(crate) async fn next(&mut self, limit: usize) -> Result<(u8, Bytes)> {
        loop {
            if let Some(&[kind, a, b, c, d]) = self.buffer.first_chunk::<5>() {
                let length = u32::from_be_bytes([a, b, c, d]);
                let bytes =
                    body_length(length, if kind == COPY_DATA { usize::MAX } else { limit })?;
                if bytes <= limit && self.buffer.len() >= 5 + bytes {
                    return Ok((kind, self.buffer.split_to(5 + bytes).split_off(5).freeze()));
                }
                // The data of a COPY may be cut anywhere. The last five bytes of a part become the header of the rest.
                if bytes > limit && self.buffer.len() >= 5 + limit {
                    let part = Bytes::copy_from_slice(&self.buffer[5..5 + limit]);
                    self.buffer.advance(limit);
                    self.buffer[0] = kind;
                    self.buffer[1..5].copy_from_slice(&(length - limit as u32).to_be_bytes());
                    return Ok((kind, part));
                }
            }
            self.fill().await?;
        }
    }

    /// True if [`Self::next`] needn't wait.
    pub(crate) fn has_message(&self) -> bool {
        let header = self.buffer.first_chunk::<5>();
        header.is_some_and(|&[_, length @ ..]| {
            self.buffer.len() > u32::from_be_bytes(length) as usize
        })
    }

    /// Reads ahead until the client disconnects.
    pub(crate) async fn closed(&mut self) -> io::Error {
        while self.buffer.len() < MESSAGE_BYTES_MAX {
            if let Err(error) = self.fill().await {
                return error;
            }
        }
        std::future::pending().await
    }

    /// Drops what the client still sends. With unread bytes, it would see a reset connection instead of our last error.
    pub(crate) async fn discard(&mut self) {
        while self.fill().await.is_ok() {
            self.buffer.clear();
        }
    }

    async fn fill(&mut self) -> io::Result<()> {
        self.buffer.reserve(READ_BYTES);
        match self.stream.read_buf(&mut self.buffer).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

/// The length of a message counts its own four bytes.
pub(crate) fn body_length(length: u32, limit: usize) -> Result<usize> {
    match (length as usize).checked_sub(4).ok_or(SHORT)? {
        bytes if bytes > limit => Err(PsqlError::TooLarge { bytes, limit }),
        bytes => Ok(bytes),
    }
}

/// The rest of a message.
pub(crate) struct Fields<'a>(pub(crate) &'a [u8]);

impl<'a> Fields<'a> {
    pub(crate) fn take<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (taken, rest) = self.0.split_first_chunk().ok_or(SHORT)?;
        self.0 = rest;
        Ok(*taken)
    }

    pub(crate) fn short(&mut self) -> Result<i16> {
        self.take().map(i16::from_be_bytes)
    }

    pub(crate) fn int(&mut self) -> Result<i32> {
        self.take().map(i32::from_be_bytes)
    }

    pub(crate) fn long(&mut self) -> Result<i64> {
        self.take().map(i64::from_be_bytes)
    }

    pub(crate) fn text(&mut self) -> Result<&'a str> {
        let end = self.0.iter().position(|byte| *byte == 0).ok_or(SHORT)?;
        let text = &self.0[..end];
        self.0 = &self.0[end + 1..];
        str::from_utf8(text).map_err(|_| PsqlError::Encoding)
    }

    /// Bytes after their length. `None` is NULL.
    pub(crate) fn value(&mut self) -> Result<Option<&'a [u8]>> {
        let Ok(length) = usize::try_from(self.int()?) else {
            return Ok(None);
        };
        let (value, rest) = self.0.split_at_checked(length).ok_or(SHORT)?;
        self.0 = rest;
        Ok(Some(value))
    }

    pub(crate) fn list<T>(&mut self, item: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        (0..self.short()?.cast_unsigned())
            .map(|_| item(self))
            .collect()
    }
}

/// Which values are binary. Without a code all are text, and a single code applies to all.
#[derive(Clone, Default)]
pub(crate) struct Formats(Vec<i16>);

impl Formats {
    pub(crate) fn read(fields: &mut Fields<'_>) -> Result<Self> {
        let codes = fields.list(Fields::short)?;
        match codes.iter().all(|code| matches!(code, 0 | 1)) {
            true => Ok(Self(codes)),
            false => Err(PsqlError::Protocol("a format is neither text nor binary")),
        }
    }

    pub(crate) fn binary() -> Self {
        Self(vec![1])
    }

    pub(crate) fn check(&self, wanted: usize) -> Result<()> {
        match self.0.len() {
            given if given > 1 && given != wanted => Err(PsqlError::Count {
                what: "formats",
                wanted,
                given,
            }),
            _ => Ok(()),
        }
    }

    pub(crate) fn is_binary(&self, at: usize) -> bool {
        self.0.get(at).or(self.0.first()) == Some(&1)
    }
}
