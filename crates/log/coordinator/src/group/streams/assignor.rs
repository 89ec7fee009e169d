//! The `sticky` assignor. Moving a task means restoring its state, so tasks stay where their state is.
//!
//! - The members' numbers of active tasks differ by at most one. No more active tasks move than that takes.
//! - An active task that must move goes to a process with its state, if that has room.
//! - A task with state gets standbys in other processes, as far as there are any. They even out the members' loads.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mainstem_protocol::Str;

use super::soft::TaskOffsets;
use super::tasks::{Role, Task, Unit};
use crate::limits::STANDBY_ROUNDS_MAX;

#[derive(Debug, Default)]
pub(super) struct Candidate {
    pub(super) process: Str,
    /// The member's last target.
    pub(super) previous: BTreeSet<Unit>,
    pub(super) offsets: Arc<TaskOffsets>,
}

/// Where a task was, and where it goes. Members are indexes into the candidates.
struct Placement<'a> {
    task: &'a Task,
    has_state: bool,
    owner: Option<usize>,
    /// The members with the task's state, best first: the owner, standbys, then others by offset.
    warm: Vec<usize>,
    /// The active member, then the standbys.
    chosen: Vec<usize>,
}

/// The number of tasks of each member and process, sorted for finding the lightest.
struct Loads {
    of_member: Vec<usize>,
    process_of: Vec<usize>,
    processes: Vec<Process>,
    by_rank: BTreeSet<((usize, usize), usize)>,
}

#[derive(Default)]
struct Process {
    tasks: usize,
    /// Load and index of each member.
    members: BTreeSet<(usize, usize)>,
}

/// The target of each member. `tasks` tells whether a task has state.
pub(super) fn assign(
    tasks: &BTreeMap<Task, bool>,
    members: &[Candidate],
    standbys: usize,
) -> Vec<BTreeSet<Unit>> {
    let mut targets = vec![BTreeSet::new(); members.len()];
    if members.is_empty() {
        return targets;
    }
    let (mut placements, mut loads) = (placements(tasks, members), Loads::new(members));
    place_active(&mut placements, &mut loads);
    place_standbys(&mut placements, &mut loads, standbys);
    for _ in 0..STANDBY_ROUNDS_MAX {
        if !move_standbys(&mut placements, &mut loads) {
            break;
        }
    }
    for Placement { task, chosen, .. } in placements {
        let roles = std::iter::once(Role::Active).chain(std::iter::repeat(Role::Standby));
        for (member, role) in chosen.into_iter().zip(roles) {
            targets[member].insert((role, task.clone()));
        }
    }
    targets
}

fn placements<'a>(tasks: &'a BTreeMap<Task, bool>, members: &[Candidate]) -> Vec<Placement<'a>> {
    let mut copies: BTreeMap<&Task, Vec<_>> = BTreeMap::new();
    for (index, member) in members.iter().enumerate() {
        let assigned = member.previous.iter().map(|(role, task)| (*role, task));
        // State that is only on disk ranks last, like that of a warm-up task.
        let on_disk = member.offsets.keys().map(|task| (Role::Warmup, task));
        for (role, task) in assigned.chain(on_disk) {
            let rank = (role, Reverse(member.offsets.get(task)), index);
            copies.entry(task).or_default().push(rank);
        }
    }
    let placements = tasks.iter().map(|(task, &has_state)| {
        let mut copies = copies.remove(task).unwrap_or_default();
        copies.sort_unstable();
        let owner = copies.first().filter(|(role, ..)| *role == Role::Active);
        Placement {
            task,
            has_state,
            owner: owner.map(|(.., member)| *member),
            warm: copies.iter().map(|(.., member)| *member).collect(),
            chosen: Vec::new(),
        }
    });
    placements.collect()
}

