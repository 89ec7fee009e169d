//! The lag of each group that this node coordinates, in records and in time.
//!
//! For a partition that another node leads, the end comes from that node. A replica on this node still tells markers from records, and has the
//! timestamps. Without one, every offset counts as a record, and a lag has no age.
//!
//! The start offset of a share group counts as its committed offset. The records after it that are done are no lag.

use std::sync::Arc;

use arc_swap::ArcSwap;
use futures::future::join_all;
use mainstem_coordinator::group::share::{ShareReply, ShareRequest};
use mainstem_coordinator::group::{GroupInput, GroupOverview, GroupReply, GroupType};
use mainstem_coordinator::share::SharePartition;
use mainstem_metadata::MetadataImage;
use mainstem_protocol::Str;
use mainstem_protocol::batch::BatchHeader;
use tokio::time::{Instant, timeout_at};

use crate::deployment::{Deployment, Readable};
use crate::groups::coordinators::{GroupCoordinator, ShareStates};
use crate::limits::{METRICS_LAGS_MAX, METRICS_OFFSETS_WAIT};
use crate::observe::metrics::Text;
use crate::replica::partition::{Partition, written_ms};
use crate::replica::partitions::Partitions;
use crate::runtime::clock::age_of;
use crate::runtime::tasks::spawn_blocking;

/// The lag of a group on a partition.
#[derive(Debug)]
pub(super) struct Lag {
    pub(super) group: Str,
    pub(super) topic: Str,
    index: String,
    pub(super) committed: i64,
    /// High watermark minus committed offset, as Apache Kafka's tools compute it. Deleted records count, too.
    pub(super) offsets: i64,
    /// Unread records, without deleted and aborted ones, and without markers.
    records: i64,
    /// Age of the batch with the next record to read. 0 if there is no lag, `None` if the batch has no timestamp.
    pub(super) seconds: Option<f64>,
}

impl Lag {
    /// Exporters differ in the name of the group's label.
    pub(super) fn labels(&self, group_label: &'static str) -> [(&str, &str); 3] {
        [
            (group_label, &self.group),
            ("topic", &self.topic),
            ("partition", &self.index),
        ]
    }
}

/// The lags of a group. Those of a topic are adjacent.
#[derive(Debug)]
pub(super) struct GroupLag {
    pub(super) name: Str,
    pub(super) members: usize,
    pub(super) lags: Vec<Lag>,
    /// False if the limit was reached in this group.
    pub(super) is_complete: bool,
    /// True if the end of a partition is unknown, so that its lag is missing.
    pub(super) has_unknown: bool,
}

/// What a group has committed in partitions that exist.
struct Commits {
    name: Str,
    members: usize,
    offsets: Vec<Commit>,
    is_complete: bool,
    /// True if a share coordinator didn't respond.
    has_unknown: bool,
}

struct Commit {
    topic: Str,
    index: i32,
    offset: i64,
    /// The later offsets that a share group has finished.
    done: i64,
}

pub(super) fn write(text: &mut Text, groups: &[GroupLag]) {
    text.is_truncated |= groups.iter().any(|group| !group.is_complete);
    let lags = groups.iter().flat_map(|group| &group.lags);
    let family = (
        "mainstem_group_lag_records",
        "Records that a group has yet to read.",
    );
    let series = lags.clone().map(|lag| (lag.labels("group"), [lag.records]));
    text.families("gauge", [family], series);
    let families = [
        (
            "mainstem_group_behind_seconds",
            "Age of the oldest batch that a group hasn't committed.",
        ),
        (
            "mainstem_group_lag_seconds",
            "Another name for mainstem_group_behind_seconds.",
        ),
    ];
    let series = lags.filter_map(|lag| Some((lag.labels("group"), [lag.seconds?; 2])));
    text.families("gauge", families, series);
}

/// The lags of all groups. Shards that can't list their groups are left out, and so are groups whose offsets can't be read.
pub(super) async fn lags(
    groups: &GroupCoordinator,
    share_states: &ShareStates,
    partitions: &Arc<Partitions>,
    deployment: &Deployment,
) -> Vec<GroupLag> {
    let commits = commits(groups, share_states, &deployment.metadata).await;
    let wanted = commits.iter().flat_map(|group| &group.offsets);
    let remote = match deployment.is_member() {
        true => {
            let wanted = wanted.map(|it| (it.topic.clone(), it.index));
            deployment.remote_offsets(wanted.collect()).await
        }
        false => Default::default(),
    };
    // This reads batch headers, which may block. The current thread also accepts connections and handles heartbeats.
    let (partitions, is_member) = (partitions.clone(), deployment.is_member());
    let count = move |group: Commits| {
        let lags = group.offsets.iter().filter_map(|commit| {
            let Commit { topic, index, .. } = commit;
            let replica = partitions.by_name(topic, *index);
            let of_leader = remote.get(&(topic.clone(), *index)).cloned();
            of_partition(&group.name, commit, replica.as_deref(), of_leader)
        });
        let lags: Vec<_> = lags.collect();
        GroupLag {
            has_unknown: group.has_unknown || (is_member && lags.len() < group.offsets.len()),
            name: group.name,
            members: group.members,
            is_complete: group.is_complete,
            lags,
        }
    };
    let counted = spawn_blocking(move || commits.into_iter().map(count).collect());
    counted.await.unwrap_or_default()
}

