//! Reads keystores, truststores and revocation lists.
//!
//! A file's first bytes decide its format, not `ssl.keystore.type`: Java opens PKCS#12 files under the type JKS, and `keytool` writes them by default.

use std::io::Read;
use std::path::Path;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use super::certificate::x509;
use super::limits::STORE_BYTES_MAX;
use super::pkcs12::Pkcs12;
use super::revocation::Revoked;
use super::settings::{
    CA_FILE, CERTIFICATE_FILE, CRL_FILE, KEY_FILE, KEY_PASSWORD, KEYSTORE_CHAIN, KEYSTORE_FILE,
    KEYSTORE_KEY, KEYSTORE_PASSWORD, KEYSTORE_TYPE, TRUSTSTORE_CERTIFICATES, TRUSTSTORE_FILE,
    TRUSTSTORE_PASSWORD, TRUSTSTORE_TYPE,
};
use super::{Certificate, StoreError, TlsError, TlsSettings, der, jks, pem};

type Certificates = Vec<CertificateDer<'static>>;

/// A private key with its certificates.
pub(super) struct Identity {
    pub(super) key: CertifiedKey,
    pub(super) certificate: Certificate,
}

/// The bytes of a file or of a property.
struct Source {
    place: String,
    bytes: Vec<u8>,
}

/// Returns `None` if the settings have no keystore.
pub(super) fn identity(
    settings: &TlsSettings,
    provider: &CryptoProvider,
) -> Result<Option<Identity>, TlsError> {
    let chain = Source::one_of(settings, [KEYSTORE_CHAIN, CERTIFICATE_FILE], KEYSTORE_TYPE)?;
    let Some(source) = Source::one_of(
        settings,
        [KEYSTORE_FILE, KEYSTORE_KEY, KEY_FILE],
        KEYSTORE_TYPE,
    )?
    else {
        return match chain {
            Some(_) => Err(TlsError::NoKey),
            None => Ok(None),
        };
    };
    let password = settings.get(KEYSTORE_PASSWORD);
    let key_password = settings.get(KEY_PASSWORD).or(password).unwrap_or_default();
    let (key, mut certificates) =
        read_key(&source.bytes, password, key_password).map_err(|cause| source.error(cause))?;
    if let Some(chain) = chain {
        certificates = pem::certificates(&chain.bytes).map_err(|cause| chain.error(cause))?;
    }
    let identity = Identity::new(key, certificates, provider);
    identity.map(Some).map_err(|cause| source.error(cause))
}

/// Returns `None` if the settings have no truststore.
pub(super) fn trusted(settings: &TlsSettings) -> Result<Option<Certificates>, TlsError> {
    let names = [TRUSTSTORE_FILE, TRUSTSTORE_CERTIFICATES, CA_FILE];
    let Some(source) = Source::one_of(settings, names, TRUSTSTORE_TYPE)? else {
        return Ok(None);
    };
    match read_trusted(&source.bytes, settings.get(TRUSTSTORE_PASSWORD)) {
        Ok(certificates) if certificates.is_empty() => Err(source.error(StoreError::NoCertificate)),
        Ok(certificates) => Ok(Some(certificates)),
        Err(cause) => Err(source.error(cause)),
    }
}

/// Empty if the settings have no revocation list.
pub(super) fn revoked(settings: &TlsSettings) -> Result<Revoked, TlsError> {
    match Source::one_of(settings, [CRL_FILE], TRUSTSTORE_TYPE)? {
        Some(source) => Revoked::read(&source.bytes).map_err(|cause| source.error(cause)),
        None => Ok(Revoked::default()),
    }
}

