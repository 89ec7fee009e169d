//! The faults that strike a cluster, and how often.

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
    MendLinks,
    ChangeWeather,
}

/// Each with its weight.
const STRIKES: [(Strike, u32); 13] = [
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
    (Strike::MendLinks, 8),
    (Strike::ChangeWeather, 3),
];

/// The strikes of one run. Leaving some out lets the others occur in longer series.
pub(crate) fn repertoire(schedule: &mut Schedule) -> Vec<Strike> {
    let mut strikes = Vec::new();
    for (strike, weight) in STRIKES {
        if strike == Strike::MendLinks || !schedule.happens(3) {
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
