//! The conditions that a successful heartbeat reports.

use mainstem_protocol::Str;
use mainstem_protocol::messages::streams_group_heartbeat_response::Status;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusCode {
    StaleTopology = 0,
    MissingSourceTopics = 1,
    IncorrectlyPartitionedTopics = 2,
    MissingInternalTopics = 3,
    ShutdownApplication = 4,
    AssignmentDelayed = 5,
    MissingClientTags = 6,
}

impl StatusCode {
    pub(super) fn with(self, detail: impl Into<Str>) -> Status {
        Status {
            status_code: self as i8,
            status_detail: detail.into(),
        }
    }

    /// Appends a reason to the status with this code, if there is one.
    pub fn explain(self, statuses: &mut [Status], reason: &str) {
        if let Some(status) = statuses.iter_mut().find(|it| it.status_code == self as i8) {
            status.status_detail = format!("{}; {reason}", status.status_detail).into();
        }
    }
}

/// Lists the first few items and counts the others, so that a message stays short.
pub fn summarize(items: impl IntoIterator<Item = impl ToString>) -> String {
    let mut items = items.into_iter();
    let first: Vec<_> = items.by_ref().take(3).map(|it| it.to_string()).collect();
    match items.count() {
        0 => first.join(", "),
        rest => format!("{} and {rest} additional topics", first.join(", ")),
    }
}
