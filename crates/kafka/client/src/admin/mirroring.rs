//! What a mirror needs of two clusters: metadata and batches as the brokers send them, and committed offsets with their texts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use mainstem_access::own_names::COPIED_ACKS;
use mainstem_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use mainstem_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use mainstem_protocol::messages::{FetchRequest, FetchResponse, MetadataResponse, ProduceRequest};
use mainstem_protocol::{ErrorCode, RecordBatches, Str};

use crate::admin::check;
use crate::cluster::{metadata_request, retry};
use crate::connection::Terms;
use crate::connection::pool::Connections;
use crate::error::RequestSubject;
use crate::{ClientError, Cluster};

/// The first version of Fetch with `last_fetched_epoch`.
const WITH_LAST_EPOCH: i16 = 12;

/// The committed offset of each partition, with the text that its consumer has added.
pub type CommittedOffsets = BTreeMap<(Str, i32), (i64, Str)>;

/// Connections that carry only fetches: one to each broker.
#[derive(Clone, Debug)]
pub struct FetchLine {
    cluster: Cluster,
    connections: Arc<Connections>,
}

impl FetchLine {
    /// Sends a request once. It needs the names of its topics. If all have ids too, a broker that knows ids gets only those.
    pub fn fetch(
        &self,
        broker: i32,
        mut request: FetchRequest,
    ) -> BoxFuture<'_, Result<FetchResponse, ClientError>> {
        Box::pin(async move {
            let address = self.cluster.address(broker)?;
            let terms = Terms {
                longer: Duration::from_millis(request.max_wait_ms.unsigned_abs().into()),
                knows_next_version: request.topics.iter().all(|it| !it.topic_id.is_zero()),
                ..Terms::default()
            };
            let fill = |version| {
                if version < WITH_LAST_EPOCH {
                    let partitions = request.topics.iter_mut().flat_map(|it| &mut it.partitions);
                    partitions.for_each(|it| it.last_fetched_epoch = -1);
                }
                request
            };
            let asked = async {
                self.connections
                    .to(&address)
                    .await?
                    .ask_on(terms, fill)
                    .await
            };
            let to = (&*self.connections, address.as_str());
            let response = self.cluster.unless_fenced(to, terms.longer, asked).await?;
            match ErrorCode::from_code(response.error_code) {
                ErrorCode::None => Ok(response),
                code => Err(ClientError::refused(address, code, None)),
            }
        })
    }
}

impl Cluster {
    /// Opens no connection yet.
    pub fn fetch_line(&self) -> FetchLine {
        FetchLine {
            cluster: self.clone(),
            connections: self.own_connections(),
        }
    }

    /// The whole batches of a partition from this offset on, as they are stored. At least one is returned, unless the log ends there.
    pub fn batches_at<'a>(
        &'a self,
        (topic, index): (&'a Str, i32),
        offset: i64,
        max_bytes: i32,
    ) -> BoxFuture<'a, Result<Bytes, ClientError>> {
        Box::pin(retry(self.deadline(), move || async move {
            let partition = FetchPartition {
                partition: index,
                current_leader_epoch: -1,
                fetch_offset: offset,
                last_fetched_epoch: -1,
                partition_max_bytes: max_bytes,
                ..FetchPartition::default()
            };
            let request = FetchRequest {
                max_wait_ms: 500,
                min_bytes: 1,
                max_bytes,
                session_epoch: -1,
                topics: vec![FetchTopic {
                    topic: topic.clone(),
                    partitions: vec![partition],
                    ..FetchTopic::default()
                }],
                ..FetchRequest::default()
            };
            let response = self
                .ask_broker(self.leader(topic, index).await?, request)
                .await?;
            let found = response
                .responses
                .into_iter()
                .flat_map(|it| it.partitions)
                .next();
            let found = found.unwrap_or_default();
            check(
                RequestSubject::partition(&topic, index),
                found.error_code,
                None,
            )
            .inspect_err(|_| self.forget(topic))?;
            Ok(found
                .records
                .and_then(RecordBatches::into_memory)
                .unwrap_or_default())
        }))
    }

    /// Appends batches to a mirrored partition, with their offsets. After an error, they may be appended or not.
    pub fn append_batches<'a>(
        &'a self,
        (topic, index): (&'a Str, i32),
        batches: Bytes,
    ) -> BoxFuture<'a, Result<(), ClientError>> {
        Box::pin(async move {
            let partition_data = vec![PartitionProduceData {
                index,
                records: Some(batches.into()),
            }];
            let request = ProduceRequest {
                acks: COPIED_ACKS,
                timeout_ms: i32::try_from(self.timeout().as_millis()).unwrap_or(i32::MAX),
                topic_data: vec![TopicProduceData {
                    name: topic.clone(),
                    partition_data,
                    ..TopicProduceData::default()
                }],
                ..ProduceRequest::default()
            };
            let response = self
                .ask_broker(self.leader(topic, index).await?, request)
                .await?;
            let mut results = response
                .responses
                .iter()
                .flat_map(|it| &it.partition_responses);
            let what = RequestSubject::partition(&topic, index);
            results
                .try_for_each(|it| check(&what, it.error_code, it.error_message.as_ref()))
                .inspect_err(|_| self.forget(topic))
        })
    }

    /// The current metadata of the named topics, or of all. It creates no topic.
    pub fn layout(
        &self,
        topics: Option<Vec<Str>>,
    ) -> BoxFuture<'_, Result<MetadataResponse, ClientError>> {
        self.refresh(topics, false)
    }

    /// The metadata of all topics, with the operations that this client may perform on each (KIP-430).
    pub fn layout_with_rights(&self) -> BoxFuture<'_, Result<MetadataResponse, ClientError>> {
        Box::pin(async {
            let mut request = metadata_request(None, false);
            request.include_topic_authorized_operations = true;
            self.ask_any(request).await
        })
    }
}
