//! Decides whether a peer's certificate is trusted. See `docs/adr/0018-certificates-as-in-java.md`.
//!
//! webpki checks chains. This module adds two cases that Java accepts and webpki can't express: a certificate that is itself in the truststore, and
//! an X.509 v1 certificate whose issuer is in the truststore.
//!
//! Invariant: only an authority can vouch for others. A client whose own certificate is in the truststore can't sign new ones.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, PeerMisbehaved,
    RootCertStore, SignatureScheme,
};
use x509_parser::prelude::{X509Certificate, X509Version};

use super::certificate::x509;
use super::der::Element;
use super::error::OldCertificate;
use super::revocation::Revoked;
use super::{Certificate, TlsError};

#[derive(Debug)]
pub(super) struct Trust {
    /// The certificates of the truststore. Empty for the system's authorities: public certificates need no exceptions.
    listed: Vec<CertificateDer<'static>>,
    authorities: Arc<RootCertStore>,
    revoked: Revoked,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Trust {
    pub(super) fn of(
        mut listed: Vec<CertificateDer<'static>>,
        revoked: Revoked,
        provider: &CryptoProvider,
    ) -> Self {
        // A peer needn't send an authority of the truststore, so the check of its chain wouldn't see it.
        listed.retain(|der| revoked.check(der).is_ok());
        let mut authorities = RootCertStore::empty();
        let signers = listed
            .iter()
            .filter(|der| x509(der).is_some_and(|parsed| is_authority(&parsed)));
        authorities.add_parsable_certificates(signers.cloned());
        Self {
            listed,
            authorities: Arc::new(authorities),
            revoked,
            algorithms: provider.signature_verification_algorithms,
        }
    }

    pub(super) fn of_system(revoked: Revoked, provider: &CryptoProvider) -> Result<Self, TlsError> {
        let mut authorities = RootCertStore::empty();
        authorities.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        if authorities.is_empty() {
            return Err(TlsError::NoSystemRoots);
        }
        Ok(Self {
            authorities: Arc::new(authorities),
            ..Self::of(Vec::new(), revoked, provider)
        })
    }

    /// `check_chain` handles the usual case.
    fn verify(
        &self,
        der: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
        check_chain: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        for sent in std::iter::once(&**der).chain(issuers.iter().map(|issuer| &**issuer)) {
            self.revoked.check(sent)?;
        }
        let leaf = parse(der)?;
        let is_listed = self.listed.iter().any(|listed| **listed == **der);
        if !is_listed && leaf.version() != X509Version::V1 {
            return check_chain();
        }
        if !is_listed && !self.has_issuer_of(&leaf, der) {
            return Err(CertificateError::Other(OtherError(Arc::new(OldCertificate))).into());
        }
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        match leaf.validity() {
            validity if now < validity.not_before.timestamp() => {
                Err(CertificateError::NotValidYet.into())
            }
            validity if now > validity.not_after.timestamp() => {
                Err(CertificateError::Expired.into())
            }
            _ => Ok(()),
        }
    }

    /// Whether an authority of the truststore has signed a v1 certificate. One with name constraints doesn't count, because nothing checks them here.
    fn has_issuer_of(&self, leaf: &X509Certificate<'_>, der: &[u8]) -> bool {
        let parts = Element::read(der).and_then(Element::children);
        let Some([signed, algorithm, _]) = parts.as_deref() else {
            return false;
        };
        let has_signed = |issuer: X509Certificate<'_>| {
            let algorithms = self.algorithms.all.iter();
            let algorithms =
                algorithms.filter(|known| *known.signature_alg_id() == *algorithm.body);
            issuer.subject().as_raw() == leaf.issuer().as_raw()
                && is_authority(&issuer)
                && matches!(issuer.name_constraints(), Ok(None))
                && is_signed_by(
                    &issuer,
                    algorithms,
                    signed.whole,
                    &leaf.signature_value.data,
                )
        };
        leaf.extensions().is_empty()
            && self
                .listed
                .iter()
                .filter_map(|der| x509(der))
                .any(has_signed)
    }

