//! The state of groups that isn't in the log.

use std::sync::Arc;

use imbl::OrdMap;
use mainstem_protocol::Str;

use super::classic::round::Round;
use super::consumer::ConsumerSoft;
use super::share::Lease;
use super::streams::StreamsSoft;

/// Cloning takes constant time.
#[derive(Clone, Debug, Default)]
pub struct Soft {
    /// The round of each classic group.
    rounds: OrdMap<Str, Arc<Round>>,
    /// The version of the metadata at which each modern group last looked at its topics.
    pub(super) seen_versions: OrdMap<Str, i64>,
    pub(super) streams: OrdMap<Str, StreamsSoft>,
    pub(super) share_leases: OrdMap<Str, Lease>,
    pub(super) consumers: OrdMap<Str, ConsumerSoft>,
}

impl Soft {
    pub(crate) fn get(&self, group: &str) -> Option<&Round> {
        self.rounds.get(group).map(|round| &**round)
    }

    /// The round of a group, and the group's name. The name doesn't keep a request's buffer in memory.
    pub(crate) fn get_key_value(&self, group: &str) -> Option<(&Str, &Round)> {
        let (group, round) = self.rounds.get_key_value(group)?;
        Some((group, round))
    }

    pub(crate) fn get_mut(&mut self, group: &str) -> Option<&mut Round> {
        self.rounds.get_mut(group).map(Arc::make_mut)
    }

    /// The round of a group. Creates the group if it doesn't exist.
    pub(crate) fn get_or_create(&mut self, group: &Str) -> &mut Round {
        Arc::make_mut(self.rounds.entry(group.clone()).or_default())
    }

    pub(crate) fn insert(&mut self, group: Str, round: Round) {
        self.rounds.insert(group, Arc::new(round));
    }

    pub(crate) fn remove(&mut self, group: &str) {
        self.rounds.remove(group);
        self.seen_versions.remove(group);
        self.streams.remove(group);
        self.consumers.remove(group);
    }

    /// All classic groups, sorted by name.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Str, &Round)> {
        self.rounds.iter().map(|(group, round)| (group, &**round))
    }
}
