//! OffsetCommit (key 8) and TxnOffsetCommit (key 28): store the offsets from which a group continues to read.

use mainstem_protocol::{ErrorCode, Str};

use crate::RequestId;
use crate::group::{
    CommitPartition, CommitRequest, CommittedOffset, GroupRecord, GroupReply, Groups, Soft, Turn,
};
use crate::limits::{COMMIT_BYTES_MAX, OFFSET_RECORD_BYTES, STRING_BYTES_MAX};

/// Approximate size of the records of a commit. Each record repeats the names.
fn record_bytes(request: &CommitRequest) -> usize {
    let of = |partition: &CommitPartition| {
        let names = request.group.len() + partition.topic.len();
        OFFSET_RECORD_BYTES + names + partition.metadata.len()
    };
    request.partitions.iter().map(of).sum()
}

impl Groups {
    pub(crate) fn commit(
        &self,
        soft: &mut Soft,
        turn: &mut Turn<'_>,
        id: RequestId,
        request: CommitRequest,
    ) {
        if request.group.len() > STRING_BYTES_MAX || self.has_long_metadata(&request) {
            let codes = vec![ErrorCode::UnknownServerError; request.partitions.len()];
            turn.reply(id, GroupReply::Commit(codes));
            return;
        }
        if let Err(code) = self.may_commit(soft, turn, &request) {
            let codes = vec![code; request.partitions.len()];
            turn.reply(id, GroupReply::Commit(codes));
            return;
        }
        if record_bytes(&request) > COMMIT_BYTES_MAX {
            let codes = vec![ErrorCode::InvalidCommitOffsetSize; request.partitions.len()];
            turn.reply(id, GroupReply::Commit(codes));
            return;
        }
        let group = request.group.detached();
        let mut codes = Vec::with_capacity(request.partitions.len());
        for partition in &request.partitions {
            if !self.allows(&partition.metadata) {
                codes.push(ErrorCode::OffsetMetadataTooLarge);
                continue;
            }
            codes.push(ErrorCode::None);
            turn.record(record(&group, partition, &request, turn.now_ms));
        }
        if codes.iter().any(|code| !code.is_error()) && self.membership(soft, &group).is_none() {
            // The first commit creates a group that only commits. Only its offsets are stored: Apache Kafka writes no group
            // record for it either.
            soft.get_or_create(&group);
        }
        turn.reply(id, GroupReply::Commit(codes));
    }

    /// True if metadata is too long for a record, although `offset.metadata.max.bytes` allows it.
    fn has_long_metadata(&self, request: &CommitRequest) -> bool {
        let mut allowed = request
            .partitions
            .iter()
            .map(|partition| &partition.metadata)
            .filter(|metadata| self.allows(metadata));
        allowed.any(|metadata| metadata.len() > STRING_BYTES_MAX)
    }

    /// Apache Kafka compares `offset.metadata.max.bytes` with the length of a Java string. This is the number of UTF-16 units,
    /// which never exceeds the number of bytes.
    fn allows(&self, metadata: &str) -> bool {
        let max = self.settings().metadata_bytes_max;
        metadata.len() <= max || metadata.encode_utf16().count() <= max
    }

    /// Checks that the sender may commit for the group.
    fn may_commit(
        &self,
        soft: &Soft,
        turn: &mut Turn<'_>,
        request: &CommitRequest,
    ) -> Result<(), ErrorCode> {
        // The empty group name is valid here, since old clients commit under it.
        match self.membership(soft, &request.group) {
            Some(group) => group.may_commit(turn, request),
            None if request.generation >= 0 => Err(ErrorCode::GroupIdNotFound),
            None => Ok(()),
        }
    }
}

fn record(
    group: &Str,
    partition: &CommitPartition,
    request: &CommitRequest,
    now_ms: i64,
) -> GroupRecord {
    let (group, topic) = (group.clone(), partition.topic.clone());
    let value = committed(partition, request, now_ms);
    let partition = partition.partition;
    match request.producer {
        Some(producer) => GroupRecord::PendingOffset {
            producer,
            group,
            topic,
            partition,
            value,
        },
        None => GroupRecord::Offset {
            group,
            topic,
            partition,
            value: Some(value),
        },
    }
}

fn committed(partition: &CommitPartition, request: &CommitRequest, now_ms: i64) -> CommittedOffset {
    let kept_for = (request.retention_ms >= 0).then_some(request.retention_ms);
    CommittedOffset {
        offset: partition.offset,
        // The record version with an expiry time has neither a leader epoch nor a topic id.
        leader_epoch: if kept_for.is_some() {
            -1
        } else {
            partition.leader_epoch
        },
        metadata: partition.metadata.clone(),
        commit_timestamp: now_ms,
        expire_timestamp: kept_for.map(|kept_for| now_ms.saturating_add(kept_for)),
        topic_id: if kept_for.is_some() {
            Default::default()
        } else {
            partition.topic_id
        },
    }
}
