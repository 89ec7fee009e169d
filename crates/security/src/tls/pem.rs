//! Reads PEM. Line breaks are optional, because a properties file joins the lines of a value.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use p12_keystore::Pkcs12Archive;
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::StoreError;
use super::der::{OCTETS, OID, SEQUENCE, element};

const DAMAGED: StoreError = StoreError::Damaged("PEM");

pub(super) fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, StoreError> {
    let text = String::from_utf8_lossy(pem);
    let blocks = blocks(&text)?
        .into_iter()
        .filter(|(label, _)| *label == "CERTIFICATE");
    blocks.map(|(_, body)| Ok(decode(body)?.into())).collect()
}

/// The first private key.
pub(super) fn key(pem: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, StoreError> {
    let text = String::from_utf8_lossy(pem);
    let found = blocks(&text)?
        .into_iter()
        .find(|(label, _)| label.ends_with("PRIVATE KEY"));
    let (label, body) = found.ok_or(StoreError::NoKey)?;
    if body.contains("Proc-Type:") {
        return Err(StoreError::OldEncryption);
    }
    let der = decode(body)?;
    match label {
        "PRIVATE KEY" => Ok(PrivateKeyDer::Pkcs8(der.into())),
        "ENCRYPTED PRIVATE KEY" => Ok(PrivateKeyDer::Pkcs8(
            decrypt(&der, password)
                .ok_or(StoreError::KeyPassword)?
                .into(),
        )),
        "RSA PRIVATE KEY" => Ok(PrivateKeyDer::Pkcs1(der.into())),
        "EC PRIVATE KEY" => Ok(PrivateKeyDer::Sec1(der.into())),
        _ => Err(StoreError::KeyKind),
    }
}

/// The label and the body of each block.
fn blocks(text: &str) -> Result<Vec<(&str, &str)>, StoreError> {
    let block = |rest| {
        let (label, rest) = str::split_once(rest, "-----")?;
        Some((label, rest.split_once("-----END ")?.0))
    };
    let blocks: Option<Vec<_>> = text.split("-----BEGIN ").skip(1).map(block).collect();
    match blocks.ok_or(DAMAGED)? {
        blocks if blocks.is_empty() => Err(StoreError::Format),
        blocks => Ok(blocks),
    }
}

fn decode(body: &str) -> Result<Vec<u8>, StoreError> {
    let body: String = body.split_whitespace().collect();
    BASE64_STANDARD.decode(body).map_err(|_| DAMAGED)
}

fn decrypt(encrypted: &[u8], password: &str) -> Option<Vec<u8>> {
    if let Ok(info) = EncryptedPrivateKeyInfoRef::try_from(encrypted) {
        return Some(info.decrypt(password).ok()?.as_bytes().to_vec());
    }
    // Kafka on Java 17 can't read today's encryption (PBES2), so its users have keys with PBE-SHA1-3DES. Only the PKCS#12 reader decrypts those.
    let archive = Pkcs12Archive::from_pkcs12(&as_pkcs12(encrypted), password).ok()?;
    Some(archive.keys.first()?.key.as_der().to_vec())
}

/// Wraps an encrypted key in the smallest PKCS#12 file (RFC 7292).
fn as_pkcs12(key: &[u8]) -> Vec<u8> {
    const VERSION: &[u8] = &[0x02, 1, 3];
    const DATA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 1];
    const SHROUDED_KEY: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 10, 1, 2];
    const EXPLICIT: u8 = 0xa0;
    let typed = |oid: &[u8], content: &[u8]| {
        element(
            SEQUENCE,
            &[&element(OID, &[oid]), &element(EXPLICIT, &[content])],
        )
    };
    let list_of = |item: &[u8]| typed(DATA, &element(OCTETS, &[&element(SEQUENCE, &[item])]));
    let safe = list_of(&typed(SHROUDED_KEY, key));
    element(SEQUENCE, &[VERSION, &list_of(&safe)])
}
