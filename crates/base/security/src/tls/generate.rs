//! Creates a certificate authority, and server certificates that it signs. All keys are P-256, which signs 15 times faster than RSA.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use mainstem_stdx::Secret;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
};
use x509_parser::extensions::GeneralName;
use x509_parser::pem::parse_x509_pem;

use super::{StoreError, pem};
use crate::sasl::random_bytes;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// Every client has a copy of the authority, so it should outlive the node.
const AUTHORITY_DAYS: u32 = 30 * 365;
const SERVER_DAYS: u32 = 90;
/// A server certificate is replaced when fewer days are left.
const RENEWAL_DAYS: u32 = 30;

/// Why no certificate was created.
#[derive(Debug, thiserror::Error)]
#[error("cannot create a certificate: {0}")]
pub struct GenerateError(#[from] rcgen::Error);

/// A certificate and its private key, both as PEM.
#[derive(Clone, Debug)]
pub struct Generated {
    pub certificate: String,
    pub key: Secret,
}

impl Generated {
    /// Creates a certificate authority. It can't sign other authorities.
    pub fn authority(name: &str, now: SystemTime) -> Result<Self, GenerateError> {
        let mut params = params(name, &[], now, AUTHORITY_DAYS)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        Ok(Self {
            certificate: params.self_signed(&key)?.pem(),
            key: Secret::new(key.serialize_pem()),
        })
    }

    /// A client may trust several authorities, and finds them by name. So each has its own.
    pub fn random_authority(now: SystemTime) -> Result<Self, GenerateError> {
        Self::authority(
            &format!("Mainstem CA {:08x}", u32::from_be_bytes(random_bytes())),
            now,
        )
    }

    /// The key, and then the certificate.
    pub fn pem(&self) -> String {
        format!("{}{}", self.key.reveal(), self.certificate)
    }

    /// Reads any number of texts of [`Self::pem`].
    pub fn parse(text: &[u8]) -> Result<Vec<Self>, StoreError> {
        let (keys, certificates) = (
            pem::all(text, "PRIVATE KEY")?,
            pem::all(text, "CERTIFICATE")?,
        );
        let pairs = keys
            .iter()
            .zip(&certificates)
            .map(|(key, certificate)| Self {
                certificate: pem::encode("CERTIFICATE", certificate),
                key: Secret::new(pem::encode("PRIVATE KEY", key)),
            });
        match keys.len().cmp(&certificates.len()) {
            Ordering::Less => Err(StoreError::NoKey),
            Ordering::Equal => Ok(pairs.collect()),
            Ordering::Greater => Err(StoreError::NoCertificate),
        }
    }

    /// The text for a truststore.
    pub fn certificates(all: &[Self]) -> String {
        all.iter().map(|one| one.certificate.as_str()).collect()
    }

    pub(super) fn is_authority(&self) -> bool {
        let block = parse_x509_pem(self.certificate.as_bytes());
        block.is_ok_and(|(_, block)| block.parse_x509().is_ok_and(|it| it.is_ca()))
    }

    /// Creates a server certificate for host names and addresses. `self` is the authority.
    pub fn issue(&self, names: &[String], now: SystemTime) -> Result<Self, GenerateError> {
        self.sign(params("Mainstem node", names, now, SERVER_DAYS)?)
    }

    /// Like [`Self::issue`], for a server that is also a client.
    pub(super) fn issue_for_peer(
        &self,
        subject: &str,
        names: &[String],
        now: SystemTime,
    ) -> Result<Self, GenerateError> {
        let mut params = params(subject, names, now, SERVER_DAYS)?;
        params
            .extended_key_usages
            .push(ExtendedKeyUsagePurpose::ClientAuth);
        self.sign(params)
    }

    fn sign(&self, mut params: CertificateParams) -> Result<Self, GenerateError> {
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params
            .extended_key_usages
            .push(ExtendedKeyUsagePurpose::ServerAuth);
        // Python 3.13 rejects certificates without it.
        params.use_authority_key_identifier_extension = true;
        let signer = KeyPair::from_pem(self.key.reveal())?;
        let issuer = Issuer::from_ca_cert_pem(&self.certificate, signer)?;
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        Ok(Self {
            certificate: params.signed_by(&key, &issuer)?.pem(),
            key: Secret::new(key.serialize_pem()),
        })
    }

    /// True if this authority issued the first certificate of a PEM text for exactly these names, and it isn't due for renewal.
    pub fn covers(&self, pem: &str, names: &[String], now: SystemTime) -> bool {
        let check = || {
            let (_, authority) = parse_x509_pem(self.certificate.as_bytes()).ok()?;
            let (_, server) = parse_x509_pem(pem.as_bytes()).ok()?;
            let (authority, server) = (authority.parse_x509().ok()?, server.parse_x509().ok()?);
            server.verify_signature(Some(authority.public_key())).ok()?;
            let alternatives = server.subject_alternative_name().ok()??;
            let found = alternatives.value.general_names.iter().filter_map(text);
            let wanted: BTreeSet<String> = names.iter().cloned().collect();
            let seconds = |time| i64::try_from(since_1970(time).as_secs()).unwrap_or(i64::MAX);
            let validity = server.validity();
            Some(
                found.collect::<BTreeSet<_>>() == wanted
                    && validity.not_before.timestamp() <= seconds(now)
                    && seconds(now + DAY * RENEWAL_DAYS) < validity.not_after.timestamp(),
            )
        };
        check().unwrap_or(false)
    }
}

fn params(
    subject: &str,
    names: &[String],
    now: SystemTime,
    days: u32,
) -> Result<CertificateParams, GenerateError> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, subject);
    let now = rcgen::date_time_ymd(1970, 1, 1) + since_1970(now);
    // A client's clock may be behind.
    params.not_before = now - DAY;
    params.not_after = now + DAY * days;
    Ok(params)
}

fn since_1970(time: SystemTime) -> Duration {
    time.duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default()
}

fn text(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => {
            let short = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            let address = short.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
            Some(address.ok()?.to_string())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_replaced_when_it_no_longer_fits() {
        let start = SystemTime::UNIX_EPOCH + DAY * 20_000;
        let names = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
        let authority = Generated::authority("ours", start).unwrap();
        let pem = authority.issue(&names, start).unwrap().certificate;
        assert!(authority.covers(&pem, &names, start));
        assert!(authority.covers(&pem, &names, start + DAY * 59));
        assert!(!authority.covers(&pem, &names, start + DAY * 61));
        assert!(!authority.covers(&pem, &names, start - DAY * 2));
        assert!(!authority.covers(&pem, &names[1..], start));
        assert!(!authority.covers("damaged", &names, start));
        let other = Generated::authority("ours", start).unwrap();
        assert!(!other.covers(&pem, &names, start));
    }
}
