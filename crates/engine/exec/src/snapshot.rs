//! Chooses where all scans of a query end, so that its result is right for one prefix of the input. See `docs/adr/0065-commit-points-and-groups.md`.
//!
//! Invariant: a snapshot without a warning has all that its topics had committed at the start, except for the parts of an unfinished epoch.

mod ending;
mod search;
mod transactions;
mod wait;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use mainstem_client::cut::{CutAgreement, PartitionRanges, TransactionCut};
use mainstem_client::{ClientError, Cluster, ClusterOptions, OffsetSpec, SharedConnections};
use mainstem_jobs::points::{Accuracy, PointIndex, Points, TopicVersion};
use mainstem_jobs::{LogTopic, PartitionOffsets};
use mainstem_protocol::Str;
use mainstem_stdx::lock;
use tokio::sync::watch;

use crate::{shared, topics};
pub use ending::{LastEpoch, last_epoch_of};
use search::Search;
use transactions::TransactionSearch;
use wait::SnapshotWait;

/// What writes a topic that a query reads.
#[derive(Clone, Debug)]
pub enum WriterRole {
    /// Producers, a connector or an `INSERT`.
    Input,
    View {
        /// The topics that it must agree with: its inputs, and those of the views that it reads.
        origins: BTreeSet<Str>,
        /// True if it or a view that it reads doesn't run, so that waiting is of no use.
        is_stalled: bool,
        /// True if a switch has written its rows. They have no point until the view runs again, but they are no first backfill either.
        needs_point: bool,
    },
    /// Flink publishes no points. Those of the topic are from an earlier version of the view.
    Flink,
}

/// The ends of a query's topics. The default has none, and each scan then ends where its topic does.
#[derive(Debug, Default)]
pub struct QuerySnapshot {
    cuts: BTreeMap<Str, TopicEnd>,
    /// Set if the ends are old, or may not fit together.
    pub warning: Option<String>,
    /// Set if the commit points show that they don't fit together.
    pub apart_because: Option<String>,
    /// Has all notes that were published before the query.
    pub points: Option<watch::Receiver<PointIndex>>,
}

/// Where one topic ends for a query.
#[derive(Clone, Debug)]
pub struct TopicEnd {
    topic: LogTopic,
    pub(crate) ends: PartitionOffsets,
    /// See [`TransactionCut::beyond`].
    pub(crate) beyond: PartitionRanges,
    /// Set if commit points have decided the ends.
    points: Option<watch::Receiver<PointIndex>>,
    /// When the first record after the ends was committed, at the earliest. `None` if that was before the query.
    newest_at: Option<Instant>,
}

/// Why a query has no snapshot.
#[derive(Debug, thiserror::Error)]
enum NoSnapshotReason {
    #[error("topic {topic} is behind or stands still; see SHOW JOBS")]
    Behind { topic: Str },
    #[error("topic {topic} has lost its writer in the middle of a large transaction")]
    GoneWriter { topic: Str },
    #[error("topic {topic} has an open transaction, or has lost records")]
    Unstable { topic: Str },
    #[error(
        "a producer's transactions span the inputs of views that commit separately; one view that joins them has each transaction whole"
    )]
    SplitTransaction,
    #[error("a commit point has partitions that the cluster's metadata lacks")]
    UnknownPartitions,
    #[error("the commit points can't be read: {cause}")]
    Unreadable { cause: String },
}

