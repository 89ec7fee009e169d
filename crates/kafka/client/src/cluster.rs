//! A cluster as clients see it: brokers, leaders, and the connections for quick requests.
//!
//! Invariants: a broker that can't be reached delays only requests to that broker. After an error at a leader, the topic's metadata is
//! stale, so that the next attempt asks for the leader again.

pub(crate) mod coordinator;
mod failover;
mod metadata;
pub(crate) mod shared;

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use mainstem_protocol::messages::metadata_request::MetadataRequestTopic;
use mainstem_protocol::messages::metadata_response::MetadataResponseTopic;
use mainstem_protocol::messages::{MetadataRequest, MetadataResponse};
use mainstem_protocol::{ErrorCode, Request, Str, Uuid};
use mainstem_stdx::lock;
use tokio::runtime::Handle;

use crate::connection::diagnose;
use crate::connection::pauses::Pauses;
use crate::connection::pool::{Connections, Lane};
use crate::error::RequestSubject;
use crate::limits::AUTO_CREATION;
use crate::{ClientError, ClusterOptions, Security};
use futures::future::BoxFuture;
use metadata::{Metadata, partition_of};

/// Where a coordinator is, once it has been found.
pub(crate) type KnownAddress = Arc<Mutex<Option<String>>>;

#[derive(Debug)]
struct Inner {
    options: Arc<ClusterOptions>,
    metadata: Mutex<Metadata>,
    /// The end of the longest throttle time of a Produce response.
    throttled_until: Mutex<Option<Instant>>,
    lane: Arc<Lane>,
    /// See [`Cluster::find_lineage`]: each topic's id with its lineage, by its name.
    lineages: Mutex<HashMap<String, (String, String)>>,
    /// The group of the last request, and the address of its coordinator. A job commits the offsets of one group again and again.
    last_group: Mutex<Option<(Str, KnownAddress)>>,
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
    let mut backoff = Pauses::new();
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

    /// How long [`Self::wait_for_quota`] would wait.
    pub fn throttle_time(&self) -> Duration {
        let left = |until: Instant| until.saturating_duration_since(Instant::now());
        self.throttled_until().map(left).unwrap_or_default()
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

    pub(crate) fn connect_on(
        options: Arc<ClusterOptions>,
        lane: Arc<Lane>,
    ) -> BoxFuture<'static, Result<Self, ClientError>> {
        Box::pin(async move {
            let inner = Inner {
                lane,
                options,
                metadata: Mutex::default(),
                throttled_until: Mutex::default(),
                lineages: Mutex::default(),
                last_group: Mutex::default(),
                runtime: Handle::current(),
            };
            let cluster = Self {
                inner: Arc::new(inner),
            };
            match cluster.refresh(Some(Vec::new()), false).await {
                Ok(_) => Ok(cluster),
                Err(error) => Err(diagnose(error, &cluster.inner.options).await),
            }
        })
    }

    /// The addresses that were given.
    pub fn bootstrap(&self) -> &str {
        &self.inner.options.bootstrap
    }

    pub(crate) fn options(&self) -> &ClusterOptions {
        &self.inner.options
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

    fn metadata(&self) -> std::sync::MutexGuard<'_, Metadata> {
        lock(&self.inner.metadata)
    }

