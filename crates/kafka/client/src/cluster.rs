//! A cluster as clients see it: brokers, leaders, and the connections for quick requests.
//!
//! Invariants: a broker that can't be reached delays only requests to that broker. After an error at a leader, the topic's metadata is
//! dropped, so that the next attempt asks for the leader again.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use mainstem_protocol::messages::metadata_request::MetadataRequestTopic;
use mainstem_protocol::messages::metadata_response::MetadataResponseTopic;
use mainstem_protocol::messages::{MetadataRequest, MetadataResponse};
use mainstem_protocol::{ErrorCode, Request, Str};
use mainstem_stdx::{Backoff, lock};
use tokio::runtime::Handle;

use crate::connection::{Connection, diagnose};
use crate::limits::{AUTO_CREATION, BACKOFF, METADATA_AGE};
use crate::pool::{Connections, Lane};
use crate::{ClientError, ClusterOptions, Security};

#[derive(Debug, Default)]
struct Metadata {
    brokers: BTreeMap<i32, String>,
    controller: i32,
    /// Topics with their partitions in the order of their numbers, and when they were fetched.
    topics: HashMap<String, (Instant, Arc<MetadataResponseTopic>)>,
}

#[derive(Debug)]
struct Inner {
    options: Arc<ClusterOptions>,
    metadata: Mutex<Metadata>,
    /// The end of the longest throttle time of a Produce response.
    throttled_until: Mutex<Option<Instant>>,
    lane: Arc<Lane>,
    runtime: Handle,
}

/// A cluster. Clones are cheap; they share metadata, and the connections for quick requests.
///
/// Its sockets and background tasks belong to the runtime in which [`Cluster::connect`] was called.
#[derive(Clone, Debug)]
pub struct Cluster {
    inner: Arc<Inner>,
}

/// A random number for backoffs.
pub(crate) fn chance() -> u64 {
    let mut bytes = [0; 8];
    // Without randomness, clients merely retry at the same moment.
    let _ = getrandom::fill(&mut bytes);
    u64::from_be_bytes(bytes)
}

/// Tries again while an operation fails with retriable errors, until the deadline.
pub(crate) async fn retry<T, F: Future<Output = Result<T, ClientError>>>(
    deadline: Instant,
    mut operation: impl FnMut() -> F,
) -> Result<T, ClientError> {
    let mut backoff = Backoff::new(BACKOFF.0, BACKOFF.1);
    loop {
        match operation().await {
            Err(error) if error.is_retriable() && Instant::now() < deadline => {
                tracing::debug!(%error, "retrying");
                tokio::time::sleep(backoff.next(chance())).await;
            }
            done => return done,
        }
    }
}

impl Cluster {
    /// Waits until the throttle times of all Produce responses are over.
    pub async fn wait_for_quota(&self) {
        let until = *self.throttled_until();
        if let Some(until) = until.filter(|until| *until > Instant::now()) {
            tokio::time::sleep_until(until.into()).await;
        }
    }

    pub(crate) fn note_throttle(&self, time_ms: i32) {
        if let Ok(time_ms @ 1..) = u64::try_from(time_ms) {
            let mut until = self.throttled_until();
            *until = until.max(Some(Instant::now() + Duration::from_millis(time_ms)));
        }
    }

