//! Which partitions the buffer has to look at, so that a plan takes no time for those that only wait.
//!
//! Invariant: a partition with records is touched, is in flight, or waits here for an alarm.

use std::collections::{BTreeSet, HashMap};
use std::time::Instant;

use super::Place;

/// What a partition waits for, apart from a response.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Wait {
    pub(super) alarm: Option<Instant>,
    /// It has an open batch, which a flush closes.
    pub(super) lingers: bool,
    pub(super) needs_identity: bool,
}

#[derive(Debug, Default)]
pub(super) struct Schedule {
    touched: BTreeSet<Place>,
    alarms: BTreeSet<(Instant, Place)>,
    alarm_of: HashMap<Place, Instant>,
    lingering: BTreeSet<Place>,
    unidentified: BTreeSet<Place>,
}

impl Schedule {
    /// The next plan looks at this partition.
    pub(super) fn touch(&mut self, place: &Place) {
        self.touched.insert(place.clone());
    }

    pub(super) fn identity_arrived(&mut self) {
        self.touched.append(&mut self.unidentified);
    }

    /// Removes the partitions to look at now. With `hurry`, these include all that linger.
    pub(super) fn take_due(&mut self, now: Instant, hurry: bool) -> BTreeSet<Place> {
        let mut due = std::mem::take(&mut self.touched);
        if hurry {
            due.append(&mut self.lingering);
        }
        let ringing = self.alarms.iter().take_while(|(at, _)| *at <= now);
        due.extend(ringing.map(|(_, place)| place.clone()));
        for place in &due {
            if let Some((place, at)) = self.alarm_of.remove_entry(place) {
                self.alarms.remove(&(at, place));
            }
            self.lingering.remove(place);
            self.unidentified.remove(place);
        }
        due
    }

    /// Puts back a partition that was due.
    pub(super) fn wait(&mut self, place: Place, wait: Wait) {
        if let Some(at) = wait.alarm {
            self.alarms.insert((at, place.clone()));
            self.alarm_of.insert(place.clone(), at);
        }
        if wait.needs_identity {
            self.unidentified.insert(place.clone());
        }
        if wait.lingers {
            self.lingering.insert(place);
        }
    }

    pub(super) fn next_alarm(&self) -> Option<Instant> {
        self.alarms.first().map(|(at, _)| *at)
    }

    pub(super) fn needs_identity(&self) -> bool {
        !self.unidentified.is_empty()
    }
}
