//! The task of a consumer: fetches partitions from their leaders into the queue.
//!
//! Each leader has at most one Fetch in flight, for all partitions that the queue has room for. If a Fetch finds nothing, the next one may
//! be parked for long. Only closing its connection ends it early.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use mainstem_protocol::batch::batches;
use mainstem_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use mainstem_protocol::messages::{FetchRequest, FetchResponse};
use mainstem_protocol::{ErrorCode, RecordBatches, Str};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::state::{Plan, Want};
use super::{Place, Shared, StartOffset, resolve};
use crate::ClientError;
use crate::cluster::chance;
use crate::connection::Terms;
use crate::error::RequestSubject;

/// What a request of the consumer led to.
enum Done {
    Fetched(i32, Vec<Want>, Result<FetchResponse, ClientError>),
    /// A parked Fetch to this leader was given up.
    Interrupted(i32),
    /// The leaders of a topic's partitions were looked for.
    Routed(Str, Vec<(Want, Result<i32, ClientError>)>),
    /// An offset was reset.
    Reset(Want, Result<i64, ClientError>),
}

/// What is in flight.
#[derive(Default)]
struct InFlight {
    leaders: BTreeSet<i32>,
    /// The leaders whose Fetch waits for long. Dropping the sender interrupts it.
    parked: BTreeMap<i32, oneshot::Sender<()>>,
    /// The latest Fetch to each leader, if fetches may be parked.
    latest: BTreeMap<i32, Vec<Want>>,
    topics: BTreeSet<Str>,
    resets: BTreeSet<Place>,
}

impl InFlight {
    /// True if the leader has a Fetch that will end soon.
    fn is_busy(&self, leader: i32) -> bool {
        self.leaders.contains(&leader) && !self.parked.contains_key(&leader)
    }
}

/// Fetches until the consumer is dropped.
pub(super) async fn run(shared: Arc<Shared>) {
    let mut requests = JoinSet::new();
    let mut in_flight = InFlight::default();
    while !shared.is_closed() {
        let plan = shared.state().plan(Instant::now());
        let next = plan.next;
        start(&shared, plan, (&mut requests, &mut in_flight));
        let alarm = async {
            match next {
                Some(at) => tokio::time::sleep_until(at.into()).await,
                None => std::future::pending().await,
            }
        };
        let done = tokio::select! {
            () = shared.wanted.notified() => continue,
            () = alarm => continue,
            Some(done) = requests.join_next() => done,
        };
        let times = || (Instant::now(), chance());
        match done {
            Ok(Done::Fetched(leader, wants, response)) => {
                in_flight.leaders.remove(&leader);
                in_flight.parked.remove(&leader);
                let resets = take(&shared, wants, response);
                for want in resets {
                    in_flight.resets.insert(want.place.clone());
                    requests.spawn(reset(shared.clone(), want));
                }
            }
            Ok(Done::Interrupted(leader)) => {
                in_flight.leaders.remove(&leader);
            }
            Ok(Done::Routed(topic, found)) => {
                in_flight.topics.remove(&topic);
                for (want, leader) in found {
                    if let Err(error) = leader {
                        shared.state().failed(&want, error, times());
                    }
                }
            }
            Ok(Done::Reset(want, offset)) => {
                in_flight.resets.remove(&want.place);
                match offset {
                    Ok(offset) => shared.state().reset(&want, offset),
                    Err(error) => shared.state().failed(&want, error, times()),
                }
            }
            Err(error) => {
                // Start over: nothing is lost, because positions move only with what the caller takes.
                tracing::error!(%error, "a request of the consumer was cut off");
                requests = JoinSet::new();
                in_flight = InFlight::default();
            }
        }
        if shared.state().has_news() {
            shared.arrived.notify_one();
        } else if shared.state().is_blocked() {
            shared.blocked.notify_one();
        }
    }
}

