//! The faults that strike a cluster, and how often.

use mainstem_metadata::control::{alter_partition_reassignments, elect_leaders};
use mainstem_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use mainstem_protocol::messages::{AlterPartitionReassignmentsRequest, ElectLeadersRequest};
use mainstem_quorum::QuorumInput;

use crate::limits::{PARTITIONS, REPLICAS, TOPIC};
use crate::schedule::{Schedule, Weather};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Strike {
    /// `kill -9`: the page cache survives, and connections close.
    Kill,
    PowerCut,
    /// The power fails during one of the next disk operations.
    PowerCutSoon,
    PowerCutOfAll,
    /// The node returns with an empty disk.
    Wipe,
    Pause,
    PoliteStop,
    HandOver,
    /// One direction of one link drops everything.
    CutOneWay,
    Isolate,
    /// The node's Raft connections close, though it is alive.
    FalseAlarm,
    ResetConnections,
    /// Its syncs take 2 s.
    SlowDisk,
    FillDisk,
    /// It copies records more slowly than clients write them.
    NarrowLink,
    Delay,
    WrongClock,
    /// Only a healthy cluster gets it, because it takes a copy away.
    Damage,
    /// Also cures all machines.
    HealLinks,
    ChangeWeather,
}

/// Each with its weight.
const STRIKES: [(Strike, u32); 19] = [
    (Strike::Kill, 3),
    (Strike::PowerCut, 3),
    (Strike::PowerCutSoon, 4),
    (Strike::PowerCutOfAll, 1),
    (Strike::Wipe, 4),
    (Strike::Pause, 3),
    (Strike::PoliteStop, 2),
    (Strike::HandOver, 3),
    (Strike::CutOneWay, 3),
    (Strike::Isolate, 3),
    (Strike::FalseAlarm, 1),
    (Strike::ResetConnections, 1),
    (Strike::SlowDisk, 1),
    (Strike::FillDisk, 1),
    (Strike::NarrowLink, 1),
    (Strike::Delay, 1),
    (Strike::WrongClock, 1),
    (Strike::HealLinks, 10),
    (Strike::ChangeWeather, 3),
];

/// The strikes of one run. Leaving some out lets the others occur in longer series.
pub(crate) fn repertoire(schedule: &mut Schedule) -> Vec<Strike> {
    let mut strikes = Vec::new();
    for (strike, weight) in STRIKES {
        if strike == Strike::HealLinks || !schedule.happens(3) {
            strikes.extend((0..weight).map(|_| strike));
        }
    }
    strikes
}

pub(crate) fn weather(schedule: &mut Schedule) -> Weather {
    let mut rate = || [0, 0, 100, 30, 10][schedule.pick(5)];
    Weather {
        lost: rate(),
        repeated: rate(),
        late: rate(),
        slow_sync: rate(),
    }
}

/// What an operator asks for when a partition has no leader, and no replica is known to be complete.
pub(crate) fn unclean_election() -> QuorumInput {
    let request = ElectLeadersRequest {
        election_type: 1,
        topic_partitions: None,
        ..ElectLeadersRequest::default()
    };
    QuorumInput::Change(Box::new(move |image| {
        (elect_leaders(image, &request).records, Box::new(drop))
    }))
}

/// Moves a partition to any three of so many nodes, or cancels its move.
pub(crate) fn reassignment(nodes: usize, schedule: &mut Schedule) -> QuorumInput {
    let mut ids = Vec::from_iter((1..).take(nodes));
    let target = Vec::from_iter((0..REPLICAS).map(|_| ids.swap_remove(schedule.pick(ids.len()))));
    let partition = ReassignablePartition {
        partition_index: schedule.pick(PARTITIONS as usize) as i32,
        replicas: (!schedule.happens(4)).then_some(target),
    };
    let request = AlterPartitionReassignmentsRequest {
        topics: vec![ReassignableTopic {
            name: TOPIC.into(),
            partitions: vec![partition],
        }],
        ..AlterPartitionReassignmentsRequest::default()
    };
    QuorumInput::Change(Box::new(move |image| {
        (
            alter_partition_reassignments(image, &request).records,
            Box::new(drop),
        )
    }))
}
