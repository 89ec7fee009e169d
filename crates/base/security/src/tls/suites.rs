//! Selects TLS versions and cipher suites by Java's names.

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::version::{TLS12, TLS13};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};

use super::settings::{CIPHER_SUITES, ENGINE, PROTOCOLS};
use super::{TlsError, TlsSettings};

const DEFAULT_ENGINE: &str = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory";
/// Java lists this signal among the suites.
const NOT_A_SUITE: &str = "TLS_EMPTY_RENEGOTIATION_INFO_SCSV";

type Versions = Vec<&'static SupportedProtocolVersion>;

pub(super) fn select(settings: &TlsSettings) -> Result<(Arc<CryptoProvider>, Versions), TlsError> {
    if settings
        .get(ENGINE)
        .is_some_and(|class| class != DEFAULT_ENGINE)
    {
        return Err(TlsError::Engine);
    }
    let mut provider = aws_lc_rs::default_provider();
    let mut names = settings.list(CIPHER_SUITES);
    names.retain(|name| *name != NOT_A_SUITE);
    if !names.is_empty() {
        let find = |name: &str| {
            let found = provider
                .cipher_suites
                .iter()
                .find(|suite| java_name(suite) == name);
            found
                .copied()
                .ok_or_else(|| TlsError::Suite(name.to_owned()))
        };
        provider.cipher_suites = names.into_iter().map(find).collect::<Result<_, _>>()?;
    }
    // Many files still list TLSv1 and TLSv1.1. Java has disabled them, too.
    let names = settings.list(PROTOCOLS);
    let known = [("TLSv1.3", &TLS13), ("TLSv1.2", &TLS12)].into_iter();
    let enabled = known.filter(|(name, _)| names.is_empty() || names.contains(name));
    let mut versions: Versions = enabled.map(|(_, version)| version).collect();
    if versions.is_empty() {
        return Err(TlsError::NoProtocol);
    }
    // A version without a suite would be negotiated, and then fail.
    versions.retain(|version| {
        provider
            .cipher_suites
            .iter()
            .any(|suite| suite.version() == *version)
    });
    Ok((Arc::new(provider), versions))
}

fn java_name(suite: &SupportedCipherSuite) -> String {
    suite
        .suite()
        .as_str()
        .unwrap_or_default()
        .replace("TLS13_", "TLS_")
}
