//! Administration of groups: list, describe, committed offsets, delete.
//!
//! Invariant: if a coordinator is loading or has moved, the request is retried until its timeout.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use futures::future::BoxFuture;
use mainstem_access::own_names::READERS_FILTER;
use mainstem_protocol::messages::describe_groups_response::DescribedGroupMember;
use mainstem_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use mainstem_protocol::messages::{
    ConsumerProtocolAssignment, DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest,
    OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse,
};
use mainstem_protocol::records::decode_versioned;
use mainstem_protocol::{ErrorCode, Request, Str};

use crate::admin::check;
use crate::cluster::coordinator::Coordinator;
use crate::cluster::retry;
use crate::connection::Terms;
use crate::consumer::epochs::Epochs;
use crate::error::RequestSubject;
use crate::{ClientError, Cluster, CommittedOffsets, GroupIdentity, GroupKind};

type Commit<'a> = (&'a (Str, i32), &'a (i64, Str));

/// A group in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupListing {
    /// Its name.
    pub group: String,
    /// `consumer`, `connect`, …
    pub protocol_type: String,
    /// Its state.
    pub state: String,
    /// `classic`, `consumer`, …
    pub kind: String,
    /// The broker that has listed it.
    pub coordinator: i32,
}

/// A member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedMember {
    /// Its id.
    pub id: String,
    /// Client id.
    pub client_id: String,
    /// Host.
    pub host: String,
    /// What it reads.
    pub partitions: Vec<(String, i32)>,
    /// Its assignment as the leader wrote it. Empty while the group rebalances, and unless the group is classic.
    pub assignment: Bytes,
}

/// A group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDetail {
    /// Its name.
    pub group: String,
    /// Its type.
    pub kind: GroupKind,
    /// Its state.
    pub state: String,
    /// Its members.
    pub members: Vec<DescribedMember>,
    /// The coordinator's address.
    pub coordinator: String,
}

/// A member as the wire has it, its assignment decoded.
fn member(member: DescribedGroupMember) -> DescribedMember {
    // An assignment of another protocol type (Connect) names no partitions.
    let assignment = member.member_assignment;
    let decoded = decode_versioned::<ConsumerProtocolAssignment>(assignment.clone());
    let topics = decoded
        .map(|assignment| assignment.assigned_partitions)
        .unwrap_or_default();
    let partitions = topics.into_iter().flat_map(|topic| {
        let name = topic.topic.to_string();
        let partitions = topic.partitions.into_iter();
        partitions.map(move |partition| (name.clone(), partition))
    });
    DescribedMember {
        id: member.member_id.to_string(),
        client_id: member.client_id.to_string(),
        host: member.client_host.trim_start_matches('/').to_owned(),
        partitions: partitions.collect(),
        assignment,
    }
}

