//! The hard state that only streams groups have: the topology, and indexes of the members' records.

use std::collections::BTreeSet;
use std::sync::Arc;

use mainstem_protocol::messages::{
    GroupKey, GroupValue, StreamsGroupCurrentMemberAssignmentValue as Current,
    StreamsGroupMemberMetadataValue as Member, StreamsGroupTopologyKey,
};
use mainstem_protocol::{ErrorCode, Str};

use super::endpoints;
use super::tasks::{self, Role, Task, Unit};
use super::topology::Topology;
use crate::group::modern::{Change, Counts, Group, Holding, Instances, Kind, records_of};
use crate::group::{CommitPartition, CommitRequest, Deadline, GroupType, Turn};

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Streams {
    pub(super) topology: Option<Arc<Topology>>,
    /// Combines the [`endpoints::fingerprint`] of all members.
    pub(super) endpoints: u64,
    active: Counts<Task>,
    /// The tasks that each process holds, in any role.
    in_process: Counts<(Task, Str)>,
    instances: Instances,
}

impl AsRef<Instances> for Streams {
    fn as_ref(&self) -> &Instances {
        &self.instances
    }
}

/// `None` is the tombstone.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TopologyRecord(pub(super) Option<Arc<Topology>>);

/// The two records of a member that the indexes depend on.
type Records<'a> = Option<(&'a Arc<Member>, &'a Arc<Current>)>;

impl TopologyRecord {
    fn into_record(self, group_id: Str) -> (GroupKey, Option<GroupValue>) {
        let value = self.0.map(|topology| topology.to_record().into());
        (StreamsGroupTopologyKey { group_id }.into(), value)
    }

    fn from_record(key: &GroupKey, value: &mut Option<GroupValue>) -> Option<(Str, Self)> {
        let GroupKey::StreamsGroupTopologyKey(key) = key else {
            return None;
        };
        let topology = match value.take() {
            Some(GroupValue::StreamsGroupTopologyValue(value)) => {
                Some(Topology::new(value.epoch, value.subtopologies))
            }
            _ => None,
        };
        Some((key.group_id.clone(), Self(topology.map(Arc::new))))
    }
}

records_of!(Streams {
    header: StreamsGroupMetadataKey => StreamsGroupMetadataValue,
    target_epoch: StreamsGroupTargetAssignmentMetadataKey => StreamsGroupTargetAssignmentMetadataValue,
    other: TopologyRecord,
    Member: StreamsGroupMemberMetadataKey => StreamsGroupMemberMetadataValue,
    Target: StreamsGroupTargetAssignmentMemberKey => StreamsGroupTargetAssignmentMemberValue,
    Current: StreamsGroupCurrentMemberAssignmentKey => StreamsGroupCurrentMemberAssignmentValue,
});

impl Kind for Streams {
    fn apply(&mut self, before: &Group<Self>, change: &Change<Self>) {
        match change {
            Change::Member(id, new) => {
                let (old, current) = (before.members.get(id), before.currents.get(id));
                self.index(id, old.zip(current), new.as_ref().zip(current));
                let instances = [old, new.as_ref()].map(|it| it?.instance_id.as_ref());
                self.instances.replace(id, instances);
            }
            Change::Current(id, new) => {
                let (member, old) = (before.members.get(id), before.currents.get(id));
                self.index(id, member.zip(old), member.zip(new.as_ref()));
            }
            Change::Other(record) => self.topology.clone_from(&record.0),
            Change::Header(_) | Change::TargetEpoch(_) | Change::Target(..) => {}
        }
    }

    fn tombstones(&self) -> Vec<TopologyRecord> {
        self.topology.iter().map(|_| TopologyRecord(None)).collect()
    }

    fn state(group: &Group<Self>) -> &'static str {
        let records = group.header.as_ref().zip(group.kind.topology.as_ref());
        if group.members.is_empty() {
            "Empty"
        } else if records.is_none_or(|(header, it)| header.validated_topology_epoch != it.epoch) {
            "NotReady"
        } else if group.epoch() > group.assignment_epoch() {
            "Assigning"
        } else if group.members.keys().all(|id| group.has_reconciled(id)) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    fn subscribed_topics(group: &Group<Self>) -> BTreeSet<Str> {
        match &group.kind.topology {
            Some(topology) if !group.members.is_empty() => {
                topology.readers.keys().cloned().collect()
            }
            _ => BTreeSet::new(),
        }
    }