    fn throttled_until(&self) -> std::sync::MutexGuard<'_, Option<Instant>> {
        lock(&self.inner.throttled_until)
    }

    /// Connects to one of the bootstrap brokers and learns the others.
    pub async fn connect(options: ClusterOptions) -> Result<Self, ClientError> {
        let options = Arc::new(options);
        let lane = Lane {
            quick: Arc::new(Connections::new(options.clone(), Handle::current())),
            transactions: None,
        };
        Self::connect_on(options, Arc::new(lane)).await
    }

    /// Connects to the same cluster again, as the same user, with another client id.
    pub async fn connect_as(&self, client_id: &str) -> Result<Self, ClientError> {
        Self::connect(ClusterOptions {
            client_id: client_id.to_owned(),
            ..ClusterOptions::clone(&self.inner.options)
        })
        .await
    }

    pub(crate) async fn connect_on(
        options: Arc<ClusterOptions>,
        lane: Arc<Lane>,
    ) -> Result<Self, ClientError> {
        let inner = Inner {
            lane,
            options,
            metadata: Mutex::default(),
            throttled_until: Mutex::default(),
            runtime: Handle::current(),
        };
        let cluster = Self {
            inner: Arc::new(inner),
        };
        match cluster.refresh(Some(Vec::new()), false).await {
            Ok(_) => Ok(cluster),
            Err(error) => Err(diagnose(error, &cluster.inner.options).await),
        }
    }

    /// The addresses that were given.
    pub fn bootstrap(&self) -> &str {
        &self.inner.options.bootstrap
    }

    pub(crate) fn security(&self) -> &Security {
        &self.inner.options.security
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.inner.options.timeout
    }

    pub(crate) fn deadline(&self) -> Instant {
        Instant::now() + self.timeout()
    }

    /// Where background tasks run.
    pub(crate) fn runtime(&self) -> &Handle {
        &self.inner.runtime
    }

    /// Connections for an owner that waits, so that it holds up nobody else.
    pub(crate) fn own_connections(&self) -> Arc<Connections> {
        let Inner {
            options, runtime, ..
        } = &*self.inner;
        Arc::new(Connections::new(options.clone(), runtime.clone()))
    }

    /// Connections for a transactional writer.
    pub(crate) fn transaction_connections(&self) -> Arc<Connections> {
        let shared = self.inner.lane.transactions.clone();
        shared.unwrap_or_else(|| self.own_connections())
    }

    /// The connections for quick requests.
    pub(crate) fn shared_connections(&self) -> &Connections {
        &self.inner.lane.quick
    }

    /// A connection to any broker: an open one, that of a known broker, or one of the bootstrap list.
    pub(crate) async fn any(&self) -> Result<Connection, ClientError> {
        if let Some(connection) = self.inner.lane.quick.open() {
            return Ok(connection);
        }
        let known: Vec<String> = self.metadata().brokers.values().cloned().collect();
        let bootstrap = self.inner.options.bootstrap.split(',');
        let bootstrap = bootstrap.map(|address| address.trim().to_owned());
        let mut last = None;
        for address in known.into_iter().chain(bootstrap) {
            match self.inner.lane.quick.to(&address).await {
                Ok(connection) => return Ok(connection),
                // Other brokers have the same users, and repeated failures may lock an account.
                Err(error) if error.is_failed_login() => return Err(error),
                Err(error) => last = Some(error),
            }
        }
        let address = self.inner.options.bootstrap.clone();
        Err(last.unwrap_or(ClientError::Connect {
            address,
            cause: "no address was given".to_owned(),
        }))
    }

    fn metadata(&self) -> std::sync::MutexGuard<'_, Metadata> {
        lock(&self.inner.metadata)
    }

    /// The address of a broker.
    pub(crate) fn address(&self, broker: i32) -> Result<String, ClientError> {
        let address = self.metadata().brokers.get(&broker).cloned();
        let code = ErrorCode::LeaderNotAvailable;
        address.ok_or_else(|| ClientError::refused(format!("broker {broker}"), code, None))
    }

    /// A connection to a broker for quick requests.
    pub(crate) async fn broker(&self, id: i32) -> Result<Connection, ClientError> {
        self.inner.lane.quick.to(&self.address(id)?).await
    }

    /// The ids of the brokers.
    pub(crate) async fn broker_ids(&self) -> Result<Vec<i32>, ClientError> {
        self.refresh(Some(Vec::new()), false).await?;
        Ok(self.metadata().brokers.keys().copied().collect())
    }

    /// A connection to the controller.
    pub(crate) async fn controller(&self) -> Result<Connection, ClientError> {
        let id = self.metadata().controller;
        match self.broker(id).await {
            Ok(connection) => Ok(connection),
            Err(_) => self.any().await,
        }
    }

    /// Asks for metadata of the named topics, or of all. With `create`, the broker may create those that don't exist.
    pub(crate) async fn refresh(
        &self,
        topics: Option<Vec<Str>>,
        create: bool,
    ) -> Result<MetadataResponse, ClientError> {
        let connection = self.any().await?;
        let named = topics.as_ref().map(|topics| {
            let named = topics.iter().map(|name| MetadataRequestTopic {
                name: Some(name.clone()),
                ..MetadataRequestTopic::default()
            });
            named.collect()
        });
        let request = |_| MetadataRequest {
            topics: named,
            allow_auto_topic_creation: create,
            ..MetadataRequest::default()
        };
        let mut response = connection.ask(request).await?;
        let mut metadata = self.metadata();
        metadata.controller = response.controller_id;
        let addresses = response
            .brokers
            .iter()
            .map(|broker| (broker.node_id, format!("{}:{}", broker.host, broker.port)));
        metadata.brokers = addresses.collect();
        if topics.is_none() {
            metadata.topics.clear(); // the response names every topic that exists
        }
        for topic in &mut response.topics {
            topic.partitions.sort_by_key(|state| state.partition_index);
            if let Some(name) = &topic.name {
                let found = (Instant::now(), Arc::new(topic.clone()));
                metadata.topics.insert(name.to_string(), found);
            }
        }
        drop(metadata);
        Ok(response)
    }

    /// The metadata of a topic, if it is known and fresh.
    fn known_topic(&self, name: &str) -> Option<Arc<MetadataResponseTopic>> {
        let metadata = self.metadata();
        let (since, topic) = metadata.topics.get(name)?;
        let is_usable = since.elapsed() < METADATA_AGE && topic.error_code == 0;
        is_usable.then(|| topic.clone())
    }

    /// The metadata of a topic, fetched if necessary.
    async fn topic(&self, name: &str) -> Result<Arc<MetadataResponseTopic>, ClientError> {
        match self.known_topic(name) {
            Some(topic) => Ok(topic),
            None => self.fetch_topic(name, false).await,
        }
    }

    /// Fetches a topic's metadata. With `create`, the broker may create the topic.
    async fn fetch_topic(
        &self,
        name: &str,
        create: bool,
    ) -> Result<Arc<MetadataResponseTopic>, ClientError> {
        let response = self.refresh(Some(vec![Str::from(name)]), create).await?;
        let mut topics = response.topics.into_iter();
        let found = topics.find(|topic| topic.name.as_deref() == Some(name));
        let code = found.as_ref().map(|topic| topic.error_code);
        let unknown = ErrorCode::UnknownTopicOrPartition;
        match (code.map_or(unknown, ErrorCode::from_code), found) {
            (ErrorCode::None, Some(topic)) => Ok(Arc::new(topic)),
            (code, _) => Err(ClientError::refused(format!("topic {name}"), code, None)),
        }
    }

    /// Drops what is known of a topic, after an error at its leader.
    pub(crate) fn forget(&self, topic: &str) {
        self.metadata().topics.remove(topic);
    }

    /// The count of a topic's partitions. Never creates the topic.
    pub async fn partition_count(&self, topic: &str) -> Result<i32, ClientError> {
        let found = match self.known_topic(topic) {
            Some(found) => found,
            None => retry(self.deadline(), || self.topic(topic)).await?,
        };
        Ok(i32::try_from(found.partitions.len()).unwrap_or(i32::MAX))
    }

    /// Lets the cluster create a topic with its defaults, and returns the count of its partitions. Fails with
    /// `UNKNOWN_TOPIC_OR_PARTITION` if the cluster doesn't create topics automatically.
    pub async fn auto_create_topic(&self, topic: &str) -> Result<i32, ClientError> {
        // Apache Kafka responds as if the topic were unknown while it creates the topic, so ask again for a while.
        let deadline = self.deadline().min(Instant::now() + AUTO_CREATION);
        let found = retry(deadline, || self.fetch_topic(topic, true)).await?;
        Ok(i32::try_from(found.partitions.len()).unwrap_or(i32::MAX))
    }

    /// The broker that leads a partition, if that is known.
    pub(crate) fn known_leader(&self, topic: &str, partition: i32) -> Option<i32> {
        leader_of(&*self.known_topic(topic)?, partition).ok()
    }

    /// The broker that leads a partition.
    pub(crate) async fn leader(&self, topic: &str, partition: i32) -> Result<i32, ClientError> {
        let found = self.topic(topic).await?;
        leader_of(&found, partition).map_err(|code| {
            self.forget(topic);
            ClientError::refused(format!("{topic}-{partition}"), code, None)
        })
    }

    /// A connection to the leader of a partition, for quick requests.
    pub(crate) async fn leader_connection(
        &self,
        topic: &str,
        partition: i32,
    ) -> Result<Connection, ClientError> {
        let leader = self.leader(topic, partition).await?;
        let connection = self.broker(leader).await;
        // A broker that can't be reached may not be the leader any more.
        connection.inspect_err(|_| self.forget(topic))
    }

    /// Asks any broker.
    pub(crate) async fn ask_any<R: Request>(
        &self,
        fill: impl FnOnce(i16) -> R,
    ) -> Result<R::Response, ClientError> {
        self.any().await?.ask(fill).await
    }
}

fn leader_of(topic: &MetadataResponseTopic, partition: i32) -> Result<i32, ErrorCode> {
    let partitions = &topic.partitions;
    let at = partitions.binary_search_by_key(&partition, |state| state.partition_index);
    match at.ok().and_then(|at| partitions.get(at)) {
        Some(state) if state.leader_id >= 0 => Ok(state.leader_id),
        Some(_) => Err(ErrorCode::LeaderNotAvailable),
        None => Err(ErrorCode::UnknownTopicOrPartition),
    }
}
