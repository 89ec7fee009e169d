//! Groups alerts by their cause, so that one dead node is one problem. Pure.
//!
//! An alert is an effect of another one if the snapshot shows that the other explains all of it:
//!
//! | effect | cause |
//! |---|---|
//! | partitions that are offline or lack replicas; a lost quorum | the node that is down |
//! | a job or connector whose requests to the cluster fail | a node that is down, or else the lost quorum |
//! | a view that waits for another | that view, if it is down or waits too |
//! | the lag of a job or connector | that job or connector, if it is down or waits for a view |
//! | jobs and connectors that can't reach the same address | that system |
//!
//! Example: node 2 dies. `orders` loses its leader, view `a` retries, and view `b` waits for `a`. The alerts about `orders`, `a` and `b` are effects of `node-down`.
//!
//! Invariant: every alert is in exactly one group. An alert that is silenced or only informs is alone in its group, so it hides no other.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_problem::{Problem, ProblemKind, Subject};

use super::Alert;
use crate::model::{ConnectorState, JobOutput, JobState, NodeState, Partition};
use crate::{Metric, Snapshot};

/// One problem, and the alerts that it has caused.
#[derive(Clone, Debug, PartialEq)]
pub struct AlertGroup {
    /// It has the severity of the worst alert of the group.
    pub cause: Alert,
    pub effects: Vec<Alert>,
}

/// What a group is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Cause<'a> {
    /// By its index.
    Alert(usize),
    /// No rule watches other systems, so an address has no alert of its own.
    System(&'a str),
}

struct Evidence<'a> {
    alerts: &'a [Alert],
    snapshot: &'a Snapshot,
    /// The indexes of the alerts that need attention, by their subjects.
    by_subject: BTreeMap<&'a str, Vec<usize>>,
}

/// The groups are in the order of their first alerts.
pub fn group_by_cause(alerts: &[Alert], snapshot: &Snapshot) -> Vec<AlertGroup> {
    let mut by_subject = BTreeMap::<_, Vec<_>>::new();
    for (at, alert) in alerts
        .iter()
        .enumerate()
        .filter(|(_, it)| it.needs_attention())
    {
        by_subject
            .entry(alert.subject.as_str())
            .or_default()
            .push(at);
    }
    let evidence = Evidence {
        alerts,
        snapshot,
        by_subject,
    };
    let mut members = BTreeMap::<_, Vec<_>>::new();
    for at in 0..alerts.len() {
        members.entry(evidence.root(at)).or_default().push(at);
    }
    let mut groups = Vec::from_iter(members);
    groups.sort_by_key(|(_, members)| members[0]);
    groups
        .iter()
        .map(|(cause, members)| evidence.group(*cause, members))
        .collect()
}

impl<'a> Evidence<'a> {
    fn group(&self, cause: Cause<'_>, members: &[usize]) -> AlertGroup {
        let users = || {
            members
                .iter()
                .copied()
                .filter(|at| self.cause(*at) == Some(cause))
        };
        let (shown, address) = match cause {
            Cause::Alert(at) => (at, None),
            // The alert of a single user says more than the address does.
            Cause::System(address) => (
                users().next().unwrap_or(members[0]),
                users().nth(1).map(|_| address),
            ),
        };
        let effects = members
            .iter()
            .filter(|at| **at != shown || address.is_some());
        let effects = Vec::from_iter(effects.map(|at| self.alerts[*at].clone()));
        let mut cause = self.alerts[shown].clone();
        cause.severity = effects
            .iter()
            .map(|it| it.severity)
            .fold(cause.severity, Ord::max);
        if let Some(address) = address {
            cause.summary = format!("The system at {address} can't be reached.");
        }
        AlertGroup { cause, effects }
    }

