//! Stream tasks, and their forms in requests and records.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_protocol::Str;
use mainstem_protocol::messages::streams_group_current_member_assignment_value::TaskIds as HeldIds;
use mainstem_protocol::messages::streams_group_target_assignment_member_value::TaskIds as TargetIds;
use mainstem_protocol::messages::{
    StreamsGroupCurrentMemberAssignmentValue as Current, StreamsGroupHeartbeatRequest,
    StreamsGroupTargetAssignmentMemberValue as Target,
};

use crate::group::modern::{Holding, Progress};

/// Reads the partition with this index of each topic of a subtopology.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Task {
    pub(super) subtopology: Str,
    pub(super) partition: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Active,
    /// Keeps a copy of the task's state.
    Standby,
    /// Requests and records have this role, but it is never assigned.
    Warmup,
}

pub(super) type Unit = (Role, Task);

const ROLES: [Role; 3] = [Role::Active, Role::Standby, Role::Warmup];

/// The states in a record. They differ from those of consumer groups.
const STABLE: i8 = 1;
pub(super) const UNREVOKED: i8 = 2;
const UNRELEASED: i8 = 3;

pub(super) fn is_reconciled(current: &Current, assignment_epoch: i32) -> bool {
    current.state == STABLE && current.member_epoch == assignment_epoch
}

/// The tasks that a heartbeat reports. `None` means "as before".
pub(super) fn owned(request: &StreamsGroupHeartbeatRequest) -> Option<BTreeSet<Unit>> {
    let lists = [
        &request.active_tasks,
        &request.standby_tasks,
        &request.warmup_tasks,
    ];
    let mut owned = BTreeSet::new();
    for (role, list) in ROLES.into_iter().zip(lists) {
        for ids in list.as_ref()? {
            owned.extend(units(role, &ids.subtopology_id, &ids.partitions));
        }
    }
    Some(owned)
}

pub(super) fn read_target(target: &Target) -> BTreeSet<Unit> {
    let lists = [
        &target.active_tasks,
        &target.standby_tasks,
        &target.warmup_tasks,
    ];
    let mut all = BTreeSet::new();
    for (role, list) in ROLES.into_iter().zip(lists) {
        for ids in list {
            all.extend(units(role, &ids.subtopology_id, &ids.partitions));
        }
    }
    all
}

pub(super) fn write_target(target: &BTreeSet<Unit>) -> Target {
    let [active_tasks, standby_tasks, warmup_tasks] =
        lists(target, |subtopology_id, partitions| TargetIds {
            subtopology_id,
            partitions,
        });
    Target {
        active_tasks,
        standby_tasks,
        warmup_tasks,
    }
}

pub(super) fn read_current(current: &Current) -> Holding<Unit> {
    let read = |lists: [&Vec<HeldIds>; 3]| {
        let mut all = BTreeMap::new();
        for (role, list) in ROLES.into_iter().zip(lists) {
            for ids in list {
                // Only active tasks have epochs, and only since Apache Kafka 4.2.
                let epochs = ids.assignment_epochs.iter().flatten().copied();
                let epochs = epochs.chain(std::iter::repeat(current.member_epoch));
                all.extend(units(role, &ids.subtopology_id, &ids.partitions).zip(epochs));
            }
        }
        all
    };
    Holding {
        epoch: current.member_epoch,
        previous_epoch: current.previous_member_epoch,
        progress: match current.state {
            STABLE => Progress::Stable,
            UNREVOKED => Progress::Unrevoked,
            _ => Progress::Unreleased,
        },
        assigned: read([
            &current.active_tasks,
            &current.standby_tasks,
            &current.warmup_tasks,
        ]),
        revoking: read([
            &current.active_tasks_pending_revocation,
            &current.standby_tasks_pending_revocation,
            &current.warmup_tasks_pending_revocation,
        ]),
    }
}

pub(super) fn write_current(holding: &Holding<Unit>) -> Current {
    let write = |held: &BTreeMap<Unit, i32>| {
        let mut all = lists(held.keys(), |subtopology_id, partitions| HeldIds {
            subtopology_id,
            partitions,
            ..HeldIds::default()
        });
        // Active tasks sort first.
        let mut epochs = held.values().copied();
        for ids in &mut all[Role::Active as usize] {
            ids.assignment_epochs = Some(epochs.by_ref().take(ids.partitions.len()).collect());
        }
        all
    };
    let [active_tasks, standby_tasks, warmup_tasks] = write(&holding.assigned);
    let [active, standby, warmup] = write(&holding.revoking);
    Current {
        member_epoch: holding.epoch,
        previous_member_epoch: holding.previous_epoch,
        state: match holding.progress {
            Progress::Stable => STABLE,
            Progress::Unrevoked => UNREVOKED,
            Progress::Unreleased => UNRELEASED,
        },
        active_tasks,
        standby_tasks,
        warmup_tasks,
        active_tasks_pending_revocation: active,
        standby_tasks_pending_revocation: standby,
        warmup_tasks_pending_revocation: warmup,
    }
}

/// The active, standby and warm-up tasks, each with one entry for a subtopology.
pub(super) fn lists<'a, T>(
    units: impl IntoIterator<Item = &'a Unit>,
    entry: impl Fn(Str, Vec<i32>) -> T,
) -> [Vec<T>; 3] {
    let mut by_role: [BTreeMap<&Str, Vec<i32>>; 3] = Default::default();
    for (role, task) in units {
        let partitions = by_role[*role as usize].entry(&task.subtopology);
        partitions.or_default().push(task.partition);
    }
    let entry = |(id, partitions): (&Str, _)| entry(id.clone(), partitions);
    by_role.map(|list| list.into_iter().map(entry).collect())
}

/// How many roles of a task a member holds, whether assigned or being revoked.
pub(super) fn roles_held(holding: &Holding<Unit>, task: &Task) -> usize {
    let units = ROLES.into_iter().map(|role| (role, task.clone()));
    units
        .filter(|unit| holding.held_since(unit, i32::MAX))
        .count()
}

fn units(role: Role, subtopology: &Str, partitions: &[i32]) -> impl Iterator<Item = Unit> {
    partitions.iter().map(move |&partition| {
        let subtopology = subtopology.clone();
        (
            role,
            Task {
                subtopology,
                partition,
            },
        )
    })
}
