//! The lag of each group, in records and in time.

use std::sync::Arc;

use mainstem_coordinator::group::{CommittedOffset, GroupInput, GroupReply};
use mainstem_protocol::Str;
use mainstem_protocol::batch::BatchHeader;

use crate::clock::age_of;
use crate::coordinators::GroupCoordinator;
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

/// The lags of all groups. Empty if a shard can't list its groups. Groups whose offsets can't be read are left out.
pub(super) async fn lags(groups: &GroupCoordinator, partitions: &Arc<Partitions>) -> Vec<GroupLag> {
    let (mut found, mut room) = (Vec::new(), METRICS_LAGS_MAX);
    let listed = groups.ask_all(|id| GroupInput::List { id });
    for reply in listed.await.unwrap_or_default() {
        let GroupReply::List(listed) = reply else {
            continue;
        };
        for group in listed {
            let Some(group) = of_group(groups, partitions, &group.group, room).await else {
                continue;
            };
            room -= group.lags.len().max(1);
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
    partitions: &Arc<Partitions>,
    group: &Str,
    room: usize,
) -> Option<GroupLag> {
    let name = group.clone();
    let input = move |id| GroupInput::Describe { id, group: name };
    let Ok(GroupReply::Described(Some(description))) = groups.ask(group, input).await else {
        return None;
    };
    let name = group.clone();
    let input = move |id| GroupInput::FetchOffsets {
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
    // This reads batch headers, which may block. The current thread also accepts connections and handles heartbeats.
    let (partitions, name) = (partitions.clone(), group.clone());
    let counted = tokio::task::spawn_blocking(move || {
        let found = each.filter_map(|(topic, index, committed)| {
            let partition = partitions.by_name(&topic, index)?;
            of_partition(&name, &partition, &committed.ok()??)
        });
        found.take(room).collect::<Vec<_>>()
    });
    let lags = counted.await.ok()?;
    Some(GroupLag {
        name: group.clone(),
        members: description.members.len(),
        is_complete: lags.len().max(1) < room,
        lags,
    })
}

fn of_partition(group: &Str, partition: &Partition, committed: &CommittedOffset) -> Option<Lag> {
    if !committed.topic_id.is_zero() && committed.topic_id != partition.topic_id {
        return None; // the topic was deleted
    }
    let offsets = partition.offsets().ok()?;
    // The next record that the group can read may be after the committed offset.
    let (from, end) = (
        committed.offset.max(offsets.log_start),
        offsets.high_watermark,
    );
    let (records, seconds) = match partition.unread(from, end) {
        Ok(unread) => (unread.records, unread.oldest.map_or(Some(0.0), age_seconds)),
        // A log that can't be read still has a lag.
        Err(_) => (end - from, None),
    };
    Some(Lag {
        group: group.clone(),
        topic: partition.topic.clone(),
        index: partition.index.to_string(),
        committed: committed.offset,
        offsets: end.saturating_sub(committed.offset).max(0),
        records,
        seconds,
    })
}

/// `None` if the batch has no timestamp.
fn age_seconds(header: BatchHeader) -> Option<f64> {
    Some(age_of(written_ms(&header))?.as_secs_f64())
}
