//! The start offsets of a share group. They take the place of committed offsets.

use std::collections::BTreeMap;

use mainstem_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use mainstem_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use mainstem_protocol::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse,
};
use mainstem_protocol::{ErrorCode, Str};

use crate::admin::check;
use crate::group::assignment::by_topic;
use crate::{ClientError, Cluster, GroupKind};

/// How far a share group is in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareOffset {
    /// All records before this offset are done. `None` until the group has read the partition.
    pub start: Option<i64>,
    /// The offsets from there on that aren't done. `None` if the broker doesn't report it.
    pub lag: Option<i64>,
}

impl Cluster {
    /// The partitions that a share group has state for.
    pub async fn share_offsets(
        &self,
        group: &str,
    ) -> Result<BTreeMap<(Str, i32), ShareOffset>, ClientError> {
        let request = |_| DescribeShareGroupOffsetsRequest {
            groups: vec![DescribeShareGroupOffsetsRequestGroup {
                group_id: Str::from(group),
                topics: None,
            }],
        };
        let (response, _) = self
            .ask_coordinator(group, request, |it| describe_error(it).0)
            .await?;
        let (code, message) = describe_error(&response);
        check(format!("group {group}"), code, message)?;
        let known = |number: i64| (number >= 0).then_some(number);
        let mut offsets = BTreeMap::new();
        for topic in response.groups.iter().flat_map(|group| &group.topics) {
            for found in topic.partitions.iter().filter(|it| it.error_code == 0) {
                let (start, lag) = (known(found.start_offset), known(found.lag));
                let place = (topic.topic_name.detached(), found.partition_index);
                offsets.insert(place, ShareOffset { start, lag });
            }
        }
        Ok(offsets)
    }

    /// Where a group continues: at its committed offsets, or at the start offsets of a share group.
    pub async fn group_offsets(
        &self,
        group: &str,
        kind: GroupKind,
    ) -> Result<BTreeMap<(Str, i32), i64>, ClientError> {
        if kind != GroupKind::Share {
            return self.committed(group).await;
        }
        let offsets = self.share_offsets(group).await?.into_iter();
        Ok(offsets
            .filter_map(|(place, offset)| Some((place, offset.start?)))
            .collect())
    }

    /// Sets where an empty group continues, and creates a missing one. A share group delivers all records from there on again.
    pub async fn set_group_offsets(
        &self,
        group: &str,
        kind: GroupKind,
        offsets: &BTreeMap<(Str, i32), i64>,
    ) -> Result<(), ClientError> {
        if kind != GroupKind::Share {
            return self.set_committed(group, offsets).await;
        }
        let request = |_| {
            let partitions = offsets.iter().map(|((topic, index), offset)| {
                let partition = AlterShareGroupOffsetsRequestPartition {
                    partition_index: *index,
                    start_offset: *offset,
                };
                (topic.clone(), partition)
            });
            let topic = |(topic_name, partitions)| AlterShareGroupOffsetsRequestTopic {
                topic_name,
                partitions,
            };
            AlterShareGroupOffsetsRequest {
                group_id: Str::from(group),
                topics: by_topic(partitions).into_iter().map(topic).collect(),
            }
        };
        let (response, _) = self
            .ask_coordinator(group, request, |it| alter_error(it).0)
            .await?;
        let (code, message) = alter_error(&response);
        check(format!("group {group}"), code, message)
    }
}

/// The first error. A topic that was just deleted is none.
fn describe_error(response: &DescribeShareGroupOffsetsResponse) -> (i16, Option<&Str>) {
    let groups = response.groups.iter();
    let partitions = groups
        .clone()
        .flat_map(|it| &it.topics)
        .flat_map(|it| &it.partitions);
    groups
        .map(|it| (it.error_code, it.error_message.as_ref()))
        .chain(partitions.map(|it| (it.error_code, it.error_message.as_ref())))
        .find(|(code, _)| ![0, ErrorCode::UnknownTopicOrPartition.code()].contains(code))
        .unwrap_or_default()
}

fn alter_error(response: &AlterShareGroupOffsetsResponse) -> (i16, Option<&Str>) {
    let partitions = response.responses.iter().flat_map(|it| &it.partitions);
    std::iter::once((response.error_code, response.error_message.as_ref()))
        .chain(partitions.map(|it| (it.error_code, it.error_message.as_ref())))
        .find(|(code, _)| *code != 0)
        .unwrap_or_default()
}
