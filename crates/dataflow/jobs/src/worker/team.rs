//! The workers of a cluster, and which of them runs which job.
//!
//! Workers are members of one group. Each learns who the others are, and computes its own jobs from that. So a new job needs no rebalance.
//!
//! While the team changes, everybody keeps working. If two workers run the same job for a moment, the later one fences the first.

mod assign;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mainstem_access::own_names::RELEASE;
use mainstem_client::{
    Assigning, Assignor, Cluster, GroupError, GroupEvent, GroupMember, GroupProtocol,
    MemberOptions, Membership,
};
use mainstem_protocol::Str;

pub use assign::assign;

/// The group of SQL's workers, and the protocol type of all groups of workers.
pub const WORKERS: &str = "mainstem-jobs";
/// It begins a line of its own after a worker's. That has no tab, so release 0.5 skips it.
const RELEASE_PREFIX: &str = "release ";
/// A worker that is silent for so long has ended, and its jobs move. Kafka accepts no shorter time by default.
const SESSION: Duration = Duration::from_secs(6);
const HEARTBEAT: Duration = Duration::from_secs(1);
/// Only a heartbeat tells a worker that another has left, so the jobs of that one pause for up to this long.
const HEARTBEAT_WITH_PEERS: Duration = Duration::from_millis(200);
const SUCCESSION_LOOK: Duration = Duration::from_millis(20);

/// A worker, as the others see it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TeamMember {
    /// Unique.
    pub id: String,
    /// For people: where it runs.
    pub name: String,
    /// What it can do, for those who decide which jobs suit it.
    pub abilities: String,
    /// The number of its release, such as 6 for 0.6. `None` before 0.6.
    pub release: Option<i16>,
}

impl TeamMember {
    /// A worker of this release.
    pub fn new(id: String, name: String, abilities: String) -> Self {
        Self {
            id,
            name,
            abilities,
            release: Some(RELEASE),
        }
    }

    /// True if it can't read the formats that this release adds.
    pub fn is_outdated(&self) -> bool {
        self.release < Some(RELEASE)
    }
}

/// The workers of one generation, and who we are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Team {
    pub me: String,
    /// `None` until the worker has joined its group.
    pub generation: Option<i32>,
    /// In an order that all workers agree on.
    pub workers: Vec<TeamMember>,
}

impl Team {
    /// A worker without others.
    pub fn alone(worker: &TeamMember) -> Self {
        Self {
            me: worker.id.clone(),
            generation: None,
            workers: vec![worker.clone()],
        }
    }

    /// Which of `jobs` this worker runs. All workers must give the jobs in the same order, and agree on who suits them.
    pub fn mine<'a>(&self, jobs: &[&'a str], suits: impl Fn(usize, &str) -> bool) -> Vec<&'a str> {
        let ids: Vec<&str> = self
            .workers
            .iter()
            .map(|worker| worker.id.as_str())
            .collect();
        let owned = assign(&ids, jobs, suits).into_iter().zip(jobs);
        let mine = owned.filter(|(owner, _)| {
            let owner = owner.and_then(|at| ids.get(at));
            owner.is_some_and(|id| *id == self.me)
        });
        mine.map(|(_, job)| *job).collect()
    }
}

/// A worker's place in the team.
#[derive(Debug)]
pub struct WorkerMembership {
    worker: TeamMember,
    membership: Membership,
    /// See [`Self::refresh`].
    visitor: Option<Membership>,
    cluster: Cluster,
    group: String,
}

impl WorkerMembership {
    /// Joins the other workers of a group. If it `keeps_membership`, a worker that starts again with the same id gets its jobs back at once.
    pub fn take(
        cluster: &Cluster,
        group: &str,
        worker: &TeamMember,
        keeps_membership: bool,
    ) -> Self {
        let options = MemberOptions {
            instance: keeps_membership.then(|| worker.id.clone()),
            session_timeout: SESSION,
            heartbeat: if keeps_membership {
                HEARTBEAT
            } else {
                HEARTBEAT_WITH_PEERS
            },
            ..MemberOptions::new(group)
        };
        let line = Bytes::from(line(worker));
        Self {
            worker: worker.clone(),
            cluster: cluster.clone(),
            group: group.to_owned(),
            visitor: None,
            membership: Membership::join(cluster, options, Arc::new(Everybody(line))),
        }
    }

