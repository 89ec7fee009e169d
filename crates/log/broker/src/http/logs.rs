//! The series of `/metrics` by partition.

use std::sync::Arc;

use mainstem_metadata::MetadataImage;
use mainstem_protocol::Str;

use super::replicas::Replicas;
use crate::limits::METRICS_PARTITIONS_MAX;
use crate::observe::metrics::Text;
use crate::replica::partition::{Offsets, Partition};

/// A replica during a scrape.
#[derive(Debug)]
pub(super) struct LogState {
    topic: Str,
    index: String,
    pub(super) offsets: Offsets,
    pub(super) bytes: i64,
    /// `None` unless this node leads the partition. Only the leader reports more than the size, so that sums over nodes are right.
    pub(super) led: Option<Replicas>,
}

impl LogState {
    fn of(partition: &Partition, image: &MetadataImage, node_id: i32) -> Option<Self> {
        Some(Self {
            topic: partition.topic.clone(),
            index: partition.index.to_string(),
            offsets: partition.offsets().ok()?,
            bytes: i64::try_from(partition.size_bytes()).unwrap_or(i64::MAX),
            led: Replicas::of_led(image, partition, node_id),
        })
    }

    pub(super) fn labels(&self) -> [(&str, &str); 2] {
        [("topic", &self.topic), ("partition", &self.index)]
    }
}

/// Writes as many partitions as the limit allows, and returns those.
pub(super) fn write(
    text: &mut Text,
    partitions: &[Arc<Partition>],
    image: &MetadataImage,
    node_id: i32,
) -> Vec<LogState> {
    let logs = text.limit(
        partitions
            .iter()
            .filter_map(|one| LogState::of(one, image, node_id)),
        METRICS_PARTITIONS_MAX,
    );
    let families = [
        ("mainstem_log_start_offset", "First available offset."),
        (
            "mainstem_high_watermark",
            "Next offset that consumers can't read yet.",
        ),
        (
            "mainstem_log_end_offset",
            "Offset of the next record. Its rate is the number of records per second.",
        ),
    ];
    let series = logs.iter().filter(|log| log.led.is_some()).map(|log| {
        let offsets = log.offsets;
        (
            log.labels(),
            [offsets.log_start, offsets.high_watermark, offsets.log_end],
        )
    });
    text.families("gauge", families, series);
    let family = ("mainstem_log_bytes", "Size of the log on disk, in bytes.");
    let series = logs.iter().map(|log| (log.labels(), [log.bytes]));
    text.families("gauge", [family], series);
    logs
}