impl Cluster {
    /// Every group, as each broker lists those that it coordinates.
    pub fn groups(&self) -> BoxFuture<'_, Result<Vec<GroupListing>, ClientError>> {
        Box::pin(async move {
            let attempt = || async {
                let mut groups = Vec::new();
                for broker in self.broker_ids().await? {
                    let response = self
                        .ask_broker(broker, ListGroupsRequest::default())
                        .await?;
                    check("groups", response.error_code, None)?;
                    groups.extend(response.groups.into_iter().map(|group| GroupListing {
                        group: group.group_id.to_string(),
                        protocol_type: group.protocol_type.to_string(),
                        state: group.group_state.to_string(),
                        kind: group.group_type.to_string(),
                        coordinator: broker,
                    }));
                }
                // A group that moves between two requests is listed twice.
                let mut names = HashSet::new();
                groups.retain(|group: &GroupListing| names.insert(group.group.clone()));
                Ok(groups)
            };
            retry(self.deadline(), attempt).await
        })
    }

    /// True if a view, sink or connector has read the topic, and this client may not describe its group. Only Mainstem can tell, so other
    /// brokers give false.
    pub async fn has_hidden_readers(&self, topic: &str) -> Result<bool, ClientError> {
        let request = ListGroupsRequest {
            states_filter: vec![format!("{READERS_FILTER}{topic}").into()],
            ..ListGroupsRequest::default()
        };
        let attempt = || async {
            for broker in self.broker_ids().await? {
                let response = match self.ask_broker(broker, request.clone()).await {
                    // Apache Kafka has the filter since 2.6.
                    Err(ClientError::Encode { .. }) => continue,
                    response => response?,
                };
                check(RequestSubject::topic(&topic), response.error_code, None)?;
                if response.groups.iter().any(|it| it.group_id.is_empty()) {
                    return Ok(true);
                }
            }
            Ok(false)
        };
        retry(self.deadline(), attempt).await
    }

    /// The coordinator of a group, for quick requests.
    /// Asks the coordinator of a group, again while it loads or has moved. `code` extracts the error code of a response.
    pub(crate) async fn ask_coordinator<R: Request>(
        &self,
        group: &str,
        request: impl Fn(i16) -> R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<(R::Response, String), ClientError> {
        let coordinator = Coordinator::of_group(self, Str::from(group));
        let attempt = || async {
            let (response, address) = coordinator.exchange(Terms::default(), &request).await?;
            let refusal = ErrorCode::from_code(code(&response));
            if refusal.is_retriable() {
                coordinator.forget();
                return Err(ClientError::refused(coordinator.name(), refusal, None));
            }
            Ok((response, address.to_string()))
        };
        retry(self.deadline(), attempt).await
    }

    /// A group; `None` when there is none of that name.
    pub async fn describe_group(&self, group: &str) -> Result<Option<GroupDetail>, ClientError> {
        let request = |_| DescribeGroupsRequest {
            groups: vec![Str::from(group)],
            ..DescribeGroupsRequest::default()
        };
        let (response, coordinator) = self
            .ask_coordinator(group, request, |response| {
                response.groups.first().map_or(0, |group| group.error_code)
            })
            .await?;
        let Some(found) = response.groups.into_iter().next() else {
            return Ok(None);
        };
        if ErrorCode::from_code(found.error_code) == ErrorCode::GroupIdNotFound
            || found.group_state == "Dead"
        {
            return Box::pin(self.describe_newer_group(group)).await;
        }
        let message = found.error_message.as_ref();
        check(format!("group {group}"), found.error_code, message)?;
        Ok(Some(GroupDetail {
            group: group.to_owned(),
            kind: GroupKind::Classic,
            state: found.group_state.to_string(),
            members: found.members.into_iter().map(member).collect(),
            coordinator,
        }))
    }

    /// The committed offsets of a group.
    pub async fn committed(&self, group: &str) -> Result<BTreeMap<(Str, i32), i64>, ClientError> {
        Ok(self.fetch_committed(group, false).await?.0)
    }

    /// The leader epochs that were committed with the offsets of a group.
    pub async fn committed_epochs(&self, group: &str) -> Result<Epochs, ClientError> {
        Ok(self.fetch_committed(group, false).await?.1)
    }

    /// The committed offsets of a group. Waits for open transactions that commit offsets of it.
    pub async fn stable_committed(
        &self,
        group: &str,
    ) -> Result<BTreeMap<(Str, i32), i64>, ClientError> {
        Ok(self.fetch_committed(group, true).await?.0)
    }

    /// The committed offsets of a group with their texts, and their leader epochs. With `require_stable`, it waits as [`Self::stable_committed`] does.
    pub fn commits<'a>(
        &'a self,
        group: &'a str,
        require_stable: bool,
    ) -> BoxFuture<'a, Result<(CommittedOffsets, Epochs), ClientError>> {
        Box::pin(self.fetch_commits(group, require_stable))
    }

    async fn fetch_committed(
        &self,
        group: &str,
        require_stable: bool,
    ) -> Result<(BTreeMap<(Str, i32), i64>, Epochs), ClientError> {
        let (commits, epochs) = self.commits(group, require_stable).await?;
        let offsets = commits.into_iter().map(|(place, it)| (place, it.0));
        Ok((offsets.collect(), epochs))
    }

    async fn fetch_commits(
        &self,
        group: &str,
        require_stable: bool,
    ) -> Result<(CommittedOffsets, Epochs), ClientError> {
        let request = |version| OffsetFetchRequest {
            group_id: Str::from(group),
            topics: None,
            require_stable: require_stable && version >= 7,
            ..OffsetFetchRequest::default()
        };
        let code = |response: &OffsetFetchResponse| {
            let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            let mut codes = partitions.map(|partition| partition.error_code);
            let of_partition = codes.find(|code| *code != 0).unwrap_or(0);
            if response.error_code == 0 {
                of_partition
            } else {
                response.error_code
            }
        };
        let (response, _) = self.ask_coordinator(group, request, code).await?;
        check(format!("group {group}"), code(&response), None)?;
        let (mut committed, mut epochs) = (BTreeMap::new(), Epochs::new());
        for topic in response.topics {
            for partition in topic.partitions {
                if partition.committed_offset >= 0 {
                    let place = (topic.name.detached(), partition.partition_index);
                    if partition.committed_leader_epoch >= 0 {
                        epochs.insert(place.clone(), partition.committed_leader_epoch);
                    }
                    let text = partition.metadata.map_or(Str::EMPTY, |it| it.detached());
                    committed.insert(place, (partition.committed_offset, text));
                }
            }
        }
        Ok((committed, epochs))
    }

    /// Commits offsets of an empty group.
    pub async fn set_committed(
        &self,
        group: &str,
        offsets: &BTreeMap<(Str, i32), i64>,
    ) -> Result<(), ClientError> {
        self.commit(&GroupIdentity::outsider(group), offsets).await
    }

    /// The same, with the leader epochs of the batches before the offsets.
    pub fn set_committed_after<'a>(
        &'a self,
        group: &'a str,
        offsets: &'a BTreeMap<(Str, i32), i64>,
        epochs: &'a Epochs,
    ) -> BoxFuture<'a, Result<(), ClientError>> {
        self.set_committed_with(group, offsets, epochs, "")
    }

    /// The same, with a text for each offset.
    pub fn set_committed_with<'a>(
        &'a self,
        group: &'a str,
        offsets: &'a BTreeMap<(Str, i32), i64>,
        epochs: &'a Epochs,
        text: &'static str,
    ) -> BoxFuture<'a, Result<(), ClientError>> {
        Box::pin(async move {
            self.commit_after(&GroupIdentity::outsider(group), offsets, epochs, text)
                .await
        })
    }

    /// Commits offsets of a group: for each partition the next one to read. Fails if the member's generation has ended.
    ///
    /// The coordinator stores a commit as one batch. Offsets that don't fit into one are committed in parts, so a failure may leave some of them.
    pub async fn commit(
        &self,
        member: &GroupIdentity,
        offsets: &BTreeMap<(Str, i32), i64>,
    ) -> Result<(), ClientError> {
        self.commit_after(member, offsets, &Epochs::new(), "").await
    }

    async fn commit_after(
        &self,
        member: &GroupIdentity,
        offsets: &BTreeMap<(Str, i32), i64>,
        epochs: &Epochs,
        text: &'static str,
    ) -> Result<(), ClientError> {
        let with_text = |(place, offset): (&(Str, i32), &i64)| {
            (place.clone(), (*offset, Str::from_static(text)))
        };
        let commits = offsets.iter().map(with_text).collect::<BTreeMap<_, _>>();
        self.commit_in_parts(member, &commits, epochs).await
    }

    /// Commits offsets of an empty group with their texts, and without leader epochs.
    pub fn set_commits<'a>(
        &'a self,
        group: &'a str,
        commits: &'a CommittedOffsets,
    ) -> BoxFuture<'a, Result<(), ClientError>> {
        Box::pin(async move {
            let outsider = GroupIdentity::outsider(group);
            self.commit_in_parts(&outsider, commits, &Epochs::new())
                .await
        })
    }

    async fn commit_in_parts(
        &self,
        member: &GroupIdentity,
        offsets: &CommittedOffsets,
        epochs: &Epochs,
    ) -> Result<(), ClientError> {
        let offsets: Vec<_> = offsets.iter().collect();
        let (mut left, mut count) = (offsets.as_slice(), offsets.len());
        loop {
            let (part, after) = left.split_at(count.min(left.len()));
            let too_large = Some(ErrorCode::InvalidCommitOffsetSize);
            match self.commit_part(member, part, epochs).await {
                Err(error) if error.code() == too_large && part.len() > 1 => count = part.len() / 2,
                Ok(()) if !after.is_empty() => left = after,
                done => return done,
            }
        }
    }

    async fn commit_part(
        &self,
        member: &GroupIdentity,
        offsets: &[Commit<'_>],
        epochs: &Epochs,
    ) -> Result<(), ClientError> {
        let mut topics: Vec<OffsetCommitRequestTopic> = Vec::new();
        for &(place @ (topic, partition), (offset, text)) in offsets {
            if topics.last().is_none_or(|last| last.name != *topic) {
                topics.push(OffsetCommitRequestTopic {
                    name: topic.clone(),
                    ..Default::default()
                });
            }
            if let Some(last) = topics.last_mut() {
                last.partitions.push(OffsetCommitRequestPartition {
                    partition_index: *partition,
                    committed_offset: *offset,
                    committed_leader_epoch: epochs.get(place).copied().unwrap_or(-1),
                    committed_metadata: Some(text.clone()),
                });
            }
        }
        let request = |version| OffsetCommitRequest {
            group_id: member.group.clone(),
            generation_id_or_member_epoch: member.generation,
            member_id: member.member.clone(),
            group_instance_id: member.instance.clone().filter(|_| version >= 7),
            topics: topics.clone(),
            ..OffsetCommitRequest::default()
        };
        let code = |response: &OffsetCommitResponse| {
            let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            let mut codes = partitions.map(|partition| partition.error_code);
            codes.find(|code| *code != 0).unwrap_or(0)
        };
        let (response, _) = self.ask_coordinator(&member.group, request, code).await?;
        check(format!("group {}", member.group), code(&response), None)
    }

    /// Deletes a group and its offsets.
    pub async fn delete_group(&self, group: &str) -> Result<(), ClientError> {
        let request = |_| DeleteGroupsRequest {
            groups_names: vec![Str::from(group)],
        };
        let (response, _) = self
            .ask_coordinator(group, request, |response| {
                response
                    .results
                    .first()
                    .map_or(0, |result| result.error_code)
            })
            .await?;
        response.results.first().map_or(Ok(()), |result| {
            check(format!("group {group}"), result.error_code, None)
        })
    }
}
