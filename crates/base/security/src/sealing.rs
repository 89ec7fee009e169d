//! Encrypts stored secrets with AES-256-GCM. See `docs/adr/0082-encrypted-secrets.md`.
//!
//! A cluster usually has one key. It has several if two clients have created the first one at once, or if a restore was given another one.
//! Sets of keys only grow, so nodes agree by merging theirs.

use std::collections::BTreeSet;
use std::fmt;

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::sasl::random_bytes;

const KEY_BYTES: usize = 32;

/// The keys that encrypt secrets.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretKeys(BTreeSet<[u8; KEY_BYTES]>);

/// The text of [`SecretKeys`] is damaged.
#[derive(Debug, thiserror::Error)]
#[error("line {line} isn't a key of {KEY_BYTES} bytes in base64")]
pub struct InvalidSecretKey {
    line: usize,
}

impl SecretKeys {
    pub fn generate() -> Self {
        Self([random_bytes()].into())
    }

    /// Reads one key from each line.
    pub fn parse(text: &str) -> Result<Self, InvalidSecretKey> {
        let lines = (1..)
            .zip(text.lines().map(str::trim))
            .filter(|it| !it.1.is_empty());
        let key = |(line, text)| {
            STANDARD
                .decode(text)
                .ok()
                .and_then(|it| it.try_into().ok())
                .ok_or(InvalidSecretKey { line })
        };
        lines.map(key).collect::<Result<_, _>>().map(Self)
    }

    /// The text that [`Self::parse`] reads.
    pub fn reveal(&self) -> String {
        self.0
            .iter()
            .map(|key| STANDARD.encode(key) + "\n")
            .collect()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns true if the other set had a new key.
    pub fn merge(&mut self, other: &Self) -> bool {
        let before = self.0.len();
        self.0.extend(&other.0);
        self.0.len() > before
    }

    /// The result opens only with the same `context`, so it can't be moved to another place. `None` without a key.
    pub fn seal(&self, context: &str, secret: &str) -> Option<String> {
        let mut sealed = secret.as_bytes().to_vec();
        let nonce =
            cipher(self.0.first()?).seal_in_place_append_tag(Aad::from(context), &mut sealed);
        let nonce = nonce.expect("a secret is far below the limit of AES-GCM");
        Some(STANDARD.encode([&nonce.as_ref()[..], &sealed].concat()))
    }

    /// `None` if no key fits.
    pub fn open(&self, context: &str, sealed: &str) -> Option<String> {
        let sealed = STANDARD.decode(sealed).ok()?;
        let (nonce, sealed) = sealed.split_first_chunk::<NONCE_LEN>()?;
        self.0.iter().find_map(|key| {
            let mut bytes = sealed.to_vec();
            let secret =
                cipher(key).open_in_place(Nonce::from(nonce), Aad::from(context), &mut bytes);
            String::from_utf8(secret.ok()?.to_vec()).ok()
        })
    }
}

fn cipher(key: &[u8; KEY_BYTES]) -> RandomizedNonceKey {
    RandomizedNonceKey::new(&AES_256_GCM, key).expect("the key has the length of AES-256")
}

impl fmt::Debug for SecretKeys {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} secret keys", self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_opens_only_with_its_key_and_in_its_place() {
        let (own, mut other) = (SecretKeys::generate(), SecretKeys::generate());
        let sealed = own.seal("here", "s3cret").unwrap();
        assert_ne!(own.seal("here", "s3cret").unwrap(), sealed);
        assert_eq!(own.open("there", &sealed), None);
        assert_eq!(other.open("here", &sealed), None);
        assert!(other.merge(&SecretKeys::parse(&own.reveal().replace('\n', "\r\n\n")).unwrap()));
        assert!(!other.merge(&own));
        assert_eq!(other.open("here", &sealed).as_deref(), Some("s3cret"));
        assert_eq!(own.open("here", &sealed[4..]), None);
        assert_eq!(SecretKeys::default().seal("here", "s3cret"), None);
        assert_eq!(SecretKeys::parse("\nAAAA").unwrap_err().line, 2);
    }
}
