//! The task of a producer: sends batches to the leaders of their partitions.
//!
//! Each leader gets one request for all batches that are ready at the same time. Requests don't wait for each other.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use mainstem_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use mainstem_protocol::messages::produce_response::PartitionProduceResponse;
use mainstem_protocol::messages::{InitProducerIdRequest, ProduceRequest, ProduceResponse};
use mainstem_protocol::{ErrorCode, Str};
use tokio::task::JoinSet;

use super::buffer::{Attempt, Batch, Identity, Place};
use super::{RejectedRecord, SendError, Shared};
use crate::ClientError;
use crate::cluster::{chance, retry};
use crate::connection::{Connection, Terms};
use crate::error::{RequestSubject, reason};
use crate::limits::PRODUCE_BYTES;

type Batches = Vec<(Place, Batch)>;

/// What a request of the producer led to.
enum Done {
    Attempts(Vec<(Place, Batch, Attempt)>),
    Identity(Result<Identity, ClientError>),
}

/// Fails what is left when the task ends, so that no delivery waits forever.
struct Ending(Arc<Shared>);

impl Drop for Ending {
    fn drop(&mut self) {
        self.0.buffer().abandon();
        self.0.settled.notify_waiters();
    }
}

/// Sends until the last producer handle is dropped and everything is settled.
pub(super) async fn run(shared: Arc<Shared>) {
    let _ending = Ending(shared.clone());
    let mut requests = JoinSet::new();
    let mut asks_identity = false;
    loop {
        let hurry = shared.is_hurried();
        let (plan, is_empty) = {
            let mut buffer = shared.buffer();
            let plan = buffer.plan(Instant::now(), hurry);
            (plan, buffer.is_empty())
        };
        if plan.needs_identity && !asks_identity {
            asks_identity = true;
            let shared = shared.clone();
            requests.spawn(async move { Done::Identity(new_identity(&shared).await) });
        }
        send(&shared, plan.batches, &mut requests);
        if is_empty && requests.is_empty() {
            shared.settled.notify_waiters();
            if shared.is_closed() {
                return;
            }
        }
        let alarm = async {
            match plan.next {
                Some(at) => tokio::time::sleep_until(at.into()).await,
                None => std::future::pending().await,
            }
        };
        let done = tokio::select! {
            () = shared.wake.notified() => continue,
            () = alarm => continue,
            Some(done) = requests.join_next() => done,
        };
        match done {
            Ok(Done::Attempts(attempts)) => {
                let mut buffer = shared.buffer();
                for (place, batch, attempt) in attempts {
                    buffer.settle(&place, batch, attempt, (Instant::now(), chance()));
                }
            }
            Ok(Done::Identity(Ok(identity))) => {
                asks_identity = false;
                shared.buffer().set_identity(identity);
            }
            Ok(Done::Identity(Err(error))) => {
                asks_identity = false;
                shared.buffer().no_identity(SendError::Request(error));
            }
            Err(error) => {
                tracing::error!(%error, "a request of the producer was cut off");
                return;
            }
        }
    }
}

/// A new producer id. Fails once batches have waited too long for it.
async fn new_identity(shared: &Shared) -> Result<Identity, ClientError> {
    let ask = || async {
        let request = InitProducerIdRequest {
            transactional_id: None,
            transaction_timeout_ms: 60_000,
            ..InitProducerIdRequest::default()
        };
        let given = shared.cluster.ask_any(request).await?;
        match ErrorCode::from_code(given.error_code) {
            ErrorCode::None => Ok(Identity {
                id: given.producer_id,
                epoch: given.producer_epoch,
            }),
            code => {
                // A broker that reaches no controller runs out of ids.
                shared.cluster.doubt();
                Err(ClientError::refused("producer id", code, None))
            }
        }
    };
    retry(Instant::now() + shared.options.delivery_timeout, ask).await
}

/// Sends batches to their leaders, or looks for the leaders first.
fn send(shared: &Arc<Shared>, batches: Batches, requests: &mut JoinSet<Done>) {
    let mut by_leader: BTreeMap<i32, (usize, Batches)> = BTreeMap::new();
    let mut by_topic: HashMap<Str, Batches> = HashMap::new();
    for (place, batch) in batches {
        let Some(leader) = shared.cluster.known_leader(&place.0, place.1) else {
            let of_topic = by_topic.entry(place.0.clone()).or_default();
            of_topic.push((place, batch));
            continue;
        };
        let (bytes, of_leader) = by_leader.entry(leader).or_default();
        if *bytes > PRODUCE_BYTES {
            *bytes = 0;
            let full = std::mem::take(of_leader);
            requests.spawn(produce(shared.clone(), leader, full));
        }
        *bytes += batch.builder.size_estimate();
        of_leader.push((place, batch));
    }
    for (leader, (_, batches)) in by_leader {
        requests.spawn(produce(shared.clone(), leader, batches));
    }
    for (topic, batches) in by_topic {
        requests.spawn(route(shared.clone(), topic, batches));
    }
}