    /// Checks that the peer has the key of its certificate. rustls' own function rejects v1 certificates.
    fn verify_tls12(
        &self,
        message: &[u8],
        der: &[u8],
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let known = self
            .algorithms
            .mapping
            .iter()
            .find(|(scheme, _)| *scheme == signed.scheme);
        let (_, algorithms) =
            known.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
        match is_signed_by(&parse(der)?, algorithms.iter(), message, signed.signature()) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13(
        &self,
        message: &[u8],
        der: &[u8],
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = parse(der)?.public_key().raw.to_vec();
        verify_tls13_signature_with_raw_key(message, &key.into(), signed, &self.algorithms)
    }
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, Error> {
    x509(der).ok_or(CertificateError::BadEncoding.into())
}

/// Version 1 has no way to mark an authority, so a self-signed certificate counts as one, as in Java.
fn is_authority(certificate: &X509Certificate<'_>) -> bool {
    if certificate.version() == X509Version::V1 {
        return certificate.subject().as_raw() == certificate.issuer().as_raw();
    }
    let usage = certificate.key_usage();
    certificate.is_ca()
        && usage.is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()))
}

fn is_signed_by<'a>(
    signer: &X509Certificate<'_>,
    algorithms: impl Iterator<Item = &'a &'static dyn SignatureVerificationAlgorithm>,
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = signer.public_key();
    let Some(kind) = Element::read(key.raw).and_then(|key| Element::read(key.body)) else {
        return false;
    };
    let mut fitting = algorithms.filter(|algorithm| *algorithm.public_key_alg_id() == *kind.body);
    fitting.any(|algorithm| {
        algorithm
            .verify_signature(&key.subject_public_key.data, message, signature)
            .is_ok()
    })
}

/// A server's check of its clients.
#[derive(Clone, Debug)]
pub(super) struct ClientCheck {
    trust: Arc<Trust>,
    /// `None` if the truststore has no authority.
    chains: Option<Arc<dyn ClientCertVerifier>>,
    /// A Java client sends only a certificate from one of these issuers.
    issuers: Vec<DistinguishedName>,
    is_required: bool,
}

impl ClientCheck {
    pub(super) fn new(trust: Trust, provider: &Arc<CryptoProvider>, is_required: bool) -> Self {
        let chains = WebPkiClientVerifier::builder_with_provider(
            trust.authorities.clone(),
            provider.clone(),
        );
        let listed = trust.listed.iter().filter_map(|der| x509(der));
        let issuers = listed.map(|listed| {
            let issuer = if is_authority(&listed) {
                listed.subject()
            } else {
                listed.issuer()
            };
            DistinguishedName::from(issuer.as_raw().to_vec())
        });
        Self {
            chains: chains.build().ok(),
            issuers: issuers.collect(),
            trust: Arc::new(trust),
            is_required,
        }
    }

    /// The same check for clients that may send no certificate.
    pub(super) fn optional(&self) -> Self {
        Self {
            is_required: false,
            ..self.clone()
        }
    }
}

impl ClientCertVerifier for ClientCheck {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.issuers
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust.verify(leaf, issuers, now, || {
            let chains = self
                .chains
                .as_ref()
                .ok_or(CertificateError::UnknownIssuer)?;
            chains.verify_client_cert(leaf, issuers, now).map(drop)
        })?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.verify_tls12(message, leaf, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.verify_tls13(message, leaf, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

/// A client's check of its server.
#[derive(Debug)]
pub(super) struct ServerCheck {
    pub(super) trust: Trust,
    pub(super) checks_host: bool,
}

impl ServerCheck {
    fn verify_host(&self, leaf: &CertificateDer<'_>, host: &ServerName<'_>) -> Result<(), Error> {
        let certificate = Certificate::parse(leaf).ok_or(CertificateError::BadEncoding)?;
        // Java's rule also accepts the common name. Name constraints don't cover that, so it applies only to private authorities without them.
        let is_constrained = self
            .trust
            .authorities
            .roots
            .iter()
            .any(|root| root.name_constraints.is_some());
        if !self.trust.listed.is_empty() && !is_constrained && certificate.covers(&host.to_str()) {
            return Ok(());
        }
        let parsed =
            ParsedCertificate::try_from(leaf).map_err(|_| CertificateError::NotValidForName)?;
        verify_server_name(&parsed, host)
    }
}

impl ServerCertVerifier for ServerCheck {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Trust {
            authorities,
            algorithms,
            ..
        } = &self.trust;
        self.trust.verify(leaf, issuers, now, || {
            let parsed = ParsedCertificate::try_from(leaf)?;
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                authorities,
                issuers,
                now,
                algorithms.all,
            )
        })?;
        if self.checks_host {
            self.verify_host(leaf, host)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.verify_tls12(message, leaf, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.verify_tls13(message, leaf, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}
