//! Reads PEM. Line breaks are optional, because a properties file joins the lines of a value.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::{StoreError, pkcs12};

const DAMAGED: StoreError = StoreError::Damaged("PEM");

pub(super) fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, StoreError> {
    let found = all(pem, "CERTIFICATE")?.into_iter();
    Ok(found.map(Into::into).collect())
}

/// The content of each block with this label.
pub(super) fn all(pem: &[u8], wanted: &str) -> Result<Vec<Vec<u8>>, StoreError> {
    let text = text(pem);
    let blocks = blocks(&text)?
        .into_iter()
        .filter(|(label, _)| *label == wanted);
    blocks.map(|(_, body)| decode(body)).collect()
}

/// One block, with lines of 64 characters.
pub(super) fn encode(label: &str, der: &[u8]) -> String {
    let lines = der
        .chunks(48)
        .map(|line| BASE64_STANDARD.encode(line) + "\n");
    format!(
        "-----BEGIN {label}-----\n{}-----END {label}-----\n",
        lines.collect::<String>()
    )
}

/// The first private key.
pub(super) fn key(pem: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, StoreError> {
    let text = text(pem);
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

/// Text between the blocks may have any encoding.
fn text(pem: &[u8]) -> String {
    mainstem_stdx::text::decode(pem).unwrap_or_else(|_| String::from_utf8_lossy(pem).into_owned())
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
    pkcs12::decrypt_key(encrypted, password)
}