impl Source {
    /// Reads the one of these properties that is set.
    fn one_of<const N: usize>(
        settings: &TlsSettings,
        names: [&'static str; N],
        type_name: &'static str,
    ) -> Result<Option<Self>, TlsError> {
        let mut given = names
            .into_iter()
            .filter_map(|name| Some((name, settings.get(name)?)));
        let Some((name, value)) = given.next() else {
            return Ok(None);
        };
        if let Some((other, _)) = given.next() {
            return Err(TlsError::Both(name, other));
        }
        if name.ends_with(".location") {
            let place = format!("{name} = {}", value.escape_debug());
            return match read_file(value.as_ref()) {
                Ok(bytes) => Ok(Some(Self { place, bytes })),
                Err(cause) => Err(TlsError::Store { place, cause }),
            };
        }
        if settings.get(type_name) != Some("PEM") {
            return Err(TlsError::NeedsPem(name, type_name));
        }
        Ok(Some(Self {
            place: name.to_owned(),
            bytes: value.into(),
        }))
    }

    fn error(&self, cause: StoreError) -> TlsError {
        TlsError::Store {
            place: self.place.clone(),
            cause,
        }
    }
}

pub(super) fn read_file(path: &Path) -> Result<Vec<u8>, StoreError> {
    // Opening a pipe would block forever.
    let file = std::fs::metadata(path)?;
    if !file.is_file() || file.len() > STORE_BYTES_MAX {
        return Err(StoreError::NotAFile);
    }
    let mut bytes = Vec::new();
    std::fs::File::open(path)?
        .take(STORE_BYTES_MAX)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The first private key, and the certificates that come with it.
fn read_key(
    bytes: &[u8],
    password: Option<&str>,
    key_password: &str,
) -> Result<(PrivateKeyDer<'static>, Certificates), StoreError> {
    if bytes.starts_with(&jks::MAGIC) {
        let mut entries = jks::read(bytes, password)?.into_iter();
        let found = entries.find_map(|entry| Some((entry.protected_key?, entry.certificates)));
        let (key, chain) = found.ok_or(StoreError::NoKey)?;
        return Ok((
            PrivateKeyDer::Pkcs8(jks::recover_key(key, key_password)?.into()),
            chain,
        ));
    }
    if bytes.first() != Some(&der::SEQUENCE) {
        return Ok((pem::key(bytes, key_password)?, pem::certificates(bytes)?));
    }
    let archive = Pkcs12::read(bytes, password.unwrap_or(key_password))?.unlock(key_password)?;
    let key = archive.keys.first().ok_or(StoreError::NoKey)?;
    let own_id: Option<&[u8]> = key.local_key_id.as_ref().map(AsRef::as_ref);
    let chain = archive
        .certs
        .iter()
        .filter(|bag| match bag.local_key_id.as_deref() {
            None => !bag.trusted,
            id => id == own_id,
        });
    let chain = chain.map(|bag| bag.cert.as_der().to_vec().into()).collect();
    Ok((
        PrivateKeyDer::Pkcs8(key.key.as_der().to_vec().into()),
        chain,
    ))
}

/// Java trusts the certificate of a private key, but not the rest of its chain.
fn read_trusted(bytes: &[u8], password: Option<&str>) -> Result<Certificates, StoreError> {
    if bytes.starts_with(&jks::MAGIC) {
        let entries = jks::read(bytes, password)?.into_iter();
        return Ok(entries
            .filter_map(|entry| entry.certificates.into_iter().next())
            .collect());
    }
    if bytes.first() != Some(&der::SEQUENCE) {
        return pem::certificates(bytes);
    }
    if x509(bytes).is_some() {
        return Ok(vec![bytes.to_vec().into()]);
    }
    let archive = Pkcs12::read(bytes, password.unwrap_or_default())?;
    let bags = archive.opened.certs.iter();
    let bags = bags.filter(|bag| bag.trusted || bag.local_key_id.is_some() || !archive.has_key());
    Ok(bags.map(|bag| bag.cert.as_der().to_vec().into()).collect())
}

impl Identity {
    /// Finds the key's certificate itself, because rustls' check rejects X.509 v1.
    fn new(
        key: PrivateKeyDer<'static>,
        mut chain: Certificates,
        provider: &CryptoProvider,
    ) -> Result<Self, StoreError> {
        let key = provider
            .key_provider
            .load_private_key(key)
            .map_err(|_| StoreError::KeyKind)?;
        if chain.is_empty() {
            return Err(StoreError::NoCertificate);
        }
        let public = key.public_key().ok_or(StoreError::KeyKind)?;
        let is_own = |der: &CertificateDer<'_>| {
            x509(der).is_some_and(|parsed| *parsed.public_key().raw == *public)
        };
        let leaf = chain.remove(
            chain
                .iter()
                .position(is_own)
                .ok_or(StoreError::KeyMismatch)?,
        );
        let certificate = Certificate::parse(&leaf).ok_or(StoreError::Damaged("X.509"))?;
        chain.insert(0, leaf);
        Ok(Self {
            key: CertifiedKey::new(chain, key),
            certificate,
        })
    }
}
