//! Makes certificates for the tests below, and connects a client to a server. `interop/tls` has certificates from `keytool` and `openssl`.

mod handshakes;
mod names;
mod revocation;
mod stores;
mod workers;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair,
    SigningKey,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::der::{Element, SEQUENCE, element};
use super::{Accepted, HandshakeError, TlsAcceptor, TlsConnector, TlsSettings};

/// A key with its certificate.
struct Holder {
    params: CertificateParams,
    key: KeyPair,
    der: Vec<u8>,
}

fn params(name: &str, hosts: &[&str]) -> CertificateParams {
    let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
    let mut params = CertificateParams::new(hosts).unwrap();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

fn authority_params(name: &str) -> CertificateParams {
    let mut params = params(name, &[]);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}

impl Holder {
    fn self_signed(params: CertificateParams) -> Self {
        let key = KeyPair::generate().unwrap();
        let der = params.self_signed(&key).unwrap().der().to_vec();
        Self { params, key, der }
    }

    fn authority(name: &str) -> Self {
        Self::self_signed(authority_params(name))
    }

    fn sign(&self, params: CertificateParams) -> Self {
        let key = KeyPair::generate().unwrap();
        let issuer = Issuer::from_params(&self.params, &self.key);
        let der = params.signed_by(&key, &issuer).unwrap().der().to_vec();
        Self { params, key, der }
    }

    /// Version 1 lacks the first field, which is the version, and the extensions.
    fn sign_v1(&self, params: CertificateParams) -> Self {
        let new = self.sign(params);
        let parts = Element::read(&new.der).unwrap().children().unwrap();
        let fields = parts[0].children().unwrap();
        let fields: Vec<&[u8]> = fields[1..7].iter().map(|field| field.whole).collect();
        let signed = element(SEQUENCE, &fields);
        let signature = element(0x03, &[&[0], &self.key.sign(&signed).unwrap()]);
        let der = element(SEQUENCE, &[&signed, parts[1].whole, &signature]);
        Self { der, ..new }
    }

    /// On one line, as in a properties file.
    fn pem(&self) -> String {
        pem("CERTIFICATE", &self.der)
    }
}

fn pem(label: &str, der: &[u8]) -> String {
    format!(
        "-----BEGIN {label}----- {} -----END {label}-----",
        BASE64_STANDARD.encode(der)
    )
}

/// `chain` begins with the holder of the key.
fn settings(chain: &[&Holder], trusted: &[&Holder], more: &[(&str, &str)]) -> TlsSettings {
    let join = |holders: &[&Holder]| {
        holders
            .iter()
            .map(|holder| holder.pem())
            .collect::<String>()
    };
    let key = chain
        .first()
        .map(|own| own.key.serialize_pem())
        .unwrap_or_default();
    let (chain, trusted) = (join(chain), join(trusted));
    let stores = [
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.key", &key),
        ("ssl.keystore.certificate.chain", &chain),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.certificates", &trusted),
    ];
    TlsSettings::of(&[&stores, more].concat())
}

/// The client's and the server's end.
async fn sockets() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).await;
    (client.unwrap(), listener.accept().await.unwrap().0)
}

/// The results of the client and of the server. The client reads a byte, and with it any session ticket or alert.
async fn meet(
    client: &TlsConnector,
    host: &str,
    server: &TlsAcceptor,
) -> (Result<(), HandshakeError>, Result<Accepted, HandshakeError>) {
    let (outgoing, incoming) = sockets().await;
    let connect = async {
        client.connect(host, outgoing).await?.read_u8().await?;
        Ok(())
    };
    let accept = async {
        let mut accepted = server.accept(incoming).await?;
        accepted.stream.write_u8(1).await?;
        accepted.stream.flush().await?;
        Ok(accepted)
    };
    tokio::join!(connect, accept)
}

/// The client's subject, or why the server rejected it.
async fn login(client: &TlsConnector, server: &TlsAcceptor) -> String {
    match meet(client, "node", server).await.1 {
        Ok(accepted) => accepted
            .peer
            .map_or("anonymous".to_owned(), |peer| peer.subject),
        Err(error) => error.to_string(),
    }
}

#[track_caller]
fn assert_has(found: &str, expected: &str) {
    assert!(found.contains(expected), "{found:?} lacks {expected:?}");
}