impl QuerySnapshot {
    /// `cluster` and `own` have the process's login. The caller has checked the right to read the topics.
    pub async fn take(
        (cluster, own): (&Cluster, &ClusterOptions),
        roles: &BTreeMap<Str, WriterRole>,
    ) -> Result<Self, ClientError> {
        let (mut max_wait, mut has_lacked) = (SnapshotWait::new(), false);
        'search: loop {
            let began = Instant::now();
            let topics = find(cluster, roles).await?;
            let (mut points, unreadable) = match synced_points(own).await {
                Ok(points) => (points, None),
                Err(cause) => (watch::channel(PointIndex::default()).1, Some(cause)),
            };
            let mut search = Search::new(roles, topics, &points.borrow());
            let mut transactions = TransactionSearch::begin(cluster, &mut search, &points).await?;
            let refused = |reason| {
                (
                    PartitionOffsets::new(),
                    TransactionCut::default(),
                    false,
                    Some(reason),
                )
            };
            let (chosen, whole, is_old, doubt) = loop {
                let found = match unreadable.clone() {
                    // Without a view, the topics probably have no points.
                    Some(cause) if search.relates_views() => {
                        Err(NoSnapshotReason::Unreadable { cause })
                    }
                    _ => match max_wait.follow(cluster, &mut search, &mut points).await? {
                        Some(found) => found,
                        None => continue 'search,
                    },
                };
                let lacks_partitions = search.lacks_partitions(&points.borrow());
                // The first further search is due however long the query has waited.
                let is_again = std::mem::replace(&mut has_lacked, lacks_partitions);
                if lacks_partitions {
                    if !is_again || max_wait.allows_another_search().await {
                        continue 'search;
                    }
                    break refused(NoSnapshotReason::UnknownPartitions);
                }
                let (chosen, is_old, doubt) = fall_back(found, &search, &points.borrow());
                match transactions.complete(&search, (&chosen, &points)).await? {
                    CutAgreement::Whole(whole) => break (chosen, whole, is_old, doubt),
                    CutAgreement::Split(least) if !max_wait.is_over() => search.require(&least),
                    CutAgreement::Split(_) => break refused(NoSnapshotReason::SplitTransaction),
                }
            };
            let cut = |topic| TopicEnd::new(topic, (&chosen, &whole), (&points, began));
            return Ok(Self {
                cuts: (search.topics().map(|it| (it.name.clone(), cut(it)))).collect(),
                apart_because: (doubt.as_ref())
                    .filter(|it| !is_old && !matches!(it, NoSnapshotReason::Unreadable { .. }))
                    .map(ToString::to_string),
                warning: doubt.map(|it| match is_old {
                    true => format!("the rows are from an earlier moment, because {it}"),
                    false => format!("the rows may be from different moments, because {it}"),
                }),
                points: Some(points),
            });
        }
    }

    /// `None` if the topic didn't exist.
    pub fn cut(&self, topic: &str) -> Option<&TopicEnd> {
        self.cuts.get(topic)
    }

    /// True if commit points have decided the ends of this topic.
    pub fn has_point(&self, topic: &str) -> bool {
        self.cut(topic).is_some_and(TopicEnd::is_point)
    }
}

/// The ends to read. With a reason, they are from an earlier moment if the flag is set, and may not fit together otherwise.
fn fall_back(
    found: Result<PartitionOffsets, NoSnapshotReason>,
    search: &Search<'_>,
    index: &PointIndex,
) -> (PartitionOffsets, bool, Option<NoSnapshotReason>) {
    match found {
        Ok(chosen) => (chosen, true, search.abandoned()),
        // A single topic has only whole transactions at its stable ends.
        Err(NoSnapshotReason::Unstable { .. }) if search.topics().count() == 1 => {
            (PartitionOffsets::new(), false, None)
        }
        Err(doubt @ NoSnapshotReason::Unreadable { .. }) => {
            (PartitionOffsets::new(), false, Some(doubt))
        }
        Err(doubt) => match search.choose_older(index) {
            Some(older) => (older, true, Some(doubt)),
            None => (PartitionOffsets::new(), false, Some(doubt)),
        },
    }
}

impl TopicEnd {
    /// Commit points have `chosen` some ends, and `whole` has those of topics without points. Any other partition ends where it did when the query `began`.
    fn new(
        topic: &LogTopic,
        (chosen, whole): (&PartitionOffsets, &TransactionCut),
        (points, began): (&watch::Receiver<PointIndex>, Instant),
    ) -> Self {
        let end_of = |(place, end)| {
            let end = (chosen.get(&place).or(whole.ends.get(&place))).map_or(end, |it| *it);
            (place, end)
        };
        let ends = topic.ends().map(end_of).collect::<BTreeMap<_, _>>();
        let is_newest = topic.ends().all(|(place, end)| ends[&place] >= end);
        let has_point = topic.places().any(|it| chosen.contains_key(&it));
        Self {
            topic: topic.clone(),
            ends,
            beyond: (whole.beyond.iter().filter(|it| it.0.0 == topic.name))
                .map(|(place, it)| (place.clone(), it.clone()))
                .collect(),
            points: has_point.then(|| points.clone()),
            newest_at: is_newest.then_some(began),
        }
    }

    pub(crate) fn is_point(&self) -> bool {
        self.points.is_some()
    }

    /// True if the snapshot has records after the ends. No index has those.
    pub fn has_beyond(&self) -> bool {
        !self.beyond.is_empty()
    }

    /// For how long the topic may have had records after the ends.
    pub(crate) fn age(&self) -> Duration {
        self.newest_at.map_or(Duration::MAX, |it| it.elapsed())
    }

    /// Fails if the topic was replaced. A reader would then wait for these ends forever. `stable` are its last stable offsets now.
    pub(crate) async fn check(
        &self,
        cluster: &Cluster,
        stable: &PartitionOffsets,
    ) -> Result<(), ClientError> {
        if covers(stable, &self.ends) {
            return Ok(());
        }
        let found = cluster.find_lineage(&self.topic.name).await?;
        match found.is_some_and(|it| *it.id == *self.topic.id) {
            true => Ok(()),
            false => Err(topics::replaced(&self.topic.name)),
        }
    }

