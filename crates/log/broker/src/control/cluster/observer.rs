//! Follows the metadata log. The active controller sends only committed batches, so the observer never takes anything back.
//!
//! The observer stores only where the voters are: a member does nothing before it has reached the controller, and then gets the latest snapshot.

use std::sync::Arc;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use mainstem_metadata::control::{StoredLevelError, check_stored_level};
use mainstem_metadata::stream::{Fold, SnapshotId, StreamError};
use mainstem_metadata::{Changed, METADATA_TOPIC};
use mainstem_protocol::batch::batches;
use mainstem_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use mainstem_protocol::messages::{FetchRequest, FetchSnapshotRequest, fetch_snapshot_request};
use mainstem_protocol::{Message, Request, Str, Uuid};
use tokio::runtime::Handle;
use tokio::sync::SetOnce;

use super::file::MemberFile;
use super::limits::{CONTROL_CALL, OBSERVER_BYTES, OBSERVER_WAIT_MS, REOPEN, REOPEN_SHARE};
use crate::config::address_text;
use crate::control::follow::Applier;
use crate::deployment::peers::hello::Purpose;
use crate::deployment::peers::{Backoff, Dialer, Link, Peers, QuorumView};

/// Why this node can't follow the log.
#[derive(Debug, thiserror::Error)]
pub(super) enum ObserverError {
    #[error("the cluster's metadata, {0}")]
    Stream(#[from] StreamError),
    #[error("the cluster's metadata: {0}")]
    Level(#[from] StoredLevelError),
}

#[derive(Debug)]
pub(super) struct Observer {
    dialer: Arc<Dialer>,
    node_id: i32,
    link: Option<Link>,
    pub(super) fold: Fold,
    /// The newest controller that has answered. Older ones aren't asked.
    pub(super) view: QuorumView,
}

/// What a Fetch brought.
enum Fetched {
    Batches { bytes: Bytes, high_watermark: i64 },
    Snapshot(SnapshotId, Bytes),
}

impl Observer {
    pub(super) fn new(dialer: Arc<Dialer>, node_id: i32, epoch: i32) -> Self {
        Self {
            dialer,
            node_id,
            link: None,
            fold: Fold::default(),
            view: QuorumView {
                epoch,
                ..QuorumView::default()
            },
        }
    }

    /// Fetches until the image has everything that was committed.
    pub(super) async fn catch_up(&mut self) -> Result<(), ObserverError> {
        while !self.advance(0).await? {}
        self.fold.changed = Changed::default();
        Ok(())
    }

    /// Makes the node follow the log until `stop` is set. This blocks on the disk, so it needs a thread.
    pub(super) fn follow(
        mut self,
        (applier, mut file): (&Applier, MemberFile),
        peers: &Peers,
        runtime: &Handle,
        stop: &SetOnce<()>,
    ) -> Result<(), ObserverError> {
        let mut next_retry = Instant::now();
        loop {
            peers.note_heard(self.view);
            let voters = self.dialer.card().voters;
            if voters != file.content.voters
                && let Err(error) = file.change(|it| it.voters = voters)
            {
                tracing::warn!(%error, "can't store the addresses of the voters");
            }
            let advanced = runtime.block_on(async {
                tokio::select! {
                    advanced = self.advance(OBSERVER_WAIT_MS) => Some(advanced),
                    () = async { *stop.wait().await } => None,
                }
            });
            if advanced.transpose()?.is_none() {
                return Ok(());
            }
            if self.fold.is_in_transaction() {
                continue;
            }
            let image = &self.fold.image;
            if image.at != applier.metadata.load().at {
                // A member's log that has no room counts as broken, so no topic is returned.
                applier.apply(image, &std::mem::take(&mut self.fold.changed));
            }
            let began = Instant::now();
            applier.renew_broken(image, began >= next_retry);
            if began >= next_retry {
                next_retry = began + REOPEN.max(REOPEN_SHARE * began.elapsed());
            }
        }
    }

    /// Applies the next response of the active controller. Returns true if nothing committed is missing.
    async fn advance(&mut self, wait_ms: i32) -> Result<bool, ObserverError> {
        let mut backoff = Backoff::default();
        let fetched = loop {
            if let Some(fetched) = self.fetch(wait_ms).await {
                break fetched;
            }
            self.link = None;
            backoff.wait().await;
        };
        let is_caught_up = match fetched {
            Fetched::Batches {
                bytes,
                high_watermark,
            } => {
                for batch in batches(&bytes) {
                    let (header, batch) = batch.map_err(StreamError::from)?;
                    self.fold.follow(&header, &batch)?;
                }
                self.fold.image.at.offset + 1 >= high_watermark
            }
            Fetched::Snapshot(id, bytes) => {
                self.install(id, &bytes)?;
                false
            }
        };
        for (name, level) in self.fold.image.features() {
            check_stored_level(name, level)?;
        }
        let voters = &self.fold.quorum.voters;
        let endpoints = voters.iter().flat_map(|voter| &voter.endpoints);
        let addresses = endpoints.map(|it| address_text(&it.host, it.port));
        self.dialer
            .change_card(|card| card.voters = addresses.collect());
        self.view.voters = voters.len();
        Ok(is_caught_up && !self.fold.is_in_transaction())
    }

    /// Replaces the image. Roles then change only by the difference.
    fn install(&mut self, id: SnapshotId, bytes: &Bytes) -> Result<(), StreamError> {
        let mut fold = Fold::default();
        fold.snapshot(id, bytes)?;
        self.fold.roll_back();
        fold.changed = Changed::between(&self.fold.image, &fold.image);
        self.fold = fold;
        Ok(())
    }

    /// `None` if the node must look for the controller again.
    async fn fetch(&mut self, max_wait_ms: i32) -> Option<Fetched> {
        if self.link.is_none() {
            let link = self.dialer.find_controller(Purpose::Control).await.ok();
            let link = link.filter(|link| link.welcome.epoch >= self.view.epoch)?;
            (self.view.leader, self.view.epoch) =
                (link.welcome.card.node_id.unwrap_or(-1), link.welcome.epoch);
            self.link = Some(link);
        }
        let (card, at) = (self.dialer.card(), self.fold.image.at);
        let partition = FetchPartition {
            current_leader_epoch: self.view.epoch,
            fetch_offset: at.offset + 1,
            last_fetched_epoch: at.epoch,
            partition_max_bytes: OBSERVER_BYTES,
            replica_directory_id: card.directory,
            ..FetchPartition::default()
        };
        let request = FetchRequest {
            cluster_id: card.cluster_id.map(Str::from),
            replica_state: ReplicaState {
                replica_id: self.node_id,
                replica_epoch: -1,
            },
            max_wait_ms,
            min_bytes: 1,
            max_bytes: OBSERVER_BYTES,
            topics: vec![FetchTopic {
                topic_id: Uuid::METADATA_TOPIC,
                partitions: vec![partition],
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        };
        let partition = self
            .call(&request)
            .await?
            .responses
            .pop()?
            .partitions
            .pop()?;
        let id = SnapshotId {
            end: partition.snapshot_id.end_offset,
            epoch: partition.snapshot_id.epoch,
        };
        if id.end >= 0 {
            return Some(Fetched::Snapshot(id, self.fetch_snapshot(id).await?));
        }
        Some(Fetched::Batches {
            bytes: partition
                .records
                .and_then(|records| records.into_memory())
                .unwrap_or_default(),
            high_watermark: partition.high_watermark,
        })
    }

    async fn fetch_snapshot(&mut self, id: SnapshotId) -> Option<Bytes> {
        let (card, mut bytes) = (self.dialer.card(), BytesMut::new());
        loop {
            let partition = fetch_snapshot_request::PartitionSnapshot {
                partition: 0,
                current_leader_epoch: self.view.epoch,
                snapshot_id: fetch_snapshot_request::SnapshotId {
                    end_offset: id.end,
                    epoch: id.epoch,
                },
                position: i64::try_from(bytes.len()).ok()?,
                replica_directory_id: card.directory,
            };
            let request = FetchSnapshotRequest {
                cluster_id: card.cluster_id.as_ref().map(Str::from),
                replica_id: self.node_id,
                max_bytes: OBSERVER_BYTES,
                topics: vec![fetch_snapshot_request::TopicSnapshot {
                    name: Str::from_static(METADATA_TOPIC),
                    partitions: vec![partition],
                }],
            };
            let part = self.call(&request).await?.topics.pop()?.partitions.pop()?;
            bytes.extend_from_slice(
                &part
                    .unaligned_records?
                    .into_memory()
                    .filter(|more| !more.is_empty())?,
            );
            if i64::try_from(bytes.len()).ok()? >= part.size {
                return Some(bytes.freeze());
            }
        }
    }

    /// `None` after any error.
    async fn call<Q: Request>(&mut self, request: &Q) -> Option<Q::Response> {
        let link = self.link.as_mut()?;
        let deposed = self.dialer.deposed(link);
        let response = tokio::select! {
            response = link.call(request, Q::MAX_VERSION, CONTROL_CALL) => response.ok()?,
            () = deposed => return None,
        };
        let mut has_error = false;
        response.each_error(&mut |code| has_error |= code != 0);
        (!has_error).then_some(response)
    }
}
