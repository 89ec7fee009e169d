//! One round of the backup, on the node of the active controller.
//!
//! Check the bucket → claim a stamp → take a cut → the leaders upload → commit the heads → write the point → note its time.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use mainstem_backup::head_store::{self, UploadResult, note};
use mainstem_backup::{
    BackupEpoch, BucketError, KeyPrefix, PointName, RestorePoint, StoreFuture, SweepResult,
    VerifyDepth, sweep,
};
use mainstem_metadata::control::{Decision, TIER_FEATURE};
use mainstem_metadata::{Changed, MetadataImage, backup as keys};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::MetadataRecord;

use super::limits::{HEADS_PER_BATCH, HOLDS_MS};
use super::requested;
use super::session::{Participant, Reply, Step};
use super::uploads::Outcome;
use crate::bucket::{Bucket, patient};
use crate::node::Node;
use crate::replica::partition::PartitionId;
use crate::runtime::clock::now_ms;

pub(super) struct Round<'a> {
    node: &'a Arc<Node>,
    bucket: &'a Bucket,
    folder: String,
    /// The head store changes only while it has this stamp.
    stamp: BackupEpoch,
    pub(super) has_point: bool,
    pub(super) has_swept: bool,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum RoundError {
    #[error(transparent)]
    Bucket(#[from] BucketError),
    #[error("the controller returned {0}")]
    Controller(ErrorCode),
    #[error(
        "another copy of this cluster has written {0}, so this one uploads no more. After a restore, stop the old cluster. To keep both, give one of them another bucket"
    )]
    Superseded(String),
    #[error(
        "the history of the tiered topics is in {0}, and this bucket is no copy of it. Correct --bucket, or copy all objects"
    )]
    Moved(String),
    #[error("the nodes are too slow or too far apart to hold their commits at the same moment")]
    NoCut,
    #[error("the bucket has lost objects, which are uploaded again")]
    Lost,
    #[error("{0}")]
    Partial(Troubles),
}

/// What is wrong with some partitions. It shows the first, and counts the rest.
#[derive(Debug, Default)]
pub(super) struct Troubles(BTreeMap<String, String>);

/// The nodes by id, each with the partitions that it has led at the cut.
pub(super) type Team = BTreeMap<i32, (Participant, BTreeSet<PartitionId>)>;
type Decide = Box<dyn FnOnce(&MetadataImage) -> Vec<MetadataRecord> + Send>;

impl<'a> Round<'a> {
    pub(super) fn new(node: &'a Arc<Node>, bucket: &'a Bucket, image: &MetadataImage) -> Self {
        Self {
            node,
            bucket,
            folder: head_store::folder(image, &node.cluster_id),
            stamp: head_store::stamp(image),
            has_point: false,
            has_swept: false,
        }
    }

    /// Returns true if it has left a complete point.
    pub(super) async fn run(&mut self) -> bool {
        let Err(error) = self.attempt().await else {
            return true;
        };
        if self
            .note(vec![(keys::PROBLEM, Some(error.to_string()))])
            .await
            .is_ok_and(|has_changed| has_changed)
        {
            tracing::warn!(%error, "the backup is incomplete; it is tried again");
        }
        false
    }

    async fn attempt(&mut self) -> Result<(), RoundError> {
        let (before, time_ms) = (self.claim().await?, self.node.clock.steady_ms());
        let heads = head_store::heads(&before)?;
        let prepare = Step::Prepare(
            self.stamp,
            KeyPrefix::of_probes(&self.bucket.store, &self.folder)
                .put_probe(self.stamp)
                .await?,
        );
        let mut team = join_team(self.node, &before).await;
        ask_all(&mut team, &prepare).await;
        let (mut image, is_one_moment) = self.cut(&mut team).await?;
        let troubles = self.upload(team, &mut image).await?;
        let name = PointName {
            cluster: self.folder.clone(),
            stamp: self.stamp,
            time_ms,
            is_complete: is_one_moment && troubles.0.is_empty(),
        };
        let mut notes = vec![
            (keys::POINT, Some(name.key())),
            (keys::BUCKET, Some(self.bucket.config.url.clone())),
        ];
        let point = RestorePoint {
            name,
            cluster_id: self.node.cluster_id.to_string(),
            image,
        };
        point.store(&self.bucket.store).await?;
        self.has_point = true;
        if !point.name.is_complete {
            self.note(notes).await?;
            return Err(if troubles.0.is_empty() {
                RoundError::NoCut
            } else {
                RoundError::Partial(troubles)
            });
        }
        // This round has uploaded again what the leaders had, or somebody has put the objects back.
        let may_be_repaired = || heads.values().any(|it| it.lost_below.is_some());
        // Whoever asks for a backup relies on all its objects, also on those of earlier rounds.
        let is_requested = keys::number(&before, keys::SERVED).unwrap_or(0) != requested(&before);
        if (is_requested || (keys::value(&before, keys::LOSS).is_some() && may_be_repaired()))
            && matches!(self.sweep().await, Ok(true))
        {
            self.note(notes).await?;
            return Err(RoundError::Lost);
        }
        if keys::value(&before, keys::PROBLEM).is_some() {
            tracing::info!("the backup is complete again");
        }
        notes.extend([
            (keys::COMPLETE, Some(time_ms.to_string())),
            (keys::SERVED, Some(requested(&before).to_string())),
            (keys::PROBLEM, None),
        ]);
        self.note(notes).await.map(drop)
    }

