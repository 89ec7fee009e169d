//! Stored JSON objects with a version. See `docs/formats.md`.
//!
//! Invariants: an object without a version has version 1. A rewrite keeps the fields that this release doesn't know, and refuses an object
//! that it can't read.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The field with the version.
pub const VERSION_FIELD: &str = "version";

/// The version that this release writes. It also reads all earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FormatVersion(pub u64);

/// Why a stored value can't be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoredValueError {
    /// Its version is too high.
    #[error("it has format version {found}, and this release reads up to version {known}")]
    Newer {
        /// The stored version.
        found: u64,
        /// The highest version that this release reads.
        known: u64,
    },
    /// It is JSON, but has a value that this release doesn't know, or lacks one.
    #[error("this release doesn't know its content: {cause}")]
    Unknown {
        /// What doesn't fit.
        cause: String,
    },
    /// It isn't JSON.
    #[error("it isn't JSON: {cause}")]
    Damaged {
        /// Where the syntax is wrong.
        cause: String,
    },
}

impl From<serde_json::Error> for StoredValueError {
    fn from(error: serde_json::Error) -> Self {
        let cause = error.to_string();
        match error.is_data() {
            true => Self::Unknown { cause },
            false => Self::Damaged { cause },
        }
    }
}

impl FormatVersion {
    /// Fails if `found` is newer.
    pub fn check(self, found: u64) -> Result<(), StoredValueError> {
        let known = self.0;
        match found <= known {
            true => Ok(()),
            false => Err(StoredValueError::Newer { found, known }),
        }
    }

    /// Reads an object.
    pub fn decode<T: DeserializeOwned>(self, stored: &[u8]) -> Result<T, StoredValueError> {
        self.check(version_of(stored)?)?;
        Ok(serde_json::from_slice(stored)?)
    }

    /// True for an object of this version or an earlier one.
    pub fn reads(self, stored: &[u8]) -> bool {
        version_of(stored).is_ok_and(|found| found <= self.0)
    }

    /// Writes a new object.
    pub fn encode<T: Serialize>(self, new: &T) -> serde_json::Result<Vec<u8>> {
        Ok(self.stamp(serde_json::to_value(new)?))
    }

    /// Writes an object in place of `stored`, with the unknown fields of that one.
    pub fn rewrite<T: Serialize + DeserializeOwned>(
        self,
        stored: &[u8],
        new: &T,
    ) -> Result<Vec<u8>, StoredValueError> {
        let known = serde_json::to_value(self.decode::<T>(stored)?)?;
        let mut whole: Value = serde_json::from_slice(stored)?;
        change(&mut whole, &known, serde_json::to_value(new)?);
        Ok(self.stamp(whole))
    }

    fn stamp(self, mut value: Value) -> Vec<u8> {
        if let Some(fields) = value.as_object_mut() {
            fields.insert(VERSION_FIELD.to_owned(), self.0.into());
        }
        value.to_string().into_bytes()
    }
}

fn version_of(stored: &[u8]) -> serde_json::Result<u64> {
    #[derive(Deserialize)]
    struct Head {
        version: Option<u64>,
    }
    let Head { version } = serde_json::from_slice(stored)?;
    Ok(version.unwrap_or(1))
}

/// One field of an object that is unreadable as a whole. The default if the field is unreadable too.
pub fn field<T: DeserializeOwned + Default>(stored: &[u8], name: &str) -> T {
    let whole: Value = serde_json::from_slice(stored).unwrap_or_default();
    T::deserialize(&whole[name]).unwrap_or_default()
}

/// Applies the difference between `old` and `new` to `whole`. A list that has changed is replaced.
fn change(whole: &mut Value, old: &Value, new: Value) {
    if *old == new {
        return;
    }
    match (whole, old, new) {
        (Value::Object(whole), Value::Object(old), Value::Object(new)) => {
            whole.retain(|name, _| new.contains_key(name) || !old.contains_key(name));
            for (name, new) in new {
                match (whole.get_mut(&name), old.get(&name)) {
                    (Some(whole), Some(old)) => change(whole, old, new),
                    _ => drop(whole.insert(name, new)),
                }
            }
        }
        (whole, _, new) => *whole = new,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    struct Tree {
        #[serde(skip_serializing_if = "Option::is_none")]
        size: Option<u8>,
        parts: BTreeMap<String, Tree>,
    }

    #[test]
    fn a_rewrite_keeps_unknown_fields_at_every_depth() {
        let stored = br#"{"size":1,"x":1,"parts":{"a":{"parts":{},"y":2},"b":{"parts":{}}}}"#;
        let mut tree: Tree = FormatVersion(1).decode(stored).unwrap();
        tree.size = None;
        tree.parts.remove("b");
        tree.parts.get_mut("a").unwrap().size = Some(3);
        let written = FormatVersion(1).rewrite(stored, &tree).unwrap();
        assert_eq!(
            serde_json::from_slice::<Value>(&written).unwrap(),
            serde_json::json!({"x": 1, "parts": {"a": {"parts": {}, "y": 2, "size": 3}}, "version": 1})
        );
    }

    #[test]
    fn an_unreadable_object_is_not_rewritten() {
        for (stored, words) in [
            (r#"{"version":2,"parts":{}}"#, "format version 2"),
            (r#"{"version":"2","parts":{}}"#, "doesn't know"),
            (r#"{"parts":7}"#, "doesn't know"),
            (r#"{"par"#, "isn't JSON"),
        ] {
            let refused = FormatVersion(1).rewrite(stored.as_bytes(), &Tree::default());
            assert!(refused.unwrap_err().to_string().contains(words), "{stored}");
        }
    }
}
