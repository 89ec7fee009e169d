//! Certificate revocation lists (RFC 5280). See `docs/adr/0018-certificates-as-in-java.md`.
//!
//! Invariant: a list can only keep a certificate out. The file is trusted like the truststore, so neither its signatures nor its dates matter.

use std::collections::{BTreeMap, BTreeSet};

use rustls::CertificateError;
use x509_parser::prelude::{CertificateRevocationList, FromDer, X509Name};

use super::certificate::x509;
use super::{StoreError, der, pem, subject};

/// Serial numbers by issuer.
#[derive(Debug, Default)]
pub(super) struct Revoked(BTreeMap<String, BTreeSet<Vec<u8>>>);

impl Revoked {
    /// Reads one or more lists, as PEM or DER.
    pub(super) fn read(bytes: &[u8]) -> Result<Self, StoreError> {
        let lists = match bytes.first() {
            Some(&der::SEQUENCE) => bytes.to_vec(),
            _ => match pem::all(bytes, "X509 CRL") {
                Err(StoreError::Format) => Vec::new(),
                blocks => blocks?.concat(),
            },
        };
        let (mut revoked, mut rest) = (Self::default(), lists.as_slice());
        loop {
            let (after, list) =
                CertificateRevocationList::from_der(rest).map_err(|_| StoreError::NoList)?;
            revoked.add(&list)?;
            if after.is_empty() {
                return Ok(revoked);
            }
            rest = after;
        }
    }

    fn add(&mut self, list: &CertificateRevocationList<'_>) -> Result<(), StoreError> {
        let issuer = name(list.issuer()).ok_or(StoreError::NoList)?;
        let serials = self.0.entry(issuer).or_default();
        for entry in list.iter_revoked_certificates() {
            // The only standard one assigns the entry to another issuer.
            if entry.iter_extensions().any(|extension| extension.critical) {
                return Err(StoreError::IndirectList);
            }
            serials.insert(entry.serial().to_bytes_be());
        }
        Ok(())
    }

    /// A certificate that can't be read fails too, because another parser might accept it.
    pub(super) fn check(&self, der: &[u8]) -> Result<(), CertificateError> {
        if self.0.is_empty() {
            return Ok(());
        }
        let certificate = x509(der).ok_or(CertificateError::BadEncoding)?;
        let issuer = name(certificate.issuer()).ok_or(CertificateError::BadEncoding)?;
        let serial = certificate.tbs_certificate.serial.to_bytes_be();
        match self.0.get(&issuer) {
            Some(serials) if serials.contains(&serial) => Err(CertificateError::Revoked),
            _ => Ok(()),
        }
    }
}

/// A list and a certificate may encode the same name with different types of string.
fn name(name: &X509Name<'_>) -> Option<String> {
    Some(subject::print(name.as_raw())?.to_lowercase())
}
