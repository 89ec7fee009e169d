//! The client's side of TLS.

use std::sync::Arc;

use arc_swap::ArcSwap;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use tokio::net::TcpStream;

use super::trust::{ServerCheck, Trust};
use super::{HandshakeError, TlsError, TlsSettings, store, suites};

pub type ClientStream = tokio_rustls::client::TlsStream<TcpStream>;

/// Opens TLS connections. Clones share their sessions.
#[derive(Clone)]
pub struct TlsConnector {
    config: Arc<ArcSwap<ClientConfig>>,
    /// Replaces the host as the name that the server must have.
    name: Option<&'static str>,
}

/// What a connection was opened with.
#[derive(Clone, Debug)]
pub struct Stores {
    used: Arc<ClientConfig>,
    current: Arc<ArcSwap<ClientConfig>>,
}

impl Stores {
    /// True once the connector has newer ones. The server may soon stop trusting the old certificate.
    pub fn are_replaced(&self) -> bool {
        !Arc::ptr_eq(&self.used, &self.current.load())
    }
}

impl TlsConnector {
    /// Reads the stores. Without a truststore, the client trusts the system's certificate authorities.
    pub fn new(settings: &TlsSettings) -> Result<Self, TlsError> {
        let (provider, versions) = suites::select(settings)?;
        let revoked = store::revoked(settings)?;
        let trust = match store::trusted(settings)? {
            Some(certificates) => Trust::of(certificates, revoked, &provider),
            None => Trust::of_system(revoked, &provider)?,
        };
        let check = ServerCheck {
            trust,
            checks_host: settings.checks_host(),
        };
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&versions)
            .map_err(|_| TlsError::NoSuite)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(check));
        let config = match store::identity(settings, &provider)? {
            Some(identity) => {
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity.key)))
            }
            None => builder.with_no_client_auth(),
        };
        let config = Arc::new(ArcSwap::from_pointee(config));
        Ok(Self { config, name: None })
    }

    pub(super) fn expecting(&self, name: &'static str) -> Self {
        let (config, name) = (self.config.clone(), Some(name));
        Self { config, name }
    }

    /// Gives the stores of another connector to this one and to its clones.
    pub(super) fn replace(&self, other: &Self) {
        self.config.store(other.config.load_full());
    }

    /// The stores with which the connector opens connections now.
    pub fn stores(&self) -> Stores {
        Stores {
            used: self.config.load_full(),
            current: self.config.clone(),
        }
    }

    /// The certificates of the truststore, as DER. Empty without a truststore.
    pub fn authorities(settings: &TlsSettings) -> Result<Vec<Vec<u8>>, TlsError> {
        let trusted = store::trusted(settings)?.into_iter().flatten();
        Ok(trusted.map(|der| der.to_vec()).collect())
    }

    /// `host` is the name or address that the server's certificate must have. The caller sets the deadline, and must flush what it writes.
    pub async fn connect(
        &self,
        host: &str,
        stream: TcpStream,
    ) -> Result<ClientStream, HandshakeError> {
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        let name = ServerName::try_from(self.name.unwrap_or(bare).to_owned())
            .map_err(|_| HandshakeError::Host(host.to_owned()))?;
        let connector = tokio_rustls::TlsConnector::from(self.config.load_full());
        Ok(connector.connect(name, stream).await?)
    }

    /// For clients that do their own handshake.
    pub fn config(&self) -> ClientConfig {
        (**self.config.load()).clone()
    }
}

impl std::fmt::Debug for TlsConnector {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("TlsConnector")
    }
}