    fn may_commit(group: &Group<Self>, request: &CommitRequest) -> Result<(), ErrorCode> {
        let epoch = group
            .epoch_of(&request.member)
            .ok_or(ErrorCode::UnknownMemberId)?;
        if !request.has_member_epoch && request.producer.is_none() {
            return Err(ErrorCode::UnsupportedVersion);
        }
        if request.generation == epoch {
            return Ok(());
        }
        let holding = group.held_tasks(&request.member);
        let was_held = |it: &CommitPartition| {
            let topology = group.kind.topology.as_ref();
            let task = topology.and_then(|topology| topology.task_of(&it.topic, it.partition));
            task.is_some_and(|task| holding.held_since(&(Role::Active, task), request.generation))
        };
        match request.generation < epoch && request.partitions.iter().all(was_held) {
            true => Ok(()),
            false => Err(ErrorCode::StaleMemberEpoch),
        }
    }

    fn may_fetch_offsets(group: &Group<Self>, member: &str, epoch: i32) -> Result<(), ErrorCode> {
        match group.epoch_of(member) {
            None => Err(ErrorCode::UnknownMemberId),
            Some(known) if known == epoch => Ok(()),
            Some(_) => Err(ErrorCode::StaleMemberEpoch),
        }
    }

    fn loaded(group: &Group<Self>, turn: &mut Turn<'_>) {
        let settings = turn.cluster.group_settings(GroupType::Streams, &group.id);
        for id in group.members.keys() {
            turn.arm(
                Deadline::Session.of(&group.id, id),
                settings.session_timeout_ms.into(),
            );
            group.time_task_revocation(turn, id);
        }
    }
}

impl Streams {
    /// True if a member must wait for a unit. The member belongs to `process`, and holds `own`.
    pub(super) fn is_taken(&self, (role, task): &Unit, process: &Str, own: &Holding<Unit>) -> bool {
        let in_process = self.in_process.of(&(task.clone(), process.clone()));
        in_process > tasks::roles_held(own, task)
            || (*role == Role::Active && self.active.of(task) > 0)
    }

    fn index(&mut self, id: &str, old: Records<'_>, new: Records<'_>) {
        let [old, new] = [old, new].map(|records| {
            let (mut active, mut in_process) = (Vec::new(), Vec::new());
            if let Some((member, current)) = records {
                let holding = tasks::read_current(current);
                self.endpoints ^= endpoints::fingerprint(id, member, holding.assigned.keys());
                for (role, task) in holding
                    .assigned
                    .into_keys()
                    .chain(holding.revoking.into_keys())
                {
                    active.extend((role == Role::Active).then(|| task.clone()));
                    in_process.push((task, member.process_id.clone()));
                }
            }
            (active, in_process)
        });
        // Old keys go first, because they keep the bytes of their record in memory.
        self.active.replace(old.0, []);
        self.active.replace([], new.0);
        self.in_process.replace(old.1, []);
        self.in_process.replace([], new.1);
    }
}

impl Group<Streams> {
    /// The member epoch. `None` for an unknown member.
    pub(super) fn epoch_of(&self, member: &str) -> Option<i32> {
        let epoch = self.currents.get(member).map_or(0, |it| it.member_epoch);
        self.members.contains_key(member).then_some(epoch)
    }

    pub(super) fn held_tasks(&self, member: &str) -> Holding<Unit> {
        let current = self.currents.get(member);
        current.map_or_else(Holding::default, |it| tasks::read_current(it))
    }

    pub(super) fn target_tasks(&self, member: &str) -> BTreeSet<Unit> {
        let target = self.targets.get(member);
        target.map_or_else(BTreeSet::new, |it| tasks::read_target(it))
    }

    pub(super) fn has_reconciled(&self, member: &str) -> bool {
        let current = self.currents.get(member);
        current.is_some_and(|it| tasks::is_reconciled(it, self.assignment_epoch()))
    }

    /// Starts the deadline of a member that must revoke tasks, and cancels that of any other.
    pub(super) fn time_task_revocation(&self, turn: &mut Turn<'_>, id: &Str) {
        let key = Deadline::Revocation.of(&self.id, id);
        match self.members.get(id).zip(self.currents.get(id)) {
            Some((member, current)) if current.state == tasks::UNREVOKED => {
                turn.arm(key, member.rebalance_timeout_ms.into());
            }
            _ => turn.cancel(key),
        }
    }
}
