//! Reads Java's old keystore format, JKS.
//!
//! A file has a header, entries, and a SHA-1 digest over the password and all of these. Only private keys are encrypted.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{Digest, SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN, digest};
use rustls::pki_types::CertificateDer;

use super::StoreError;
use super::der::Element;

pub(super) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
/// The format puts this text between the password and the data.
const DIGEST_TEXT: &[u8] = b"Mighty Aphrodite";
const KEY_ENTRY: u32 = 1;
const TRUSTED_ENTRY: u32 = 2;
const DAMAGED: StoreError = StoreError::Damaged("JKS");

/// A private key with its chain, or one trusted certificate.
pub(super) struct Entry<'a> {
    pub(super) protected_key: Option<&'a [u8]>,
    pub(super) certificates: Vec<CertificateDer<'static>>,
}

/// Without a password, the digest isn't checked, as in Java.
pub(super) fn read<'a>(
    file: &'a [u8],
    password: Option<&str>,
) -> Result<Vec<Entry<'a>>, StoreError> {
    let (data, expected) = file.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or(DAMAGED)?;
    let entries = Reader(data).entries().ok_or(DAMAGED)?;
    if let Some(password) = password {
        let found = sha1(password, &[DIGEST_TEXT, data].concat());
        verify_slices_are_equal(found.as_ref(), expected).map_err(|_| StoreError::Password)?;
    }
    Ok(entries)
}

/// Decrypts a key to PKCS#8. Its protected form is a salt, the key XORed with a chain of digests, and a digest of the key.
pub(super) fn recover_key(protected: &[u8], password: &str) -> Result<Vec<u8>, StoreError> {
    let parts = Element::read(protected).and_then(Element::children);
    let Some([_algorithm, data]) = parts.as_deref() else {
        return Err(DAMAGED);
    };
    let (salt, rest) = data
        .body
        .split_first_chunk::<SHA1_OUTPUT_LEN>()
        .ok_or(DAMAGED)?;
    let (encrypted, expected) = rest.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or(DAMAGED)?;
    let mut key = Vec::with_capacity(encrypted.len());
    let mut pad = sha1(password, salt);
    for block in encrypted.chunks(SHA1_OUTPUT_LEN) {
        key.extend(block.iter().zip(pad.as_ref()).map(|(byte, pad)| byte ^ pad));
        pad = sha1(password, pad.as_ref());
    }
    verify_slices_are_equal(sha1(password, &key).as_ref(), expected)
        .map_err(|_| StoreError::KeyPassword)?;
    Ok(key)
}

/// The digest of the password in UTF-16, followed by the data.
pub(super) fn sha1(password: &str, data: &[u8]) -> Digest {
    let password = password.encode_utf16().flat_map(u16::to_be_bytes);
    let input: Vec<u8> = password.chain(data.iter().copied()).collect();
    digest(&SHA1_FOR_LEGACY_USE_ONLY, &input)
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn entries(mut self) -> Option<Vec<Entry<'a>>> {
        self.take(MAGIC.len())?;
        let version = self.number()?;
        let entries: Option<Vec<_>> = (0..self.number()?).map(|_| self.entry(version)).collect();
        entries.filter(|_| self.0.is_empty())
    }

    fn entry(&mut self, version: u32) -> Option<Entry<'a>> {
        let kind = self.number()?;
        let (_alias, _created) = (self.text()?, self.take(8)?);
        let (protected_key, count) = match kind {
            KEY_ENTRY => (Some(self.bytes()?), self.number()?),
            TRUSTED_ENTRY => (None, 1),
            _ => return None,
        };
        let certificates: Option<Vec<_>> = (0..count).map(|_| self.certificate(version)).collect();
        Some(Entry {
            protected_key,
            certificates: certificates?,
        })
    }

    fn certificate(&mut self, version: u32) -> Option<CertificateDer<'static>> {
        if version >= 2 {
            let _kind = self.text()?;
        }
        Some(self.bytes()?.to_vec().into())
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.0.split_off(..length)
    }

    fn number(&mut self) -> Option<u32> {
        Some(u32::from_be_bytes(self.take(4)?.try_into().ok()?))
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        self.take(length)
    }

    fn text(&mut self) -> Option<&'a [u8]> {
        let length = u16::from_be_bytes(self.take(2)?.try_into().ok()?);
        self.take(usize::from(length))
    }
}
