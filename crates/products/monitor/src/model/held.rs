//! Estimates the input that jobs keep beyond the default retention.

use super::{Group, JobState, Snapshot, Topic};
use crate::Metric;

impl Snapshot {
    /// A job that holds nothing has no sample, so that it costs no time series.
    pub(super) fn held_input(&self) -> impl Iterator<Item = (Metric, &str, f64)> {
        let jobs = self.jobs.iter().map(|job| {
            let is_stopped = matches!(job.state, JobState::Paused | JobState::Failed);
            let topics = job.inputs.iter().filter_map(|it| self.topic(&it.topic));
            let bytes = topics.filter_map(|it| held_bytes(it, self.group(&job.group), is_stopped));
            (Metric::JobHeldBytes, &*job.name, bytes.sum::<f64>())
        });
        let sinks = self.connectors.iter().filter_map(|sink| {
            let group = self.group(sink.group.as_ref()?);
            let topics = sink.topics.iter().filter_map(|it| self.topic(it));
            let bytes =
                topics.filter_map(|it| held_bytes(it, group, sink.state.is_up() != Some(true)));
            Some((Metric::ConnectorHeldBytes, &*sink.name, bytes.sum::<f64>()))
        });
        jobs.chain(sinks).filter(|it| it.2 > 0.0)
    }
}

/// Assumes that records are equally large, and arrive evenly. The offsets of a stopped job expire, and it then holds the whole topic.
fn held_bytes(topic: &Topic, group: Option<&Group>, is_stopped: bool) -> Option<f64> {
    let retention_ms = topic
        .config
        .as_ref()
        .filter(|it| it.retention_yields)?
        .retention_ms?;
    let bytes = topic.bytes? as f64;
    let Some(read) = group.and_then(|it| it.topic(&topic.name)) else {
        return is_stopped.then_some(bytes);
    };
    let unread = read.lag.records? as f64 / topic.records?.max(1) as f64;
    let expired = 1.0 - retention_ms as f64 / 1000.0 / read.lag.behind_seconds?.max(1.0);
    Some(bytes * unread.min(1.0) * expired.max(0.0))
}