    /// Checks that the bucket is as this cluster has left it, and takes the next stamp. Returns the image before that.
    async fn claim(&mut self) -> Result<MetadataImage, RoundError> {
        let (store, image) = (&self.bucket.store, self.node.metadata.load_full());
        if keys::value(&image, keys::SINCE).is_none() {
            self.note(vec![(keys::SINCE, Some(now_ms().to_string()))])
                .await?;
        }
        if head_store::is_noted(&image, keys::BUCKET, Some(&self.bucket.config.url)) {
            store.expect_contents();
        }
        let newest = PointName::list(store, Some(&self.folder)).await?.pop();
        if let Some(newest) = newest.filter(|it| it.stamp > self.stamp) {
            return Err(RoundError::Superseded(newest.key()));
        }
        if self.stamp == BackupEpoch::default()
            && let Some(other) = PointName::list(store, None).await?.pop()
        {
            tracing::warn!(
                cluster = other.cluster,
                "this cluster is new to a bucket that has backups of another one; to get that one back, stop this one, and run `mainstem storage restore`"
            );
        }
        let has_last = match keys::value(&image, keys::POINT) {
            Some(key) => store.size(key).await?.is_some(),
            None => self.stamp == BackupEpoch::default(),
        };
        // The bucket is another one, or was emptied.
        if !has_last {
            if let Some(old) =
                keys::value(&image, keys::BUCKET).filter(|it| *it != self.bucket.config.url)
                && head_store::has_tiered_topic(&image)
            {
                return Err(RoundError::Moved(old.to_owned()));
            }

            self.note(vec![(keys::COMPLETE, None), (keys::LOSS, None)])
                .await?;
            self.sweep().await?;
        }
        let (stamp, record) = head_store::claim(self.stamp);
        let before = self.change(Box::new(|_| vec![record])).await?;
        self.stamp = stamp;
        Ok(before)
    }

    /// Returns the metadata just after the cut, and whether the high watermarks are those of one moment.
    async fn cut(&self, team: &mut Team) -> Result<(MetadataImage, bool), RoundError> {
        let mut holds = HOLDS_MS.into_iter().peekable();
        loop {
            let ms = holds.next().unwrap_or_default();
            ask_all(team, &Step::Hold(ms)).await;
            let replies = ask_all(team, &Step::Release).await;
            let image = self.change(Box::new(|_| Vec::new())).await?;
            let (mut is_one_moment, mut is_whole) = (true, true);
            for ((id, (_, led)), reply) in team.iter_mut().zip(replies) {
                let Reply::Cut(partitions, is_unmoved) = reply else {
                    continue;
                };
                // A deposed leader may not know that it is.
                let reported = partitions
                    .into_iter()
                    .map(|(it, epoch)| (it.into(), epoch))
                    .collect::<BTreeSet<_>>();
                let expected = leaders(self.node, &image)
                    .filter(|it| it.1 == *id)
                    .map(|(it, _, epoch)| (it, epoch))
                    .collect::<BTreeSet<_>>();
                *led = reported.intersection(&expected).map(|it| it.0).collect();
                is_one_moment &= is_unmoved;
                is_whole &= led.len() == expected.len();
            }
            if (is_one_moment && is_whole) || holds.peek().is_none() {
                return Ok((image, is_one_moment));
            }
            tokio::time::sleep(Duration::from_millis(2 * ms)).await;
        }
    }

