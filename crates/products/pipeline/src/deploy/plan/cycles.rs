//! Refuses jobs whose records would come back to them. Loading sees only one pipeline, so it can't find these.

use std::collections::{BTreeMap, VecDeque};

use mainstem_sql::Defined;

use super::{Planner, Risk};
use crate::deploy::manifest::{ResourceKind, find, label, result_topic};

/// A job carries records from one topic to another.
struct Flow<'a> {
    job: &'a Defined,
    from: &'a str,
    to: &'a str,
}

impl Planner<'_> {
    pub(super) fn check_cycles(&mut self) {
        let mut all = flows(&self.cluster.definitions);
        all.retain(|flow| !self.owns(ResourceKind::Definition, &flow.job.name));
        // An unfinished apply may still create its jobs.
        all.extend(
            self.others()
                .flat_map(|other| flows(&other.manifest.definitions)),
        );
        let first_own = all.len();
        all.extend(flows(&self.wanted.definitions));
        let cycle = all[first_own..].iter().find_map(|own| cycle(own, &all));
        let Some(cycle) = cycle else { return };
        let parts = cycle.iter().map(|flow| {
            let owner = self.other_owner(&ResourceKind::Definition.named(&flow.job.name));
            let owner = owner.map(|other| format!(" of pipeline {}", other.manifest.name));
            let (job, owner) = (label(flow.job), owner.unwrap_or_default());
            format!("{job}{owner} writes {} to {}", flow.from, flow.to)
        });
        let parts = parts.collect::<Vec<_>>().join(", ");
        self.plan.object(
            Risk::Conflict,
            format!("records would go round forever: {parts}"),
            "remove one of these jobs, or let it write to another topic",
        );
    }
}

fn flows(definitions: &[Defined]) -> Vec<Flow<'_>> {
    let topic = |name: &String| find(definitions, name)?.topic();
    let mut flows = Vec::new();
    for job in definitions {
        if let Some(to) = job.writes.as_ref().and_then(topic).or(result_topic(job)) {
            let inputs = job.reads.iter().filter_map(topic);
            flows.extend(inputs.map(|from| Flow { job, from, to }));
        }
    }
    flows
}

/// The shortest cycle that begins with `first`.
fn cycle<'a>(first: &'a Flow<'a>, all: &'a [Flow<'a>]) -> Option<Vec<&'a Flow<'a>>> {
    let mut reached_by = BTreeMap::from([(first.to, first)]);
    let mut open = VecDeque::from([first.to]);
    while !reached_by.contains_key(first.from) {
        let topic = open.pop_front()?;
        for flow in all.iter().filter(|flow| flow.from == topic) {
            if !reached_by.contains_key(flow.to) {
                reached_by.insert(flow.to, flow);
                open.push_back(flow.to);
            }
        }
    }
    let back = std::iter::successors(reached_by.get(first.from), |flow| {
        reached_by.get(flow.from).filter(|_| flow.to != first.to)
    });
    let mut cycle: Vec<_> = back.copied().collect();
    cycle.reverse();
    Some(cycle)
}
