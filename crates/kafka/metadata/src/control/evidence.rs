//! Elects by evidence. A partition without an ISR gets its leader from replicas that were away, so their logs are compared first.
//!
//! Two logs with the same epoch at one offset are equal up to there. So a log that continues a candidate's has all of its records, and is
//! always the safer choice. A later epoch alone proves nothing: a leader may have committed older records without writing one of its own.
//!
//! Example: nodes 2 and 3 are eligible, and all logs had 20 records. Damage has cut that of node 2 to 3 records, and node 3 is down. Node 1
//! isn't eligible, but its log continues that of node 2. So node 1 leads.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mainstem_protocol::Uuid;

use super::heartbeat::{LogEnd, LossRisk, NodeReport, ReplicaReport};
use crate::PartitionState;
use crate::limits::STARTING_MAX_WAITS;

/// What the running brokers have reported about their replicas.
#[derive(Clone, Debug, Default)]
pub(super) struct Evidence {
    /// In ticks.
    pub(super) now: u64,
    /// `None` if nothing is waited for, because an operator has asked.
    pub(super) max_wait: Option<ElectionTimeout>,
    by_broker: BTreeMap<i32, Arc<Replicas>>,
    /// The replicas with damage that isn't repaired, by broker.
    damaged: BTreeMap<i32, Arc<BTreeSet<(Uuid, i32)>>>,
    /// The brokers that have joined and are opening their logs, each with the tick of its Join.
    pub(super) starting: BTreeMap<i32, u64>,
}

/// Each report, with the tick at which it first came.
type Replicas = BTreeMap<(Uuid, i32), (ReplicaReport, u64)>;

/// How many ticks an election waits for the replicas that haven't reported.
#[derive(Clone, Copy, Debug)]
pub(super) struct ElectionTimeout {
    pub(super) short: u64,
    /// If the best candidate may well lack records.
    pub(super) long: u64,
}

/// The replicas that an election chooses from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pool {
    /// The ELR.
    Eligible,
    /// The last leader, which has crashed.
    LastKnown,
    /// Any replica, in an unclean election.
    Any,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Ballot<'a> {
    pub(super) partition: (Uuid, i32),
    /// The partition before this decision.
    pub(super) state: &'a PartitionState,
    pub(super) pool: Pool,
    pub(super) among: &'a [i32],
    pub(super) active: &'a BTreeSet<i32>,
    /// So many replicas must report before a log that was cut may lead. A committed record has that many copies.
    pub(super) witnesses_min: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// `short` has the replicas whose cut has evidently removed records.
    Elect {
        leader: i32,
        short: Vec<i32>,
    },
    Wait,
    /// No candidate has reported its log. An operator's election may choose among these.
    Unknown(Vec<i32>),
}

#[derive(Clone, Copy)]
struct Witness<'a> {
    id: i32,
    log: &'a LogEnd,
    since: u64,
}

impl LogEnd {
    fn epoch_before(&self, offset: i64) -> Option<i32> {
        let found = self.epochs.iter().rfind(|(_, start)| *start < offset);
        found.map(|(epoch, _)| *epoch)
    }

    fn rank(&self) -> (Option<i32>, i64) {
        (self.epoch_before(self.end), self.end)
    }

    /// True if this log has all of the other, and more. Only committed records are deleted, so a later start proves it too.
    fn continues(&self, other: &Self) -> bool {
        let last = other.epoch_before(other.end);
        let is_equal_there = last.is_some() && self.epoch_before(other.end) == last;
        self.end > other.end && (is_equal_there || self.log_start >= other.end)
    }
}

impl Evidence {
    /// Replaces what a broker has reported. Returns true if any of it is new.
    pub(super) fn take(&mut self, broker: i32, report: &NodeReport) -> bool {
        self.starting.remove(&broker);
        match &report.damaged[..] {
            [] => self.damaged.remove(&broker),
            all => self
                .damaged
                .insert(broker, Arc::new(all.iter().copied().collect())),
        };
        let old = self.by_broker.remove(&broker).unwrap_or_default();
        let mut is_new = false;
        let dated = report.replicas.iter().map(|report| {
            let same = old.get(&report.partition).filter(|it| it.0 == *report);
            is_new |= same.is_none();
            let since = same.map_or(self.now, |it| it.1);
            (report.partition, (report.clone(), since))
        });
        self.by_broker.insert(broker, Arc::new(dated.collect()));
        is_new
    }

    pub(super) fn forget(&mut self, broker: i32) {
        self.by_broker.remove(&broker);
        self.damaged.remove(&broker);
    }

