//! The controller of one term. It starts once the leader has applied its first entry, and is active once its LeaderChange is
//! committed. All of it is dropped when the term is lost.

use mainstem_metadata::config::cluster;
use mainstem_metadata::control::{
    Balancer, BrokerSessions, Decision, DecisionCause, Heartbeat, HeartbeatResponse, Predecessor,
    alter_partition, emptied_nodes, grant_producer_ids, http_sessions, narrate, unregister,
};
use mainstem_metadata::stream::leader_change;
use mainstem_protocol::batch::{ControlKind, control_batch};
use mainstem_protocol::messages::{BrokerRegistrationRequest, VotersRecord};
use mainstem_protocol::records::encode_plain;
use mainstem_protocol::{ErrorCode, Message, Uuid};

use crate::describe::describe;
use crate::draft::{Draft, Waiter};
use crate::fault::QuorumError;
use crate::interface::{ControllerStep, QuorumEffect};
use crate::limits::{ELECTION_TICKS, TICK, TICKS_BEFORE_HAND_OVER};
use crate::observers::{Observers, fetch_snapshot};
use crate::requests::{Caller, Request};
use crate::roster::{Applicant, JoinError, QuorumMember};
use crate::succession::{Next, Succession};
use crate::voter::Voter;

pub(crate) struct Controller {
    epoch: i32,
    node_id: i32,
    /// The tick before which an ailing disk is no reason to hand over.
    stays_until: u64,
    draft: Draft,
    sessions: BrokerSessions,
    balancer: Balancer,
    observers: Observers,
    /// The voters that the metadata log was last seen to list. Comparing with these allocates nothing.
    listed: Vec<QuorumMember>,
}

impl Controller {
    pub(crate) fn start(voter: &mut Voter, now_ms: i64) -> Result<Self, QuorumError> {
        let (epoch, ticks) = (voter.epoch(), voter.options.sessions);
        let mut draft = Draft::new(&voter.committed, epoch);
        let voters = Vec::from_iter(
            draft
                .roster
                .voters
                .iter()
                .map(|quorum_member| quorum_member.node_id),
        );
        let leader_id = voter
            .leader()
            .map_or(-1, |quorum_member| quorum_member.node_id);
        let change = leader_change(draft.next_batch(), now_ms, leader_id, &voters);
        draft.add_control(change.map_err(QuorumError::encode)?);
        let predecessor = voter.take_predecessor();
        let fate = match predecessor {
            None => Predecessor::Unknown,
            Some((id, u64::MAX)) => Predecessor::Ended(id),
            Some((id, silence)) if silence >= ELECTION_TICKS as u64 => Predecessor::Silent(id),
            Some((id, _)) => Predecessor::HandedOver(id),
        };
        let story = narrate(
            &draft.image,
            &[],
            DecisionCause::Controller(leader_id, fate),
            now_ms,
        );
        draft
            .tell(story)
            .map_err(|code| QuorumError::encode(code.name()))?;
        let mut sessions = BrokerSessions::new(&draft.image, ticks);
        if let Some((node_id, silence)) = predecessor {
            // Its session counts from its last message. If it is alive after all, it needs a moment to find this node.
            let silence = u32::try_from(silence).unwrap_or(u32::MAX);
            let left = ticks.session.saturating_sub(silence);
            sessions.shorten(node_id, left.max(ticks.after_close));
        }
        Ok(Self {
            epoch,
            node_id: leader_id,
            stays_until: voter.ticks + TICKS_BEFORE_HAND_OVER,
            draft,
            sessions,
            balancer: Balancer::default(),
            observers: Observers::default(),
            listed: Vec::new(),
        })
    }

    pub(crate) fn is_current(&self, voter: &Voter) -> bool {
        voter.leads() && voter.epoch() == self.epoch
    }

    pub(crate) fn is_active(&self, voter: &Voter) -> bool {
        self.is_current(voter) && voter.committed.fold.image.at.epoch == self.epoch
    }

    pub(crate) fn tick(&mut self, voter: &mut Voter, now_ms: i64) -> Result<(), QuorumError> {
        self.step_aside(voter);
        self.observers.expire(voter.ticks);
        let records = self.sessions.tick(&self.draft.image);
        let added = self.draft.decide(&records, self.sessions.cause(), now_ms);
        let added = added.and_then(|()| self.balance(now_ms));
        added.map_err(|code| QuorumError::encode(code.name()))
    }

    /// Every commit waits for the controller's disk. So a controller with an ailing one hands over, if another voter's is sound.
    fn step_aside(&mut self, voter: &mut Voter) {
        let mut voters = self.draft.roster.voters.iter();
        if voter.ticks >= self.stays_until
            && self.sessions.disk_ailment(self.node_id).is_some()
            && voters.any(|quorum_member| self.sessions.has_sound_disk(quorum_member.node_id))
        {
            self.stays_until = voter.ticks + TICKS_BEFORE_HAND_OVER;
            voter.hand_over();
        }
    }

