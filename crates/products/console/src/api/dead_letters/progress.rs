//! How far the dead letters of jobs and contracts are put back. Connect stores that itself for connectors.

use mainstem_access::own_names;
use mainstem_client::{
    ClientError, Cluster, LogTable, OffsetSpec, ReadError, TableError, TransactionError,
};
use mainstem_jobs::redrive::{Mailbox, Marks, Progress};
use mainstem_protocol::Str;
use tokio::time::error::Elapsed;

use super::OwnerPath;
use crate::http::ApiError;
use crate::limits::CLUSTER_TIMEOUT;

/// A key is the owner, the id of its topic of dead letters and a partition. Its value is the next offset: format version 1 is a bare number.
pub(super) const REDRIVES: &str = own_names::REDRIVES_TOPIC;

#[derive(Debug, thiserror::Error)]
pub(super) enum RedriveError {
    #[error(transparent)]
    Request(#[from] ClientError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Write(#[from] TransactionError),
    #[error(transparent)]
    Table(#[from] TableError),
    #[error("another redrive has an open transaction")]
    Busy(#[from] Elapsed),
    /// Starting at the first letter instead would repeat records.
    #[error("this release can't read the entry \"{key}\" of topic {REDRIVES}")]
    Unreadable { key: String },
}

impl From<RedriveError> for ApiError {
    fn from(error: RedriveError) -> Self {
        let remedy = match error {
            RedriveError::Unreadable { .. } => "Use the release that wrote it.",
            _ => "Request a new preview. It leaves out what was put back already.",
        };
        Self::unavailable("The redrive didn't finish.")
            .why(error)
            .remedy(remedy)
    }
}

pub(super) struct StoredProgress<'a> {
    cluster: Cluster,
    mailbox: &'a Mailbox,
    id: String,
    topic: Str,
}

impl<'a> StoredProgress<'a> {
    pub(super) fn new(cluster: Cluster, owner: &OwnerPath, mailbox: &'a Mailbox) -> Self {
        Self {
            cluster,
            mailbox,
            id: format!("mainstem-redrive-{}-{}", owner.noun(), owner.name),
            topic: REDRIVES.into(),
        }
    }

    pub(super) async fn create(&self) -> Result<(), RedriveError> {
        LogTable::create(&self.cluster, REDRIVES, &[]).await?;
        Ok(())
    }

    fn key(&self, partition: i32) -> String {
        format!("{} {} {partition}", self.id, self.mailbox.topic_id)
    }
}

impl Progress for StoredProgress<'_> {
    type Error = RedriveError;

    fn transactional_id(&self) -> &str {
        &self.id
    }

    fn topic(&self) -> &Str {
        &self.topic
    }

    async fn read(&self) -> Result<Marks, RedriveError> {
        if self.cluster.find_topic(REDRIVES).await?.is_none() {
            return Ok(Marks::new());
        }
        let table = LogTable::open(&self.cluster, REDRIVES).await?;
        if let Some((end @ 1.., _)) = self.cluster.offset(REDRIVES, 0, OffsetSpec::Latest).await? {
            tokio::time::timeout(CLUSTER_TIMEOUT, table.changed(end - 1)).await??;
        }
        let mark = |&partition: &i32| {
            let key = self.key(partition);
            let stored = table.get(key.as_bytes())?;
            let next = serde_json::from_slice::<i64>(&stored);
            let mark = next.map(|next| (partition, next));
            Some(mark.map_err(|_| RedriveError::Unreadable { key }))
        };
        self.mailbox.ends.keys().filter_map(mark).collect()
    }

    fn entry(&self, partition: i32, next: i64) -> (String, String) {
        (self.key(partition), next.to_string())
    }
}
