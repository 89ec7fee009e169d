//! Runs coordinators: one task for each partition of an internal topic that this node leads.
//!
//! A request goes to the mailbox of the shard that owns its key, and the shard's task sends the reply. While a shard loads, its requests wait; on a
//! member, only for a short time. If an append fails, the shard ends, and the next request loads it again. Shards of transactions don't wait for a
//! request: see `lifecycle`.
//!
//! Invariants:
//! - A shard belongs to one leader epoch of its partition, which is its coordinator epoch. It can't append or commit in another.
//! - A shard starts with an image that has its leader epoch. So that image has every topic that an earlier coordinator has seen, unless it was deleted.
//!
//! The driver is the same for every state machine. [`Machine`] is what a machine adds: its topic, its record format, and its jobs.

mod cluster;
mod groups;
mod load;
mod marker_queues;
mod markers;
mod shard;
mod share_states;
mod transactions;

pub(crate) use groups::GroupCoordinator;
pub(crate) use mainstem_access::own_names::{OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
pub(crate) use markers::Committing;
pub(crate) use share_states::{ShareStates, StateRequest};
pub(crate) use transactions::TransactionCoordinator;

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Debug;
use std::pin::Pin;
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use bytes::Bytes;
use mainstem_coordinator::{RequestId, ShardResult, StateMachine};
use mainstem_metadata::MetadataImage;
use mainstem_protocol::batch::{RecordRef, Records};
use mainstem_protocol::hash::partition_of_coordinator;
use mainstem_protocol::{ErrorCode, Uuid};
use mainstem_stdx::lock;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::task::AbortHandle;

use crate::config::BrokerProperties;
use crate::deployment::{Deployment, ProducerIds, partition_state};
use crate::limits::{SHARD_LOADS, SHARD_MAILBOX};
use crate::replica::partition::{Conditions, Leadership};
use crate::replica::partitions::Partitions;
use crate::runtime::offload::Offload;
use crate::runtime::tasks::erased;
use crate::runtime::trusted_clock::TrustedClock;

/// What the driver needs to know about a state machine.
pub(crate) trait Machine:
    StateMachine<
        Input: Send,
        TimerKey: Send,
        Reply: Send + Debug,
        Record: Send,
        Soft: Send,
        Job: Send,
    > + Send
    + Sized
    + 'static
{
    /// The topic whose partitions store the state.
    const TOPIC: &'static str;
    /// What the topic stores, for log messages.
    const CONTENT: &'static str;

    type Settings: Clone + Debug + Send + Sync + 'static;
    /// The parts of the node that jobs need.
    type Tools: Clone + Debug + Send + Sync + 'static;
    type RecordError: Error + Send + Sync + 'static;

    fn new(settings: Self::Settings) -> Self;

    /// The checks that come before the search for the coordinator.
    fn check(input: &Self::Input, settings: &Self::Settings) -> Result<(), ErrorCode>;

    /// The first inputs of a shard that was loaded. `leader_epoch` is that of its partition.
    fn after_loading(&self, image: &MetadataImage, leader_epoch: i32) -> Vec<Self::Input>;

    /// Encodes records that [`StateMachine::batch_len`] put in one batch.
    fn encode(
        records: &[Self::Record],
        leader_epoch: i32,
        now_ms: i64,
    ) -> Result<Bytes, EncodeError>;

    /// Decodes a record of a batch. `None` if the machine doesn't need it. The result may share the memory of the batch.
    fn decode(
        batch: &Records,
        record: &RecordRef<'_>,
    ) -> Result<Option<Self::Record>, Self::RecordError>;

    /// Does work whose decision is committed, and sends the result to the shard. Ends with the shard at the latest.
    fn run_job(
        job: Self::Job,
        tools: Self::Tools,
        shard: ShardInputs<Self>,
    ) -> impl Future<Output = ()> + Send + 'static;
}

/// Why records can't be encoded.
pub(crate) type EncodeError = Box<dyn Error + Send + Sync>;

/// A wait for records to be committed.
type Commit = Pin<Box<dyn Future<Output = Result<(), ErrorCode>> + Send>>;

type MakeInput<M> = Box<dyn FnOnce(RequestId) -> <M as StateMachine>::Input + Send>;

/// A message to the task of a shard.
enum Message<M: Machine> {
    /// A request, the conditions for its records, the channel for its reply, and its place in the mailbox.
    Ask(
        MakeInput<M>,
        Conditions,
        oneshot::Sender<ShardResult<M>>,
        OwnedSemaphorePermit,
    ),
    /// An input without a reply.
    Tell(Box<M::Input>),
}

/// The queue of a shard. Messages arrive in the order in which they were sent.
///
/// Only requests count against [`SHARD_MAILBOX`]. Other inputs must not be lost or overtaken. There is one for each job and each change of the metadata.
struct Mailbox<M: Machine> {
    messages: mpsc::UnboundedSender<Message<M>>,
    room: Arc<Semaphore>,
}

impl<M: Machine> Clone for Mailbox<M> {
    fn clone(&self) -> Self {
        Self {
            messages: self.messages.clone(),
            room: self.room.clone(),
        }
    }
}

/// A shard that was started. Dropping it ends the task, so requests in the mailbox and parked replies get NOT_COORDINATOR.
struct Started<M: Machine> {
    mailbox: Mailbox<M>,
    topic_id: Uuid,
    leader_epoch: i32,
    task: AbortHandle,
}

impl<M: Machine> Started<M> {
    fn belongs_to(&self, partition: &Leadership) -> bool {
        (self.topic_id, self.leader_epoch) == (partition.topic_id, partition.leader_epoch)
    }
}

impl<M: Machine> Drop for Started<M> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Sends inputs to a shard for as long as it runs. Doesn't keep it running.
pub(crate) struct ShardInputs<M: Machine> {
    messages: mpsc::WeakUnboundedSender<Message<M>>,
    /// The shard's own partition.
    partition: Leadership,
}

impl<M: Machine> Clone for ShardInputs<M> {
    fn clone(&self) -> Self {
        Self {
            messages: self.messages.clone(),
            partition: self.partition.clone(),
        }
    }
}

impl<M: Machine> ShardInputs<M> {
    /// Drops the input if the shard has ended.
    pub(crate) fn send(&self, input: M::Input) {
        if let Some(shard) = self.messages.upgrade() {
            let _ = shard.send(Message::Tell(Box::new(input)));
        }
    }
}

/// What the shards of all machines share.
#[derive(Clone, Debug)]
pub(crate) struct ShardContext {
    /// The runtime that runs the shards.
    control: Handle,
    source: Arc<cluster::ClusterSource>,
    metadata: Arc<ArcSwap<MetadataImage>>,
    partitions: Arc<Partitions>,
    producer_ids: Arc<ProducerIds>,
    deployment: Deployment,
    clock: Arc<TrustedClock>,
}

impl ShardContext {
    pub(crate) fn new(
        control: &Handle,
        properties: &BrokerProperties,
        deployment: &Deployment,
        partitions: &Arc<Partitions>,
        producer_ids: &Arc<ProducerIds>,
        clock: &Arc<TrustedClock>,
    ) -> Self {
        Self {
            control: control.clone(),
            source: Arc::new(cluster::ClusterSource {
                metadata: deployment.metadata.clone(),
                properties: properties.clone(),
                node_id: deployment.node_id,
            }),
            metadata: deployment.metadata.clone(),
            partitions: partitions.clone(),
            producer_ids: producer_ids.clone(),
            deployment: deployment.clone(),
            clock: clock.clone(),
        }
    }
}

/// The coordinators of a node.
pub(crate) fn coordinators(
    properties: &BrokerProperties,
    context: ShardContext,
) -> (Arc<GroupCoordinator>, Arc<TransactionCoordinator>) {
    let settings = groups::group_settings(properties);
    let groups = Arc::new(Coordinator::new(context.clone(), settings, ()));
    let markers = markers::MarkerWriter::new(&context, groups.clone());
    let settings = transactions::transaction_settings(properties);
    let transactions = Arc::new(Coordinator::new(context, settings, markers));
    (groups, transactions)
}

/// Sends requests to the shards of one state machine.
pub(crate) struct Coordinator<M: Machine> {
    context: ShardContext,
    loading: Offload,
    settings: M::Settings,
    tools: M::Tools,
    shards: Mutex<BTreeMap<i32, Started<M>>>,
}

impl<M: Machine> Debug for Coordinator<M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Coordinator").field(&M::TOPIC).finish()
    }
}