    fn root(&self, start: usize) -> Cause<'a> {
        let (mut at, mut seen) = (start, BTreeSet::new());
        while seen.insert(at) {
            match self.cause(at) {
                Some(Cause::Alert(next)) => at = next,
                Some(system) => return system,
                None => return Cause::Alert(at),
            }
        }
        // Reports from different moments can form a circle.
        Cause::Alert(start)
    }

    /// The direct cause of an alert.
    fn cause(&self, at: usize) -> Option<Cause<'a>> {
        let alert = Some(&self.alerts[at]).filter(|it| it.needs_attention())?;
        let (name, snapshot) = (alert.subject.as_str(), self.snapshot);
        match alert.metric {
            Metric::QuorumUp => self.any_node(),
            Metric::OfflinePartitions | Metric::UnderReplicated | Metric::UnderMinIsr => {
                self.of_partitions(alert)
            }
            Metric::JobUp | Metric::JobProblem => {
                let job = snapshot.jobs.iter().find(|it| it.name == name)?;
                match job.state {
                    JobState::Retrying => self.of_interruption(&job.problems),
                    // Another problem, such as lost records, needs attention of its own.
                    JobState::Running
                        if job.problems.iter().all(|it| self.of_problem(it).is_some()) =>
                    {
                        self.of_problem(job.problems.first()?)
                    }
                    _ => None,
                }
            }
            Metric::ConnectorUp => {
                let mut connectors = snapshot.connectors.iter();
                let connector = connectors
                    .find(|it| it.name == name && it.state == ConnectorState::Retrying)?;
                self.of_interruption(&connector.problems)
            }
            Metric::BehindSeconds => self.of_lag(name),
            _ => None,
        }
    }

    /// A replica that is out of sync although its node runs is a problem of its own.
    fn of_partitions(&self, alert: &Alert) -> Option<Cause<'a>> {
        let topic = self.snapshot.topic(&alert.subject)?;
        let of_partition = |partition: &Partition| {
            let mut replicas = partition.replicas.iter();
            if alert.metric == Metric::OfflinePartitions {
                return replicas.find_map(|id| self.node(*id));
            }
            let missing = replicas.filter(|id| !partition.isr.contains(id));
            let causes: Option<Vec<_>> = missing.map(|id| self.node(*id)).collect();
            causes?.into_iter().min()
        };
        let affected = topic.partitions.iter().filter(|it| match alert.metric {
            Metric::OfflinePartitions => it.leader.is_none(),
            Metric::UnderMinIsr => topic.is_under_min_isr(it),
            _ => it.is_under_replicated(),
        });
        let causes: Option<Vec<_>> = affected.map(of_partition).collect();
        causes?.into_iter().min()
    }

    fn of_interruption(&self, problems: &'a [Problem]) -> Option<Cause<'a>> {
        self.of_problem(problems.iter().rfind(|it| it.is_interruption())?)
    }

    fn of_problem(&self, problem: &'a Problem) -> Option<Cause<'a>> {
        match (problem.kind, &problem.subject) {
            (ProblemKind::ClusterUnavailable | ProblemKind::OffsetsUnpublished, _) => {
                self.any_node().or_else(|| self.alert(Metric::QuorumUp, ""))
            }
            (ProblemKind::Unavailable, Some(Subject::System { address })) => {
                Some(Cause::System(address))
            }
            (ProblemKind::WaitsForView, Some(Subject::Topic { name })) => {
                let output = Some(JobOutput::Topic {
                    topic: name.clone(),
                });
                let mut writers = self.snapshot.jobs.iter().filter(|it| it.output == output);
                writers.find_map(|it| self.halted_job(&it.name, &it.problems))
            }
            _ => None,
        }
    }

    fn of_lag(&self, group: &str) -> Option<Cause<'a>> {
        if let Some(job) = self.snapshot.jobs.iter().find(|it| it.group == group) {
            return self.halted_job(&job.name, &job.problems);
        }
        let mut connectors = self.snapshot.connectors.iter();
        let connector = connectors.find(|it| it.group.as_deref() == Some(group))?;
        self.alert(Metric::ConnectorUp, &connector.name)
    }

    /// The alert of a job that is down, or waits for a view.
    fn halted_job(&self, name: &str, problems: &[Problem]) -> Option<Cause<'a>> {
        let waits = problems
            .iter()
            .any(|it| it.kind == ProblemKind::WaitsForView);
        let down = self.alert(Metric::JobUp, name);
        down.or(self.alert(Metric::JobProblem, name).filter(|_| waits))
    }

    fn any_node(&self) -> Option<Cause<'a>> {
        self.snapshot.nodes.iter().find_map(|it| self.node(it.id))
    }

    /// The alert of a node that is down.
    fn node(&self, id: i32) -> Option<Cause<'a>> {
        let mut nodes = self.snapshot.nodes.iter();
        let node = nodes.find(|it| it.id == id && it.state != NodeState::Running)?;
        self.alert(Metric::NodeUp, &node.name)
    }

    fn alert(&self, metric: Metric, subject: &str) -> Option<Cause<'a>> {
        let mut indexes = self.by_subject.get(subject)?.iter().copied();
        indexes
            .find(|at| self.alerts[*at].metric == metric)
            .map(Cause::Alert)
    }
}

#[cfg(test)]
mod tests;
