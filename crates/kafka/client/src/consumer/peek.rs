//! Looks at the unread records of a partition, without a consumer.

use std::ops::Range;

use mainstem_protocol::batch::{BatchError, BatchHeader, SEAL_OFFSETS};
use mainstem_protocol::messages::FetchRequest;
use mainstem_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use mainstem_protocol::messages::fetch_response::PartitionData;
use mainstem_protocol::{ErrorCode, RecordBatches, Str};

use super::chunk::Chunk;
use super::{Isolation, Place};
use crate::admin::check;
use crate::error::RequestSubject;
use crate::limits::{LAG_COUNT_BYTES, PEEK_BYTES, PEEK_FETCHES_MAX, PEEK_WAIT_MS, SEALED_END_MIN};
use crate::{ClientError, Cluster};

/// What a `read_committed` consumer has yet to read in a partition.
///
/// Records of open transactions count, because they hold readers back. So does the rest of a very long run of aborted records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UnreadRecords {
    /// The timestamp of the first record. `None` if there is no record, and -1 if the node hasn't downloaded it yet.
    pub oldest: Option<i64>,
    /// The records that were counted, and one for each offset after them.
    pub records: u64,
    /// The counted offsets that have no record to read: markers, aborted records, and the gaps of compaction.
    pub gaps: u64,
    /// True if the count reached the end.
    pub is_complete: bool,
}

impl Cluster {
    /// Counts the records in a range of offsets, up to [`LAG_COUNT_BYTES`]. A log without transactions and gaps at the start of the range costs
    /// one small fetch.
    pub async fn unread(
        &self,
        topic: &str,
        partition: i32,
        offsets: Range<i64>,
    ) -> Result<UnreadRecords, ClientError> {
        let (place, mut isolation) = ((Str::from(topic), partition), Isolation::ReadCommitted);
        let broken = |cause| ClientError::Batch {
            topic: topic.to_owned(),
            partition,
            cause,
        };
        let Range {
            start: mut next,
            end,
        } = offsets;
        let (mut gaps, mut bytes, mut is_sparse) = (0, 0, false);
        let (mut oldest, mut last, mut wait_ms) = (None, None, 0);
        for _ in 0..PEEK_FETCHES_MAX {
            if next >= end || (oldest.is_some() && (!is_sparse || bytes >= LAG_COUNT_BYTES)) {
                break;
            }
            let look = oldest.map_or(PEEK_BYTES, |_| LAG_COUNT_BYTES - bytes);
            let data = match self.peek(&place, next, isolation, (look, wait_ms)).await {
                // The known leader may be stale. The second attempt looks for it again.
                Err(error) if error.is_retriable() && !self.is_lone() => {
                    self.peek(&place, next, isolation, (look, wait_ms)).await?
                }
                data => data?,
            };
            let batches = data.records.and_then(RecordBatches::into_memory);
            // The records are in a tier.
            if batches.as_ref().is_none_or(|it| it.is_empty()) && next < data.last_stable_offset {
                (wait_ms, last) = (PEEK_WAIT_MS, last.or(Some(-1)));
            }
            let mut chunk = Chunk::new(
                place.clone(),
                next,
                batches.unwrap_or_default(),
                data.aborted_transactions.unwrap_or_default(),
                isolation,
            );
            while next < end {
                let (header, count) = match chunk.peek_batch(&mut oldest) {
                    Ok(Some(batch)) => batch,
                    // Apache Kafka cuts the last batch of a response short.
                    Ok(None) | Err(BatchError::Truncated { .. }) => break,
                    Err(cause) => return Err(broken(cause)),
                };
                gaps += (chunk.position.min(end) - next - count).max(0);
                is_sparse |= gaps > 0 || header.attributes.is_transactional();
                bytes += header.size_in_bytes();
                (next, last) = (chunk.position, Some(header.max_timestamp));
            }
            if next >= data.last_stable_offset {
                isolation = Isolation::ReadUncommitted;
            }
        }
        gaps += self.sealed(&place, next..end).await;
        Ok(UnreadRecords {
            oldest: oldest.or(last.filter(|_| next < end)),
            records: (end.saturating_sub(offsets.start) - gaps)
                .max(0)
                .unsigned_abs(),
            gaps: gaps.unsigned_abs(),
            is_complete: next >= end,
        })
    }

    /// The offsets that a restore has skipped, if this one is among them. It only spares work, so a failure gives `None`.
    pub async fn seal_at(&self, place: &Place, offset: i64) -> Option<Range<i64>> {
        if offset < SEALED_END_MIN {
            return None;
        }
        self.find_seal(place, offset).await
    }

    /// The header of the first batch that ends after an offset. `None` after a failure.
    pub async fn batch_header(&self, place: &Place, offset: i64) -> Option<BatchHeader> {
        let data = self
            .peek(place, offset, Isolation::ReadUncommitted, (1, PEEK_WAIT_MS))
            .await
            .ok()?;
        BatchHeader::parse(&data.records?.into_memory()?).ok()
    }

    async fn find_seal(&self, place: &Place, offset: i64) -> Option<Range<i64>> {
        let header = self.batch_header(place, offset).await?;
        let offsets = header.base_offset..header.next_offset();
        (header.attributes.is_control()
            && header.last_offset_delta > 0
            && offsets.contains(&offset))
        .then_some(offsets)
    }

    /// How many of these offsets restores have skipped. It may miss a seal that is shorter than the default.
    pub async fn sealed(&self, place: &Place, Range { start, end }: Range<i64>) -> i64 {
        let mut sealed = 0;
        // It goes backwards, so that a long log is probed at its newer end.
        let probes = (start..end - i64::from(SEAL_OFFSETS) + 1)
            .rev()
            .step_by(SEAL_OFFSETS as usize);
        for offset in probes.take(PEEK_FETCHES_MAX) {
            sealed += self
                .find_seal(place, offset)
                .await
                .map_or(0, |it| it.end.min(end) - it.start.max(start));
        }
        sealed
    }

    /// Corrects an offset that was counted back from the end, and has landed in a seal.
    pub async fn before_seals(&self, place: &Place, mut offset: i64) -> i64 {
        while let Some(seal) = self.seal_at(place, offset).await {
            offset -= seal.end - seal.start;
        }
        offset
    }

    pub(crate) async fn peek(
        &self,
        (topic, partition): &Place,
        offset: i64,
        isolation: Isolation,
        (bytes, max_wait_ms): (usize, i32),
    ) -> Result<PartitionData, ClientError> {
        let max_bytes = i32::try_from(bytes).unwrap_or(i32::MAX);
        let wanted = |current_leader_epoch| FetchPartition {
            current_leader_epoch,
            partition: *partition,
            fetch_offset: offset,
            partition_max_bytes: max_bytes,
            ..FetchPartition::default()
        };
        let request = |leader_epoch| FetchRequest {
            max_bytes,
            isolation_level: isolation as i8,
            session_epoch: -1,
            max_wait_ms,
            min_bytes: 1,
            topics: vec![FetchTopic {
                topic: topic.clone(),
                partitions: vec![wanted(leader_epoch)],
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        };
        let response = self.ask_leader(topic, *partition, request).await?;
        let what = RequestSubject::partition(&topic, partition);
        check(&what, response.error_code, None)?;
        let data = response
            .responses
            .into_iter()
            .flat_map(|topic| topic.partitions)
            .next();
        let data =
            data.ok_or_else(|| ClientError::refused(&what, ErrorCode::UnknownServerError, None))?;
        check(&what, data.error_code, None).inspect_err(|_| self.forget(topic))?;
        Ok(data)
    }
}
