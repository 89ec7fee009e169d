//! The brokers' sessions: registration, heartbeats (key 63), fencing and controlled shutdown.
//!
//! Sessions are soft state of the active controller. They count its ticks, so a controller that is paused fences nobody.
//!
//! The controller may die after any prefix of a decision. The order of the records lets the next one finish it:
//!
//! | decision | the broker's record | finished by |
//! |---|---|---|
//! | register | last | the broker's retry |
//! | fence | last | the end of the new session, or the next heartbeat that asks for it |
//! | unfence | first | the scan for partitions without a leader |
//! | stop | first | the next heartbeat, or the end of the new session |
//!
//! So a fenced broker never leads.

mod care;

use std::collections::BTreeMap;

use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::{
    BrokerHeartbeatResponse, BrokerRegistrationChangeRecord, BrokerRegistrationRequest,
    BrokerRegistrationResponse, MetadataRecord, RegisterBrokerRecord,
};

use super::Decision;
use super::balance::ask_to_even_out;
use super::bootstrap::{fence_broker, unfence_broker};
use super::brokers::{check_registration, is_wiped, registration_record, retire_incarnation};
use super::diagnosis::Diagnosis;
use super::election_scan::ElectionScan;
use super::events::{DecisionCause, Disk, Fence};
use super::evidence::{ElectionTimeout, Evidence};
use super::heartbeat::Heartbeat;
use super::partition_change::{Candidates, ReplicaLog, change_partitions, withdraw_broker};
use crate::{Broker, MetadataImage};

/// The controller's timeouts, in ticks.
#[derive(Clone, Copy, Debug)]
pub struct SessionTicks {
    /// From a broker's last message until it is fenced.
    pub session: u32,
    /// The rest of a session whose process has ended.
    pub after_close: u32,
    /// How long a preferred leader must be in sync before it is elected. `None` if it never is.
    pub before_preferred: Option<u32>,
    /// How long an election waits for further logs, if the best one so far is in doubt.
    pub for_evidence: u32,
}

/// The soft state of the active controller. Drop it together with the draft of the image.
#[derive(Debug)]
pub struct BrokerSessions {
    ticks: SessionTicks,
    by_broker: BTreeMap<i32, Session>,
    scan: ElectionScan,
    evidence: Evidence,
    /// True if evidence has come since the last election.
    has_news: bool,
    diagnosis: Diagnosis,
    cause: DecisionCause,
}

#[derive(Debug)]
struct Session {
    ticks_left: u32,
    /// The connection of the last message, while it is open.
    connection: Option<u64>,
    /// True if its process is known to have ended.
    is_gone: bool,
    /// The last metadata offset that the broker has reported.
    applied_offset: i64,
    /// The image's offset at its last heartbeat.
    expected_offset: i64,
    /// True if it lacks metadata that is older than a heartbeat. It would learn late that it leads.
    is_lagging: bool,
    /// The offset from which on a stopping broker is in no ISR.
    withdrawn_at: Option<i64>,
    /// The epoch that a clean registration presented, until its first heartbeat. A broker that dies before it has stored the new epoch
    /// presents this one again.
    presented_epoch: Option<i64>,
}

impl Session {
    fn new(ticks_left: u32) -> Self {
        Self {
            ticks_left,
            connection: None,
            is_gone: false,
            applied_offset: -1,
            expected_offset: -1,
            is_lagging: false,
            withdrawn_at: None,
            presented_epoch: None,
        }
    }

    fn is_connected(&self) -> bool {
        self.ticks_left > 0 && self.connection.is_some()
    }
}

impl BrokerSessions {
    /// Gives every unfenced broker a whole session, with no known connection.
    pub fn new(image: &MetadataImage, ticks: SessionTicks) -> Self {
        let unfenced = image.brokers().filter(|broker| !broker.fenced);
        let sessions = unfenced.map(|broker| (broker.id, Session::new(ticks.session)));
        let mut evidence = Evidence::default();
        evidence.max_wait = Some(ElectionTimeout {
            short: ticks.session.min(ticks.for_evidence).into(),
            long: ticks.for_evidence.into(),
        });
        Self {
            ticks,
            evidence,
            has_news: false,
            diagnosis: Diagnosis::default(),
            cause: DecisionCause::Scan,
            by_broker: sessions.collect(),
            scan: ElectionScan::new(ticks.before_preferred),
        }
    }

    /// Ends a session after at most `ticks_left` ticks, unless a message renews it.
    pub fn shorten(&mut self, broker: i32, ticks_left: u32) {
        if let Some(session) = self.by_broker.get_mut(&broker) {
            session.ticks_left = session.ticks_left.min(ticks_left);
        }
    }

    /// A closed connection alone shortens no session: the network may have reset it.
    pub fn on_closed(&mut self, connection: u64) {
        for session in self.by_broker.values_mut() {
            session.connection.take_if(|own| *own == connection);
        }
    }