    /// Moves replicas, and removes the leaving nodes that have neither a replica nor a vote.
    fn balance(&mut self, now_ms: i64) -> Result<(), ErrorCode> {
        let draft = &mut self.draft;
        if draft.is_changing_quorum() {
            return Ok(());
        }
        let seated = draft
            .roster
            .quorum_members
            .iter()
            .map(|quorum_member| quorum_member.node_id);
        let Some(moves) = self
            .balancer
            .tick(&draft.image, seated, TICK.subsec_millis().into())
        else {
            return Ok(());
        };
        draft.decide(&moves, DecisionCause::Balancer, now_ms)?;
        for id in emptied_nodes(&draft.image) {
            let mut roster = draft.roster.clone();
            if roster.members().any(|member| member.node_id == id) {
                continue;
            }
            // The membership goes first. If the controller dies in between, the next one still finds the node leaving.
            for quorum_member in draft
                .roster
                .quorum_members
                .iter()
                .filter(|it| it.node_id == id)
            {
                roster.retire(quorum_member.directory);
            }
            draft.set_roster(roster);
            draft.add(&unregister(&draft.image, id))?;
        }
        Ok(())
    }

    pub(crate) fn on_closed(&mut self, connection: u64) {
        self.sessions.on_closed(connection);
        self.observers.on_closed(connection);
    }

    pub(crate) fn on_gone(&mut self, directory: Uuid) {
        if let Some(quorum_member) = self.draft.roster.quorum_member(directory) {
            self.sessions.on_gone(quorum_member.node_id);
        }
    }

    pub(crate) fn change(
        &mut self,
        step: ControllerStep,
        now_ms: i64,
        out: &mut Vec<QuorumEffect>,
    ) {
        let (mut records, reply) = step(&self.draft.image);
        if self.draft.is_full() {
            return reply(Err(ErrorCode::RequestTimedOut));
        }
        self.sessions.amend(&self.draft.image, &mut records);
        let story = narrate(&self.draft.image, &records, DecisionCause::Request, now_ms);
        let result = self
            .draft
            .add(&records)
            .and_then(|()| self.draft.tell(story));
        self.draft.wait(Waiter::Change(reply, result), out);
    }

    pub(crate) fn join(
        &mut self,
        voter: &Voter,
        connection: u64,
        applicant: Applicant,
        out: &mut Vec<QuorumEffect>,
    ) {
        if self.draft.is_full() {
            let result = Err(JoinError::NotController);
            return out.push(QuorumEffect::Joined { connection, result });
        }
        // A node at the same address is gone, even if its session isn't over yet.
        let address = applicant.address.clone();
        let is_running = |quorum_member: &QuorumMember| {
            quorum_member.directory == voter.options.directory
                || (quorum_member.address != address
                    && self.sessions.is_connected(quorum_member.node_id))
        };
        // Jobs name the machine with their files by that node's id, so no other machine gets it.
        let origin = self.draft.image.cluster_value(cluster::GROWN_FROM);
        let is_registered = |id| self.draft.image.broker(id).is_some() || origin == Some(id);
        let mut roster = self.draft.roster.clone();
        let result = roster.join(applicant, is_running, is_registered);
        if let Ok(node_id) = result {
            self.sessions.on_joined(node_id);
        }
        self.draft.set_roster(roster);
        self.draft.wait(Waiter::Join(connection, result), out);
    }

    pub(crate) fn request(
        &mut self,
        voter: &Voter,
        (caller, request): (Caller, Request),
        now_ms: i64,
        out: &mut Vec<QuorumEffect>,
    ) {
        let image = &self.draft.image;
        match request {
            Request::Fetch(request) => {
                out.extend(self.observers.fetch(voter, caller, &request, now_ms));
            }
            Request::FetchSnapshot(request) => out.push(fetch_snapshot(voter, caller, &request)),
            Request::DescribeQuorum(request) => {
                let response = describe(voter, &self.observers, (&request, caller.version), now_ms);
                out.push(caller.respond(&response));
            }
            Request::Heartbeat(beat) => self.heartbeat(voter, caller, &beat, now_ms, out),
            _ if self.draft.is_full() => out.push(caller.refuse(ErrorCode::RequestTimedOut)),
            Request::Register(request) => self.register(voter, caller, &request, now_ms, out),
            Request::AlterPartition(request) => {
                let (decision, cause) = (
                    alter_partition(image, &request),
                    DecisionCause::Leader(request.broker_id),
                );
                self.commit(caller, &decision, cause, now_ms, out);
            }
            Request::HttpSessions(request) => {
                let decision = http_sessions::store(image, &request);
                self.commit(caller, &decision, DecisionCause::Request, now_ms, out);
            }
            Request::AllocateProducerIds(request) => {
                let decision = grant_producer_ids(image, &request);
                self.commit(caller, &decision, DecisionCause::Request, now_ms, out);
            }
        }
    }

