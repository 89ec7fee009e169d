//! TLS or plain HTTP on one port. The first byte decides.
//!
//! So health checks and the node's own products need no certificate, and a client that forgot `https://` gets a clear error. The guard refuses
//! plain requests from other machines.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use futures::future::BoxFuture;
use mainstem_access::{AuditAction, Caller, Principal, Surface};
use mainstem_security::tls::{HandshakeError, TlsAcceptor};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use super::Connection;
use crate::gate::certificate::{CERTIFICATE, ClientCertificate};

/// The first byte of every TLS handshake. No HTTP method starts with it.
const HANDSHAKE: u8 = 0x16;

/// Set after a handshake. It has the client's certificate, if that is a login.
pub(crate) type Encryption = Arc<OnceLock<Option<Arc<ClientCertificate>>>>;

/// A socket, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

pub(super) enum Transport {
    Opening(BoxFuture<'static, io::Result<Box<dyn Stream>>>),
    Open(Box<dyn Stream>),
    Failed,
}

impl Transport {
    pub(super) fn new(stream: TcpStream, connection: &Connection, surface: Surface) -> Self {
        match connection.gate.tls.clone() {
            Some(tls) => Self::Opening(Box::pin(open(stream, tls, connection.clone(), surface))),
            None => Self::Open(Box::new(stream)),
        }
    }

    pub(super) fn poll_stream(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<Pin<&mut dyn Stream>>> {
        if let Self::Opening(opening) = self {
            let opened = ready!(opening.as_mut().poll(cx));
            let opened =
                opened.inspect_err(|error| tracing::debug!(%error, "an HTTPS handshake failed"));
            *self = opened.map_or(Self::Failed, Self::Open);
        }
        Poll::Ready(match self {
            Self::Open(stream) => Ok(Pin::new(&mut **stream)),
            _ => Err(io::ErrorKind::ConnectionAborted.into()),
        })
    }
}

pub(super) async fn open(
    stream: TcpStream,
    tls: TlsAcceptor,
    connection: Connection,
    surface: Surface,
) -> io::Result<Box<dyn Stream>> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    if first != [HANDSHAKE] {
        return Ok(Box::new(stream));
    }
    let accepted = tls.accept(stream).await;
    // As on a Kafka listener: port scanners aren't logins, a rejected certificate names nobody, and the audit log sums up repeats.
    if accepted
        .as_ref()
        .is_err_and(HandshakeError::is_about_certificate)
    {
        let caller = Caller::new(Principal::anonymous(), connection.peer().address);
        let failed = AuditAction::LoginFailed {
            mechanism: CERTIFICATE,
        };
        connection.gate.rights_of(caller, surface).audit(failed);
    }
    let accepted = accepted.map_err(io::Error::other)?;
    let login = accepted.peer.zip(connection.gate.mapping.as_ref());
    connection.encryption.get_or_init(|| {
        login.map(|(peer, rules)| Arc::new(ClientCertificate::new(peer, tls, rules)))
    });
    Ok(Box::new(accepted.stream))
}
