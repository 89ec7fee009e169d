//! Rebalances: starts a round, waits for members to join, and completes the round with a new generation.

use mainstem_protocol::messages::join_group_response::JoinGroupResponseMember;
use mainstem_protocol::messages::{JoinGroupResponse, SyncGroupResponse};
use mainstem_protocol::{ErrorCode, Str};

use super::members::Member;
use super::round::{InitialDelay, Phase, Round};
use crate::group::{GroupRecord, GroupReply, Groups, Soft, TimerKey, Turn};
use crate::limits::NEW_MEMBER_JOIN_TIMEOUT_MS;

pub(crate) fn joins(group: &Str) -> TimerKey {
    TimerKey::Joins {
        group: group.clone(),
    }
}

pub(crate) fn syncs(group: &Str) -> TimerKey {
    TimerKey::Syncs {
        group: group.clone(),
    }
}

pub(crate) fn session(group: &Str, member: &Str) -> TimerKey {
    TimerKey::Session {
        group: group.clone(),
        member: member.clone(),
    }
}

/// Restarts a member's session timeout.
pub(crate) fn touch(turn: &mut Turn<'_>, group: &Str, member: &Member) {
    turn.arm(
        session(group, &member.id),
        i64::from(member.session_timeout_ms),
    );
}

pub(crate) fn refused_join(code: ErrorCode, member: &Str) -> GroupReply {
    GroupReply::Join(JoinGroupResponse {
        error_code: code.code(),
        member_id: member.clone(),
        protocol_name: None,
        ..JoinGroupResponse::default()
    })
}

pub(crate) fn refused_sync(code: ErrorCode) -> GroupReply {
    GroupReply::Sync(SyncGroupResponse {
        error_code: code.code(),
        ..SyncGroupResponse::default()
    })
}

impl Groups {
    /// Starts a round. If one is running, completes it if all members have joined.
    pub(crate) fn rebalance_or_complete(
        &self,
        turn: &mut Turn<'_>,
        group: &Str,
        round: &mut Round,
    ) {
        if round.phase == Phase::PreparingRebalance {
            self.complete_if_all_joined(turn, group, round);
        } else {
            self.begin_rebalance(turn, group, round);
        }
    }

    /// Starts a round. Members that wait for an assignment of the old one must join again. An empty group first waits a little
    /// for more members, so that a service with many processes doesn't rebalance once per process when it starts.
    pub(crate) fn begin_rebalance(&self, turn: &mut Turn<'_>, group: &Str, round: &mut Round) {
        if round.phase == Phase::CompletingRebalance {
            turn.cancel(syncs(group));
            round.unsynced.clear();
            for id in round.members.ids() {
                let syncing = round.members.update(&id, |member| {
                    member.assignment = Default::default();
                    member.syncing.take()
                });
                if let Some(request) = syncing.flatten() {
                    turn.reply(request, refused_sync(ErrorCode::RebalanceInProgress));
                }
            }
        }
        let was_empty = round.phase == Phase::Empty;
        round.phase = Phase::PreparingRebalance;
        let delay_ms = self.settings().initial_delay_ms;
        if was_empty && !round.members.is_empty() {
            let remaining_ms = (round.rebalance_timeout_ms() - delay_ms).max(0);
            round.initial_delay = Some(InitialDelay {
                remaining_ms,
                member_came: false,
            });
            turn.arm(
                TimerKey::InitialDelay {
                    group: group.clone(),
                },
                delay_ms,
            );
            return;
        }
        if round.all_joined() {
            self.complete_joins(turn, group, round);
        } else {
            turn.arm(joins(group), round.rebalance_timeout_ms());
        }
    }

    /// The delay of an empty group is over. Extends it if members joined meanwhile and time is left. Otherwise, completes the round.
    pub(crate) fn initial_delay_over(&self, soft: &mut Soft, turn: &mut Turn<'_>, group: &Str) {
        let Some(round) = soft.get_mut(group) else {
            return;
        };
        let Some(delay) = &mut round.initial_delay else {
            return;
        };
        if delay.member_came && delay.remaining_ms > 0 {
            let next_ms = self.settings().initial_delay_ms.min(delay.remaining_ms);
            delay.member_came = false;
            delay.remaining_ms -= next_ms;
            turn.arm(
                TimerKey::InitialDelay {
                    group: group.clone(),
                },
                next_ms,
            );
            return;
        }
        round.initial_delay = None;
        self.complete_joins(turn, group, round);
    }

    /// The time to join is over. The members that joined form the next generation.
    pub(crate) fn joins_over(&self, soft: &mut Soft, turn: &mut Turn<'_>, group: &Str) {
        if let Some(round) = soft.get_mut(group)
            && round.phase == Phase::PreparingRebalance
        {
            self.complete_joins(turn, group, round);
        }
    }

    /// Completes the round if all members have joined and there is no initial delay.
    pub(crate) fn complete_if_all_joined(
        &self,
        turn: &mut Turn<'_>,
        group: &Str,
        round: &mut Round,
    ) {
        if round.phase == Phase::PreparingRebalance
            && round.initial_delay.is_none()
            && round.all_joined()
        {
            self.complete_joins(turn, group, round);
        }
    }

