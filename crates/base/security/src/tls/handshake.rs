//! Runs a server's handshakes, so that strangers can use up neither its memory nor the time of its other connections.

use std::io;
use std::sync::{Arc, LazyLock};

use rustls::ServerConfig;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;

use super::limits::{ALERT_LINGER, HANDSHAKE_GRACE, HANDSHAKE_STALL_MAX, HANDSHAKES_MAX};
use super::workers::Workers;
use super::{HandshakeError, ServerStream};
use crate::network_of;

/// The type of a handshake record, which is the first byte of every TLS client.
const HANDSHAKE_RECORD: u8 = 0x16;

/// All listeners share them. They may use every core that has nothing else to do.
static WORKERS: LazyLock<Arc<Workers>> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Workers::new(cores).with_stand_in(HANDSHAKE_STALL_MAX)
});

/// The slots for handshakes in flight.
pub(super) struct Handshakes(Semaphore);

impl Default for Handshakes {
    fn default() -> Self {
        // The first handshake may come from a thread with a low priority, which the stand-in would inherit.
        LazyLock::force(&WORKERS);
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
            return Err(HandshakeError::Closed(io::ErrorKind::UnexpectedEof.into()));
        }
        if first != [HANDSHAKE_RECORD] {
            // Send no alert. A Java client without TLS would take it for a length, and allocate 352 MB.
            return Err(HandshakeError::NotTls);
        }
        let network = network_of(stream.peer_addr()?.ip());
        let slot = self.0.acquire().await;
        let handshake = tokio_rustls::TlsAcceptor::from(config)
            .accept(stream)
            .into_fallible();
        let result = tokio::select! {
            biased;
            result = WORKERS.run(network, handshake) => result,
            () = self.crowded() => return Err(HandshakeError::TimedOut),
        };
        drop(slot);
        match result.ok_or_else(|| io::Error::other("the handshake panicked"))? {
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

/// Closing a socket with unread bytes resets the connection, and the client would lose the alert that explains its rejection.
async fn linger(mut stream: TcpStream) {
    let _ = stream.shutdown().await;
    let mut unread = [0; 1_024];
    while stream.read(&mut unread).await.is_ok_and(|read| read > 0) {}
}
