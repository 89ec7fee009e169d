//! The `ssl.*` properties of one listener or one client.

use std::collections::BTreeMap;
use std::fmt;

pub(super) const KEYSTORE_TYPE: &str = "ssl.keystore.type";
pub(super) const KEYSTORE_FILE: &str = "ssl.keystore.location";
pub(super) const KEYSTORE_PASSWORD: &str = "ssl.keystore.password";
pub(super) const KEYSTORE_KEY: &str = "ssl.keystore.key";
pub(super) const KEYSTORE_CHAIN: &str = "ssl.keystore.certificate.chain";
pub(super) const KEY_PASSWORD: &str = "ssl.key.password";
pub(super) const TRUSTSTORE_TYPE: &str = "ssl.truststore.type";
pub(super) const TRUSTSTORE_FILE: &str = "ssl.truststore.location";
pub(super) const TRUSTSTORE_PASSWORD: &str = "ssl.truststore.password";
pub(super) const TRUSTSTORE_CERTIFICATES: &str = "ssl.truststore.certificates";
pub(super) const CIPHER_SUITES: &str = "ssl.cipher.suites";
pub(super) const PROTOCOLS: &str = "ssl.enabled.protocols";
pub(super) const HOST_CHECK: &str = "ssl.endpoint.identification.algorithm";
pub(super) const ENGINE: &str = "ssl.engine.factory.class";
pub(super) const ALLOW_NEW_SUBJECT: &str = "ssl.allow.dn.changes";
pub(super) const ALLOW_FEWER_NAMES: &str = "ssl.allow.san.changes";
// librdkafka's names for PEM files.
pub(super) const CA_FILE: &str = "ssl.ca.location";
pub(super) const CERTIFICATE_FILE: &str = "ssl.certificate.location";
pub(super) const KEY_FILE: &str = "ssl.key.location";
/// The file with revocation lists. Apache Kafka has no such property.
pub const CRL_FILE: &str = "ssl.crl.location";

const FILES: [&str; 6] = [
    KEYSTORE_FILE,
    TRUSTSTORE_FILE,
    CA_FILE,
    CERTIFICATE_FILE,
    KEY_FILE,
    CRL_FILE,
];
const OTHERS: [&str; 14] = [
    KEYSTORE_TYPE,
    KEYSTORE_PASSWORD,
    KEYSTORE_KEY,
    KEYSTORE_CHAIN,
    KEY_PASSWORD,
    TRUSTSTORE_TYPE,
    TRUSTSTORE_PASSWORD,
    TRUSTSTORE_CERTIFICATES,
    CIPHER_SUITES,
    PROTOCOLS,
    HOST_CHECK,
    ENGINE,
    ALLOW_NEW_SUBJECT,
    ALLOW_FEWER_NAMES,
];

/// The values of Kafka's `ssl.*` properties. librdkafka's `ssl.ca.location`, `ssl.certificate.location`, `ssl.key.location` and
/// `ssl.crl.location` work, too.
///
/// The default is a client that trusts the system's certificate authorities.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct TlsSettings(BTreeMap<&'static str, String>);

impl TlsSettings {
    /// `lookup` returns the value of a property, or `None` if it wasn't given.
    pub fn read<V: Into<String>>(lookup: impl Fn(&str) -> Option<V>) -> Self {
        let names = FILES.into_iter().chain(OTHERS);
        let given = names.filter_map(|name| Some((name, lookup(name)?.into())));
        Self(given.collect())
    }

    /// Example: `TlsSettings::of(&[("ssl.ca.location", "ca.pem")])`. The last value of a name counts.
    pub fn of(properties: &[(&str, &str)]) -> Self {
        Self::read(|wanted| {
            let found = properties.iter().rfind(|(name, _)| *name == wanted);
            found.map(|(_, value)| *value)
        })
    }

    /// A value that isn't empty.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        let value = self.0.get(name).map(|value| value.trim());
        value.filter(|value| !value.is_empty())
    }

    pub(super) fn flag(&self, name: &str) -> bool {
        self.get(name)
            .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    pub(super) fn list(&self, name: &str) -> Vec<&str> {
        let words = self.get(name).unwrap_or_default().split(',').map(str::trim);
        words.filter(|word| !word.is_empty()).collect()
    }

    /// Java turns the check off with an empty value, and librdkafka with `none`.
    pub(super) fn checks_host(&self) -> bool {
        let value = self.0.get(HOST_CHECK).map(|value| value.trim());
        !matches!(value, Some("" | "none"))
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &str> {
        FILES.into_iter().filter_map(|name| self.get(name))
    }
}

/// Shows only the names, because values may be secrets.
impl fmt::Debug for TlsSettings {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_set().entries(self.0.keys()).finish()
    }
}

/// Whether a server asks clients for a certificate: `ssl.client.auth`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuth {
    #[default]
    None,
    /// A client may send no certificate, but not a wrong one.
    Requested,
    Required,
}

impl ClientAuth {
    pub fn parse(text: &str) -> Option<Self> {
        match text.trim().to_ascii_lowercase().as_str() {
            "none" => Some(Self::None),
            "requested" => Some(Self::Requested),
            "required" => Some(Self::Required),
            _ => None,
        }
    }
}
