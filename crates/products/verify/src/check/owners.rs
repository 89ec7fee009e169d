//! Checks that no partition of a group has two owners at a time.
//!
//! A member that the group has removed may read on until it notices. So a read proves ownership only if the group accepts a commit of the
//! member afterwards.

use std::collections::BTreeMap;

use super::index::{Index, Read, Session};
use super::{Anomaly, Suspicions};

/// The events from a member's start to its last proven read.
struct Tenure {
    started: usize,
    last: Read,
    proof: usize,
}

impl Tenure {
    fn of(session: &Session) -> Option<Self> {
        let (started, proof) = (session.started?, session.owned?);
        let last = *session.reads.iter().rfind(|read| read.at < proof)?;
        Some(Self {
            started,
            last,
            proof,
        })
    }

    fn story(&self, index: &Index) -> Vec<usize> {
        let record = self.last.record.iter().flat_map(|id| index.story(*id));
        record
            .chain([self.started, self.last.at, self.proof])
            .collect()
    }
}

pub(super) fn check(index: &Index, suspicions: &mut Suspicions) {
    // Sessions are in the order of their starts.
    let mut latest = BTreeMap::<_, Tenure>::new();
    for session in &index.sessions {
        let Some((group, tenure)) = session.group.zip(Tenure::of(session)) else {
            continue;
        };
        let key = (group, session.partition);
        match latest.get(&key) {
            Some(earlier) if tenure.started < earlier.last.at => {
                let evidence = [earlier.story(index), tenure.story(index)].concat();
                suspicions.add(Anomaly::TwoOwners, evidence);
            }
            _ => drop(latest.insert(key, tenure)),
        }
    }
}
