//! One connection to another node, with one request in flight.

use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::task::{Context, Waker};
use std::time::{Duration, Instant};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use mainstem_protocol::frame::{decode_response_header, encode_request};
use mainstem_protocol::{DecodeError, Decoder, EncodeError, Message, Request, Str};
use mainstem_security::tls::{HandshakeError, TlsConnector};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::hello::{self, Hello, HelloError, Refusal, Welcome};
use super::limits::{CONNECT, FRAME_BYTES_MAX, HELLO_BYTES_MAX, READ_STEP_BYTES};

const CLIENT_ID: Str = Str::from_static("mainstem-node");

/// Why another node gave no answer. A link is useless after an error.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LinkError {
    #[error("its host name has no address: {0}")]
    Lookup(io::Error),
    #[error(transparent)]
    Socket(#[from] io::Error),
    #[error("it didn't answer in time")]
    Timeout(#[from] tokio::time::error::Elapsed),
    #[error("it has another cluster key, or none: {0}")]
    Key(#[from] HandshakeError),
    #[error("its certificate isn't that of a member")]
    Outsider,
    #[error(transparent)]
    Hello(#[from] HelloError),
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("the address of node {0} is unknown")]
    UnknownNode(i32),
    #[error("it answered another request")]
    OutOfStep,
    #[error(transparent)]
    Encode(#[from] EncodeError),
    #[error(transparent)]
    Decode(#[from] DecodeError),
}

/// A socket, with or without TLS. Writers must flush it.
pub(crate) trait Stream:
    AsyncRead + AsyncWrite + Unpin + Send + Sync + std::fmt::Debug
{
}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync + std::fmt::Debug> Stream for T {}

#[derive(Debug)]
pub(crate) struct Link {
    stream: Box<dyn Stream>,
    /// The address from which this node reached the other.
    pub(crate) local_ip: IpAddr,
    correlation_id: i32,
    /// What the other node said when the connection began.
    pub(crate) welcome: Welcome,
    /// The size of the last response, and the time from its first byte to its last.
    pub(crate) transfer: (usize, Duration),
}

impl Link {
    /// Connects to a cluster listener at `host:port`.
    pub(crate) async fn open(
        address: &str,
        tls: Option<&TlsConnector>,
        hello: &Hello,
    ) -> Result<Self, LinkError> {
        let greet = async {
            let found = tokio::net::lookup_host(address).await;
            let found: Vec<_> = found.map_err(LinkError::Lookup)?.collect();
            let stream = TcpStream::connect(&found[..]).await?;
            stream.set_nodelay(true)?;
            let local_ip = stream.local_addr()?.ip();
            let mut stream: Box<dyn Stream> = match tls {
                Some(tls) => Box::new(Box::pin(tls.connect(address, stream)).await?),
                None => Box::new(stream),
            };
            write_frame(&mut stream, hello::encode(hello)).await?;
            let mut welcome: Welcome =
                hello::decode(read_frame(&mut stream, HELLO_BYTES_MAX).await?)?;
            if let Some(refusal) = welcome.refusal.take() {
                return Err(refusal.into());
            }
            welcome.card.check_release(None)?;
            Ok(Self {
                stream,
                local_ip,
                correlation_id: 0,
                welcome,
                transfer: Default::default(),
            })
        };
        timeout(CONNECT, greet).await?
    }

    /// Sends a request and waits for its response. If this future is dropped, the link must be dropped too.
    ///
    /// It fails after `silence` without a byte. So a large response may take any time on a narrow link.
    pub(crate) async fn call<Q: Request>(
        &mut self,
        request: &Q,
        version: i16,
        silence: Duration,
    ) -> Result<Q::Response, LinkError> {
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let frame =
            encode_request(version, self.correlation_id, Some(CLIENT_ID), request)?.to_bytes();
        let frame = self.round_trip(&frame, silence).await?;
        let (id, mut decoder) = decode_response_header(Q::KEY, version, Decoder::new(frame))?;
        if id != self.correlation_id {
            return Err(LinkError::OutOfStep);
        }
        Ok(Q::Response::decode(&mut decoder, version)?)
    }

    /// Like [`Self::call`], for a body that isn't Kafka's.
    pub(super) async fn exchange(
        &mut self,
        body: Bytes,
        silence: Duration,
    ) -> Result<Bytes, LinkError> {
        timeout(silence, self.send(body)).await??;
        self.round_trip(&[], silence).await
    }

    async fn round_trip(&mut self, frame: &[u8], silence: Duration) -> Result<Bytes, LinkError> {
        let stream = &mut self.stream;
        let begin = async {
            stream.write_all(frame).await?;
            stream.flush().await?;
            read_length(stream, FRAME_BYTES_MAX).await
        };
        let length = timeout(silence, begin).await??;
        let (began, mut response) = (Instant::now(), BytesMut::new());
        while response.len() < length {
            timeout(silence, read_more(stream, &mut response, length)).await??;
        }
        self.transfer = (length, began.elapsed());
        Ok(response.freeze())
    }

    /// Sends a frame that gets no response.
    pub(crate) async fn send(&mut self, frame: Bytes) -> io::Result<()> {
        write_frame(&mut self.stream, frame).await
    }

    /// Waits for bytes whose only meaning is that the other node is alive.
    pub(crate) async fn pulse(&mut self) -> io::Result<()> {
        match self.stream.read(&mut [0; 64]).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Waits until the other node closes an idle link.
    pub(crate) async fn closed(&mut self) {
        let _ = self.pulse().await;
    }

    pub(super) fn if_open(mut self) -> Option<Self> {
        let polled = pin!(self.closed()).poll(&mut Context::from_waker(Waker::noop()));
        polled.is_pending().then_some(self)
    }
}

/// Reads one frame, and no byte after it. Returns it without its length.
pub(crate) async fn read_frame(
    stream: &mut (impl AsyncRead + Unpin),
    bytes_max: usize,
) -> io::Result<Bytes> {
    let (length, mut frame) = (read_length(stream, bytes_max).await?, BytesMut::new());
    while frame.len() < length {
        read_more(stream, &mut frame, length).await?;
    }
    Ok(frame.freeze())
}

async fn read_length(stream: &mut (impl AsyncRead + Unpin), bytes_max: usize) -> io::Result<usize> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).await?;
    let length = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
    if length > bytes_max {
        let what = format!("a frame has {length} bytes, and the limit is {bytes_max}");
        return Err(io::Error::new(io::ErrorKind::InvalidData, what));
    }
    Ok(length)
}

/// Reads at least one byte of a frame that has `length` in all.
async fn read_more(
    stream: &mut (impl AsyncRead + Unpin),
    frame: &mut BytesMut,
    length: usize,
) -> io::Result<()> {
    let step = (length - frame.len()).min(READ_STEP_BYTES);
    frame.reserve(step);
    match stream.read_buf(&mut frame.limit(step)).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(()),
    }
}

/// Writes a frame after its length.
pub(crate) async fn write_frame(stream: &mut impl Stream, frame: Bytes) -> io::Result<()> {
    let length = u32::try_from(frame.len())
        .map_err(io::Error::other)?
        .to_be_bytes();
    stream
        .write_all_buf(&mut Buf::chain(&length[..], frame))
        .await?;
    stream.flush().await
}
