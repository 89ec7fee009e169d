//! SyncGroup (key 14): the leader sends the assignments, and every member gets its own.

use std::collections::BTreeMap;

use bytes::Bytes;
use mainstem_protocol::messages::{SyncGroupRequest, SyncGroupResponse};
use mainstem_protocol::{ErrorCode, Str};

use super::join::check_member;
use super::rebalance::{refused_sync, syncs, touch};
use super::round::{Phase, Round};
use crate::RequestId;
use crate::group::input::check_name;
use crate::group::{GroupRecord, GroupReply, Groups, Soft, Turn};
use crate::limits::GROUP_VALUE_BYTES_MAX;

impl Groups {
    pub(crate) fn sync(
        &self,
        soft: &mut Soft,
        turn: &mut Turn<'_>,
        id: RequestId,
        request: SyncGroupRequest,
    ) {
        if let Some(group) = self.modern().consumer.get(&request.group_id) {
            let reply = group.classic_sync(soft, turn, &request);
            turn.reply(id, reply.unwrap_or_else(refused_sync));
        } else if let Err(code) = self.try_sync(soft, turn, id, &request) {
            turn.reply(id, refused_sync(code));
        }
    }

    fn try_sync(
        &self,
        soft: &mut Soft,
        turn: &mut Turn<'_>,
        id: RequestId,
        request: &SyncGroupRequest,
    ) -> Result<(), ErrorCode> {
        check_name(&request.group_id)?;
        let group = request.group_id.detached();
        let round = soft.get_mut(&group).ok_or(ErrorCode::UnknownMemberId)?;
        check_member(
            round,
            &request.member_id,
            request.group_instance_id.as_ref(),
        )?;
        if request.generation_id != round.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        let differs = |asked: &Option<Str>, there: &Option<Str>| asked.is_some() && asked != there;
        if differs(&request.protocol_type, &round.protocol_type)
            || differs(&request.protocol_name, &round.protocol)
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        match round.phase {
            Phase::Empty => Err(ErrorCode::UnknownMemberId),
            Phase::PreparingRebalance => Err(ErrorCode::RebalanceInProgress),
            Phase::CompletingRebalance => self.sync_completing(turn, &group, round, id, request),
            Phase::Stable => {
                round.unsynced.remove(request.member_id.as_str());
                if round.unsynced.is_empty() {
                    turn.cancel(syncs(&group));
                }
                let member = round
                    .members
                    .get(&request.member_id)
                    .ok_or(ErrorCode::UnknownMemberId)?;
                touch(turn, &group, member);
                turn.reply(id, assigned(round, member.assignment.clone()));
                Ok(())
            }
        }
    }

    fn sync_completing(
        &self,
        turn: &mut Turn<'_>,
        group: &Str,
        round: &mut Round,
        id: RequestId,
        request: &SyncGroupRequest,
    ) -> Result<(), ErrorCode> {
        let is_leader = round.leader.as_ref() == Some(&request.member_id);
        if is_leader {
            let bytes: usize = request
                .assignments
                .iter()
                .map(|assignment| assignment.assignment.len())
                .sum();
            if round.record_bytes() + bytes > GROUP_VALUE_BYTES_MAX {
                return Err(ErrorCode::UnknownServerError);
            }
        }
        round.unsynced.remove(request.member_id.as_str());
        let parked = round
            .members
            .update(&request.member_id, |member| member.syncing.replace(id));
        if let Some(old) = parked.flatten() {
            turn.reply(old, refused_sync(ErrorCode::RebalanceInProgress));
        }
        if !is_leader {
            return Ok(());
        }
        let assignments = request.assignments.iter().rev(); // if a member is named twice, its first assignment counts
        let assignments: BTreeMap<&Str, &Bytes> = assignments
            .map(|given| (&given.member_id, &given.assignment))
            .collect();
        let ids = round.members.ids();
        for id in &ids {
            let given = assignments
                .get(id)
                .map(|given| Bytes::copy_from_slice(given));
            round
                .members
                .update(id, |member| member.assignment = given.unwrap_or_default());
        }
        round.phase = Phase::Stable;
        turn.record(GroupRecord::Group {
            group: group.clone(),
            value: Some(round.to_record(turn.now_ms)),
        });
        for id in ids {
            let synced = round.members.update(&id, |member| {
                let request = member.syncing.take()?;
                touch(turn, group, member);
                Some((request, member.assignment.clone()))
            });
            if let Some((request, assignment)) = synced.flatten() {
                turn.reply(request, assigned(round, assignment));
            }
        }
        if round.unsynced.is_empty() {
            turn.cancel(syncs(group));
        }
        Ok(())
    }
}

fn assigned(round: &Round, assignment: Bytes) -> GroupReply {
    GroupReply::Sync(SyncGroupResponse {
        protocol_type: round.protocol_type.clone(),
        protocol_name: round.protocol.clone(),
        assignment,
        ..SyncGroupResponse::default()
    })
}