    /// Forms the next generation. Static members that didn't join keep their place; others are removed.
    fn complete_joins(&self, turn: &mut Turn<'_>, group: &Str, round: &mut Round) {
        turn.cancel(joins(group));
        let absent = round
            .members
            .iter()
            .filter(|member| member.joining.is_none() && member.instance.is_none());
        let absent: Vec<Str> = absent.map(|member| member.id.clone()).collect();
        for id in absent {
            round.remove(&id);
            turn.cancel(session(group, &id));
        }
        if !elect(round) && !round.members.is_empty() {
            // There are only static members, and none of them has joined. Wait for them again.
            turn.arm(joins(group), round.rebalance_timeout_ms());
            return;
        }
        round.generation = round.generation.wrapping_add(1).max(0);
        round.initial_delay = None;
        if round.members.is_empty() {
            round.phase = Phase::Empty;
            round.protocol = None;
            round.leader = None;
            turn.record(GroupRecord::Group {
                group: group.clone(),
                value: Some(round.to_record(turn.now_ms)),
            });
            return;
        }
        round.protocol = round.choose_protocol();
        round.phase = Phase::CompletingRebalance;
        let ids = round.members.ids();
        round.unsynced = ids.iter().cloned().collect();
        for id in ids {
            self.reply_to_join(turn, group, round, &id);
        }
        turn.arm(syncs(group), round.rebalance_timeout_ms());
    }

    /// Replies to the parked join of a member, with the new generation.
    fn reply_to_join(&self, turn: &mut Turn<'_>, group: &Str, round: &mut Round, id: &Str) {
        let joining = round.members.update(id, |member| {
            member.is_new = false;
            touch(turn, group, member);
            member.joining.take()
        });
        if let Some((request, _)) = joining.flatten() {
            turn.reply(request, GroupReply::Join(joined(round, id, false)));
        }
    }

    /// The time to ask for assignments is over. Removes the members that didn't ask, and starts a new round for the others.
    pub(crate) fn syncs_over(&self, soft: &mut Soft, turn: &mut Turn<'_>, group: &Str) {
        let Some(round) = soft.get_mut(group) else {
            return;
        };
        if !matches!(round.phase, Phase::CompletingRebalance | Phase::Stable)
            || round.unsynced.is_empty()
        {
            return;
        }
        let late: Vec<Str> = round.unsynced.iter().cloned().collect();
        for id in late {
            round.remove(&id);
            turn.cancel(session(group, &id));
        }
        self.begin_rebalance(turn, group, round);
    }

    /// A member sent nothing for its session timeout, or an id that was handed out was never used.
    pub(crate) fn session_expired(
        &self,
        soft: &mut Soft,
        turn: &mut Turn<'_>,
        group: &Str,
        id: &Str,
    ) {
        let Some(round) = soft.get_mut(group) else {
            return;
        };
        if round.pending.remove(id).is_some() {
            self.complete_if_all_joined(turn, group, round);
            return;
        }
        let Some(member) = round.members.get(id) else {
            return;
        };
        let waits = member.joining.is_some() || member.syncing.is_some();
        if waits && !member.is_new {
            return; // its request is parked here; the session restarts with the reply
        }
        self.drop_member(turn, group, round, id);
    }

    /// Removes a member and lets the others continue without it.
    pub(crate) fn drop_member(
        &self,
        turn: &mut Turn<'_>,
        group: &Str,
        round: &mut Round,
        id: &Str,
    ) {
        let Some(member) = round.remove(id) else {
            return;
        };
        turn.cancel(session(group, id));
        if let Some((request, _)) = member.joining {
            turn.reply(request, refused_join(ErrorCode::UnknownMemberId, id));
        }
        if let Some(request) = member.syncing {
            turn.reply(request, refused_sync(ErrorCode::UnknownMemberId));
        }
        match round.phase {
            Phase::Stable | Phase::CompletingRebalance => self.begin_rebalance(turn, group, round),
            Phase::PreparingRebalance => self.complete_if_all_joined(turn, group, round),
            Phase::Empty => {}
        }
    }

    /// Limits how long a new member may send nothing while its first join is parked.
    pub(crate) fn touch_new(&self, turn: &mut Turn<'_>, group: &Str, member: &Str) {
        turn.arm(session(group, member), NEW_MEMBER_JOIN_TIMEOUT_MS);
    }
}

/// Makes sure that the leader has joined, and elects another one if necessary. Returns false if no member has joined.
fn elect(round: &mut Round) -> bool {
    let joined = |round: &Round, id: &Str| {
        round
            .members
            .get(id.as_str())
            .is_some_and(|member| member.joining.is_some())
    };
    if round
        .leader
        .clone()
        .is_some_and(|leader| joined(round, &leader))
    {
        return true;
    }
    let next = round
        .members
        .iter()
        .find(|member| member.joining.is_some())
        .map(|member| member.id.clone());
    let found = next.is_some();
    if found {
        round.leader = next;
    }
    found
}

/// The response to a join in the current generation. Only the leader gets the subscriptions of all members.
pub(crate) fn joined(round: &Round, id: &Str, skip_assignment: bool) -> JoinGroupResponse {
    let protocol = round.protocol.clone().unwrap_or_default();
    let is_leader = round.leader.as_ref() == Some(id);
    let members =
        round
            .members
            .iter()
            .filter(|_| is_leader)
            .map(|member| JoinGroupResponseMember {
                member_id: member.id.clone(),
                group_instance_id: member.instance.clone(),
                metadata: member.metadata(&protocol),
            });
    JoinGroupResponse {
        generation_id: round.generation,
        protocol_type: round.protocol_type.clone(),
        protocol_name: Some(protocol.clone()),
        leader: round.leader.clone().unwrap_or_default(),
        member_id: id.clone(),
        skip_assignment,
        members: members.collect(),
        ..JoinGroupResponse::default()
    }
}