impl<M: Machine> Coordinator<M> {
    pub(crate) fn new(context: ShardContext, settings: M::Settings, tools: M::Tools) -> Self {
        Self {
            context,
            loading: Offload::new(SHARD_LOADS),
            settings,
            tools,
            shards: Mutex::default(),
        }
    }

    /// Starts the shards that aren't running, if they can write. Otherwise a shard would notice what is overdue only after its next request.
    pub(crate) fn start(&self) {
        for index in 0..self.partition_count() {
            let partition = self.context.partitions.led(M::TOPIC, index);
            if partition.is_some_and(|partition| partition.is_writable()) {
                let _ = self.shard(index);
            }
        }
    }

    /// Follows a new image, after the partitions have their roles. Ends the shards whose leader epoch is over.
    ///
    /// A member also loads the shards that it now leads, because their transactions must end even if no client asks.
    pub(crate) fn follow(&self) {
        let partitions = &self.context.partitions;
        lock(&self.shards).retain(|index, shard| {
            let led = partitions.led(M::TOPIC, *index);
            led.is_some_and(|partition| shard.belongs_to(&partition))
        });
        if self.context.deployment.is_member() {
            self.start();
        }
    }

    /// Ends the tasks of all shards.
    pub(crate) fn stop(&self) {
        let mut shards = lock(&self.shards);
        shards.clear();
    }

