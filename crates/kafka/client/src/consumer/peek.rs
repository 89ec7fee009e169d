//! Looks at the next record of a partition, without a consumer.

use mainstem_protocol::messages::FetchRequest;
use mainstem_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use mainstem_protocol::messages::fetch_response::PartitionData;
use mainstem_protocol::{ErrorCode, RecordBatches, Str};

use super::chunk::Chunk;
use super::{Isolation, Place};
use crate::admin::check;
use crate::limits::{PEEK_BYTES, PEEK_FETCHES_MAX};
use crate::{ClientError, Cluster};

impl Cluster {
    /// The timestamp of the first record at or after an offset. `None` if only markers and aborted records follow.
    ///
    /// Records of open transactions count, because they hold readers back. So does a very long run of aborted records.
    pub async fn next_timestamp(
        &self,
        topic: &str,
        partition: i32,
        mut offset: i64,
    ) -> Result<Option<i64>, ClientError> {
        let (place, mut isolation) = ((Str::from(topic), partition), Isolation::ReadCommitted);
        let broken = |cause| ClientError::Batch {
            topic: topic.to_owned(),
            partition,
            cause,
        };
        let (mut found, mut skipped) = (None, None);
        for _ in 0..PEEK_FETCHES_MAX {
            let data = self.peek(&place, offset, isolation).await?;
            let aborted = data.aborted_transactions.unwrap_or_default();
            let mut chunk = Chunk::new(
                place.clone(),
                offset,
                data.records
                    .and_then(RecordBatches::into_memory)
                    .unwrap_or_default(),
                aborted,
                isolation,
            );
            while let Some(header) = chunk.peek_batch(&mut found).map_err(broken)? {
                if found.is_some() {
                    return Ok(found);
                }
                skipped = Some(header.max_timestamp);
            }
            offset = chunk.position;
            if offset >= data.high_watermark {
                return Ok(None);
            }
            if offset >= data.last_stable_offset {
                isolation = Isolation::ReadUncommitted;
            }
        }
        Ok(skipped)
    }

    async fn peek(
        &self,
        (topic, partition): &Place,
        offset: i64,
        isolation: Isolation,
    ) -> Result<PartitionData, ClientError> {
        let wanted = FetchPartition {
            partition: *partition,
            fetch_offset: offset,
            partition_max_bytes: PEEK_BYTES,
            ..FetchPartition::default()
        };
        let request = |_| FetchRequest {
            max_bytes: PEEK_BYTES,
            isolation_level: isolation as i8,
            session_epoch: -1,
            topics: vec![FetchTopic {
                topic: topic.clone(),
                partitions: vec![wanted],
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        };
        let response = self
            .leader_connection(topic, *partition)
            .await?
            .ask(request)
            .await?;
        let what = format!("{topic}-{partition}");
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
