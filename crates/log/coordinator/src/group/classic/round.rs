//! The current round of each group: its members, their parked requests, and the generation that is being formed.
//!
//! Invariants of a round:
//! - The leader is a member, or there is none.
//! - `static_members` has only members that exist.
//! - A member waits for a join or for a sync, never for both.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use mainstem_protocol::Str;
use mainstem_protocol::messages::GroupMetadataValue;
use mainstem_protocol::messages::group_metadata_value::MemberMetadata;

use super::members::{Member, Members};

/// The phase of a round.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// No members.
    #[default]
    Empty,
    /// Waiting for members to join.
    PreparingRebalance,
    /// Waiting for the leader's assignments.
    CompletingRebalance,
    /// Every member has its assignment.
    Stable,
}

impl Phase {
    /// The state's name in Kafka.
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Stable => "Stable",
        }
    }
}

/// The delay of an empty group before its first generation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct InitialDelay {
    /// How long the delay may still be extended.
    pub(crate) remaining_ms: i64,
    /// True if a member joined during the current delay.
    pub(crate) member_came: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Round {
    pub(crate) phase: Phase,
    pub(crate) protocol_type: Option<Str>,
    pub(crate) protocol: Option<Str>,
    pub(crate) generation: i32,
    pub(crate) leader: Option<Str>,
    pub(crate) members: Members,
    /// The member id of each instance id.
    pub(crate) static_members: OrdMap<Str, Str>,
    /// Ids that were handed out, but not used to join yet.
    pub(crate) pending: OrdSet<Str>,
    /// Members that have not asked for their assignment yet.
    pub(crate) unsynced: OrdSet<Str>,
    /// Set while the first generation is delayed.
    pub(crate) initial_delay: Option<InitialDelay>,
}

impl Round {
    /// Restores a round from the group's record.
    pub(crate) fn from_record(value: &GroupMetadataValue) -> Self {
        let protocol = value.protocol.clone();
        let name = protocol.clone().unwrap_or_default();
        let members = value.members.iter();
        let members: Members = members
            .map(|member| member_from_record(member, &name))
            .collect();
        let statics = members
            .iter()
            .filter_map(|member| Some((member.instance.clone()?, member.id.clone())));
        Self {
            phase: if members.is_empty() {
                Phase::Empty
            } else {
                Phase::Stable
            },
            protocol_type: Some(value.protocol_type.clone()).filter(|name| !name.is_empty()),
            protocol,
            generation: value.generation,
            leader: value.leader.clone(),
            static_members: statics.collect(),
            members,
            ..Self::default()
        }
    }

    /// The group's record for this round.
    pub(crate) fn to_record(&self, now_ms: i64) -> GroupMetadataValue {
        let protocol = self.protocol.clone().unwrap_or_default();
        let members = self.members.iter().map(|member| MemberMetadata {
            member_id: member.id.clone(),
            group_instance_id: member.instance.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout: member.rebalance_timeout_ms,
            session_timeout: member.session_timeout_ms,
            subscription: member.metadata(&protocol),
            assignment: member.assignment.clone(),
        });
        GroupMetadataValue {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            current_state_timestamp: now_ms,
            members: members.collect(),
        }
    }

    /// Approximate size of the record's values.
    pub(crate) fn record_bytes(&self) -> usize {
        let names = [&self.protocol_type, &self.protocol, &self.leader];
        let names = names.into_iter().flatten().map(|name| name.len());
        names.sum::<usize>() + self.members.record_bytes()
    }

    /// The longest rebalance timeout of the members.
    pub(crate) fn rebalance_timeout_ms(&self) -> i64 {
        self.members
            .iter()
            .map(|member| i64::from(member.rebalance_timeout_ms))
            .max()
            .unwrap_or(0)
    }

    /// True if every member has a parked join, and no id that was handed out is unused.
    pub(crate) fn all_joined(&self) -> bool {
        self.pending.is_empty() && self.members.joining() == self.members.len()
    }

    /// Chooses a protocol that all members support. Each member votes for the first such protocol in its own list.
    pub(crate) fn choose_protocol(&self) -> Option<Str> {
        let mut votes: BTreeMap<&Str, usize> = BTreeMap::new();
        for member in self.members.iter() {
            let names = member.protocols.iter().map(|(name, _)| name);
            let choice = names
                .into_iter()
                .find(|name| self.members.all_support(name));
            *votes.entry(choice?).or_default() += 1;
        }
        let most = votes.values().copied().max()?;
        votes
            .into_iter()
            .find(|(_, count)| *count == most)
            .map(|(name, _)| name.clone())
    }

    /// True if a member with these protocols can join the group.
    pub(crate) fn supports(&self, protocol_type: &str, protocols: &[(Str, Bytes)]) -> bool {
        if protocol_type.is_empty() || protocols.is_empty() {
            return false;
        }
        if self.members.is_empty() {
            return true;
        }
        let same_type = self.protocol_type.as_deref() == Some(protocol_type);
        same_type
            && protocols
                .iter()
                .any(|(name, _)| self.members.all_support(name))
    }

    /// Adds a member. The first one becomes the leader.
    pub(crate) fn add(&mut self, member: Member, protocol_type: &Str) {
        if self.members.is_empty() {
            self.protocol_type = Some(protocol_type.detached());
        }
        if self.leader.is_none() {
            self.leader = Some(member.id.clone());
        }
        if let Some(instance) = &member.instance {
            self.static_members
                .insert(instance.clone(), member.id.clone());
        }
        self.pending.remove(&member.id);
        self.members.insert(member);
    }

    /// Removes a member. If it was the leader, another member becomes the leader.
    pub(crate) fn remove(&mut self, id: &str) -> Option<Arc<Member>> {
        self.pending.remove(id);
        self.unsynced.remove(id);
        let member = self.members.remove(id)?;
        if let Some(instance) = &member.instance
            && self
                .static_members
                .get(instance)
                .is_some_and(|there| *there == *id)
        {
            self.static_members.remove(instance);
        }
        if self.leader.as_deref() == Some(id) {
            self.leader = self.members.iter().next().map(|member| member.id.clone());
        }
        Some(member)
    }
}

fn member_from_record(record: &MemberMetadata, protocol: &Str) -> Member {
    Member {
        id: record.member_id.detached(),
        instance: record.group_instance_id.as_ref().map(Str::detached),
        client_id: record.client_id.detached(),
        client_host: record.client_host.detached(),
        rebalance_timeout_ms: if record.rebalance_timeout == -1 {
            record.session_timeout
        } else {
            record.rebalance_timeout
        },
        session_timeout_ms: record.session_timeout,
        protocols: Arc::new([(protocol.clone(), record.subscription.clone())]),
        assignment: record.assignment.clone(),
        joining: None,
        syncing: None,
        is_new: false,
    }
}
