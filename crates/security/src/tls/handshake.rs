//! Runs a server's handshakes, so that strangers can use up neither its memory nor the time of its other connections.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use rustls::ServerConfig;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, Semaphore};

use super::limits::{ALERT_LINGER, HANDSHAKE_GRACE, HANDSHAKES_MAX};
use super::{HandshakeError, ServerStream};

/// The type of a handshake record, which is the first byte of every TLS client.
const HANDSHAKE_RECORD: u8 = 0x16;

thread_local! {
    /// The handshakes of one thread take turns with this.
    static TURN: Arc<Mutex<()>> = Arc::default();
}

/// The slots for handshakes in flight.
pub(super) struct Handshakes(Semaphore);

impl Default for Handshakes {
    fn default() -> Self {
        Self(Semaphore::new(HANDSHAKES_MAX))
    }
}

impl Handshakes {
    pub(super) async fn run(
        &self,
        config: Arc<ServerConfig>,
        stream: TcpStream,
    ) -> Result<ServerStream, HandshakeError> {
        let mut first = [0];
        if stream.peek(&mut first).await? == 0 {
            return Err(HandshakeError::Closed(
                std::io::ErrorKind::UnexpectedEof.into(),
            ));
        }
        if first != [HANDSHAKE_RECORD] {
            // Send no alert. A Java client without TLS would take it for a length, and allocate 352 MB.
            return Err(HandshakeError::NotTls);
        }
        let slot = self.0.acquire().await;
        let handshake = tokio_rustls::TlsAcceptor::from(config)
            .accept(stream)
            .into_fallible();
        let result = tokio::select! {
            biased;
            result = in_turns(handshake) => result,
            () = self.crowded() => return Err(HandshakeError::TimedOut),
        };
        drop(slot);
        match result {
            Ok(stream) => Ok(stream),
            Err((error, stream)) => {
                let _ = tokio::time::timeout(ALERT_LINGER, linger(stream)).await;
                Err(error.into())
            }
        }
    }

    /// Completes when a slow handshake must give up its slot.
    async fn crowded(&self) {
        loop {
            tokio::time::sleep(HANDSHAKE_GRACE).await;
            if self.0.available_permits() == 0 {
                return;
            }
        }
    }
}

/// Lets all other tasks of the thread run before each step of the future. A signature takes up to a millisecond. Without turns, a request could
/// wait for a thousand of them.
pub(super) async fn in_turns<F: Future>(future: F) -> F::Output {
    let turn = TURN.with(Arc::clone);
    let mut future = pin!(future);
    loop {
        let mut held = Some(turn.lock().await);
        tokio::task::yield_now().await;
        // The first poll is the step. A second one means that the future has asked for another turn.
        let step = poll_fn(|cx| match held.take() {
            Some(_held) => future.as_mut().poll(cx).map(Some),
            None => Poll::Ready(None),
        });
        if let Some(output) = step.await {
            return output;
        }
    }
}

/// Closing a socket with unread bytes resets the connection, and the client would lose the alert that explains its rejection.
async fn linger(mut stream: TcpStream) {
    let _ = stream.shutdown().await;
    let mut unread = [0; 1_024];
    while stream.read(&mut unread).await.is_ok_and(|read| read > 0) {}
}
