//! The groups of one worker. Each has a thread for its driver, which ends with its last member.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use mainstem_access::{Grant, Operation, Permissions, Resource};
use mainstem_client::SharedConnections;
use mainstem_protocol::Str;
use mainstem_stdx::lock;
use tokio::sync::watch;

use super::{JobGroup, Roster};
use crate::log::{ClusterLog, ReopenableLog};
use crate::task::running::RunningJob;

/// Which group a view belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupPlan {
    /// The transactional id. All views with the same one have the same owner.
    pub id: Str,
    /// The shortest time between two commits.
    pub commit_pause: Option<Duration>,
}

/// Keeps a group running, and the grants of one member in its login.
#[derive(Debug)]
pub struct RunningGroupGuard {
    running: Arc<Running>,
    _grants: Arc<Vec<Grant>>,
}

impl RunningGroupGuard {
    pub fn group(&self) -> &JobGroup {
        &self.running.group
    }
}

#[derive(Debug)]
struct Running {
    group: JobGroup,
    /// The grants of each member.
    grants: Mutex<Vec<Weak<Vec<Grant>>>>,
    /// The driver moves to these connections between two transactions.
    connections: watch::Sender<SharedConnections>,
    _driver: RunningJob,
}

#[derive(Debug, Default)]
pub(crate) struct Groups(Mutex<Known>);

/// By the id of the group.
#[derive(Debug, Default)]
struct Known {
    running: BTreeMap<Str, Weak<Running>>,
    rosters: BTreeMap<Str, Roster>,
}

impl Groups {
    /// Starts the group unless it runs. Its driver works for `owner`, with the grants of all members. `log` uses the process's `own` connections.
    pub(crate) fn join(
        &self,
        (own, log): (&SharedConnections, &ClusterLog),
        plan: &GroupPlan,
        owner: &Permissions,
        grants: Vec<Grant>,
    ) -> std::io::Result<RunningGroupGuard> {
        let running = {
            let mut known = lock(&self.0);
            known.running.retain(|_, it| it.strong_count() > 0);
            let running = known.running.get(&plan.id).and_then(Weak::upgrade);
            let running =
                running.map_or_else(|| start((own, log), plan, known.rosters.get(&plan.id)), Ok)?;
            known
                .running
                .insert(plan.id.clone(), Arc::downgrade(&running));
            running
        };
        let grants = Arc::new(grants);
        if owner.caller().is_some() {
            let mut members = lock(&running.grants);
            members.retain(|it| it.strong_count() > 0);
            members.push(Arc::downgrade(&grants));
            let mut all = vec![Grant::new(
                Operation::All,
                Resource::transactional_id(&plan.id),
            )];
            for grants in members.iter().filter_map(Weak::upgrade) {
                all.extend(grants.iter().cloned());
            }
            running
                .connections
                .send_replace(own.working_for(owner, all));
        }
        Ok(RunningGroupGuard {
            running,
            _grants: grants,
        })
    }

    pub(crate) fn set_rosters(&self, rosters: BTreeMap<Str, Roster>) {
        let mut known = lock(&self.0);
        let running = Vec::from_iter(known.running.values().filter_map(Weak::upgrade));
        for running in &running {
            if let Some(roster) = rosters.get(&running.group.0.id) {
                running.group.set_roster(roster);
            }
        }
        known.rosters = rosters;
        // The last holder of a group waits for its driver.
        drop(known);
    }
}

/// The driver connects only for its first member, which has set the connections by then.
fn start(
    (own, log): (&SharedConnections, &ClusterLog),
    plan: &GroupPlan,
    roster: Option<&Roster>,
) -> std::io::Result<Arc<Running>> {
    let group = JobGroup::new(plan.id.clone(), plan.commit_pause);
    group.set_roster(roster.unwrap_or(&Roster::new()));
    let connections = watch::Sender::new(own.clone());
    let (driven, mut log) = (group.clone(), log.reopen());
    log.follow(connections.subscribe());
    let driver = RunningJob::start("group", async move |status| {
        status.unless_stopped(driven.drive(&mut log)).await;
        Ok::<_, Infallible>(())
    })?;
    Ok(Arc::new(Running {
        group,
        grants: Mutex::default(),
        connections,
        _driver: driver,
    }))
}
