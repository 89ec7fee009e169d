//! The rules of a classic group for its offsets.

use std::collections::BTreeSet;

use mainstem_protocol::messages::ConsumerProtocolSubscription;
use mainstem_protocol::records::decode_versioned;
use mainstem_protocol::{ErrorCode, Str};

use super::join::check_member;
use super::rebalance::touch;
use super::round::{Phase, Round};
use crate::group::membership::Membership;
use crate::group::{CommitRequest, GroupType, Turn};

impl Membership for Round {
    fn group_type(&self) -> GroupType {
        GroupType::Classic
    }

    fn protocol_type(&self) -> Str {
        self.protocol_type.clone().unwrap_or_default()
    }

    fn state(&self) -> &'static str {
        self.phase.name()
    }

    fn member_count(&self) -> usize {
        self.members.len()
    }

    fn is_empty(&self) -> bool {
        self.phase == Phase::Empty
    }

    fn is_idle(&self) -> bool {
        self.is_empty() && self.pending.is_empty()
    }

    fn subscribed_topics(&self) -> Option<BTreeSet<Str>> {
        let mut topics = BTreeSet::new();
        if self.members.is_empty() {
            return Some(topics);
        }
        if self.protocol_type.as_deref() != Some("consumer") {
            return None;
        }
        for member in self.members.iter() {
            let metadata = match &self.protocol {
                Some(chosen) => member.metadata(chosen),
                None => member.protocols.first()?.1.clone(),
            };
            let subscription: ConsumerProtocolSubscription = decode_versioned(metadata).ok()?;
            topics.extend(subscription.topics);
        }
        Some(topics)
    }

    fn keeps_offsets(&self) -> bool {
        !matches!(self.phase, Phase::Empty | Phase::Stable)
    }

    fn may_commit(&self, turn: &mut Turn<'_>, request: &CommitRequest) -> Result<(), ErrorCode> {
        if request.generation < 0 && self.phase == Phase::Empty {
            return Ok(());
        }
        let in_transaction = request.producer.is_some();
        if request.generation < 0 && request.member.is_empty() && request.instance.is_none() {
            // Old versions of TxnOffsetCommit name no member.
            return match in_transaction {
                true => Ok(()),
                false => Err(ErrorCode::UnknownMemberId),
            };
        }
        check_member(self, &request.member, request.instance.as_ref())?;
        if request.generation != self.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        if in_transaction {
            return Ok(()); // even during a rebalance, and without an effect on the member's session
        }
        if self.phase == Phase::CompletingRebalance {
            return Err(ErrorCode::RebalanceInProgress);
        }
        // A commit extends the member's session.
        if let Some(member) = self.members.get(&request.member) {
            touch(turn, &request.group.detached(), member);
        }
        Ok(())
    }

    fn may_fetch_offsets(&self, _member: Option<(&str, i32)>) -> Result<(), ErrorCode> {
        Ok(())
    }

    fn may_delete_offsets(&self) -> Result<(), ErrorCode> {
        match self.is_empty() || self.protocol_type.as_deref() == Some("consumer") {
            true => Ok(()),
            false => Err(ErrorCode::NonEmptyGroup),
        }
    }
}