    /// True if some election may be waiting.
    pub(super) fn has_any(&self) -> bool {
        self.by_broker.values().any(|it| !it.is_empty()) || !self.damaged.is_empty()
    }

    pub(super) fn is_broken(&self, broker: i32, partition: (Uuid, i32)) -> bool {
        let all = self.by_broker.get(&broker);
        all.and_then(|it| it.get(&partition))
            .is_some_and(|it| it.0.log.is_none())
    }

    pub(super) fn is_damaged(&self, broker: i32, partition: (Uuid, i32)) -> bool {
        self.damaged
            .get(&broker)
            .is_some_and(|it| it.contains(&partition))
    }

    /// The broken replicas of a broker, each with the last epoch in which it may have fetched.
    pub(super) fn broken(&self, broker: i32) -> impl Iterator<Item = ((Uuid, i32), i32)> {
        let all = self.by_broker.get(&broker).into_iter();
        let broken = all
            .flat_map(|it| it.values())
            .filter(|it| it.0.log.is_none());
        broken.map(|(it, _)| (it.partition, it.leader_epoch))
    }

    pub(super) fn judge(&self, ballot: Ballot<'_>) -> Verdict {
        let Ballot { state, active, .. } = ballot;
        let report = |id: &i32| {
            let found = self.by_broker.get(id)?.get(&ballot.partition)?;
            (found.0.log.is_none() || found.0.leader_epoch == state.leader_epoch).then_some(found)
        };
        let witnesses = Vec::from_iter(state.replicas.iter().filter_map(|&id| {
            let (report, since) = report(&id)?;
            let (log, since) = (report.log.as_ref()?, *since);
            Some(Witness { id, log, since })
        }));
        let serving = witnesses.iter().copied();
        let serving = Vec::from_iter(serving.filter(|it| active.contains(&it.id)));
        let Some([base, winner]) = best(&serving, ballot) else {
            let wont = |id: &i32| self.max_wait.is_none() && report(id).is_none();
            return Verdict::Unknown(ballot.among.iter().copied().filter(wont).collect());
        };
        let is_cut = ballot.pool == Pool::Eligible && base.log.doubt == LossRisk::Cut;
        let is_in_doubt = is_cut || ballot.pool == Pool::LastKnown || base.log.end == 0;
        if let Some(max_wait) = self.max_wait {
            let replicas = state.replicas.iter();
            let missing = Vec::from_iter(replicas.filter(|id| report(id).is_none()));
            let is_starting = |id: &&i32| {
                let joined = self.starting.get(id);
                joined.is_some_and(|tick| self.now - tick < STARTING_MAX_WAITS * max_wait.long)
            };
            let is_better_fenced =
                best(&witnesses, ballot).is_some_and(|[_, it]| it.log.rank() != winner.log.rank());
            let copies = witnesses
                .iter()
                .filter(|it| it.log.end > 0 || it.id == base.id);
            let wait = match (ballot.pool, base.log.doubt) {
                (Pool::Eligible, LossRisk::None) => 0,
                _ if is_better_fenced => max_wait.long,
                _ if missing.is_empty() => 0,
                _ if is_cut && copies.count() < ballot.witnesses_min => u64::MAX,
                _ if is_cut && missing.iter().any(is_starting) => u64::MAX,
                _ if is_in_doubt => max_wait.long,
                _ => max_wait.short,
            };
            if self.now - base.since < wait {
                return Verdict::Wait;
            }
        }
        let is_short =
            |it: &&Witness<'_>| it.log.doubt == LossRisk::Cut && winner.log.continues(it.log);
        Verdict::Elect {
            leader: winner.id,
            short: witnesses.iter().filter(is_short).map(|it| it.id).collect(),
        }
    }
}

/// The best log of the pool, and the best one that continues it. The earlier replica wins a tie.
fn best<'a>(witnesses: &[Witness<'a>], ballot: Ballot<'_>) -> Option<[Witness<'a>; 2]> {
    let is_whole =
        |it: &Witness<'_>| ballot.pool != Pool::Eligible || it.log.doubt != LossRisk::Cut;
    let pool = witnesses.iter().filter(|it| ballot.among.contains(&it.id));
    let base = pool.min_by_key(|it| Reverse((is_whole(it), it.log.rank())))?;
    let longer = witnesses.iter().filter(|it| it.log.continues(base.log));
    let winner = longer.min_by_key(|it| Reverse(it.log.rank()));
    Some([*base, *winner.unwrap_or(base)])
}
