//! One node's part in a round, and the calls that lead to it.
//!
//! A cut is the high watermarks of all partitions at one moment, so it is as consistent as a power cut. Every node reads its own, and
//! then every node reads them again. If none has moved, they all held at the moment in between. The nodes hold their commits meanwhile,
//! but only to make that likely: a hold ends by itself.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use mainstem_backup::{BackupEpoch, KeyPrefix, ObjectRef, head_store};
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use super::limits::{COMMIT_WAIT, POLL, PREPARATION, SILENCE};
use super::uploads::{Outcome, upload_all};
use crate::bucket::Bucket;
use crate::deployment::peers::asks::{Ask, Named};
use crate::deployment::peers::limits::ASK_BYTES_MAX;
use crate::deployment::peers::{Link, Stream, read_frame, write_frame};
use crate::groups::coordinators::Committing;
use crate::node::Node;
use crate::replica::partition::{Partition, PartitionId, Pinned};
use crate::runtime::tasks::{erased, spawn_blocking};

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Step {
    /// The node proves that it has the same bucket.
    Prepare(BackupEpoch, ObjectRef),
    /// It holds its commits for at most so many milliseconds, and reads its high watermarks.
    Hold(u64),
    /// It reads them again, and goes on.
    Release,
    /// The controller repeats this until it gets the outcomes.
    Upload(Vec<Named>),
    /// The three steps of a cut for a standby: it holds its commits, reads its [`Marks`], and reads them again.
    Pause(u64),
    Mark,
    Confirm,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Reply {
    Proceeding,
    /// The partitions that the node leads with their epochs, and whether all were unmoved.
    Cut(Vec<(Named, i32)>, bool),
    Uploaded(Vec<Outcome>),
    /// The partitions that it leads with their epochs and high watermarks, and the committing producers. Neither has changed.
    Marked(Vec<(Named, i32, i64)>, Vec<i64>),
    Failed(String),
}

type Marks = (Vec<(PartitionId, i32, i64)>, Committing);

/// The controller's end. Dropping it ends the session.
pub(super) enum Participant {
    Own(mpsc::Sender<(Step, oneshot::Sender<Reply>)>),
    Other(Box<Link>),
    Absent(String),
}

struct Session {
    node: Arc<Node>,
    marks: Marks,
    stamp: BackupEpoch,
    pinned: Vec<Pinned>,
    /// Dropping it ends the hold.
    hold: Option<oneshot::Sender<()>>,
    upload: JoinSet<Vec<Outcome>>,
}

const SILENT: &str = "it doesn't respond, or has an older release";

impl Participant {
    pub(super) async fn join(node: &Arc<Node>, id: i32) -> Self {
        let Some(peers) = node.deployment.peers().filter(|_| id != node.node_id) else {
            return Self::own(node.clone());
        };
        if let Some(mut link) = peers.dial_for_asks(id).await
            && link.ask(&Ask::Backup).await.is_some()
        {
            return Self::Other(Box::new(link));
        }
        Self::Absent(SILENT.to_owned())
    }

    fn own(node: Arc<Node>) -> Self {
        let (runtime, (sender, mut steps)) = (
            node.bucket
                .as_ref()
                .map_or_else(Handle::current, |it| it.uploads.clone()),
            mpsc::channel::<(_, oneshot::Sender<_>)>(1),
        );
        let mut session = Session {
            node,
            marks: Marks::default(),
            stamp: BackupEpoch::default(),
            pinned: Vec::new(),
            hold: None,
            upload: JoinSet::new(),
        };
        runtime.spawn(erased(async move {
            while let Some((step, reply)) = steps.recv().await {
                let taken = timeout(PREPARATION, session.take(step)).await;
                let taken = taken
                    .unwrap_or_else(|_| Err("its disk or the bucket doesn't respond".to_owned()));
                let _ = reply.send(taken.unwrap_or_else(Reply::Failed));
            }
        }));
        Self::Own(sender)
    }

    /// After a failure, the node is absent.
    pub(super) async fn take(&mut self, step: &Step) -> Reply {
        let reply = match self {
            Self::Own(steps) => {
                let (sender, reply) = oneshot::channel();
                let _ = steps.send((step.clone(), sender)).await;
                reply.await.ok()
            }
            Self::Other(link) => link
                .ask(step)
                .await
                .and_then(|it| serde_json::from_slice(&it).ok()),
            Self::Absent(why) => Some(Reply::Failed(why.clone())),
        };
        let reply = reply.unwrap_or_else(|| Reply::Failed(SILENT.to_owned()));
        if let Reply::Failed(why) = &reply {
            *self = Self::Absent(why.clone());
        }
        reply
    }
}

/// Serves the controller's connection after [`Ask::Backup`].
pub(crate) async fn serve(node: Arc<Node>, mut stream: impl Stream) -> Option<()> {
    let (mut own, mut reply) = (Participant::own(node), Bytes::new());
    loop {
        write_frame(&mut stream, reply).await.ok()?;
        let frame = timeout(SILENCE, read_frame(&mut stream, ASK_BYTES_MAX))
            .await
            .ok()?
            .ok()?;
        reply = serde_json::to_vec(&own.take(&serde_json::from_slice(&frame).ok()?).await)
            .ok()?
            .into();
    }
}

impl Session {
    /// A partition's lock may wait for the disk, so blocking threads take it.
    async fn take(&mut self, step: Step) -> Result<Reply, String> {
        let (node, failed) = (self.node.clone(), |error: tokio::task::JoinError| {
            error.to_string()
        });
        match step {
            Step::Prepare(stamp, probe) => self.prepare(stamp, &probe).await?,
            Step::Hold(ms) => {
                self.hold = Some(hold(node.clone(), Duration::from_millis(ms)));
                let pin = move || {
                    Vec::from_iter(
                        node.partitions
                            .all()
                            .iter()
                            .filter_map(|it| it.leadership()?.pin()),
                    )
                };
                self.pinned = spawn_blocking(pin).await.map_err(failed)?;
            }
            Step::Release => {
                let (pinned, _hold) = (self.pinned.clone(), self.hold.take());
                let is_unmoved = spawn_blocking(move || pinned.iter().all(Pinned::is_unmoved))
                    .await
                    .map_err(failed)?;
                let led = self
                    .pinned
                    .iter()
                    .map(|it| (it.led.id().into(), it.led.leader_epoch));
                return Ok(Reply::Cut(led.collect(), is_unmoved));
            }
            Step::Pause(ms) => {
                let loaded = node.transactions.check_loaded().await;
                loaded.map_err(|code| format!("its transaction coordinator returned {code}"))?;
                self.hold = Some(hold(node, Duration::from_millis(ms)));
            }
            Step::Mark => {
                self.marks = spawn_blocking(move || marks(&node)).await.map_err(failed)?;
            }
            Step::Confirm => {
                let _hold = self.hold.take();
                let marks = spawn_blocking(move || marks(&node)).await.map_err(failed)?;
                if marks == self.marks {
                    let led = marks.0.into_iter().map(|it| (it.0.into(), it.1, it.2));
                    return Ok(Reply::Marked(led.collect(), marks.1.producers));
                }
            }
            Step::Upload(partitions) => {
                if self.upload.is_empty() {
                    let wanted = partitions
                        .into_iter()
                        .map(PartitionId::from)
                        .collect::<BTreeSet<_>>();
                    let mut pinned = std::mem::take(&mut self.pinned);
                    pinned.retain(|it| wanted.contains(&it.led.id()));
                    self.upload
                        .spawn(erased(upload_all(node, self.bucket()?, self.stamp, pinned)));
                }
                if let Ok(Some(outcomes)) = timeout(POLL, self.upload.join_next()).await {
                    return outcomes.map(Reply::Uploaded).map_err(failed);
                }
            }
        }
        Ok(Reply::Proceeding)
    }

    fn bucket(&self) -> Result<Arc<Bucket>, String> {
        let missing = || "it was started without --bucket".to_owned();
        self.node.bucket.clone().ok_or_else(missing)
    }

    async fn prepare(&mut self, stamp: BackupEpoch, probe: &ObjectRef) -> Result<(), String> {
        let (node, bucket) = (self.node.clone(), self.bucket()?);
        self.stamp = stamp;
        node.image_where(|image| head_store::stamp(image) >= stamp)
            .await;
        let key_prefix = KeyPrefix::of_probes(
            &bucket.store,
            &head_store::folder(&node.metadata.load(), &node.cluster_id),
        );
        key_prefix
            .get(probe)
            .await
            .map_err(|error| match error.is_loss() {
                true => format!(
                    "its {} isn't the controller's bucket; all nodes need the same one",
                    bucket.config.url
                ),
                false => error.to_string(),
            })?;
        let commits = spawn_blocking(move || {
            let led = node
                .partitions
                .all()
                .into_iter()
                .filter_map(|it| it.leadership());
            Vec::from_iter(
                led.filter_map(|it| Some(it.committed_on_control(it.offsets().ok()?.log_end))),
            )
        });
        let deadline = Instant::now() + COMMIT_WAIT;
        for committed in commits.await.into_iter().flatten() {
            // A record that isn't committed by then has no promise yet.
            let _ = timeout_at(deadline, committed).await;
        }
        Ok(())
    }
}

fn marks(node: &Node) -> Marks {
    let (all, committing) = (node.partitions.all(), node.transactions.committing());
    let led = all.iter().filter_map(Partition::leadership);
    let ends = led.filter_map(|it| Some((it.id(), it.leader_epoch, it.committed_end()?)));
    (ends.collect(), committing)
}

/// Holds the node's high watermarks until the result is dropped, or for `most`.
fn hold(node: Arc<Node>, most: Duration) -> oneshot::Sender<()> {
    let (hold, ended) = oneshot::channel();
    node.sync.holds.fetch_add(1, Ordering::Relaxed);
    tokio::spawn(erased(async move {
        let _ = timeout(most, ended).await;
        node.sync.holds.fetch_sub(1, Ordering::Relaxed);
        let _ = spawn_blocking(move || {
            node.partitions
                .all()
                .iter()
                .for_each(|it| it.resume_commits());
        })
        .await;
    }));
    hold
}
