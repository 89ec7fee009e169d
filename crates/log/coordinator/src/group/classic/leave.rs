//! LeaveGroup (key 13): members leave the group. An administrator may name static members by their instance id (KIP-345).

use mainstem_protocol::messages::leave_group_request::MemberIdentity;
use mainstem_protocol::messages::leave_group_response::MemberResponse;
use mainstem_protocol::{ErrorCode, Str};

use super::rebalance::session;
use super::round::Round;
use crate::RequestId;
use crate::group::input::check_name;
use crate::group::{GroupReply, Groups, Soft, Turn};

impl Groups {
    pub(crate) fn leave(
        &self,
        soft: &mut Soft,
        turn: &mut Turn<'_>,
        id: RequestId,
        group: &Str,
        members: Vec<MemberIdentity>,
    ) {
        if let Err(code) = check_name(group) {
            turn.reply(id, GroupReply::Leave(code, Vec::new()));
            return;
        }
        if let Some(group) = self.modern().consumer.get(group) {
            let reply = self.classic_leave(soft, turn, group, members);
            return turn.reply(id, reply);
        }
        let group = group.detached();
        let mut round = soft.get_mut(&group);
        let responses = members.into_iter().map(|identity| {
            let left = match &mut round {
                Some(round) => self.leave_one(turn, &group, round, &identity),
                None => Err(ErrorCode::UnknownMemberId),
            };
            MemberResponse {
                member_id: identity.member_id,
                group_instance_id: identity.group_instance_id,
                error_code: left.err().unwrap_or(ErrorCode::None).code(),
            }
        });
        let responses: Vec<MemberResponse> = responses.collect();
        turn.reply(id, GroupReply::Leave(ErrorCode::None, responses));
    }

    fn leave_one(
        &self,
        turn: &mut Turn<'_>,
        group: &Str,
        round: &mut Round,
        identity: &MemberIdentity,
    ) -> Result<(), ErrorCode> {
        let member = match &identity.group_instance_id {
            Some(instance) => {
                let current = round
                    .static_members
                    .get(instance)
                    .cloned()
                    .ok_or(ErrorCode::UnknownMemberId)?;
                if !identity.member_id.is_empty() && current != identity.member_id {
                    return Err(ErrorCode::FencedInstanceId);
                }
                current
            }
            None => identity.member_id.detached(),
        };
        if round.pending.remove(&member).is_some() {
            turn.cancel(session(group, &member));
            self.complete_if_all_joined(turn, group, round);
            return Ok(());
        }
        if !round.members.contains(&member) {
            return Err(ErrorCode::UnknownMemberId);
        }
        self.drop_member(turn, group, round, &member);
        Ok(())
    }
}
