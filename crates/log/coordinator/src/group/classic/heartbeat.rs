//! Heartbeat (key 12): extends a member's session, and tells the member whether it must join again.

use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::HeartbeatRequest;

use super::join::check_member;
use super::rebalance::touch;
use super::round::Phase;
use crate::RequestId;
use crate::group::input::check_name;
use crate::group::{GroupReply, Groups, Soft, Turn};

impl Groups {
    pub(crate) fn heartbeat(
        &self,
        soft: &mut Soft,
        turn: &mut Turn<'_>,
        id: RequestId,
        request: &HeartbeatRequest,
    ) {
        let result = match self.modern().consumer.get(&request.group_id) {
            Some(group) => group.classic_heartbeat(soft, turn, request),
            None => beat(soft, turn, request),
        };
        let code = result.err().unwrap_or(ErrorCode::None);
        turn.reply(id, GroupReply::Heartbeat(code));
    }
}

fn beat(soft: &Soft, turn: &mut Turn<'_>, request: &HeartbeatRequest) -> Result<(), ErrorCode> {
    check_name(&request.group_id)?;
    let (group, round) = soft
        .get_key_value(&request.group_id)
        .ok_or(ErrorCode::UnknownMemberId)?;
    check_member(
        round,
        &request.member_id,
        request.group_instance_id.as_ref(),
    )?;
    if request.generation_id != round.generation {
        return Err(ErrorCode::IllegalGeneration);
    }
    let member = round
        .members
        .get(&request.member_id)
        .ok_or(ErrorCode::UnknownMemberId)?;
    match round.phase {
        Phase::Empty => Err(ErrorCode::UnknownMemberId),
        Phase::PreparingRebalance => {
            touch(turn, group, member);
            Err(ErrorCode::RebalanceInProgress)
        }
        Phase::CompletingRebalance | Phase::Stable => {
            touch(turn, group, member);
            Ok(())
        }
    }
}
