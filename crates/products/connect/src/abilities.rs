//! What the workers know about each other, so that each task runs where it can.

use mainstem_jobs::team::TeamMember;
use mainstem_security::{Home, Site};

use crate::ownership::CHECKS_OWNERS;
use crate::topics::configs::Definition;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Abilities {
    pub(crate) checks_owners: bool,
    pub(crate) site: Site,
}

impl Abilities {
    pub(crate) fn encode(&self) -> String {
        let site = serde_json::to_string(&self.site).unwrap_or_default(); // all keys are text
        match self.checks_owners {
            true => format!("{CHECKS_OWNERS}{site}"),
            false => site,
        }
    }

    pub(crate) fn of(worker: &TeamMember) -> Self {
        let rest = worker.abilities.strip_prefix(CHECKS_OWNERS);
        Self {
            checks_owners: rest.is_some(),
            site: serde_json::from_str(rest.unwrap_or(&worker.abilities)).unwrap_or_default(),
        }
    }
}

/// Whether a connector suits a worker. If no worker has what it needs, any takes its tasks, and their statuses explain that.
pub(crate) fn suits(
    team: &[Abilities],
    worker: usize,
    definition: &Definition,
    home: Option<&Home>,
) -> bool {
    let is_able = |one: &Abilities| {
        (one.checks_owners || definition.runs_as.is_none())
            && home.is_none_or(|home| one.site.has(home))
    };
    team.get(worker).is_some_and(is_able) || !team.iter().any(is_able)
}
