//! The objects of one partition: `logs/CLUSTER/TOPIC-ID.PARTITION/STAMP-SERIAL.KIND`.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use mainstem_storage::journal::LogId;
use serde::{Deserialize, Serialize};

use crate::error::BucketError;
use crate::pack::{self, Packs};
use crate::store::BackupStore;

/// The number of a round. A restore starts a higher generation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BackupEpoch {
    pub generation: u64,
    pub round: u64,
}

/// What leads to an object, and proves its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectRef {
    pub name: String,
    pub bytes: u64,
    pub(crate) crc: u32,
}

#[derive(Clone, Debug)]
pub struct KeyPrefix {
    pub(crate) store: Arc<dyn BackupStore>,
    /// It ends with a slash.
    pub(crate) folder: String,
    packs: Option<Arc<Packs>>,
}

/// Writes the objects of one round to a key prefix.
pub(crate) struct Writer {
    pub(crate) key_prefix: KeyPrefix,
    stamp: BackupEpoch,
    serial: AtomicU64,
    /// Where its small objects go.
    pub(crate) packs: Option<Arc<Packs>>,
}

impl ObjectRef {
    /// The key of the pack that has it.
    pub fn pack(&self) -> Option<&str> {
        pack::locate(&self.name).map(|it| it.0)
    }

    /// The round that wrote it.
    pub fn stamp(&self) -> Option<BackupEpoch> {
        BackupEpoch::parse(self.name.rsplit('/').next()?)
    }
}

impl BackupEpoch {
    /// Reads the start of a name.
    pub fn parse(name: &str) -> Option<Self> {
        let mut numbers = name.split(['-', '.']).map(str::parse);
        Some(Self {
            generation: numbers.next()?.ok()?,
            round: numbers.next()?.ok()?,
        })
    }
}

impl fmt::Display for BackupEpoch {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}-{:08}", self.generation, self.round)
    }
}

impl KeyPrefix {
    pub fn new(store: &Arc<dyn BackupStore>, cluster: &str, (topic, index): LogId) -> Self {
        Self::named(store, cluster, &format!("{topic}.{index}"))
    }

    /// Each round starts with an object here, which every node must find. The sweep removes it.
    pub fn of_probes(store: &Arc<dyn BackupStore>, cluster: &str) -> Self {
        Self::named(store, cluster, "probes")
    }

    pub(crate) fn named(store: &Arc<dyn BackupStore>, cluster: &str, name: &str) -> Self {
        Self {
            store: store.clone(),
            folder: format!("{}{name}/", Self::root(cluster)),
            packs: None,
        }
    }

    /// Reads earlier packs through the cache of this round.
    #[must_use]
    pub fn with_packs(self, packs: &Arc<Packs>) -> Self {
        let packs = Some(packs.clone());
        Self { packs, ..self }
    }

    pub(crate) fn root(cluster: &str) -> String {
        format!("logs/{cluster}/")
    }

    pub fn key(&self, name: &str) -> String {
        match pack::locate(name) {
            Some((key, _)) => key.to_owned(),
            None => format!("{}{name}", self.folder),
        }
    }

    pub async fn put_probe(&self, stamp: BackupEpoch) -> Result<ObjectRef, BucketError> {
        Writer::new(self.clone(), stamp)
            .put("probe", stamp.to_string().into())
            .await
    }

    pub async fn get(&self, object: &ObjectRef) -> Result<Bytes, BucketError> {
        let range = object.pack().map(|_| 0..object.bytes);
        self.get_part(&object.name, range, object.crc).await
    }

    pub(crate) async fn get_part(
        &self,
        name: &str,
        range: Option<Range<u64>>,
        crc: u32,
    ) -> Result<Bytes, BucketError> {
        let (key, position) = (self.key(name), pack::locate(name).map(|it| it.1));
        let start = position.unwrap_or(0);
        let range = range.map(|it| start + it.start..start + it.end);
        if let (Some(packs), Some(range), Some(_)) = (&self.packs, &range, position)
            && let Some(body) = packs.cached(&key, range).await
            && crc32c::crc32c(&body) == crc
        {
            return Ok(body);
        }
        let body = self.store.get(&key, range).await?;
        match crc32c::crc32c(&body) == crc {
            true => Ok(body),
            false => Err(BucketError::damaged(&key, "its checksum is wrong")),
        }
    }
}

impl Writer {
    pub(crate) fn new(key_prefix: KeyPrefix, stamp: BackupEpoch) -> Self {
        Self {
            key_prefix,
            stamp,
            serial: AtomicU64::new(0),
            packs: None,
        }
    }

    /// For a round in which an upload may have written already. No upload has so many objects, so the names differ.
    pub(crate) fn after_upload(key_prefix: KeyPrefix, stamp: BackupEpoch) -> Self {
        Self {
            serial: AtomicU64::new(1 << 32),
            ..Self::new(key_prefix, stamp)
        }
    }

    /// Like [`Self::put`], for an object that the next round will probably replace.
    pub(crate) async fn put_small(
        &self,
        kind: &str,
        body: Bytes,
    ) -> Result<ObjectRef, BucketError> {
        match &self.packs {
            Some(packs) => Ok(ObjectRef {
                bytes: body.len() as u64,
                crc: crc32c::crc32c(&body),
                name: packs.add(body).await,
            }),
            None => self.put(kind, body).await,
        }
    }

    /// Packs small objects, if the key prefix has packs.
    pub(crate) fn packing(self) -> Self {
        let packs = self.key_prefix.packs.clone();
        Self { packs, ..self }
    }

    pub(crate) async fn put(&self, kind: &str, body: Bytes) -> Result<ObjectRef, BucketError> {
        let crc = crc32c::crc32c(&body);
        self.put_summed(kind, body, crc).await
    }

    pub(crate) async fn put_summed(
        &self,
        kind: &str,
        body: Bytes,
        crc: u32,
    ) -> Result<ObjectRef, BucketError> {
        let serial = self.serial.fetch_add(1, Ordering::Relaxed);
        let object = ObjectRef {
            name: format!("{}-{serial}.{kind}", self.stamp),
            bytes: body.len() as u64,
            crc,
        };
        self.key_prefix
            .store
            .put_checked(&self.key_prefix.key(&object.name), body, crc)
            .await?;
        Ok(object)
    }
}
