//! Three members of one group join, take their partitions and leave. The seed chooses the type of the group.
//!
//! No coordinator may lose a member or lower its epoch. Only members of a share group may hold the same partition.

use bytes::Bytes;
use mainstem_coordinator::RequestId;
use mainstem_coordinator::group::share::{ShareRequest, StateWork};
use mainstem_coordinator::group::{GroupInput, GroupRecord, GroupReply, GroupSettings, Groups};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::{RecordRef, Records};

use super::heartbeats::{Heartbeat, PROTOCOLS, Protocol, Response};
use super::{Simulated, Told};
use crate::schedule::Schedule;
use crate::stop::{Stop, ensure};

#[derive(Debug, Default)]
pub(crate) struct Members {
    protocol: Option<Protocol>,
    all: [Member; 3],
    work: Option<StateWork>,
    /// Times that a member got other partitions.
    pub(crate) assignments: u64,
}

#[derive(Debug, Default)]
struct Member {
    /// 0 to join, and -1 to leave.
    epoch: i32,
    owned: Vec<i32>,
    /// A member gives up its request when it sends the next.
    awaited: Option<RequestId>,
    missed: u32,
    /// A member doesn't go back to an earlier coordinator.
    leader_epoch: i32,
}

impl Simulated for Groups {
    fn empty() -> Self {
        Self::new(GroupSettings::default())
    }

    fn encode(records: &[GroupRecord]) -> Bytes {
        GroupRecord::encode_batch(records, 0, 0).expect("the group is small")
    }

    fn decode(batch: &Records, record: &RecordRef<'_>) -> Result<Option<GroupRecord>, Stop> {
        GroupRecord::decode_from(batch, record).map_err(Stop::violation)
    }

    fn request(
        id: RequestId,
        epoch: i32,
        told: &mut Told,
        schedule: &mut Schedule,
    ) -> Option<GroupInput> {
        let members = &mut told.members;
        if let Some(work) = members.work.take() {
            let ended = ShareRequest::WorkEnded {
                work,
                has_succeeded: true,
            };
            return Some(GroupInput::Share(id, Box::new(ended)));
        }
        let protocol = *members
            .protocol
            .get_or_insert_with(|| PROTOCOLS[schedule.pick(PROTOCOLS.len())]);
        let index = schedule.pick(members.all.len());
        let member = Some(&mut members.all[index]).filter(|it| it.leader_epoch <= epoch)?;
        if member.epoch > 0 && schedule.happens(8) {
            (member.epoch, member.owned) = (-1, Vec::new());
        }
        member.missed += u32::from(member.awaited.is_some());
        (member.awaited, member.leader_epoch) = (Some(id), epoch);
        let heartbeat = Heartbeat {
            member: format!("member-{index}").into(),
            epoch: member.epoch,
            owned: member.owned.clone(),
        };
        Some(heartbeat.input(id, protocol))
    }

    fn check(id: RequestId, reply: GroupReply, told: &mut Told) -> Result<(), Stop> {
        let members = &mut told.members;
        let mut response = Response::of(reply);
        if let Some(work) = response.as_mut().ok().and_then(|it| it.work.take()) {
            members.work = Some(work);
        }
        let Some(member) = members.all.iter_mut().find(|it| it.awaited == Some(id)) else {
            return Ok(());
        };
        match response {
            Ok(_) | Err(ErrorCode::UnknownMemberId) if member.epoch < 0 => member.epoch = 0,
            // The member has missed a response.
            Err(ErrorCode::FencedMemberEpoch) if member.missed > 0 => {
                (member.epoch, member.owned) = (0, Vec::new());
            }
            Err(code) => return Err(Stop::Violation(format!("{member:?} got {code}"))),
            Ok(Response {
                epoch, assigned, ..
            }) => {
                ensure!(
                    epoch >= member.epoch,
                    "{member:?} went back to epoch {epoch}"
                );
                member.epoch = epoch;
                if let Some(assigned) = assigned.filter(|it| *it != member.owned) {
                    member.owned = assigned;
                    members.assignments += 1;
                }
            }
        }
        (member.awaited, member.missed) = (None, 0);
        let mut owned = Vec::from_iter(members.all.iter().flat_map(|it| &it.owned));
        owned.sort_unstable();
        let is_right =
            members.protocol == Some(Protocol::Share) || owned.is_sorted_by(|a, b| a < b);
        ensure!(is_right, "a partition has two owners: {members:?}");
        Ok(())
    }
}
