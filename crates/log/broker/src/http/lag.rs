//! The lag of each group that this node coordinates, in records and in time.
//!
//! For a partition that another node leads, the end comes from that node. A replica on this node still tells markers from records, and has the
//! timestamps. Without one, every offset counts as a record, and a lag has no age.

use std::sync::Arc;

use arc_swap::ArcSwap;
use mainstem_coordinator::group::{GroupInput, GroupReply};
use mainstem_metadata::MetadataImage;
use mainstem_protocol::Str;
use mainstem_protocol::batch::BatchHeader;

use super::remote_offsets::{Readable, remote_offsets};
use crate::clock::age_of;
use crate::coordinators::GroupCoordinator;
use crate::leaders::Leaders;
use crate::limits::METRICS_LAGS_MAX;
use crate::metrics::Text;
use crate::partition::{Partition, written_ms};
use crate::partitions::Partitions;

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
    /// Topic, partition and offset.
    offsets: Vec<(Str, i32, i64)>,
    is_complete: bool,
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
    partitions: &Arc<Partitions>,
    metadata: &ArcSwap<MetadataImage>,
    leaders: Option<&Leaders>,
) -> Vec<GroupLag> {
    let commits = commits(groups, metadata).await;
    let wanted = commits.iter().flat_map(|group| &group.offsets);
    let remote = match leaders {
        Some(leaders) => {
            let wanted = wanted.map(|(topic, index, _)| (topic.clone(), *index));
            remote_offsets(leaders, wanted.collect()).await
        }
        None => Default::default(),
    };
    // This reads batch headers, which may block. The current thread also accepts connections and handles heartbeats.
    let (partitions, is_member) = (partitions.clone(), leaders.is_some());
    let count = move |group: Commits| {
        let lags = group.offsets.iter().filter_map(|commit| {
            let (topic, index, _) = commit;
            let replica = partitions.by_name(topic, *index);
            let of_leader = remote.get(&(topic.clone(), *index)).cloned();
            of_partition(&group.name, commit, replica.as_deref(), of_leader)
        });
        let lags: Vec<_> = lags.collect();
        GroupLag {
            has_unknown: is_member && lags.len() < group.offsets.len(),
            name: group.name,
            members: group.members,
            is_complete: group.is_complete,
            lags,
        }
    };
    let counted = tokio::task::spawn_blocking(move || commits.into_iter().map(count).collect());
    counted.await.unwrap_or_default()
}

async fn commits(groups: &GroupCoordinator, metadata: &ArcSwap<MetadataImage>) -> Vec<Commits> {
    let (mut found, mut room) = (Vec::new(), METRICS_LAGS_MAX);
    for index in groups.led_indexes() {
        let listed = groups.ask_shard(index, |id| GroupInput::List { id });
        let Ok(GroupReply::List(listed)) = listed.await else {
            continue;
        };
        for group in listed {
            let Some(group) = of_group(groups, metadata, &group.group, room).await else {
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
    group: &Str,
    room: usize,
) -> Option<Commits> {
    let name = group.clone();
    let input = move |id| GroupInput::Describe { id, group: name };
    let Ok(GroupReply::Described(Some(description))) = groups.ask(group, input).await else {
        return None;
    };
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
        (is_same && topic.partition(index).is_some()).then_some((name, index, committed.offset))
    });
    let offsets: Vec<_> = existing.take(room).collect();
    Some(Commits {
        name: group.clone(),
        members: description.members.len(),
        is_complete: offsets.len().max(1) < room,
        offsets,
    })
}

fn of_partition(
    group: &Str,
    (topic, index, committed): &(Str, i32, i64),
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
    Some(Lag {
        group: group.clone(),
        topic: topic.clone(),
        index: index.to_string(),
        committed: *committed,
        offsets: end.saturating_sub(*committed).max(0),
        records,
        seconds,
    })
}

/// `None` if the batch has no timestamp.
fn age_seconds(header: BatchHeader) -> Option<f64> {
    Some(age_of(written_ms(&header))?.as_secs_f64())
}
