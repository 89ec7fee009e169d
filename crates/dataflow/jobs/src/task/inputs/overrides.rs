//! Finds where a job continues if the log no longer has its stored position: after retention, a restore or a failover.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Range;

use mainstem_client::Epochs;
use mainstem_protocol::Str;
use mainstem_protocol::batch::SEAL_OFFSETS;

use crate::job::JobError;
use crate::log::{JobLog, LogTopic, PartitionOffsets, TopicPartition};

/// Where a partition continues, if that isn't its stored position.
#[derive(Debug)]
pub struct PositionOverride {
    pub(crate) place: TopicPartition,
    pub(crate) stored: i64,
    pub next: i64,
    /// True if the stored leader epoch ends at `next`. After a loss the log is in a later epoch, so the next start finds the same jump.
    pub(crate) is_lasting: bool,
    /// Says which records are lost.
    pub warning: String,
}

impl PositionOverride {
    /// `range` has the partition's offsets. `epoch_end` is where the leader epoch of the stored position ends now.
    pub fn of(
        (topic, index): &TopicPartition,
        range: &Range<i64>,
        stored: i64,
        epoch_end: Option<i64>,
    ) -> Option<Self> {
        let (start, end) = (range.start, range.end.max(range.start));
        let next = stored.min(epoch_end.unwrap_or(stored)).clamp(start, end);
        let warning = match next.cmp(&stored) {
            Ordering::Equal => return None,
            Ordering::Greater => format!(
                "{topic}-{index} has offsets {start} to {end}, and the job needs {stored}: records are lost, and it continues at {next}"
            ),
            Ordering::Less => format!(
                "{topic}-{index} has lost offsets {next} to {} after they were read, so the result may have rows that the topic lacks; it continues at {next}",
                stored - 1
            ),
        };
        Some(Self {
            place: (topic.clone(), *index),
            stored,
            next,
            is_lasting: epoch_end == Some(next),
            warning,
        })
    }

    pub fn goes_back(&self) -> bool {
        self.next < self.stored
    }

    /// Describes the deleted records that this would skip, unless a user has agreed. Users do that by moving the offset of the job's group
    /// to the log start. The job itself never publishes an offset after its position.
    pub fn unconfirmed_gap(&self, published: &PartitionOffsets) -> Option<String> {
        let ((topic, index), last) = (&self.place, self.next - 1);
        (!self.goes_back() && published.get(&self.place) != Some(&self.next)).then(|| {
            format!(
                "offsets {} to {last} of {topic}-{index} were deleted before they were read",
                self.stored
            )
        })
    }

    /// Finds for [`Self::of`] where the history of each stored position ends in this log. Fails if one belongs to a later site.
    pub async fn history_ends(
        log: &mut impl JobLog,
        topics: &BTreeMap<Str, LogTopic>,
        positions: &PartitionOffsets,
        epochs: &Epochs,
    ) -> Result<PartitionOffsets, JobError> {
        let lost = log.lost(positions, epochs).await?;
        for (place, next) in positions {
            let next = *lost.get(place).unwrap_or(next);
            Self::check_site(log, &topics[&place.0], (place.1, next)).await?;
        }
        let mut ends = log.rejoin(topics, epochs).await?;
        ends.extend(lost);
        Ok(ends)
    }

    /// Fails if a position after the log's end is that of another site. Going back would make that site write its rows twice.
    async fn check_site(
        log: &mut impl JobLog,
        topic: &LogTopic,
        (partition, next): (i32, i64),
    ) -> Result<(), JobError> {
        let end = topic.partitions.get(&partition).map_or(next, |it| it.end);
        let topic = topic.name.clone();
        if next > end && log.is_mirror(&topic).await? {
            return Err(JobError::MirrorBehind {
                topic,
                partition,
                next,
            });
        }
        // The failover's gap begins at most a lag before our end.
        match next - end > i64::from(SEAL_OFFSETS / 2) {
            true => Err(JobError::FailedOver {
                topic,
                partition,
                next,
            }),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_continues_where_the_logs_diverge() {
        for (stored, epoch_end, wanted) in [
            (110, None, None),
            (110, Some(110), None),
            (110, Some(115), None),
            (110, Some(100), Some(100)),
            (120, None, Some(115)),
            (10, Some(100), Some(50)),
            (110, Some(20), Some(50)),
        ] {
            let jump = PositionOverride::of(&("t".into(), 0), &(50..115), stored, epoch_end);
            assert_eq!(jump.map(|it| it.next), wanted, "{stored} {epoch_end:?}");
        }
    }
}