fn place_active(placements: &mut [Placement<'_>], loads: &mut Loads) {
    let members = loads.of_member.len();
    let (share, mut extras) = (placements.len() / members, placements.len() % members);
    let mut offer = |placement: &mut Placement<'_>, loads: &mut Loads, member: usize| {
        let load = loads.of_member[member];
        if placement.chosen.is_empty() && load < share + extras.min(1) {
            extras -= usize::from(load == share);
            loads.give(placement, member);
        }
    };
    // In this order, a member that has too many tasks keeps some of each subtopology.
    placements.sort_by_key(|it| it.task.partition);
    for placement in &mut *placements {
        if let Some(owner) = placement.owner {
            offer(placement, loads, owner);
        }
    }
    for placement in placements.iter_mut().filter(|it| it.chosen.is_empty()) {
        for member in placement.warm.clone() {
            let (_, sibling) = loads.processes[loads.process_of[member]].lightest();
            offer(placement, loads, member);
            offer(placement, loads, sibling);
        }
    }
    // In this order, each subtopology is dealt out over all members.
    placements.sort_by_key(|it| it.task);
    for placement in placements {
        loads.fill(placement, 1);
    }
}

fn place_standbys(placements: &mut [Placement<'_>], loads: &mut Loads, standbys: usize) {
    for placement in placements.iter_mut().filter(|it| it.has_state) {
        for member in std::mem::take(&mut placement.warm) {
            if placement.chosen.len() <= standbys
                && loads.lacks(loads.process_of[member], placement)
            {
                loads.give(placement, member);
            }
        }
    }
    for placement in placements.iter_mut().filter(|it| it.has_state) {
        loads.fill(placement, standbys.saturating_add(1));
    }
}

/// Moves each standby to a member with at least two tasks fewer, if one may take it. True if any has moved.
fn move_standbys(placements: &mut [Placement<'_>], loads: &mut Loads) -> bool {
    let mut has_moved = false;
    for placement in placements {
        for _ in 1..placement.chosen.len() {
            let from = placement.chosen.remove(1);
            let load = loads.of_member[from];
            match loads.lightest_for(placement) {
                Some(to) if loads.of_member[to] + 1 < load => {
                    loads.set(from, load - 1);
                    loads.give(placement, to);
                    has_moved = true;
                }
                _ => placement.chosen.push(from),
            }
        }
    }
    has_moved
}

impl Loads {
    fn new(members: &[Candidate]) -> Self {
        let (mut indexes, mut processes, mut process_of) =
            (BTreeMap::new(), Vec::new(), Vec::new());
        for (index, member) in members.iter().enumerate() {
            let process = *indexes.entry(&member.process).or_insert_with(|| {
                processes.push(Process::default());
                processes.len() - 1
            });
            processes[process].members.insert((0, index));
            process_of.push(process);
        }
        Self {
            of_member: vec![0; members.len()],
            process_of,
            by_rank: processes.iter().map(Process::rank).zip(0..).collect(),
            processes,
        }
    }

    fn lacks(&self, process: usize, placement: &Placement<'_>) -> bool {
        placement
            .chosen
            .iter()
            .all(|it| self.process_of[*it] != process)
    }

    /// The member with the fewest tasks, among the processes that lack the task.
    fn lightest_for(&self, placement: &Placement<'_>) -> Option<usize> {
        let (_, process) = self
            .by_rank
            .iter()
            .find(|(_, it)| self.lacks(*it, placement))?;
        Some(self.processes[*process].lightest().1)
    }

    fn fill(&mut self, placement: &mut Placement<'_>, copies: usize) {
        while placement.chosen.len() < copies
            && let Some(member) = self.lightest_for(placement)
        {
            self.give(placement, member);
        }
    }

    fn give(&mut self, placement: &mut Placement<'_>, member: usize) {
        placement.chosen.push(member);
        self.set(member, self.of_member[member] + 1);
    }

    fn set(&mut self, member: usize, load: usize) {
        let old = std::mem::replace(&mut self.of_member[member], load);
        let index = self.process_of[member];
        let process = &mut self.processes[index];
        self.by_rank.remove(&(process.rank(), index));
        process.members.remove(&(old, member));
        process.members.insert((load, member));
        process.tasks = process.tasks + load - old;
        self.by_rank.insert((process.rank(), index));
    }
}

impl Process {
    fn lightest(&self) -> (usize, usize) {
        *self.members.first().expect("a process has a member")
    }

    /// The load of the lightest member, then the tasks per thousand members.
    fn rank(&self) -> (usize, usize) {
        (self.lightest().0, self.tasks * 1_000 / self.members.len())
    }
}

#[cfg(test)]
mod tests;