/// Fetches from every leader that isn't busy, and looks for unknown leaders.
fn start(
    shared: &Arc<Shared>,
    plan: Plan,
    (requests, in_flight): (&mut JoinSet<Done>, &mut InFlight),
) {
    let full = plan.full.iter();
    let full = full.filter_map(|(topic, partition)| shared.cluster.known_leader(topic, *partition));
    let full: BTreeSet<i32> = full.collect();
    let mut by_leader: BTreeMap<i32, Vec<Want>> = BTreeMap::new();
    let mut by_topic: HashMap<Str, Vec<Want>> = HashMap::new();
    for want in plan.wants {
        let (topic, partition) = &want.place;
        if in_flight.resets.contains(&want.place) {
            continue;
        }
        match shared.cluster.known_leader(topic, *partition) {
            Some(leader) if in_flight.is_busy(leader) || full.contains(&leader) => {}
            Some(leader) => by_leader.entry(leader).or_default().push(want),
            None if in_flight.topics.contains(topic) => {}
            None => by_topic.entry(topic.clone()).or_default().push(want),
        }
    }
    let room = plan.room / by_leader.len().max(1);
    for (leader, wants) in by_leader {
        let is_repeated = in_flight.latest.get(&leader) == Some(&wants);
        if !in_flight.leaders.insert(leader) {
            if !is_repeated {
                in_flight.parked.remove(&leader);
            }
            continue;
        }
        let shared = shared.clone();
        if let Some(wait) = shared.options.idle_wait {
            in_flight.latest.insert(leader, wants.clone());
            if is_repeated {
                let (sender, interrupted) = oneshot::channel();
                in_flight.parked.insert(leader, sender);
                requests.spawn(park(shared, leader, wants, (room, wait), interrupted));
                continue;
            }
        }
        requests.spawn(async move {
            let response = fetch(&shared, leader, &wants, (room, shared.options.max_wait)).await;
            Done::Fetched(leader, wants, response)
        });
    }
    for (topic, wants) in by_topic {
        in_flight.topics.insert(topic.clone());
        let shared = shared.clone();
        requests.spawn(async move {
            let partitions: Vec<i32> = wants.iter().map(|want| want.place.1).collect();
            let leaders = shared.cluster.leaders(&topic, &partitions).await;
            Done::Routed(topic, wants.into_iter().zip(leaders).collect())
        });
    }
}

/// A Fetch that can be interrupted.
async fn park(
    shared: Arc<Shared>,
    leader: i32,
    wants: Vec<Want>,
    limits: (usize, Duration),
    interrupted: oneshot::Receiver<()>,
) -> Done {
    let response = tokio::select! {
        biased;
        response = fetch(&shared, leader, &wants, limits) => response,
        _ = interrupted => {
            if let Ok(address) = shared.cluster.address(leader) {
                shared.connections.close(&address);
            }
            return Done::Interrupted(leader);
        }
    };
    Done::Fetched(leader, wants, response)
}

async fn fetch(
    shared: &Shared,
    leader: i32,
    wants: &[Want],
    (room, wait): (usize, Duration),
) -> Result<FetchResponse, ClientError> {
    let options = &shared.options;
    let address = shared.cluster.address(leader)?;
    let broker = (&*shared.connections, address.as_str());
    let connecting = shared.connections.to(&address);
    let connection = shared
        .cluster
        .unless_fenced(broker, Duration::ZERO, connecting);
    let connection = connection.await?;
    let mut topics: Vec<FetchTopic> = Vec::new();
    for want in wants {
        let (topic, partition) = &want.place;
        if topics.last().is_none_or(|last| last.topic != *topic) {
            topics.push(FetchTopic {
                topic: topic.clone(),
                ..FetchTopic::default()
            });
        }
        if let Some(last) = topics.last_mut() {
            last.partitions.push(FetchPartition {
                partition: *partition,
                current_leader_epoch: shared.cluster.leader_epoch(topic, *partition),
                fetch_offset: want.offset,
                partition_max_bytes: options.partition_max_bytes,
                ..FetchPartition::default()
            });
        }
    }
    let request = |_| FetchRequest {
        max_wait_ms: i32::try_from(wait.as_millis()).unwrap_or(i32::MAX),
        min_bytes: 1,
        max_bytes: i32::try_from(room).unwrap_or(i32::MAX),
        isolation_level: options.isolation as i8,
        session_epoch: -1,
        topics,
        ..FetchRequest::default()
    };
    let terms = Terms {
        longer: wait,
        ..Terms::default()
    };
    let asked = connection.ask_on(terms, request);
    let mut response = shared.cluster.unless_fenced(broker, wait, asked).await?;
    match ErrorCode::from_code(response.error_code) {
        ErrorCode::None if options.checks_epochs => {
            Box::pin(check_epochs(shared, leader, wants, &mut response)).await?;
            Ok(response)
        }
        ErrorCode::None => Ok(response),
        code => Err(ClientError::refused("fetch", code, None)),
    }
}