/// Looks for the leaders of a topic's partitions.
async fn route(shared: Arc<Shared>, topic: Str, batches: Batches) -> Done {
    let partitions: Vec<i32> = batches.iter().map(|(place, _)| place.1).collect();
    let leaders = shared.cluster.leaders(&topic, &partitions).await;
    let mut attempts = Vec::with_capacity(batches.len());
    for ((place, batch), leader) in batches.into_iter().zip(leaders) {
        let attempt = match leader {
            Ok(_) => Attempt::Routed,
            Err(error) => Attempt::Unsent(error),
        };
        attempts.push((place, batch, attempt));
    }
    Done::Attempts(attempts)
}

async fn produce(shared: Arc<Shared>, leader: i32, mut batches: Batches) -> Done {
    let mut attempts = Vec::with_capacity(batches.len());
    let built = batches.extract_if(.., |(_, batch)| batch.bytes.is_none());
    let mut ready = Vec::new();
    for (place, mut batch) in built {
        match batch.builder.build() {
            Ok(bytes) => {
                batch.bytes = Some(bytes);
                ready.push((place, batch));
            }
            Err(cause) => attempts.push((place, batch, Attempt::Unwritable(cause))),
        }
    }
    batches.extend(ready);
    if batches.is_empty() {
        return Done::Attempts(attempts);
    }
    let sent = match connect(&shared, leader).await {
        Ok(connection) => {
            let broker = (&*shared.connections, &*connection.address);
            let asked = request(&shared, &connection, &batches);
            let response = shared.cluster.unless_fenced(broker, Duration::ZERO, asked);
            response.await.map_err(Attempt::Failed)
        }
        Err(error) => Err(Attempt::Unsent(error)),
    };
    match sent {
        Ok(response) => {
            shared.cluster.note_throttle(response.throttle_time_ms);
            let mut results = by_partition(response);
            for (place, batch) in batches {
                let attempt = match (shared.options.acks, results.remove(&place)) {
                    (0, _) => Attempt::Stored { base_offset: None },
                    (_, Some(result)) => attempt(&place, result),
                    (_, None) => {
                        let what = RequestSubject::partition(&place.0, place.1);
                        let code = ErrorCode::UnknownServerError;
                        Attempt::Failed(ClientError::refused(what, code, None))
                    }
                };
                if !matches!(attempt, Attempt::Stored { .. }) {
                    shared.cluster.forget(&place.0);
                }
                attempts.push((place, batch, attempt));
            }
        }
        Err(attempt) => {
            for (place, batch) in batches {
                shared.cluster.forget(&place.0);
                attempts.push((place, batch, attempt.clone()));
            }
        }
    }
    Done::Attempts(attempts)
}

async fn connect(shared: &Shared, leader: i32) -> Result<Connection, ClientError> {
    let address = shared.cluster.address(leader)?;
    let broker = (&*shared.connections, address.as_str());
    let connecting = shared.connections.to(&address);
    shared
        .cluster
        .unless_fenced(broker, Duration::ZERO, connecting)
        .await
}

/// One Produce request. Without acknowledgement, the response is empty.
async fn request(
    shared: &Shared,
    connection: &Connection,
    batches: &Batches,
) -> Result<ProduceResponse, ClientError> {
    let mut topics: BTreeMap<&Str, Vec<PartitionProduceData>> = BTreeMap::new();
    for ((topic, partition), batch) in batches {
        topics.entry(topic).or_default().push(PartitionProduceData {
            index: *partition,
            records: batch.bytes.clone().map(Into::into),
        });
    }
    let topics = topics
        .into_iter()
        .map(|(topic, partition_data)| TopicProduceData {
            name: topic.clone(),
            partition_data,
            ..TopicProduceData::default()
        });
    let acks = shared.options.acks;
    let timeout_ms = i32::try_from(shared.cluster.timeout().as_millis()).unwrap_or(i32::MAX);
    let request = |_| ProduceRequest {
        transactional_id: shared.transaction.as_ref().map(|(id, _)| id.clone()),
        acks,
        timeout_ms,
        topic_data: topics.collect(),
    };
    let terms = Terms {
        up_to: shared
            .transaction
            .as_ref()
            .map_or(i16::MAX, |(_, up_to)| *up_to),
        ..Terms::default()
    };
    if acks == 0 {
        connection.tell(terms, request).await?;
        return Ok(ProduceResponse::default());
    }
    connection.ask_on(terms, request).await
}

fn by_partition(response: ProduceResponse) -> HashMap<Place, PartitionProduceResponse> {
    let topics = response.responses.into_iter();
    let results = topics.flat_map(|topic| {
        let partitions = topic.partition_responses.into_iter();
        partitions.map(move |result| ((topic.name.detached(), result.index), result))
    });
    results.collect()
}

fn attempt((topic, partition): &Place, result: PartitionProduceResponse) -> Attempt {
    let code = ErrorCode::from_code(result.error_code);
    if code == ErrorCode::None {
        let base_offset = (result.base_offset >= 0).then_some(result.base_offset);
        return Attempt::Stored { base_offset };
    }
    let records = result.record_errors.into_iter();
    let records = records.map(|record| RejectedRecord {
        index: record.batch_index,
        message: record.batch_index_error_message.map(String::from),
    });
    Attempt::Rejected(SendError::Rejected {
        topic: topic.clone(),
        partition: *partition,
        code,
        message: reason(code, result.error_message.as_deref()),
        records: records.collect(),
    })
}
