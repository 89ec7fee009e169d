//! A listener that limits its connections and closes slow ones. Each connection uses a file descriptor that partitions may need.
//!
//! Invariants:
//! - The number of open connections is limited. More of them wait to be accepted.
//! - A connection is closed if nothing was written to its peer for `timeout`. A peer can't extend this by sending a byte now and then.
//! - The deadline doesn't apply after [`Activity::work`], while the peer waits for its response.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::extract::connect_info::Connected;
use axum::serve::IncomingStream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, Sleep, sleep};

/// How long to wait after a failed accept.
const PAUSE: Duration = Duration::from_millis(50);

/// A listener for [`axum::serve()`].
pub struct LimitedListener {
    listener: TcpListener,
    /// One permit for each connection that may still be accepted.
    free: Arc<Semaphore>,
    timeout: Duration,
}

/// An accepted connection with its deadline.
pub struct TimedConnection {
    stream: TcpStream,
    timeout: Duration,
    deadline: Pin<Box<Sleep>>,
    activity: Activity,
    _permit: OwnedSemaphorePermit,
}

/// Tells a connection that the server is working on its request.
#[derive(Clone, Default)]
pub(crate) struct Activity(Arc<AtomicBool>);

impl Activity {
    /// Suspends the deadline until the server starts to write its response.
    pub(crate) fn work(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Connected<IncomingStream<'_, LimitedListener>> for Activity {
    fn connect_info(stream: IncomingStream<'_, LimitedListener>) -> Self {
        stream.io().activity.clone()
    }
}

impl LimitedListener {
    /// Wraps a bound listener.
    pub fn new(listener: TcpListener, connections_max: usize, timeout: Duration) -> Self {
        Self {
            listener,
            free: Arc::new(Semaphore::new(connections_max)),
            timeout,
        }
    }

    /// Serves a router until the runtime ends.
    pub async fn serve(self, router: axum::Router) -> io::Result<()> {
        axum::serve(
            self,
            router.into_make_service_with_connect_info::<Activity>(),
        )
        .await
    }
}

impl axum::serve::Listener for LimitedListener {
    type Io = TimedConnection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (TimedConnection, SocketAddr) {
        loop {
            let accepted = match self.free.clone().acquire_owned().await {
                Ok(permit) => self.listener.accept().await.map(|came| (came, permit)),
                Err(error) => Err(io::Error::other(error)),
            };
            match accepted {
                Ok(((stream, peer), permit)) => {
                    // The parts of a stream must not wait for each other. Without this, they are only later.
                    let _ = stream.set_nodelay(true);
                    let connection = TimedConnection {
                        stream,
                        timeout: self.timeout,
                        deadline: Box::pin(sleep(self.timeout)),
                        activity: Activity::default(),
                        _permit: permit,
                    };
                    return (connection, peer);
                }
                // The peer may be gone already, or no file descriptor was free. The next attempt may succeed.
                Err(error) => {
                    tracing::debug!(%error, "an HTTP connection could not be accepted");
                    sleep(PAUSE).await;
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

impl TimedConnection {
    fn check_deadline(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if self.activity.0.load(Ordering::Relaxed) {
            return Ok(());
        }
        match self.deadline.as_mut().poll(cx) {
            Poll::Ready(()) => Err(io::ErrorKind::TimedOut.into()),
            Poll::Pending => Ok(()),
        }
    }

    /// Extends the deadline if something was written. A peer that accepts nothing runs out of time.
    fn written(
        &mut self,
        cx: &mut Context<'_>,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let was_working = self.activity.0.swap(false, Ordering::Relaxed);
        if was_working || written.is_ready() {
            self.deadline.as_mut().reset(Instant::now() + self.timeout);
        }
        // This also registers the waker, so that an idle connection is closed after its last response.
        self.check_deadline(cx)?;
        written
    }
}

impl AsyncRead for TimedConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check_deadline(cx)?;
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for TimedConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.written(cx, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.written(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    //! Peers that are silent, that send single bytes, and that don't read.

    use std::pin::pin;
    use std::task::Waker;

    use axum::Router;
    use axum::routing::get;
    use axum::serve::Listener;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    async fn listener(connections_max: usize, timeout: Duration) -> (LimitedListener, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        (
            LimitedListener::new(listener, connections_max, timeout),
            address,
        )
    }

    #[tokio::test]
    async fn connections_above_the_limit_wait() {
        let (mut limited, address) = listener(1, Duration::from_secs(60)).await;
        let _silent = TcpStream::connect(address).await.unwrap();
        let (first, _) = limited.accept().await;
        let _next = TcpStream::connect(address).await.unwrap();
        let mut accepts = pin!(limited.accept());
        let mut cx = Context::from_waker(Waker::noop());
        assert!(accepts.as_mut().poll(&mut cx).is_pending());
        drop(first);
        accepts.await;
    }

    #[tokio::test]
    async fn a_slow_peer_is_disconnected_to_make_room() {
        // A silent peer, one that sends single bytes, and one that doesn't read its response.
        for sends in ["", "GGGGGGGG", "GET /large HTTP/1.1\r\nHost: node\r\n\r\n"] {
            let (limited, address) = listener(1, Duration::from_millis(100)).await;
            let large = "x".repeat(64 << 20);
            let router = Router::new()
                .route("/", get(async || "ok"))
                .route("/large", get(async || large));
            let server = tokio::spawn(async move { axum::serve(limited, router).await });
            let mut slow = TcpStream::connect(address).await.unwrap();
            slow.write_all(sends.as_bytes()).await.unwrap();
            let trickles = sends.starts_with("GG");
            let trickle = tokio::spawn(async move {
                while trickles && slow.write_all(b"G").await.is_ok() {
                    sleep(Duration::from_millis(5)).await;
                }
                slow
            });
            let mut client = TcpStream::connect(address).await.unwrap();
            let request = b"GET / HTTP/1.1\r\nHost: node\r\n\r\n";
            client.write_all(request).await.unwrap();
            let mut response = [0; 15];
            let answered = client.read_exact(&mut response);
            let answered = tokio::time::timeout(Duration::from_secs(20), answered);
            answered.await.expect(sends).unwrap();
            assert_eq!(&response, b"HTTP/1.1 200 OK");
            trickle.await.unwrap();
            server.abort();
        }
    }
}
