//! Groups of the classic protocol, and the offsets that groups commit. There is one file per operation.
//!
//! - Hard state ([`state`]) is what the log has: the last `GroupMetadataValue` of each group, and its offsets. Offsets that were
//!   committed in an open transaction are kept apart ([`pending`]).
//! - Soft state ([`soft`]) is the current round: who has joined, which requests are parked, and the generation until it has its
//!   assignment. Apache Kafka doesn't log it either.
//!
//! The behaviour is that of `GroupMetadataManager` and `OffsetMetadataManager` in Apache Kafka 4.4, classic parts.

mod batches;
mod commit;
mod delete;
mod describe;
mod expire;
mod heartbeat;
mod input;
mod join;
mod leave;
mod members;
mod offsets;
mod pending;
mod rebalance;
mod records;
mod soft;
mod state;
mod sync;

pub use input::{
    Client, CommitPartition, CommitRequest, GroupDescription, GroupInput, GroupOverview,
    GroupReply, GroupSettings, MemberDescription, PartitionOffset, TimerKey, TopicOffsets,
};
pub use records::{GroupRecord, RecordError};
pub use soft::{Phase, Soft};
pub use state::{CommittedOffset, Groups};

use std::convert::Infallible;

use crate::{Context, Decision, Origin, RequestId, StateMachine, TimerChange, Timestamp};

/// The context of a decision, which collects its records, replies and timers.
pub(crate) struct Turn<'a> {
    pub(crate) now_ms: i64,
    pub(crate) random: &'a mut dyn FnMut() -> u64,
    pub(crate) decision: Decision<Groups>,
}

impl Turn<'_> {
    pub(crate) fn reply(&mut self, id: RequestId, reply: GroupReply) {
        self.decision.replies.push((id, reply));
    }

    pub(crate) fn record(&mut self, record: GroupRecord) {
        self.decision.records.push(record);
    }

    pub(crate) fn arm(&mut self, key: TimerKey, after_ms: i64) {
        let at = Timestamp(self.now_ms.saturating_add(after_ms.max(0)));
        self.decision.timers.push(TimerChange::Arm(key, at));
    }

    pub(crate) fn cancel(&mut self, key: TimerKey) {
        self.decision.timers.push(TimerChange::Cancel(key));
    }
}

impl StateMachine for Groups {
    type Input = GroupInput;
    type Reply = GroupReply;
    type Record = GroupRecord;
    type TimerKey = TimerKey;
    type Soft = Soft;
    /// Groups need no work outside the shard.
    type Job = Infallible;

    fn origin(input: &GroupInput) -> Origin<TimerKey> {
        input.origin()
    }

    fn decide(&self, soft: &mut Soft, input: GroupInput, cx: &mut Context<'_>) -> Decision<Self> {
        let mut turn = Turn {
            now_ms: cx.now.0,
            random: cx.random,
            decision: Decision::default(),
        };
        match input {
            GroupInput::Loaded => self.loaded(soft, &mut turn),
            GroupInput::Join {
                id,
                version,
                client,
                request,
            } => self.join(soft, &mut turn, (id, version, client), request),
            GroupInput::Sync { id, request } => self.sync(soft, &mut turn, id, request),
            GroupInput::Heartbeat { id, request } => self.heartbeat(soft, &mut turn, id, &request),
            GroupInput::Leave { id, group, members } => {
                self.leave(soft, &mut turn, id, &group, members);
            }
            GroupInput::Commit { id, request } => self.commit(soft, &mut turn, id, request),
            GroupInput::FetchOffsets {
                id,
                group,
                wanted,
                require_stable,
            } => {
                let found = self.fetch_offsets(&group, wanted, require_stable);
                turn.reply(id, GroupReply::Offsets(found));
            }
            GroupInput::DeleteOffsets {
                id,
                group,
                partitions,
            } => {
                self.delete_offsets(soft, &mut turn, id, &group, partitions);
            }
            GroupInput::Delete { id, group } => self.delete(soft, &mut turn, id, &group),
            GroupInput::List { id } => self.list(soft, &mut turn, id),
            GroupInput::Describe { id, group } => self.describe(soft, &mut turn, id, &group),
            GroupInput::TopicsRemoved { ids, names } => {
                self.topics_removed(&mut turn, &ids, &names);
            }
            GroupInput::EndTransaction { id, marker } => {
                turn.record(GroupRecord::Marker(marker));
                turn.reply(id, GroupReply::TransactionEnded);
            }
            GroupInput::Timer(key) => self.timer(soft, &mut turn, key),
        }
        turn.decision
    }

    fn batch_len(records: &[GroupRecord]) -> usize {
        batches::len(records)
    }

    fn apply(&mut self, record: &GroupRecord) {
        self.apply_record(record);
    }
}

impl Groups {
    /// Called after loading. Restores the round of each group from its record, and restarts the sessions of its members.
    fn loaded(&self, soft: &mut Soft, turn: &mut Turn<'_>) {
        for (name, group) in self.groups() {
            let round = soft::Round::from_record(group);
            for member in round.members.iter() {
                let key = TimerKey::Session {
                    group: name.clone(),
                    member: member.id.clone(),
                };
                turn.arm(key, i64::from(member.session_timeout_ms));
            }
            soft.insert(name.clone(), round);
        }
        for name in self.groups_with_offsets() {
            soft.get_or_create(name); // groups that only commit
        }
        turn.arm(TimerKey::Expiry, self.settings().expiry_check_ms);
    }

    fn timer(&self, soft: &mut Soft, turn: &mut Turn<'_>, key: TimerKey) {
        match key {
            TimerKey::Session { group, member } => {
                self.session_expired(soft, turn, &group, &member);
            }
            TimerKey::InitialDelay { group } => self.initial_delay_over(soft, turn, &group),
            TimerKey::Joins { group } => self.joins_over(soft, turn, &group),
            TimerKey::Syncs { group } => self.syncs_over(soft, turn, &group),
            TimerKey::Expiry => {
                self.expire_offsets(soft, turn);
                turn.arm(TimerKey::Expiry, self.settings().expiry_check_ms);
            }
        }
    }
}