    /// Commits the new heads, and adds them to `image`. Returns the partitions that haven't reached the cut.
    async fn upload(
        &self,
        mut team: Team,
        image: &mut MetadataImage,
    ) -> Result<Troubles, RoundError> {
        let replies = join_all(team.values_mut().map(upload_on)).await;
        let absence = |id| match team.get(&id) {
            Some((Participant::Absent(why), _)) => Some(format!("node {id} leads it, but {why}")),
            _ => None,
        };
        // The first tier makes older releases stop, and a node without the bucket couldn't read it.
        let may_tier =
            image.feature(TIER_FEATURE) > 0 || team.keys().all(|id| absence(*id).is_none());
        let (mut advances, mut problems) = (Vec::new(), BTreeMap::new());
        for outcome in replies.into_iter().flatten() {
            let id: PartitionId = outcome.partition.into();
            problems.insert(id, outcome.problem);
            if let Some((old_start, mut head)) = outcome.advance {
                head.is_tiered &= may_tier;
                advances.push(UploadResult {
                    id,
                    old_start,
                    head,
                });
            }
        }
        let (mut troubles, now) = (Troubles::default(), self.node.metadata.load_full());
        for (id, leader, _) in leaders(self.node, image) {
            let unled = || {
                Some(
                    absence(leader)
                        .unwrap_or_else(|| "it has no leader that has caught up".to_owned()),
                )
            };
            if let Some(problem) = problems.remove(&id).unwrap_or_else(unled) {
                troubles.add(image, id, problem);
            }
        }
        for some in advances.chunks(HEADS_PER_BATCH) {
            let owned = some.to_vec();
            self.change(Box::new(move |image| head_store::advance(image, &owned)))
                .await?;
        }
        for some in head_store::forget_deleted(&now).chunks(HEADS_PER_BATCH) {
            let owned = some.to_vec();
            self.change(Box::new(|_| owned)).await?;
        }
        for record in head_store::advance(image, &advances) {
            image
                .apply(&record, &mut Changed::default())
                .map_err(BucketError::log)?;
        }
        Ok(troubles)
    }

    async fn sweep(&mut self) -> Result<bool, RoundError> {
        self.has_swept = true;
        self.report(self.begin_sweep(VerifyDepth::Sizes).await?.await)
            .await
    }

    /// The sweep can run beside later rounds.
    pub(super) async fn begin_sweep(
        &self,
        depth: VerifyDepth,
    ) -> Result<StoreFuture<'static, SweepResult>, RoundError> {
        let image = self.change(Box::new(|_| Vec::new())).await?;
        let retention_ms = self.bucket.config.retention.as_millis() as i64;
        // A generation is the time of a restore, which may have to be repeated from another point.
        let since_ms = (self.node.clock.now_ms().map(|it| it - retention_ms))
            .filter(|it| *it >= self.stamp.generation as i64);
        let (mut store, folder) = (self.bucket.store.clone(), self.folder.clone());
        if depth == VerifyDepth::Checksums {
            store = patient(store);
        }
        Ok(Box::pin(async move {
            sweep(&store, &folder, &image, since_ms.unwrap_or(0), depth).await
        }))
    }

    /// Returns true if a sweep has found a new loss, which the next round may repair.
    pub(super) async fn report(
        &self,
        swept: Result<SweepResult, BucketError>,
    ) -> Result<bool, RoundError> {
        let image = self.change(Box::new(|_| Vec::new())).await?;
        let problem = swept
            .as_ref()
            .err()
            .map(|it| format!("old objects can't be checked: {it}"));
        self.note(vec![(keys::SWEEP, problem)]).await?;
        let (SweepResult { losses, refusal }, mut troubles) = (swept?, Troubles::default());
        let kept =
            refusal.map(|it| format!("old objects stay, because they can't be deleted: {it}"));
        self.note(vec![(keys::KEPT, kept)]).await?;
        losses.iter().for_each(|it| {
            troubles.add(
                &image,
                it.id,
                format!("{}, with offsets below {}", it.error, it.end),
            );
        });
        // A topic may have been deleted during the sweep.
        let text = (!troubles.0.is_empty()).then(|| troubles.to_string());
        let is_new = text.is_some() && !head_store::is_noted(&image, keys::LOSS, text.as_deref());
        if is_new {
            tracing::error!(
                loss = text,
                "the bucket has lost objects; what the nodes still have is uploaded again"
            );
            for some in losses.chunks(HEADS_PER_BATCH) {
                let some = some.to_vec();
                self.change(Box::new(move |image| {
                    some.iter()
                        .filter_map(|it| head_store::note_loss(image, it))
                        .collect()
                }))
                .await?;
            }
        }
        self.note(vec![(keys::LOSS, text)]).await?;
        Ok(is_new)
    }

    /// Like [`Self::report`], for the verification with this number.
    pub(super) async fn report_verified(
        &self,
        number: i64,
        swept: Result<SweepResult, BucketError>,
    ) -> Result<bool, RoundError> {
        let (is_new, found) = match self.report(swept).await {
            Err(RoundError::Bucket(error)) => (false, Some(format!("{}{error}", keys::UNREAD))),
            reported => {
                let (is_new, image) = (reported?, self.change(Box::new(|_| Vec::new())).await?);
                (is_new, keys::value(&image, keys::LOSS).map(str::to_owned))
            }
        };
        self.note(vec![
            (keys::FOUND, found),
            (keys::VERIFIED, Some(number.to_string())),
        ])
        .await?;
        Ok(is_new)
    }

    /// Returns true if a value has changed.
    async fn note(&self, values: Vec<(&'static str, Option<String>)>) -> Result<bool, RoundError> {
        let changes = move |image: &MetadataImage| {
            let changed = values
                .iter()
                .filter(|(name, value)| !head_store::is_noted(image, name, value.as_deref()));
            Vec::from_iter(changed.map(|(name, value)| note(name, value.clone())))
        };
        let before = self.change(Box::new(changes.clone())).await?;
        Ok(!changes(&before).is_empty())
    }

    /// Commits a decision, unless another round has begun. Returns the controller's image before it.
    async fn change(&self, decide: Decide) -> Result<MetadataImage, RoundError> {
        let stamp = self.stamp;
        let decide = move |image: &MetadataImage| {
            let response = Some(image.clone()).filter(|it| head_store::stamp(it) == stamp);
            Decision {
                records: response.as_ref().map(decide).unwrap_or_default(),
                response,
            }
        };
        let changed = self.node.deployment.change(None, decide).await;
        changed
            .and_then(|it| it.ok_or(ErrorCode::NotController))
            .map_err(RoundError::Controller)
    }
}

