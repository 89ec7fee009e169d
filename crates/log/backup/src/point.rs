//! A restore point: `points/CLUSTER/STAMP-TIME.KIND`. It has one line of JSON, a snapshot of the metadata, and a CRC-32C of both.

use std::sync::Arc;

use mainstem_metadata::MetadataImage;
use mainstem_metadata::PrivateResource;
use mainstem_metadata::control::check_stored_level;
use mainstem_metadata::stream::{Fold, SnapshotId, Voters, encode_snapshot};
use mainstem_protocol::messages::MetadataRecord;
use serde::{Deserialize, Serialize};

use crate::error::BucketError;
use crate::head_store;
use crate::key_prefix::BackupEpoch;
use crate::limits::VERSION;
use crate::store::BackupStore;

const FOLDER: &str = "points/";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PointName {
    /// See [`crate::head_store::folder`].
    pub cluster: String,
    pub stamp: BackupEpoch,
    /// It has every record that was acknowledged before this time, if it is complete.
    pub time_ms: i64,
    /// True if every partition ends at the same cut.
    pub is_complete: bool,
}

#[derive(Debug)]
pub struct RestorePoint {
    pub name: PointName,
    pub cluster_id: String,
    pub image: MetadataImage,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Title {
    version: u32,
    cluster_id: String,
    metadata_end: i64,
    metadata_epoch: i32,
}

impl PointName {
    /// The points of one cluster or of all, oldest first.
    pub async fn list(
        store: &Arc<dyn BackupStore>,
        cluster: Option<&str>,
    ) -> Result<Vec<Self>, BucketError> {
        let (inner, mut found) = (
            cluster.map(|it| format!("{it}/")).unwrap_or_default(),
            Vec::new(),
        );
        let mut see = |name: &str, _| found.extend(Self::parse(&format!("{inner}{name}")));
        store.walk(&format!("{FOLDER}{inner}"), &mut see).await?;
        found.sort();
        Ok(found)
    }

    fn parse(path: &str) -> Option<Self> {
        let (cluster, name) = path.split_once('/')?;
        let (time, kind) = name.rsplit_once('-')?.1.split_once('.')?;
        let name = Self {
            cluster: cluster.to_owned(),
            stamp: BackupEpoch::parse(name)?,
            time_ms: time.parse().ok()?,
            is_complete: kind == "complete",
        };
        (name.key().strip_prefix(FOLDER) == Some(path)).then_some(name)
    }

    pub fn key(&self) -> String {
        let kind = if self.is_complete {
            "complete"
        } else {
            "partial"
        };
        format!(
            "{FOLDER}{}/{}-{}.{kind}",
            self.cluster, self.stamp, self.time_ms
        )
    }
}

impl RestorePoint {
    /// The heads of its image must be committed.
    pub async fn store(&self, store: &Arc<dyn BackupStore>) -> Result<(), BucketError> {
        let (id, time_ms, mut records) = (
            SnapshotId::of(self.image.at),
            self.name.time_ms,
            self.image.records(),
        );
        // A login to the console that has ended since must not come back.
        records.retain(
            |it| !matches!(it, MetadataRecord::Config(it) if it.resource_type == PrivateResource::HttpSession.id()),
        );
        let title = Title {
            version: VERSION,
            cluster_id: self.cluster_id.clone(),
            metadata_end: id.end,
            metadata_epoch: id.epoch,
        };
        let mut body = serde_json::to_vec(&title).expect("a title has only text and numbers");
        body.push(b'\n');
        body.extend(
            encode_snapshot(id, time_ms, time_ms, &Voters::default(), &records)
                .map_err(BucketError::log)?,
        );
        body.extend(crc32c::crc32c(&body).to_be_bytes());
        let crc = crc32c::crc32c(&body);
        store.put_checked(&self.name.key(), body.into(), crc).await
    }

    pub async fn load(store: &Arc<dyn BackupStore>, name: &PointName) -> Result<Self, BucketError> {
        let key = name.key();
        let body = store.get(&key, None).await?;
        let line = body.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let title: Title =
            serde_json::from_slice(line).map_err(|cause| BucketError::damaged(&key, cause))?;
        if title.version > VERSION {
            return Err(BucketError::Newer {
                key,
                version: title.version,
            });
        }
        let content = body
            .split_last_chunk()
            .filter(|(content, crc)| crc32c::crc32c(content).to_be_bytes() == **crc);
        let snapshot = content.and_then(|(content, _)| content.get(line.len() + 1..));
        let snapshot =
            snapshot.ok_or_else(|| BucketError::damaged(&key, "its checksum is wrong"))?;
        let (mut fold, id) = (
            Fold::default(),
            SnapshotId {
                end: title.metadata_end,
                epoch: title.metadata_epoch,
            },
        );
        fold.snapshot(id, &body.slice_ref(snapshot))
            .map_err(|cause| BucketError::log(format!("{key}: {cause}")))?;
        head_store::heads(&fold.image)?;
        for (feature, level) in fold.image.features() {
            check_stored_level(feature, level).map_err(BucketError::log)?;
        }
        Ok(Self {
            name: name.clone(),
            cluster_id: title.cluster_id,
            image: fold.image,
        })
    }
}
