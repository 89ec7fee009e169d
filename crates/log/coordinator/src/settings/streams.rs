//! The settings that only streams groups have.

use mainstem_protocol::Str;
use mainstem_protocol::messages::streams_group_metadata_value::LastAssignmentConfig;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsSettings {
    pub standby_replicas: usize,
    /// How long the first assignment waits for more members.
    pub initial_delay_ms: i32,
    /// The keys of the client tags that each member should have.
    pub required_tags: Vec<String>,
    /// How often members report the offsets of their state stores.
    pub task_offset_interval_ms: i32,
    pub acceptable_recovery_lag: i64,
}

impl Default for StreamsSettings {
    fn default() -> Self {
        Self {
            standby_replicas: 0,
            initial_delay_ms: 3_000,
            required_tags: Vec::new(),
            task_offset_interval_ms: 60_000,
            acceptable_recovery_lag: 10_000,
        }
    }
}

impl StreamsSettings {
    /// The settings that the log stores. A change of them raises the group epoch.
    pub(crate) fn stored(&self) -> Vec<LastAssignmentConfig> {
        let all = [
            ("num.standby.replicas", self.standby_replicas.to_string()),
            ("rack.aware.assignment.tags", self.required_tags.join(",")),
        ];
        let set = all.into_iter().filter(|(_, value)| !value.is_empty());
        set.map(|(key, value)| LastAssignmentConfig {
            key: Str::from_static(key),
            value: value.into(),
        })
        .collect()
    }
}