    /// A broker sends no heartbeat while it waits for a response. So if that waited for a slow commit, the session would end.
    fn heartbeat(
        &mut self,
        voter: &Voter,
        caller: Caller,
        beat: &Heartbeat,
        now_ms: i64,
        out: &mut Vec<QuorumEffect>,
    ) {
        let Decision { records, response } =
            (self.sessions).heartbeat(&self.draft.image, beat, caller.connection, now_ms);
        let must_wait = response.should_shut_down && !records.is_empty();
        let committed = voter.committed.fold.image.at.offset;
        let response = HeartbeatResponse {
            response,
            metadata_offset: committed,
            doubts_clock: (self.sessions).doubts_clock(&self.draft.image, beat.request.broker_id),
        };
        match self.draft.decide(&records, self.sessions.cause(), now_ms) {
            Ok(()) if must_wait => {
                (self.draft).wait(Waiter::Request(caller, caller.respond(&response)), out);
            }
            Ok(()) => out.push(caller.respond(&response)),
            Err(code) => out.push(caller.refuse(code)),
        }
    }

    fn register(
        &mut self,
        voter: &Voter,
        caller: Caller,
        request: &BrokerRegistrationRequest,
        now_ms: i64,
        out: &mut Vec<QuorumEffect>,
    ) {
        // A late request from before a wipe would end the registration of the new directory.
        let retired = &self.draft.roster.retired;
        if request.log_dirs.iter().any(|dir| retired.contains(dir)) {
            let refusal = caller.refuse(ErrorCode::InvalidRegistration);
            return self.draft.wait(Waiter::Request(caller, refusal), out);
        }
        let (image, cluster_id) = (&self.draft.image, &voter.options.cluster_id);
        let decision = (self.sessions).register(image, cluster_id, request, caller.connection);
        self.commit(caller, &decision, self.sessions.cause(), now_ms, out);
    }

    fn commit(
        &mut self,
        caller: Caller,
        decision: &Decision<impl Message>,
        cause: DecisionCause,
        now_ms: i64,
        out: &mut Vec<QuorumEffect>,
    ) {
        let response = match self.draft.decide(&decision.records, cause, now_ms) {
            Ok(()) => caller.respond(&decision.response),
            Err(code) => caller.refuse(code),
        };
        self.draft.wait(Waiter::Request(caller, response), out);
    }

    /// Replies to what is committed.
    pub(crate) fn settle(&mut self, voter: &Voter, out: &mut Vec<QuorumEffect>) {
        self.draft.settle(&voter.committed, out);
        self.observers.answer(voter, out);
    }

    /// Takes the next step towards the wanted voters, and proposes the next entry.
    pub(crate) fn propose(&mut self, voter: &mut Voter, now_ms: i64) -> Result<(), QuorumError> {
        if !self.draft.is_changing_quorum() {
            self.reconcile(voter, now_ms)?;
        }
        self.draft.propose(voter, now_ms)
    }

    fn reconcile(&mut self, voter: &mut Voter, now_ms: i64) -> Result<(), QuorumError> {
        let (roster, own) = (&self.draft.roster, voter.options.directory);
        if self.listed != roster.voters
            && roster.listed_voters().voters == voter.committed.fold.quorum.voters
        {
            self.listed.clone_from(&roster.voters);
        }
        if self.listed != roster.voters {
            let voters = roster.listed_voters().voters;
            // This entry also carries the commit index of the change to the followers' disks.
            let value = encode_plain(&VotersRecord { version: 0, voters }, 0);
            let value = value.map_err(QuorumError::encode)?;
            let options = self.draft.next_batch();
            let batch = control_batch(options, ControlKind::KraftVoters, now_ms, &value);
            self.draft.add_control(batch.map_err(QuorumError::encode)?);
            return Ok(());
        }
        let image = &self.draft.image;
        let succession = Succession {
            roster,
            image,
            leader: own,
            leaving: image.leaving(),
            dead: self.balancer.dead_voters(image),
            is_caught_up: &|member| voter.is_caught_up(member),
        };
        match succession.next() {
            Some(Next::Roster(next)) => self.draft.set_roster(next),
            Some(Next::HandOver) if voter.may_propose() => voter.hand_over(),
            Some(Next::HandOver) | None => {}
        }
        Ok(())
    }

    pub(crate) fn resign(self, voter: &Voter, out: &mut Vec<QuorumEffect>) {
        self.draft.abandon(out);
        self.observers.redirect_all(voter, out);
    }
}