async fn commits(
    groups: &GroupCoordinator,
    share_states: &ShareStates,
    metadata: &ArcSwap<MetadataImage>,
) -> Vec<Commits> {
    let (mut found, mut room) = (Vec::new(), METRICS_LAGS_MAX);
    let deadline = Instant::now() + METRICS_OFFSETS_WAIT;
    for index in groups.led_indexes() {
        let listed = groups.ask_shard(index, |id| GroupInput::List { id });
        let Ok(GroupReply::List(listed)) = listed.await else {
            continue;
        };
        for group in listed {
            let commits = match group.group_type {
                GroupType::Share => of_queue(groups, share_states, &group, room, deadline).await,
                _ => of_group(groups, metadata, &group, room).await,
            };
            let Some(group) = commits else {
                continue;
            };
            room -= group.offsets.len().max(1);
            found.push(group);
            if room == 0 {
                return found;
            }
        }
    }
    found
}

async fn of_group(
    groups: &GroupCoordinator,
    metadata: &ArcSwap<MetadataImage>,
    GroupOverview { group, members, .. }: &GroupOverview,
    room: usize,
) -> Option<Commits> {
    let name = group.clone();
    let input = move |id| GroupInput::FetchOffsets {
        member: None,
        id,
        group: name,
        wanted: None,
        require_stable: false,
    };
    let Ok(GroupReply::Offsets(found)) = groups.ask(group, input).await else {
        return None;
    };
    let each = found.into_iter().flat_map(|(topic, offsets)| {
        let with_topic = offsets.into_iter();
        with_topic.map(move |(index, committed)| (topic.clone(), index, committed))
    });
    let image = metadata.load();
    let existing = each.filter_map(|(name, index, committed)| {
        let (topic, committed) = (image.topic(&name)?, committed.ok()??);
        // Another id belongs to a topic that was deleted.
        let is_same = committed.topic_id.is_zero() || committed.topic_id == topic.id;
        (is_same && topic.partition(index).is_some()).then_some(Commit {
            topic: name,
            index,
            offset: committed.offset,
            done: 0,
        })
    });
    let offsets: Vec<_> = existing.take(room).collect();
    Some(Commits {
        name: group.clone(),
        members: *members,
        has_unknown: false,
        is_complete: offsets.len().max(1) < room,
        offsets,
    })
}

async fn of_queue(
    groups: &GroupCoordinator,
    share_states: &ShareStates,
    GroupOverview { group, members, .. }: &GroupOverview,
    room: usize,
    deadline: Instant,
) -> Option<Commits> {
    let request = ShareRequest::Partitions(group.clone());
    let Ok(ShareReply::Partitions(topics)) = groups.share(group, request).await else {
        return None;
    };
    let mut asked = Vec::new();
    for (topic, indexes) in &topics {
        for &index in indexes.iter().take(room - asked.len()) {
            asked.push(async move {
                let key = SharePartition {
                    group: group.clone(),
                    topic_id: topic.id,
                    partition: index,
                };
                let summary = timeout_at(deadline, share_states.summary(&key))
                    .await
                    .ok()?
                    .ok()?;
                Some(Commit {
                    topic: topic.name.clone(),
                    index,
                    offset: summary.start_offset,
                    done: summary.delivery_complete_count.max(0).into(),
                })
            });
        }
    }
    let found = join_all(asked).await;
    Some(Commits {
        name: group.clone(),
        members: *members,
        is_complete: found.len().max(1) < room,
        has_unknown: found.iter().any(Option::is_none),
        offsets: found
            .into_iter()
            .flatten()
            .filter(|it| it.offset >= 0)
            .collect(),
    })
}

fn of_partition(
    group: &Str,
    Commit {
        topic,
        index,
        offset: committed,
        done,
    }: &Commit,
    replica: Option<&Partition>,
    of_leader: Option<Readable>,
) -> Option<Lag> {
    let replica = replica.and_then(|replica| {
        let offsets = replica.offsets().ok()?;
        Some((replica, offsets.log_start..offsets.high_watermark))
    });
    let readable = of_leader.or_else(|| Some(replica.as_ref()?.1.clone()))?;
    // The next record that the group can read may be after the committed offset.
    let (from, end) = (readable.start.max(*committed), readable.end);
    let counted = replica.and_then(|(replica, here)| {
        // A follower may lag. The offsets that it lacks count as records.
        let upto = end.min(here.end);
        let unread = replica.unread(from, upto).ok()?;
        let lacking = end.saturating_sub(upto.max(from)).max(0);
        let seconds = unread
            .oldest
            .map_or((lacking == 0).then_some(0.0), age_seconds);
        Some((unread.records + lacking, seconds))
    });
    // A log that can't be read here still has a lag.
    let uncounted = || {
        (
            end.saturating_sub(from).max(0),
            (from >= end).then_some(0.0),
        )
    };
    let (records, seconds) = counted.unwrap_or_else(uncounted);
    let offsets = end.saturating_sub(*committed).saturating_sub(*done).max(0);
    Some(Lag {
        group: group.clone(),
        topic: topic.clone(),
        index: index.to_string(),
        committed: *committed,
        offsets,
        records: records.min(offsets),
        seconds: if offsets == 0 { Some(0.0) } else { seconds },
    })
}

/// `None` if the batch has no timestamp.
fn age_seconds(header: BatchHeader) -> Option<f64> {
    Some(age_of(written_ms(&header))?.as_secs_f64())
}