    /// Shortens the session of a broker whose port is closed, unless it has connected again.
    pub fn on_gone(&mut self, broker: i32) {
        self.evidence.starting.remove(&broker);
        let session = self.by_broker.get_mut(&broker);
        if let Some(session) = session.filter(|it| it.connection.is_none()) {
            session.is_gone = true;
            session.ticks_left = session.ticks_left.min(self.ticks.after_close);
        }
    }

    /// Why the last decision with records was taken.
    pub fn cause(&self) -> DecisionCause {
        self.cause
    }

    /// True if the broker has a live session on an open connection.
    pub fn is_connected(&self, broker: i32) -> bool {
        let session = self.by_broker.get(&broker);
        session.is_some_and(Session::is_connected)
    }

    /// Registers a new incarnation, or amends the current one. The response must wait for the commit.
    pub fn register(
        &mut self,
        image: &MetadataImage,
        cluster_id: &str,
        request: &BrokerRegistrationRequest,
        connection: u64,
    ) -> Decision<BrokerRegistrationResponse> {
        let mut response = BrokerRegistrationResponse::default();
        let checked = check_registration(image, cluster_id, request);
        let records = match checked.and_then(|()| self.admit(image, request)) {
            Ok((mut records, registration)) => {
                self.renew(request.broker_id, connection);
                response.broker_epoch = registration.broker_epoch;
                records.push(registration.into());
                records
            }
            Err(code) => {
                response.error_code = code.code();
                Vec::new()
            }
        };
        Decision { records, response }
    }

    /// Returns the clean-up after earlier incarnations, and the registration that follows it.
    fn admit(
        &mut self,
        image: &MetadataImage,
        request: &BrokerRegistrationRequest,
    ) -> Result<(Vec<MetadataRecord>, RegisterBrokerRecord), ErrorCode> {
        let id = request.broker_id;
        let on_same_disk = image.broker(id).filter(|old| !is_wiped(old, request));
        if let Some(old) = on_same_disk.filter(|old| old.incarnation == request.incarnation_id) {
            let amended = RegisterBrokerRecord {
                fenced: old.fenced,
                in_controlled_shutdown: old.in_controlled_shutdown,
                cordoned_log_dirs: old.cordoned_directories.clone(),
                ..registration_record(request, old.epoch)
            };
            self.cause = DecisionCause::Request;
            return Ok((Vec::new(), amended));
        }
        if image.broker(id).is_some() && self.is_connected(id) {
            return Err(ErrorCode::DuplicateBrokerRegistration);
        }
        let presented = request.previous_broker_epoch;
        let before = self.by_broker.get(&id).and_then(|old| old.presented_epoch);
        let is_clean =
            on_same_disk.is_some_and(|old| old.epoch == presented || before == Some(presented));
        let log = match is_clean {
            true => ReplicaLog::Intact,
            false => ReplicaLog::MaybeTruncated,
        };
        let disk = match (on_same_disk, is_clean) {
            (None, _) => Disk::New,
            (Some(_), true) => Disk::Intact,
            (Some(_), false) => Disk::MaybeTruncated,
        };
        self.cause = DecisionCause::Started(id, disk);
        self.evidence.forget(id);
        self.diagnosis.forget(id);
        let mut records = retire_incarnation(image, request, log, self.candidates(image));
        if image.broker(id).is_none_or(|old| old.rack != request.rack) {
            records.extend(ask_to_even_out(image));
        }
        let session = Session {
            presented_epoch: is_clean.then_some(presented),
            ..Session::new(0)
        };
        self.by_broker.insert(id, session);
        let broker_epoch = last_offset(image, &records) + 1;
        Ok((records, registration_record(request, broker_epoch)))
    }

    /// Renews a session, and fences, unfences or stops its broker. Only a response that lets it stop must wait for the commit.
    pub fn heartbeat(
        &mut self,
        image: &MetadataImage,
        Heartbeat { request, report }: &Heartbeat,
        connection: u64,
        now_ms: i64,
    ) -> Decision<BrokerHeartbeatResponse> {
        let mut response = BrokerHeartbeatResponse::default();
        let Some(broker) = image.broker_in_epoch(request.broker_id, request.broker_epoch) else {
            response.error_code = ErrorCode::StaleBrokerEpoch.code();
            let records = Vec::new();
            return Decision { records, response };
        };
        self.hear(broker.id, report, now_ms);
        let session = self.renew(broker.id, connection);
        session.applied_offset = request.current_metadata_offset;
        session.is_lagging = session.applied_offset < session.expected_offset;
        session.expected_offset = image.at.offset;
        session.presented_epoch = None;
        let is_withdrawn = session.withdrawn_at.is_some();
        let is_stopping = request.want_shut_down || broker.in_controlled_shutdown;
        response.is_caught_up = request.current_metadata_offset >= broker.epoch;
        let fence = (self.grave_ailment(image, broker.id).map(Fence::Ailing))
            .or(request.want_fence.then_some(Fence::Asked))
            .or(self.may_stop(image, broker).then_some(Fence::Stopped));
        let may_serve = response.is_caught_up && fence.is_none() && !is_stopping;
        let (records, is_fenced) = match (broker.fenced, fence) {
            (true, _) if may_serve => (self.unfence(image, broker), false),
            (false, Some(why)) => (self.fence(image, broker, why), true),
            (false, None) if is_stopping && !is_withdrawn => {
                (self.begin_stop(image, broker), false)
            }
            (is_fenced, _) => (self.care_for(image, broker.id), is_fenced),
        };
        response.is_fenced = is_fenced;
        response.should_shut_down = is_fenced && is_stopping;
        Decision { records, response }
    }

