//! A cluster as the source of a cut. It uses only Kafka's requests: ListOffsets, Fetch and ListTransactions.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use mainstem_protocol::batch::{
    BatchError, BatchHeader, ControlKind, batches, control_kind, records,
};
use mainstem_protocol::{ErrorCode, RecordBatches};

use super::{MarkerKind, Offsets, TailSource, TransactionalBatch};
use crate::cluster::retry;
use crate::consumer::Place;
use crate::limits::{PEEK_WAIT_MS, TAIL_FETCH_BYTES, UNPACK_BYTES_MAX};
use crate::{ClientError, Cluster, Isolation, OffsetSpec, TransactionFilter};

/// The connections for a cut.
#[derive(Clone, Copy, Debug)]
pub struct ClusterTails<'a> {
    /// It needs READ on the topics.
    pub partitions: &'a Cluster,
    /// It needs DESCRIBE on the transactional ids of their producers.
    pub coordinators: &'a Cluster,
}

impl TailSource for ClusterTails<'_> {
    type Error = ClientError;

    async fn log_ends(&mut self, places: &[Place]) -> Result<Offsets, ClientError> {
        self.partitions.offsets(places, OffsetSpec::Latest).await
    }

    async fn read_tail(
        &mut self,
        place: &Place,
        offset: i64,
    ) -> Result<(Vec<TransactionalBatch>, i64), ClientError> {
        let (cluster, size) = (self.partitions, (TAIL_FETCH_BYTES, PEEK_WAIT_MS));
        let fetch = || cluster.peek(place, offset, Isolation::ReadUncommitted, size);
        let data = match retry(cluster.deadline(), fetch).await {
            Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                // The records were deleted since the last stable offset was taken.
                let start = cluster
                    .offset(&place.0, place.1, OffsetSpec::Earliest)
                    .await?;
                let start = start.filter(|it| it.0 > offset).ok_or(error)?;
                return Ok((Vec::new(), start.0));
            }
            data => data?,
        };
        let bytes = data.records.and_then(RecordBatches::into_memory);
        transactional_batches(&bytes.unwrap_or_default(), offset).map_err(|cause| {
            ClientError::Batch {
                topic: place.0.to_string(),
                partition: place.1,
                cause,
            }
        })
    }

    async fn committing(
        &mut self,
        producers: &BTreeSet<i64>,
    ) -> Result<BTreeSet<i64>, ClientError> {
        let filter = TransactionFilter {
            states: vec!["PrepareCommit".to_owned()],
            producer_ids: Vec::from_iter(producers.iter().copied()),
            ..TransactionFilter::default()
        };
        let listed = self.coordinators.transactions(&filter).await?;
        Ok(listed.iter().map(|it| it.producer_id).collect())
    }

    async fn pause(&mut self, time: Duration) {
        tokio::time::sleep(time).await;
    }
}

/// Also returns the offset after the last batch.
fn transactional_batches(
    bytes: &Bytes,
    mut next: i64,
) -> Result<(Vec<TransactionalBatch>, i64), BatchError> {
    let mut found = Vec::new();
    for batch in batches(bytes) {
        let (header, batch) = match batch {
            // Apache Kafka cuts the last batch of a response short.
            Err(BatchError::Truncated { .. }) => break,
            batch => batch?,
        };
        if header.attributes.is_transactional() && header.next_offset() > next {
            let is_marker = header.attributes.is_control();
            found.push(TransactionalBatch {
                producer: header.producer_id,
                offsets: header.base_offset..header.next_offset(),
                marker: is_marker
                    .then(|| marker_kind(&header, &batch))
                    .transpose()?,
            });
        }
        next = next.max(header.next_offset());
    }
    Ok((found, next))
}

fn marker_kind(header: &BatchHeader, batch: &Bytes) -> Result<MarkerKind, BatchError> {
    let unpacked = records(header, batch, UNPACK_BYTES_MAX)?;
    let marker = unpacked.iter().next().transpose()?;
    Ok(match marker.as_ref().and_then(control_kind) {
        Some(ControlKind::Commit) => MarkerKind::Commit(header.base_timestamp),
        _ => MarkerKind::Abort,
    })
}
