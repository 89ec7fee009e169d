//! The health protocol of a node: whether it serves, only follows, or rejects clients.
//!
//! The rule: a node judges its own disk and its contact with the controller, and reports that in its heartbeats. The controller moves leadership
//! away from an unhealthy node, but only to a healthy replica. A node treats its metadata as current for one session after it *sent* a heartbeat
//! that got a response, and the controller fences it no earlier.
//!
//! The reason: a node with a hanging disk or behind a network partition still accepts connections, so its clients would wait instead of finding the
//! new leader. Counting from the sending makes the node notice a lost session before the controller acts on it.
//!
//! Example: a sync on node 2 takes over [`DISK_HANG_MS`], so node 2 reports that its disk hangs, and its partitions get other leaders. It counts as
//! healthy again after [`CALM_MS`] without a symptom. That time doubles with each recurrence, so a failing disk doesn't move leaders back and forth.

use mainstem_metadata::control::HeartbeatResponse;
use mainstem_metadata::health::UnhealthyReason;

use crate::limits::{
    CALM_DOUBLINGS_MAX, CALM_MS, DISK_HANG_MS, PAUSE_MS_MIN, PROBE_PAUSE_MS, SLOW_SPELL_MS,
    SLOW_SYNC_MS,
};

#[derive(Debug)]
pub struct NodeHealth {
    session_ms: i64,
    /// When the last answered heartbeat was sent.
    heard_ms: i64,
    /// The metadata that the node must apply before it is sure again, because it was out of contact.
    missed_offset: i64,
    is_fenced: bool,
    /// What the other voters have shown since the contact was lost.
    survey: Option<Survey>,
    /// The disk's ailment, and when it last showed.
    disk: Option<(UnhealthyReason, i64)>,
    /// How often the wait after an ailment has doubled, and when the last one ended.
    relapses: Option<(u32, i64)>,
    looked_ms: i64,
    /// When a write or a probe was last seen to be slow.
    strained_ms: Option<i64>,
    probe: Probe,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Survey {
    /// The others may have fenced this node, and gone on.
    MayHaveQuorum,
    NoQuorum {
        began_ms: i64,
    },
}

/// A small write and a sync. They show whether the disk is slow, or only busy with something large.
#[derive(Debug, Default)]
struct Probe {
    running_since: Option<i64>,
    next_ms: i64,
    /// When the first of the slow probes in a row began.
    slow_since: Option<i64>,
}

/// What the node sees of its disk.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskSigns {
    /// How long its oldest write or sync has been running.
    pub busy_ms: i64,
    pub is_full: bool,
    pub has_failed: bool,
}

