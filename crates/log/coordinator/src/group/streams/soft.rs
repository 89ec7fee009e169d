//! The state of a streams group that isn't in the log. It exists only while the group has members.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use imbl::OrdMap;
use mainstem_protocol::Str;
use mainstem_protocol::messages::StreamsGroupHeartbeatRequest;
use mainstem_protocol::messages::streams_group_heartbeat_request::TaskOffset;

use super::layout::Layout;
use super::tasks::Task;

/// For each task, the sum of the offsets of its changelog partitions.
pub(super) type TaskOffsets = BTreeMap<Task, i64>;

/// Cloning takes constant time. Waits are ranges of time, so a clock that goes back ends them.
#[derive(Clone, Debug, Default)]
pub(crate) struct StreamsSoft {
    pub(super) layout: Option<Arc<Layout>>,
    pub(super) initial_delay: Range<i64>,
    /// The first member that asked all to stop.
    pub(super) shutdown_by: Option<Str>,
    /// How far the state stores of each member are.
    pub(super) offsets: OrdMap<Str, Arc<TaskOffsets>>,
    pub(super) end_offsets: OrdMap<Str, Arc<TaskOffsets>>,
    pub(super) creation_failure: Option<Str>,
    creation_pause: Range<i64>,
}

impl StreamsSoft {
    pub(super) fn begin_creation(&mut self, now_ms: i64, pause_ms: i32) -> bool {
        let may_begin = !self.creation_pause.contains(&now_ms);
        if may_begin {
            self.creation_pause = now_ms..now_ms.saturating_add(pause_ms.into());
        }
        may_begin
    }

    pub(super) fn end_creation(&mut self, failure: Option<Str>) {
        if failure.is_none() {
            self.creation_pause = Range::default();
        }
        self.creation_failure = failure;
    }

    pub(super) fn note_shutdown(&mut self, request: &StreamsGroupHeartbeatRequest) {
        if request.shutdown_application {
            self.shutdown_by
                .get_or_insert_with(|| request.member_id.detached());
        }
    }

    /// Drops the offsets of tasks that don't exist: a state directory may be older than the topology.
    pub(super) fn note_offsets(&mut self, layout: &Layout, request: &StreamsGroupHeartbeatRequest) {
        let known =
            |it: &TaskOffset| Some((layout.task(&it.subtopology_id, it.partition)?, it.offset));
        for (kept, reported) in [
            (&mut self.offsets, &request.task_offsets),
            (&mut self.end_offsets, &request.task_end_offsets),
        ] {
            if let Some(reported) = reported {
                let offsets = reported.iter().filter_map(known).collect();
                kept.insert(request.member_id.detached(), Arc::new(offsets));
            }
        }
    }

    pub(super) fn remove_member(&mut self, member: &str) {
        self.offsets.remove(member);
        self.end_offsets.remove(member);
    }
}
