//! Asks a topic's leader whether it would accept records, without appending them. See `docs/adr/0064-replacing-a-topic.md`.

use mainstem_access::own_names::DRY_RUN_ACKS;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::compress::Codec;
use mainstem_protocol::messages::ProduceRequest;
use mainstem_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use mainstem_protocol::{ErrorCode, Str};

use super::NewRecord;
use crate::admin::check;
use crate::cluster::retry;
use crate::error::RequestSubject;
use crate::{ClientError, Cluster};

/// Mainstem checks the permission, the topic's settings and its contract. Apache Kafka checks only the permission.
#[derive(Debug)]
pub struct DryRun {
    cluster: Cluster,
    topic: Str,
    options: BatchOptions,
    batch: BatchBuilder,
    batch_bytes: usize,
    accepted: i64,
    diverted: i64,
}

impl DryRun {
    /// Only a batch with a single record is larger than `batch_bytes`.
    pub fn new(cluster: &Cluster, topic: &str, codec: Codec, batch_bytes: usize) -> Self {
        let options = BatchOptions {
            codec,
            ..BatchOptions::default()
        };
        Self {
            cluster: cluster.clone(),
            topic: topic.into(),
            batch: BatchBuilder::new(options),
            options,
            batch_bytes,
            accepted: 0,
            diverted: 0,
        }
    }

    /// A rejection may be reported by a later call, or by [`Self::flush`].
    pub async fn add(&mut self, record: &NewRecord<'_>) -> Result<(), ClientError> {
        if self.batch.size_estimate() + record.size_max() > self.batch_bytes {
            Box::pin(self.flush()).await?;
        }
        (self.batch).append(record.timestamp, record.key, record.value, record.headers);
        Ok(())
    }

    /// Waits for the verdict on the records so far.
    pub async fn flush(&mut self) -> Result<(), ClientError> {
        let batch = std::mem::replace(&mut self.batch, BatchBuilder::new(self.options));
        if batch.is_empty() {
            return Ok(());
        }
        let what = RequestSubject::topic(&self.topic);
        let records = batch.build().map_err(|error| {
            ClientError::refused(&what, ErrorCode::InvalidRecord, Some(&error.to_string()))
        })?;
        let request = ProduceRequest {
            acks: DRY_RUN_ACKS,
            topic_data: vec![TopicProduceData {
                name: self.topic.clone(),
                partition_data: vec![PartitionProduceData {
                    index: 0,
                    records: Some(records.into()),
                }],
                ..TopicProduceData::default()
            }],
            ..ProduceRequest::default()
        };
        let attempt = || async {
            let asked = self.cluster.ask_leader(&self.topic, 0, |_| request.clone());
            let topics = asked.await?.responses.into_iter();
            let mut results = topics.flat_map(|it| it.partition_responses);
            let known = results.find(|it| it.error_code != ErrorCode::InvalidRequiredAcks.code());
            let Some(known) = known else {
                return Ok(0);
            };
            check(&what, known.error_code, known.error_message.as_ref())
                .inspect_err(|_| self.cluster.invalidate(&self.topic))?;
            Ok(known.base_offset)
        };
        let diverted = retry(self.cluster.deadline(), attempt).await?;
        self.accepted += i64::from(batch.count());
        self.diverted += diverted;
        Ok(())
    }

    /// The records so far that the topic's contract would move to its DLQ.
    pub fn diverted(&self) -> i64 {
        self.diverted
    }

    /// True if the topic's contract would move every record so far to its DLQ.
    pub fn diverts_all(&self) -> bool {
        self.accepted > 0 && self.diverted == self.accepted
    }
}