/// What a voter shows to a node that reaches no controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoterObservation {
    /// A controller answers its heartbeats.
    Led,
    Leaderless,
    /// Its port is closed.
    Down,
    Silent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HealthState {
    Serving,
    /// It serves clients, but leads only what no healthy node can.
    Following(UnhealthyReason),
    /// It turns clients away.
    Out(Outage),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Outage {
    #[error("it is cut off from the other nodes")]
    CutOff,
    #[error("{0}")]
    Disk(UnhealthyReason),
}

impl NodeHealth {
    /// For a node that has just registered.
    pub fn new(session_ms: i64, now_ms: i64) -> Self {
        Self {
            session_ms,
            heard_ms: now_ms,
            missed_offset: -1,
            is_fenced: true,
            survey: None,
            disk: None,
            relapses: None,
            looked_ms: now_ms,
            strained_ms: None,
            probe: Probe::default(),
        }
    }

    /// Call it several times a second. Returns true if the driver must begin a probe.
    pub fn look_at_disk(&mut self, signs: DiskSigns, now_ms: i64) -> bool {
        // After a pause of the process, every running write looks old.
        if now_ms - std::mem::replace(&mut self.looked_ms, now_ms) >= PAUSE_MS_MIN {
            return false;
        }
        let probe = &mut self.probe;
        let probing_ms = probe.running_since.map_or(0, |began| now_ms - began);
        if signs.busy_ms.max(probing_ms) >= SLOW_SYNC_MS {
            self.strained_ms = Some(now_ms);
        }
        let is_slow = probing_ms >= SLOW_SYNC_MS
            && (probe.slow_since).is_some_and(|since| now_ms - since >= SLOW_SPELL_MS);
        let found = [
            (signs.has_failed, UnhealthyReason::FailedDisk),
            // A write may wait for room.
            (signs.is_full, UnhealthyReason::FullDisk),
            (
                signs.busy_ms.max(probing_ms) > DISK_HANG_MS,
                UnhealthyReason::HangingDisk,
            ),
            (is_slow, UnhealthyReason::SlowDisk),
        ];
        let found = found.into_iter().find_map(|(is, it)| is.then_some(it));
        let is_in_doubt = probe.slow_since.is_some();
        let is_curing = matches!(
            self.disk,
            Some((UnhealthyReason::SlowDisk | UnhealthyReason::HangingDisk, _))
        );
        let is_due = probe.running_since.is_none()
            && (is_in_doubt || now_ms >= probe.next_ms)
            && (is_in_doubt || is_curing || signs.busy_ms >= SLOW_SYNC_MS);
        if is_due {
            probe.running_since = Some(now_ms);
        }
        self.note(found, now_ms);
        is_due
    }

    pub fn on_probed(&mut self, now_ms: i64) {
        let began = self.probe.running_since.take().expect("a probe was begun");
        let is_slow = now_ms - began >= SLOW_SYNC_MS;
        self.probe.slow_since = self.probe.slow_since.or(Some(began)).filter(|_| is_slow);
        self.probe.next_ms = now_ms + PROBE_PAUSE_MS;
    }

    /// An ailment ends only after a calm time. That doubles with each relapse.
    fn note(&mut self, found: Option<UnhealthyReason>, now_ms: i64) {
        let memory_ms = CALM_MS << (CALM_DOUBLINGS_MAX + 1);
        match (found, self.disk) {
            (Some(ailment), before) => {
                if before.is_none() {
                    let recent = self.relapses.filter(|(_, end)| now_ms - end < memory_ms);
                    let doublings = recent.map_or(0, |(before, _)| before + 1);
                    self.relapses = Some((doublings.min(CALM_DOUBLINGS_MAX), now_ms));
                }
                self.disk = Some((ailment, now_ms));
            }
            (None, Some((_, seen_ms))) => {
                let doublings = self.relapses.map_or(0, |(doublings, _)| doublings);
                if now_ms - seen_ms >= CALM_MS << doublings && self.probe.slow_since.is_none() {
                    (self.disk, self.relapses) = (None, Some((doublings, now_ms)));
                }
            }
            (None, None) => {}
        }
    }

    /// What its heartbeats report.
    pub fn disk_ailment(&self) -> Option<UnhealthyReason> {
        self.disk.map(|(ailment, _)| ailment)
    }

    /// True if the disk has just been slow. Its heartbeats report that too.
    pub fn is_strained(&self) -> bool {
        (self.strained_ms).is_some_and(|at_ms| self.looked_ms - at_ms < SLOW_SPELL_MS)
    }

    /// Takes the response to a heartbeat that was sent at `sent_ms`.
    pub fn on_heard(&mut self, answer: &HeartbeatResponse, sent_ms: i64, now_ms: i64) {
        if self.has_lost_contact(now_ms) || self.is_fenced {
            self.missed_offset = answer.metadata_offset;
        }
        self.heard_ms = self.heard_ms.max(sent_ms);
        self.is_fenced = answer.response.is_fenced;
        self.survey = None;
    }

    /// True once the node should look for a newer controller, without giving up the one that it has.
    pub fn is_overdue(&self, sent_ms: i64, now_ms: i64) -> bool {
        now_ms - sent_ms >= self.session_ms / 3
    }

    /// True while the driver must ask the other voters, again and again. It waits for each at most [`Self::survey_ms`].
    pub fn has_lost_contact(&self, now_ms: i64) -> bool {
        now_ms - self.heard_ms >= self.session_ms
    }

    pub fn survey_ms(&self) -> i64 {
        self.session_ms * 2 / 3
    }

    /// True if a controller has answered so recently that others may take it for alive.
    pub fn is_led(&self, now_ms: i64) -> bool {
        now_ms - self.heard_ms < self.session_ms / 2
    }

    /// Takes a sighting of each voter but this node. The survey began at `began_ms`.
    pub fn on_surveyed(&mut self, sightings: &[VoterObservation], voters: usize, began_ms: i64) {
        let may_vote =
            |it: &&VoterObservation| matches!(it, VoterObservation::Led | VoterObservation::Silent);
        if self.has_lost_contact(began_ms) {
            self.survey = Some(
                match sightings.iter().filter(may_vote).count() * 2 > voters {
                    true => Survey::MayHaveQuorum,
                    false => Survey::NoQuorum { began_ms },
                },
            );
        }
    }

    /// `stored` is the node's ailment in the image.
    pub fn state(&self, stored: Option<UnhealthyReason>) -> HealthState {
        match self.disk_ailment() {
            _ if self.survey == Some(Survey::MayHaveQuorum) => HealthState::Out(Outage::CutOff),
            Some(it) if it.is_grave() && self.is_fenced => HealthState::Out(Outage::Disk(it)),
            own => own
                .or(stored)
                .map_or(HealthState::Serving, HealthState::Following),
        }
    }

    /// Until this time, the node's metadata is as current as that of any node. `applied` is the offset of its image.
    ///
    /// Without a quorum nothing can change, so the node stays sure for as long as the surveys show that.
    pub fn sure_until_ms(&self, applied: i64) -> i64 {
        match self.survey {
            Some(Survey::NoQuorum { began_ms }) => began_ms + 2 * self.session_ms,
            None if applied >= self.missed_offset => self.heard_ms + self.session_ms,
            Some(Survey::MayHaveQuorum) | None => i64::MIN,
        }
    }
}