    /// The ends of the newest epoch that a reader at `positions` has read. `None` if it may stop anywhere.
    pub(crate) fn advanced(&self, positions: &PartitionOffsets) -> Option<PartitionOffsets> {
        let (index, mut ends) = (self.points.as_ref()?.borrow(), self.ends.clone());
        if let Some((_, track)) = index.writer_of(&self.topic) {
            let tracks = [track];
            let all = PointIndex::common(&tracks);
            let mut all = all.map(|it| it[0].ends_of(&self.topic).collect());
            if let Some(newest) = all.find(|it| covers(positions, it)) {
                raise(&mut ends, &newest);
            }
        }
        Some(ends)
    }

    /// True if the topic's writer says that these ends lack a part of their epoch, or have more.
    pub fn is_inexact(&self) -> bool {
        self.points.as_ref().is_some_and(|points| {
            let index = points.borrow();
            let tracks = Vec::from_iter(index.writer_of(&self.topic).map(|(_, track)| track));
            let mut versions = PointIndex::common(&tracks).map(|it| it[0]);
            let is_read =
                |it: &&TopicVersion| covers(&self.ends, &it.ends_of(&self.topic).collect());
            versions
                .find(is_read)
                .is_some_and(|it| it.accuracy == Accuracy::Inexact)
        })
    }

    /// True while the topic's writer is in the middle of an epoch.
    pub(crate) fn is_partial(&self) -> bool {
        self.points.as_ref().is_some_and(|points| {
            let index = points.borrow();
            (index.writer_of(&self.topic)).is_some_and(|(_, track)| track.entry.is_partial)
        })
    }
}

/// True if `ends` include all records before `least`.
pub(crate) fn covers(ends: &PartitionOffsets, least: &PartitionOffsets) -> bool {
    (least.iter()).all(|(place, least)| ends.get(place).unwrap_or(&0) >= least)
}

/// Moves each end to that of `other`, if that is later.
pub(crate) fn raise(ends: &mut PartitionOffsets, other: &PartitionOffsets) {
    for (place, other) in other {
        let end = ends.entry(place.clone()).or_default();
        *end = (*end).max(*other);
    }
}

/// The topics of a query and their origins. Each partition ends at its last stable offset.
async fn find(
    cluster: &Cluster,
    roles: &BTreeMap<Str, WriterRole>,
) -> Result<Vec<LogTopic>, ClientError> {
    let read = Vec::from_iter(roles.keys().cloned());
    let mut all = roles.keys().collect::<BTreeSet<_>>();
    for role in roles.values() {
        if let WriterRole::View { origins, .. } = role {
            all.extend(origins);
        }
    }
    let all = Vec::from_iter(all.into_iter().cloned());
    let found = match cluster.find_lineages(&all).await {
        // A user may read a view without any right to its inputs.
        Err(error) if error.is_denied() => cluster.find_lineages(&read).await?,
        found => found?,
    };
    let places = found.iter().flat_map(|topic| {
        let name = Str::from(&topic.name);
        (topic.partitions.iter()).map(move |it| (name.clone(), it.index))
    });
    let places = Vec::from_iter(places);
    let stable = cluster.offsets(&places, OffsetSpec::LastStable).await?;
    let topics = found.into_iter().map(|topic| {
        let (growths, name) = (topic.growths(), Str::from(topic.name));
        let range = |index| 0..stable.get(&(name.clone(), index)).copied().unwrap_or(0);
        let partitions = topic.partitions.iter();
        LogTopic {
            partitions: partitions.map(|it| (it.index, range(it.index))).collect(),
            id: Str::from(topic.id),
            growths,
            name,
        }
    });
    Ok(topics.collect())
}

/// All points that are published now. A process reads those of a cluster only once, on a thread that outlives its sessions.
async fn synced_points(own: &ClusterOptions) -> Result<watch::Receiver<PointIndex>, String> {
    static CLUSTERS: Mutex<BTreeMap<String, Points>> = Mutex::new(BTreeMap::new());
    let (index, synced) = {
        let runtime = shared::runtime().map_err(|it| it.to_string())?;
        let mut clusters = lock(&CLUSTERS);
        let new = || Points::new(SharedConnections::new(own.clone()));
        let points = clusters.entry(own.bootstrap.clone()).or_insert_with(new);
        let (index, points) = (points.index(), points.clone());
        (index, runtime.spawn(async move { points.sync().await }))
    };
    let synced = synced.await.map_err(|it| it.to_string())?;
    synced.map_err(|it| it.to_string())?;
    let is_denied = index.borrow().is_denied;
    match is_denied {
        true => Err("this user may not read topic mainstem.points".to_owned()),
        false => Ok(index),
    }
}