/// The nodes that aren't fenced.
pub(super) async fn join_team(node: &Arc<Node>, image: &MetadataImage) -> Team {
    let mut ids = Vec::from_iter(image.brokers().filter(|it| !it.fenced).map(|it| it.id));
    ids.retain(|id| node.deployment.is_member() || *id == node.node_id);
    let joined = join_all(ids.iter().map(|id| Participant::join(node, *id))).await;
    ids.into_iter()
        .zip(joined.into_iter().map(|it| (it, BTreeSet::new())))
        .collect()
}

/// Each partition with its leader and that one's epoch.
pub(super) fn leaders(
    node: &Node,
    image: &MetadataImage,
) -> impl Iterator<Item = (PartitionId, i32, i32)> {
    let alone = (!node.deployment.is_member()).then_some(node.node_id);
    image.topics().flat_map(move |topic| {
        let partitions = (0..).zip(&topic.partitions);
        partitions.map(move |(index, it)| {
            (
                (topic.id, index),
                alone.unwrap_or(it.leader),
                it.leader_epoch,
            )
        })
    })
}

pub(super) async fn ask_all(team: &mut Team, step: &Step) -> Vec<Reply> {
    join_all(team.values_mut().map(|(it, _)| it.take(step))).await
}

async fn upload_on((node, led): &mut (Participant, BTreeSet<PartitionId>)) -> Vec<Outcome> {
    let step = Step::Upload(led.iter().copied().map(Into::into).collect());
    loop {
        match node.take(&step).await {
            Reply::Proceeding => {}
            Reply::Uploaded(outcomes) => return outcomes,
            Reply::Cut(..) | Reply::Marked(..) | Reply::Failed(_) => return Vec::new(),
        }
    }
}

impl Troubles {
    fn add(&mut self, image: &MetadataImage, (topic, index): PartitionId, what: String) {
        self.0.extend(
            image
                .topic_by_id(topic)
                .map(|it| (format!("{}-{index}", it.name), what)),
        );
    }
}

impl fmt::Display for Troubles {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0
            .iter()
            .take(1)
            .try_for_each(|(name, what)| write!(out, "partition {name}: {what}"))?;
        match self.0.len() {
            0 | 1 => Ok(()),
            all => write!(out, " ({all} partitions are affected)"),
        }
    }
}