/// Refuses batches of a new leader epoch if the previous one ends before the wanted offset. They don't continue what was read.
async fn check_epochs(
    shared: &Shared,
    leader: i32,
    wants: &[Want],
    response: &mut FetchResponse,
) -> Result<(), ClientError> {
    let by_place = BTreeMap::from_iter(wants.iter().map(|it| ((&*it.place.0, it.place.1), it)));
    let (mut asked, mut doubted) = (Vec::new(), Vec::new());
    for topic in &mut response.responses {
        for data in &mut topic.partitions {
            let bytes = data.records.clone().and_then(RecordBatches::into_memory);
            if let Some(Ok((first, _))) = batches(&bytes.unwrap_or_default()).next()
                && let Some(&want) = by_place.get(&(&*topic.topic, data.partition_index))
                && let Some(epoch) = want.epoch.filter(|epoch| *epoch != first.leader_epoch)
            {
                asked.push((want.place.clone(), epoch));
                doubted.push((want, data));
            }
        }
    }
    if asked.is_empty() {
        return Ok(());
    }
    let ends = shared.cluster.ask_epoch_ends(leader, &asked).await?;
    for (want, data) in doubted {
        if ends.get(&want.place).is_some_and(|it| it.end < want.offset) {
            data.error_code = ErrorCode::OffsetOutOfRange.code();
        }
    }
    Ok(())
}

/// Hands a response to the state. Returns the partitions whose offsets have to be reset.
fn take(
    shared: &Shared,
    wants: Vec<Want>,
    response: Result<FetchResponse, ClientError>,
) -> Vec<Want> {
    let times = (Instant::now(), chance());
    let mut state = shared.state();
    let response = match response {
        Ok(response) => response,
        Err(error) => {
            for want in &wants {
                shared.cluster.forget(&want.place.0); // the leader may have changed
                state.failed(want, error.clone(), times);
            }
            return Vec::new();
        }
    };
    let mut wants: BTreeMap<Place, Want> = wants
        .into_iter()
        .map(|want| (want.place.clone(), want))
        .collect();
    let mut resets = Vec::new();
    for topic in response.responses {
        for data in topic.partitions {
            let place = (topic.topic.detached(), data.partition_index);
            let Some(want) = wants.remove(&place) else {
                continue;
            };
            if data.error_code != 0 {
                shared.cluster.forget(&place.0);
            }
            if state.fetched(&want, data, times) {
                resets.push(want);
            }
        }
    }
    for want in wants.values() {
        let what = RequestSubject::partition(&want.place.0, want.place.1);
        let message = "the broker's response doesn't name the partition";
        let error = ClientError::refused(what, ErrorCode::NetworkException, Some(message));
        state.failed(want, error, times);
    }
    resets
}

async fn reset(shared: Arc<Shared>, want: Want) -> Done {
    let start = shared.options.reset.unwrap_or(StartOffset::Earliest);
    let places = std::slice::from_ref(&want.place);
    let offset = resolve(&shared.cluster, places, start, shared.options.isolation).await;
    let offset = offset.map(|mut found| found.remove(&want.place).unwrap_or(0));
    Done::Reset(want, offset)
}
