//! Reads PKCS#12 files (RFC 7292), also those whose keys have a password of their own.
//!
//! The library decrypts a whole file with one password. So this module takes the keys out, and wraps each part in a file of its own.

use p12_keystore::Pkcs12Archive;
use p12_keystore::error::Error;

use super::StoreError;
use super::der::{Element, OCTETS, OID, SEQUENCE, element};

const VERSION: &[u8] = &[0x02, 1, 3];
const DATA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 1];
const SHROUDED_KEY: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 10, 1, 2];
const EXPLICIT: u8 = 0xa0;

pub(super) struct Pkcs12<'a> {
    /// What the store's password opens.
    pub(super) opened: Pkcs12Archive,
    /// The bags of keys with another password.
    locked: Vec<&'a [u8]>,
}

impl<'a> Pkcs12<'a> {
    pub(super) fn read(bytes: &'a [u8], password: &str) -> Result<Self, StoreError> {
        match Pkcs12Archive::from_pkcs12(bytes, password) {
            Ok(opened) => Ok(Self {
                opened,
                locked: Vec::new(),
            }),
            Err(Error::MacError(_)) => Err(StoreError::Password),
            Err(error) => Self::read_around_keys(bytes, password).ok_or(StoreError::Pkcs12(error)),
        }
    }

    fn read_around_keys(bytes: &'a [u8], password: &str) -> Option<Self> {
        let (mut safes, mut locked) = (Vec::new(), Vec::new());
        for safe in items(*Element::read(bytes)?.children()?.get(1)?)? {
            let Some(bags) = items(safe) else {
                safes.push(safe.whole.to_vec());
                continue;
            };
            let is_key = |bag: &Element<'_>| content(*bag, SHROUDED_KEY).is_some();
            let (keys, others): (Vec<_>, Vec<_>) = bags.into_iter().partition(is_key);
            locked.extend(keys.iter().map(|bag| bag.whole));
            let others: Vec<_> = others.iter().map(|bag| bag.whole).collect();
            safes.push(list(&others.concat()));
        }
        let opened = open(&safes.concat(), password).filter(|_| !locked.is_empty())?;
        Some(Self { opened, locked })
    }

    pub(super) fn has_key(&self) -> bool {
        !self.opened.keys.is_empty() || !self.locked.is_empty()
    }

    /// Decrypts the first key, if it has a password of its own.
    pub(super) fn unlock(mut self, key_password: &str) -> Result<Pkcs12Archive, StoreError> {
        if let Some(bag) = self.locked.first() {
            let unlocked = open(&list(bag), key_password).ok_or(StoreError::KeyPassword)?;
            self.opened.keys = unlocked.keys;
        }
        Ok(self.opened)
    }
}

/// Decrypts a PKCS#8 key with one of the algorithms of PKCS#12.
pub(super) fn decrypt_key(encrypted: &[u8], password: &str) -> Option<Vec<u8>> {
    let archive = open(&list(&typed(SHROUDED_KEY, encrypted)), password)?;
    Some(archive.keys.first()?.key.as_der().to_vec())
}

/// Reads safes as a file without a checksum.
fn open(safes: &[u8], password: &str) -> Option<Pkcs12Archive> {
    Pkcs12Archive::from_pkcs12(&element(SEQUENCE, &[VERSION, &list(safes)]), password).ok()
}

fn typed(oid: &[u8], content: &[u8]) -> Vec<u8> {
    let parts = [element(OID, &[oid]), element(EXPLICIT, &[content])];
    element(SEQUENCE, &[&parts.concat()])
}

/// The reverse of [`typed`]. `None` if the element has another type.
fn content<'a>(typed: Element<'a>, oid: &[u8]) -> Option<Element<'a>> {
    match typed.children()?.as_slice() {
        [found, content, ..] if found.body == oid => Element::read(content.body),
        _ => None,
    }
}

/// A file is a list of safes, and a safe is a list of bags.
pub(super) fn list(items: &[u8]) -> Vec<u8> {
    typed(DATA, &element(OCTETS, &[&element(SEQUENCE, &[items])]))
}

/// The reverse of [`list`]. `None` if the list is encrypted.
pub(super) fn items(list: Element<'_>) -> Option<Vec<Element<'_>>> {
    Element::read(content(list, DATA)?.body)?.children()
}