    /// Counts one tick. Fences at most one broker, or else holds the elections that are due.
    pub fn tick(&mut self, image: &MetadataImage) -> Vec<MetadataRecord> {
        self.by_broker.retain(|id, _| {
            let stays = image.broker(*id).is_some();
            if !stays {
                self.evidence.forget(*id);
                self.diagnosis.forget(*id);
            }
            stays
        });
        self.evidence.now += 1;
        let mut expired = None;
        for broker in image.brokers() {
            let whole = if broker.fenced { 0 } else { self.ticks.session };
            let session = self.by_broker.entry(broker.id);
            let session = session.or_insert_with(|| Session::new(whole));
            session.ticks_left = session.ticks_left.saturating_sub(1);
            if session.ticks_left == 0 {
                self.evidence.forget(broker.id);
                self.diagnosis.forget(broker.id);
                let why = if session.is_gone {
                    Fence::Gone
                } else {
                    Fence::Silent
                };
                expired = expired.or((!broker.fenced).then_some((broker, why)));
            }
        }
        if self.evidence.has_any() {
            self.scan.on_new_candidate();
        }
        let is_scan_due = self.scan.tick(image);
        match expired {
            Some((broker, why)) => self.fence(image, broker, why),
            None if is_scan_due => {
                self.cause = DecisionCause::Scan;
                let candidates = self.candidates(image);
                let is_lagging = |id| self.by_broker.get(&id).is_some_and(|it| it.is_lagging);
                let mut records = self.scan.run(image, candidates, &is_lagging);
                records.extend(self.clear_ailments_of_the_dead(image));
                records
            }
            None => Vec::new(),
        }
    }

    fn renew(&mut self, broker: i32, connection: u64) -> &mut Session {
        let session = self.by_broker.entry(broker);
        let session = session.or_insert_with(|| Session::new(0));
        if !session.is_connected() {
            self.scan.on_new_candidate();
        }
        session.ticks_left = self.ticks.session;
        (session.connection, session.is_gone) = (Some(connection), false);
        session
    }

    fn candidates(&self, image: &MetadataImage) -> Candidates {
        let ids = self.by_broker.keys().copied();
        Candidates {
            connected: ids.filter(|id| self.is_connected(*id)).collect(),
            evidence: self.evidence.clone(),
            ..Candidates::new(image)
        }
    }

    fn fence(&mut self, image: &MetadataImage, broker: &Broker, why: Fence) -> Vec<MetadataRecord> {
        self.cause = DecisionCause::Fenced(broker.id, why);
        if why != Fence::Stopped {
            self.scan.on_fault(broker.id);
        }
        let mut records = withdraw_broker(image, broker, self.candidates(image));
        records.push(fence_broker(broker.id, broker.epoch));
        records
    }

    fn unfence(&mut self, image: &MetadataImage, broker: &Broker) -> Vec<MetadataRecord> {
        self.cause = DecisionCause::Unfenced(broker.id);
        let mut candidates = self.candidates(image);
        candidates.active.insert(broker.id);
        let mut records = vec![unfence_broker(broker.id, broker.epoch)];
        records.extend(change_partitions(image, |change| change.elect(&candidates)));
        records
    }

    fn begin_stop(&mut self, image: &MetadataImage, broker: &Broker) -> Vec<MetadataRecord> {
        self.cause = DecisionCause::Stopping(broker.id);
        let mut records = Vec::new();
        if !broker.in_controlled_shutdown {
            let mark = BrokerRegistrationChangeRecord {
                broker_id: broker.id,
                broker_epoch: broker.epoch,
                in_controlled_shutdown: 1,
                ..BrokerRegistrationChangeRecord::default()
            };
            records.push(mark.into());
        }
        records.extend(withdraw_broker(image, broker, self.candidates(image)));
        if let Some(session) = self.by_broker.get_mut(&broker.id) {
            session.withdrawn_at = Some(last_offset(image, &records));
        }
        records
    }

    /// True once every active broker has applied the records that moved this broker's leaderships.
    fn may_stop(&self, image: &MetadataImage, broker: &Broker) -> bool {
        let session = |id: i32| self.by_broker.get(&id);
        let Some(offset) = session(broker.id).and_then(|own| own.withdrawn_at) else {
            return false;
        };
        let mut active = image.brokers().filter(|other| other.is_active());
        active.all(|other| session(other.id).is_some_and(|its| its.applied_offset >= offset))
    }
}

/// The offset of the last record, once `records` are appended.
fn last_offset(image: &MetadataImage, records: &[MetadataRecord]) -> i64 {
    let count = i64::try_from(records.len()).expect("a length in memory fits in an offset");
    image.at.offset + count
}