    fn shard(&self, index: i32) -> Result<Mailbox<M>, ErrorCode> {
        let mut shards = lock(&self.shards);
        let partition = self.context.partitions.led(M::TOPIC, index);
        let partition = partition.ok_or(ErrorCode::NotCoordinator)?;
        if let Some(shard) = shards.get(&index)
            && shard.belongs_to(&partition)
            && !shard.mailbox.messages.is_closed()
        {
            return Ok(shard.mailbox.clone());
        }
        let (topic_id, leader_epoch) = (partition.topic_id, partition.leader_epoch);
        let image = self.context.metadata.load_full();
        // A partition gets its role before the image is published. With the older image, the shard would take new topics for deleted ones.
        if partition_state(&image, M::TOPIC, index).is_none_or(|it| it.leader_epoch < leader_epoch)
        {
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
        // Bound: `room` admits requests, and each running job sends one result. The controller adds at most two inputs for each batch that
        // it has synced. They gather only while the shard loads.
        let (messages, receiver) = mpsc::unbounded_channel();
        let start = shard::Start {
            partition: partition.clone(),
            loading: self.loading.clone(),
            settings: self.settings.clone(),
            image,
            source: self.context.source.clone(),
            is_member: self.context.deployment.is_member(),
            clock: self.context.clock.clone(),
            producer_ids: self.context.producer_ids.clone(),
            tools: self.tools.clone(),
            inputs: ShardInputs {
                messages: messages.downgrade(),
                partition,
            },
        };
        let task = self
            .context
            .control
            .spawn(erased(shard::run(start, receiver)));
        let room = Arc::new(Semaphore::new(SHARD_MAILBOX));
        let mailbox = Mailbox { messages, room };
        let started = Started {
            mailbox: mailbox.clone(),
            topic_id,
            leader_epoch,
            task: task.abort_handle(),
        };
        shards.insert(index, started);
        Ok(mailbox)
    }

    /// Sends a request to the shard that owns `key`, and waits for the reply.
    pub(crate) async fn ask(
        &self,
        key: &str,
        input: impl FnOnce(RequestId) -> M::Input + Send + 'static,
    ) -> Result<M::Reply, ErrorCode> {
        let Some(index) = self.index_of(key) else {
            // There is no coordinator until the topic exists. Errors in the request itself are reported first.
            M::check(&input(RequestId(0)), &self.settings)?;
            return Err(ErrorCode::NotCoordinator);
        };
        self.ask_shard(index, input).await
    }

    /// The partition that stores the state of `key`. `None` if the topic doesn't exist.
    pub(crate) fn index_of(&self, key: &str) -> Option<i32> {
        let count = self.partition_count().unsigned_abs();
        (count > 0).then(|| partition_of_coordinator(key, count).cast_signed())
    }

    /// Sends a request to the shard of a partition, and waits for the reply.
    pub(crate) async fn ask_shard(
        &self,
        index: i32,
        input: impl FnOnce(RequestId) -> M::Input + Send + 'static,
    ) -> Result<M::Reply, ErrorCode> {
        let conditions = Conditions::default();
        self.ask_if(index, conditions, Box::new(input)).await
    }

    /// Sends a request to the shard of a partition at once, and returns a future for the reply. Its records are appended only if the conditions are met.
    fn ask_if(
        &self,
        index: i32,
        conditions: Conditions,
        input: MakeInput<M>,
    ) -> impl Future<Output = Result<M::Reply, ErrorCode>> + Send + use<M> {
        let (sender, receiver) = oneshot::channel();
        let sent = self.shard(index).and_then(|shard| {
            let place = shard.room.try_acquire_owned();
            let place = place.map_err(|_| ErrorCode::CoordinatorLoadInProgress)?;
            let message = Message::Ask(input, conditions, sender, place);
            let sent = shard.messages.send(message);
            sent.map_err(|_| ErrorCode::NotCoordinator)
        });
        async move {
            sent?;
            receiver.await.unwrap_or(Err(ErrorCode::NotCoordinator))
        }
    }

    /// The partitions that the image lets this node lead.
    pub(crate) fn led_indexes(&self) -> Vec<i32> {
        let all = 0..self.partition_count();
        let deployment = &self.context.deployment;
        if !deployment.is_member() {
            return all.collect();
        }
        let image = self.context.metadata.load();
        let leader = |index| partition_state(&image, M::TOPIC, index).map(|state| state.leader);
        all.filter(|index| leader(*index) == Some(deployment.node_id))
            .collect()
    }

    /// Sends a request to every shard that this node leads.
    pub(crate) async fn ask_all(
        &self,
        input: impl Fn(RequestId) -> M::Input + Clone + Send + 'static,
    ) -> Result<Vec<M::Reply>, ErrorCode> {
        let mut replies = Vec::new();
        for index in self.led_indexes() {
            replies.push(match self.ask_shard(index, input.clone()).await {
                // The shard has just ended. The client has no key to find another coordinator for, so it must ask again.
                Err(ErrorCode::NotCoordinator) if self.context.deployment.is_member() => {
                    return Err(ErrorCode::CoordinatorLoadInProgress);
                }
                reply => reply?,
            });
        }
        Ok(replies)
    }

    /// Sends an input to every shard that runs.
    ///
    /// The caller is the controller, so it must not wait for a shard that loads and has a full mailbox.
    fn tell_running(&self, input: impl Fn() -> M::Input) {
        let shards = lock(&self.shards);
        for shard in shards.values() {
            // A shard that has ended reads the metadata when it loads again.
            let _ = shard
                .mailbox
                .messages
                .send(Message::Tell(Box::new(input())));
        }
    }

    /// The number of partitions of the topic, or 0 if it doesn't exist.
    pub(crate) fn partition_count(&self) -> i32 {
        let image = self.context.metadata.load();
        let count = image
            .topic(M::TOPIC)
            .map_or(0, |topic| topic.partitions.len());
        i32::try_from(count).unwrap_or(i32::MAX)
    }
}
