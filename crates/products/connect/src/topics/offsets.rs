//! The topic of offsets. A key is `["connector",{partition}]`, and its value is the offset.

use std::collections::BTreeMap;

use mainstem_client::Record;
use mainstem_client::stored::StoredValueError;
use mainstem_plugin::SourceOffset;
use serde_json::{Map, Value as Json, json};

use super::{Entry, Fold, check_version};
use crate::error::RequestError;

pub(crate) type Object = Map<String, Json>;

/// The offsets of one connector.
#[derive(Debug)]
pub(crate) struct Offsets {
    connector: String,
    /// How its keys start.
    prefix: String,
    /// The partition and the value of each key. Most values are replaced at once, so they are parsed on demand.
    entries: BTreeMap<String, (Object, Vec<u8>)>,
    /// The keys whose latest record has a newer format.
    newer: BTreeMap<String, StoredValueError>,
    /// The timestamp of its newest record, or 0.
    pub(crate) stored_ms: i64,
}

impl Offsets {
    pub(crate) fn new(connector: &str) -> Self {
        Self {
            connector: connector.to_owned(),
            prefix: format!("[{},", json!(connector)),
            entries: BTreeMap::new(),
            newer: BTreeMap::new(),
            stored_ms: 0,
        }
    }

    /// Fails if this release can't read an offset. Without it, a source would start from the beginning.
    pub(crate) fn check_readable(&self) -> Result<(), RequestError> {
        let malformed = self.entries.iter().filter_map(|(key, (_, value))| {
            let error = serde_json::from_slice::<Option<Object>>(value).err()?;
            Some((key.clone(), StoredValueError::from(error)))
        });
        match self.newer.clone().into_iter().chain(malformed).next() {
            Some((key, cause)) => Err(RequestError::Unreadable { key, cause }),
            None => Ok(()),
        }
    }

    /// The readable offsets.
    pub(crate) fn all(&self) -> Vec<SourceOffset> {
        let parse = |(partition, value): &(Object, Vec<u8>)| {
            Some(SourceOffset {
                partition: partition.clone(),
                offset: serde_json::from_slice(value).ok()?,
            })
        };
        self.entries.values().filter_map(parse).collect()
    }

    /// Sets or removes an offset. It reuses the stored key, whose fields may be in another order: compaction compares bytes.
    pub(crate) fn entry(&self, partition: &Object, offset: Option<Object>) -> Entry {
        let mut key = json!([self.connector, partition]).to_string();
        if !self.entries.contains_key(&key)
            && let Some((stored, _)) = self
                .entries
                .iter()
                .find(|(_, (stored, _))| stored == partition)
        {
            key.clone_from(stored);
        }
        Entry::new(key, offset.map(Json::Object))
    }
}

impl Fold for Offsets {
    fn apply(&mut self, record: &Record) {
        let key = record
            .key
            .as_deref()
            .and_then(|key| std::str::from_utf8(key).ok());
        let Some(key) = key.filter(|key| key.starts_with(&self.prefix)) else {
            return;
        };
        self.stored_ms = self.stored_ms.max(record.timestamp);
        match check_version(record) {
            Err(cause) if record.value.is_some() => self.newer.insert(key.to_owned(), cause),
            _ => self.newer.remove(key),
        };
        match (record.value.as_deref(), self.entries.get_mut(key)) {
            (None, _) => drop(self.entries.remove(key)),
            (Some(value), Some((_, stored))) => value.clone_into(stored),
            (Some(value), None) => {
                if let Ok((_, partition)) = serde_json::from_str::<(String, Object)>(key) {
                    self.entries
                        .insert(key.to_owned(), (partition, value.to_vec()));
                }
            }
        }
    }
}
