//! Opens the socket of a connection, with or without TLS.

use std::time::Duration;

use mainstem_security::tls::{HandshakeError, TlsConnector};
use rustls::{AlertDescription as Alert, CertificateError as Invalid};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::driver::{CLOSED, Driver, lost, plain};
use crate::{ClientError, SecurityError};

/// A TLS record with an empty ClientHello. Every TLS server responds with an alert.
const EMPTY_HELLO: [u8; 9] = [0x16, 3, 1, 0, 4, 1, 0, 0, 0];
const ALERT: u8 = 0x15;

/// Connects, and starts the connection's task.
pub(super) async fn start(
    driver: Driver,
    address: &str,
    tls: Option<&TlsConnector>,
    timeout: Duration,
) -> Result<(), ClientError> {
    let failed = |cause: String| ClientError::Connect {
        address: address.to_owned(),
        cause,
    };
    let connecting = async {
        let stream = TcpStream::connect(address).await;
        let stream = stream.map_err(|error| failed(plain(&error)))?;
        let _ = stream.set_nodelay(true); // only makes it faster
        let Some(tls) = tls else {
            tokio::spawn(driver.run(stream));
            return Ok(());
        };
        let (host, _) = address.rsplit_once(':').unwrap_or_default();
        let stream = tls.connect(host, stream).await;
        let stream = stream.map_err(|error| match error.is_permanent() {
            true => problem(&error).at(address),
            false => lost(address, CLOSED),
        })?;
        tokio::spawn(driver.run(stream));
        Ok(())
    };
    let connected = tokio::time::timeout(timeout, connecting).await;
    connected.map_err(|_| failed("no answer in time".to_owned()))?
}

pub(super) fn problem(error: &HandshakeError) -> SecurityError {
    use rustls::Error::{AlertReceived, InvalidCertificate};
    let cause = error.to_string();
    match error {
        HandshakeError::NotTls => SecurityError::NoTls,
        HandshakeError::Rejected(InvalidCertificate(invalid)) => match invalid {
            Invalid::UnknownIssuer | Invalid::BadSignature => SecurityError::Untrusted,
            Invalid::NotValidForName | Invalid::NotValidForNameContext { .. } => {
                SecurityError::OtherName { cause }
            }
            _ => SecurityError::Tls { cause },
        },
        HandshakeError::Rejected(AlertReceived(
            Alert::CertificateRequired
            | Alert::UnknownCA
            | Alert::BadCertificate
            | Alert::CertificateUnknown
            | Alert::CertificateExpired,
        )) => SecurityError::ClientCertificate { cause },
        _ => SecurityError::Tls { cause },
    }
}

pub(super) async fn speaks_tls(address: &str, timeout: Duration) -> bool {
    let first_byte = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(&EMPTY_HELLO).await?;
        stream.read_u8().await
    };
    matches!(
        tokio::time::timeout(timeout, first_byte).await,
        Ok(Ok(ALERT))
    )
}