    /// The next team. Cancel-safe.
    pub async fn next(&mut self) -> Result<Team, GroupError> {
        loop {
            // Each member must poll its events, or a rebalance can't finish.
            let visit = async { self.visitor.as_mut()?.next().await.ok() };
            let event = tokio::select! {
                event = self.membership.next() => event?,
                Some(_) = visit => continue,
            };
            if let GroupEvent::Assigned {
                assignment,
                identity,
                ..
            } = event
            {
                let (me, workers) = (self.worker.id.clone(), decode(&assignment));
                self.refresh(&workers);
                return Ok(Team {
                    me,
                    generation: Some(identity.generation),
                    workers,
                });
            }
        }
    }

    /// A worker that keeps its membership gets its old assignment back without a rebalance (KIP-345), even if its abilities have changed.
    /// So a second member joins until the team is current. It has no line, and so is no worker.
    fn refresh(&mut self, workers: &[TeamMember]) {
        let own = decode(line(&self.worker).as_bytes());
        if own.iter().all(|me| workers.contains(me)) {
            self.visitor = None;
        } else if self.visitor.is_none() {
            let options = MemberOptions {
                session_timeout: SESSION,
                heartbeat: HEARTBEAT,
                ..MemberOptions::new(&self.group)
            };
            let nobody = Arc::new(Everybody(Bytes::new()));
            self.visitor = Some(Membership::join(&self.cluster, options, nobody));
        }
    }

    /// Leaves, so that others take over at once.
    pub async fn leave(&mut self) {
        self.visitor = None;
        // If it fails, the others notice after the session.
        let _ = self.membership.leave().await;
    }

    /// Waits until the others have formed a team, or the group can't be described.
    ///
    /// A coordinator stores only whole generations. If it stopped before that, its successor would wait a session for the worker that left.
    pub(crate) async fn until_succeeded(&self) {
        while let Ok(Some(group)) = self.cluster.describe_group(&self.group).await
            && group.state.ends_with("Rebalance")
        {
            tokio::time::sleep(SUCCESSION_LOOK).await;
        }
    }
}

/// Tells every member who the members are. Contains the line of this member.
#[derive(Debug)]
struct Everybody(Bytes);

impl Assignor for Everybody {
    fn protocol_type(&self) -> Str {
        Str::from_static(WORKERS)
    }

    fn protocols(&self) -> Vec<GroupProtocol> {
        vec![GroupProtocol {
            name: Str::from_static("v1"),
            metadata: self.0.clone(),
        }]
    }

    fn assign<'a>(
        &'a self,
        _: &'a Cluster,
        _: &'a str,
        members: &'a [GroupMember],
    ) -> Assigning<'a> {
        let everybody = encode(members);
        let assignments = members
            .iter()
            .map(|member| (member.id.clone(), everybody.clone()))
            .collect::<BTreeMap<_, _>>();
        Box::pin(std::future::ready(Ok(assignments)))
    }
}

/// A worker's id, name and abilities, with tabs between them.
fn line(worker: &TeamMember) -> String {
    let plain = |text: &str| text.replace(['\n', '\t'], " ");
    let (name, abilities) = (plain(&worker.name), plain(&worker.abilities));
    let release = worker.release.map(|it| format!("{RELEASE_PREFIX}{it}\n"));
    format!(
        "{}\t{name}\t{abilities}\n{}",
        worker.id,
        release.unwrap_or_default()
    )
}

/// A line for each worker, in order.
fn encode(members: &[GroupMember]) -> Bytes {
    let mut lines: Vec<&[u8]> = members.iter().map(|member| &member.metadata[..]).collect();
    lines.sort();
    lines.concat().into()
}

/// The workers that an assignment of the group names.
pub fn decode(everybody: &[u8]) -> Vec<TeamMember> {
    let text = String::from_utf8_lossy(everybody);
    let worker = |(line, next): (&str, &str)| {
        let mut parts = line.splitn(3, '\t').map(str::to_owned);
        Some(TeamMember {
            id: parts.next()?,
            name: parts.next()?,
            abilities: parts.next().unwrap_or_default(),
            release: next
                .strip_prefix(RELEASE_PREFIX)
                .and_then(|it| it.parse().ok()),
        })
    };
    let following = text.lines().skip(1).chain([""]);
    text.lines().zip(following).filter_map(worker).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_worker_learns_who_the_workers_are() {
        let worker = |id: &str, name: &str| TeamMember {
            release: (id != "a").then_some(RELEASE),
            ..TeamMember::new(id.to_owned(), name.to_owned(), "flies".to_owned())
        };
        let member = |id: &str, name: &str| GroupMember {
            id: Str::from("member"),
            instance: None,
            metadata: line(&worker(id, name)).into(),
        };
        let members = [member("b", "two\nlines"), member("a", "node 1")];
        let found = decode(&encode(&members));
        assert_eq!(found, [worker("a", "node 1"), worker("b", "two lines")]);
    }
}