    pub(crate) fn known_lineages(
        &self,
    ) -> std::sync::MutexGuard<'_, HashMap<String, (String, String)>> {
        lock(&self.inner.lineages)
    }

    pub(crate) fn coordinator_address(&self, group: &Str) -> KnownAddress {
        let mut last = lock(&self.inner.last_group);
        last.take_if(|(last, _)| last != group);
        let (_, address) = last.get_or_insert_with(|| (group.clone(), KnownAddress::default()));
        address.clone()
    }

    /// True if the cluster has never listed a second broker.
    pub fn is_lone(&self) -> bool {
        self.metadata().is_lone()
    }

    /// The address of a broker.
    pub(crate) fn address(&self, broker: i32) -> Result<String, ClientError> {
        let address = self.metadata().brokers.get(&broker).cloned();
        let code = ErrorCode::LeaderNotAvailable;
        address.ok_or_else(|| ClientError::refused(format!("broker {broker}"), code, None))
    }

    /// The ids of the brokers.
    pub(crate) async fn broker_ids(&self) -> Result<Vec<i32>, ClientError> {
        self.refresh(Some(Vec::new()), false).await?;
        Ok(self.metadata().brokers.keys().copied().collect())
    }

    /// Asks for metadata of the named topics, or of all. With `create`, the broker may create those that don't exist.
    pub(crate) fn refresh(
        &self,
        topics: Option<Vec<Str>>,
        create: bool,
    ) -> BoxFuture<'_, Result<MetadataResponse, ClientError>> {
        Box::pin(async move {
            let request = metadata_request(topics.as_deref(), create);
            let mut response = self.ask_any(request).await?;
            self.metadata()
                .take(&mut response, topics.is_none(), Instant::now());
            Ok(response)
        })
    }

    /// The metadata of a topic, if it is known and fresh.
    fn known_topic(&self, name: &str) -> Option<Arc<MetadataResponseTopic>> {
        self.metadata().topic(name, Instant::now())
    }

    /// The metadata of a topic, fetched if necessary.
    async fn topic(&self, name: &str) -> Result<Arc<MetadataResponseTopic>, ClientError> {
        match self.known_topic(name) {
            Some(topic) => Ok(topic),
            None => self.fetch_topic(name, false).await,
        }
    }

    pub(crate) async fn topic_id(&self, name: &str) -> Result<Uuid, ClientError> {
        Ok(self.topic(name).await?.topic_id)
    }

    /// Fetches a topic's metadata. With `create`, the broker may create the topic.
    fn fetch_topic<'a>(
        &'a self,
        name: &'a str,
        create: bool,
    ) -> BoxFuture<'a, Result<Arc<MetadataResponseTopic>, ClientError>> {
        Box::pin(async move {
            let response = self.refresh(Some(vec![Str::from(name)]), create).await?;
            let mut topics = response.topics.into_iter();
            let found = topics.find(|topic| topic.name.as_deref() == Some(name));
            let code = found.as_ref().map(|topic| topic.error_code);
            let unknown = ErrorCode::UnknownTopicOrPartition;
            match (code.map_or(unknown, ErrorCode::from_code), found) {
                (ErrorCode::None, Some(topic)) => Ok(Arc::new(topic)),
                (code, _) => Err(ClientError::refused(
                    RequestSubject::topic(&name),
                    code,
                    None,
                )),
            }
        })
    }

    /// Fetches a topic again before its next use, because it was changed.
    pub(crate) fn invalidate(&self, topic: &str) {
        self.metadata().invalidate(topic);
    }

    /// The same after an error at one of its leaders.
    pub(crate) fn forget(&self, topic: &str) {
        self.invalidate(topic);
        self.doubt();
    }

    /// Notes an error that stale metadata may have caused. If such errors last, another broker is asked.
    pub(crate) fn doubt(&self) {
        self.metadata().doubt(Instant::now());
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

    /// The last known leader epoch of a partition.
    pub(crate) fn known_epoch(&self, topic: &str, partition: i32) -> Option<i32> {
        let epoch = self.metadata().leader_epoch(topic, partition);
        epoch.filter(|epoch| *epoch >= 0)
    }

    /// The leader epoch to send with a read, or -1. Without it, a deposed leader would go on serving a consumer as a follower (KIP-320).
    pub(crate) fn leader_epoch(&self, topic: &str, partition: i32) -> i32 {
        let metadata = self.metadata();
        let epoch = metadata.leader_epoch(topic, partition);
        epoch.filter(|_| !metadata.is_lone()).unwrap_or(-1)
    }

    /// The broker that leads a partition.
    pub(crate) async fn leader(&self, topic: &str, partition: i32) -> Result<i32, ClientError> {
        let found = self.topic_with_leaders(topic, &[partition]).await?;
        self.leader_in(&found, topic, partition)
    }

    /// The leaders of some partitions of a topic, with one request at most.
    pub(crate) async fn leaders(
        &self,
        topic: &str,
        partitions: &[i32],
    ) -> Vec<Result<i32, ClientError>> {
        let found = self.topic_with_leaders(topic, partitions).await;
        let leader = |partition: &i32| match &found {
            Ok(found) => self.leader_in(found, topic, *partition),
            Err(error) => Err(error.clone()),
        };
        partitions.iter().map(leader).collect()
    }

    /// Fetches a topic unless all of these leaders are known. A partition without a leader doesn't hold up the others.
    async fn topic_with_leaders(
        &self,
        topic: &str,
        partitions: &[i32],
    ) -> Result<Arc<MetadataResponseTopic>, ClientError> {
        let known = self.known_topic(topic);
        match known.filter(|known| has_leaders(known, partitions)) {
            Some(known) => Ok(known),
            None => self.fetch_topic(topic, false).await,
        }
    }

    fn leader_in(
        &self,
        found: &MetadataResponseTopic,
        topic: &str,
        partition: i32,
    ) -> Result<i32, ClientError> {
        leader_of(found, partition).map_err(|code| {
            match code {
                ErrorCode::LeaderNotAvailable => self.doubt(),
                _ => self.invalidate(topic),
            }
            ClientError::refused(RequestSubject::partition(&topic, partition), code, None)
        })
    }

    /// Asks the leader of a partition once, on the connection for quick requests. `fill` gets the leader epoch.
    pub(crate) async fn ask_leader<R: Request>(
        &self,
        topic: &str,
        partition: i32,
        fill: impl FnOnce(i32) -> R,
    ) -> Result<R::Response, ClientError> {
        let leader = self.leader(topic, partition).await?;
        let request = fill(self.leader_epoch(topic, partition));
        let response = self.ask_broker(leader, request).await;
        // A broker that can't be reached may not be the leader any more.
        response.inspect_err(|_| self.invalidate(topic))
    }
}

/// Asks for the named topics, or for all.
pub(crate) fn metadata_request(topics: Option<&[Str]>, create: bool) -> MetadataRequest {
    let named = |name: &Str| MetadataRequestTopic {
        name: Some(name.clone()),
        ..MetadataRequestTopic::default()
    };
    MetadataRequest {
        topics: topics.map(|topics| topics.iter().map(named).collect()),
        allow_auto_topic_creation: create,
        ..MetadataRequest::default()
    }
}

fn has_leaders(topic: &MetadataResponseTopic, partitions: &[i32]) -> bool {
    let mut partitions = partitions.iter();
    partitions.all(|partition| leader_of(topic, *partition).is_ok())
}

fn leader_of(topic: &MetadataResponseTopic, partition: i32) -> Result<i32, ErrorCode> {
    match partition_of(topic, partition) {
        Some(state) if state.leader_id >= 0 => Ok(state.leader_id),
        Some(_) => Err(ErrorCode::LeaderNotAvailable),
        None => Err(ErrorCode::UnknownTopicOrPartition),
    }
}
