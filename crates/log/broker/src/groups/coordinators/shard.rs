//! The task of one shard. It loads the shard, handles its requests, and sends replies and starts jobs once they're committed.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use mainstem_coordinator::{
    AppendError, AppendFailure, DecisionContext, LostLeadership, Offset, RecordAppender, RequestId,
    Shard, ShardResult, Timestamp,
};
use mainstem_metadata::MetadataImage;
use mainstem_protocol::ErrorCode;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use super::cluster::{ClusterSource, ImageView};
use super::load::{LoadError, load};
use super::{Commit, Machine, Message, ShardInputs};
use crate::deployment::ProducerIds;
use crate::limits::{SHARD_COMMIT_WAIT, SHARD_LOAD_WAIT};
use crate::replica::partition::{Conditions, ExhaustedResource, Leadership};
use crate::runtime::clock::{now_ms, random_bytes};
use crate::runtime::offload::Offload;
use crate::runtime::trusted_clock::TrustedClock;

/// With fewer waiting requests than this, those of disconnected clients aren't removed.
const WAITING_MIN: usize = 64;
/// How long the task sleeps when no timer is set.
const IDLE: Duration = Duration::from_secs(3_600);

/// What a shard's task needs to start.
pub(super) struct Start<M: Machine> {
    pub(super) partition: Leadership,
    pub(super) loading: Offload,
    pub(super) settings: M::Settings,
    pub(super) image: Arc<MetadataImage>,
    pub(super) source: Arc<ClusterSource>,
    /// A member's commits depend on other nodes, so its requests wait only for a limited time.
    pub(super) is_member: bool,
    pub(super) clock: Arc<TrustedClock>,
    pub(super) producer_ids: Arc<ProducerIds>,
    pub(super) tools: M::Tools,
    pub(super) inputs: ShardInputs<M>,
}

/// Appends the records of a machine to the shard's partition.
struct Appender<'a, M> {
    partition: &'a Leadership,
    conditions: Conditions,
    machine: PhantomData<M>,
}

impl<M: Machine> RecordAppender<M::Record> for Appender<'_, M> {
    fn append(&mut self, records: &[M::Record]) -> Result<Offset, AppendError> {
        let partition = self.partition;
        let batch = M::encode(records, partition.leader_epoch, now_ms()).map_err(|error| {
            // The client sent something that can't be encoded. Only its own request fails.
            tracing::warn!(topic = M::TOPIC, partition = partition.index, %error, "can't write records");
            AppendFailure::NoForm
        })?;
        match partition.append_internal(batch, self.conditions) {
            Ok((appended, _)) => Ok(Offset(appended.last + 1)),
            Err(refusal) if refusal.lacks() == Some(ExhaustedResource::Room) => {
                Err(AppendFailure::NoRoom.into())
            }
            Err(refusal) if refusal.code() == ErrorCode::NotEnoughReplicas => {
                // Apache Kafka returns the same code.
                Err(AppendFailure::Refused(ErrorCode::CoordinatorNotAvailable).into())
            }
            Err(refusal) if refusal.code() == ErrorCode::NotLeaderOrFollower => {
                Err(LostLeadership.into())
            }
            Err(refusal) => {
                if let Some(code) = refusal.producer_code() {
                    return Err(AppendFailure::Refused(code).into());
                }
                let error = refusal.to_string();
                tracing::error!(
                    topic = M::TOPIC,
                    partition = partition.index,
                    error,
                    "unloading the {} of a partition; the next request loads them again",
                    M::CONTENT
                );
                Err(LostLeadership.into())
            }
        }
    }
}

/// A shard, and the requests that wait for its replies.
struct Driver<M: Machine> {
    partition: Leadership,
    is_member: bool,
    shard: Shard<M>,
    source: Arc<ClusterSource>,
    clock: Arc<TrustedClock>,
    producer_ids: Arc<ProducerIds>,
    tools: M::Tools,
    inputs: ShardInputs<M>,
    waiting: BTreeMap<RequestId, oneshot::Sender<ShardResult<M>>>,
    /// Once this many requests wait, those of disconnected clients are removed.
    look_at: usize,
    next_request: u64,
    /// Completes when the first parked replies can be sent.
    committed: Option<Commit>,
    /// Dropping the driver aborts them. So no job of this shard runs once the shard is loaded again.
    jobs: JoinSet<()>,
}

/// Runs until the mailbox is closed, an append fails, or the leader epoch is over.
pub(super) async fn run<M: Machine>(
    start: Start<M>,
    mut mailbox: mpsc::UnboundedReceiver<Message<M>>,
) {
    let partition = start.partition;
    let loading = load(&partition, &start.loading, start.settings);
    let (loaded, early) = match start.is_member {
        true => limit_waits(loading, &mut mailbox).await,
        false => (loading.await, Vec::new()),
    };
    let shard: Shard<M> = match loaded {
        Ok(shard) => shard,
        Err(LoadError::Deposed) => return,
        Err(error) => {
            tracing::error!(topic = M::TOPIC, partition = partition.index, %error, "can't load the {} of a partition", M::CONTENT);
            return;
        }
    };
    let first = shard
        .state()
        .after_loading(&start.image, partition.leader_epoch);
    drop(start.image);
    let mut driver = Driver {
        partition,
        is_member: start.is_member,
        shard,
        source: start.source,
        clock: start.clock,
        producer_ids: start.producer_ids,
        tools: start.tools,
        inputs: start.inputs,
        waiting: BTreeMap::new(),
        look_at: WAITING_MIN,
        next_request: 0,
        committed: None,
        jobs: JoinSet::new(),
    };
    let first = first
        .into_iter()
        .map(|input| Message::Tell(Box::new(input)));
    for message in first.chain(early) {
        if driver.message(message).is_err() {
            return;
        }
    }
    while driver.turn(&mut mailbox).await.is_ok() {}
}

/// Waits for `loading`. If that takes long, it rejects requests, and returns the other messages that arrived meanwhile.
///
/// The end of the log isn't committed while too few replicas are in sync, which may last for hours.
async fn limit_waits<M: Machine, T>(
    loading: impl Future<Output = T>,
    mailbox: &mut mpsc::UnboundedReceiver<Message<M>>,
) -> (T, Vec<Message<M>>) {
    let (mut loading, mut early) = (pin!(loading), Vec::new());
    if let Ok(loaded) = tokio::time::timeout(SHARD_LOAD_WAIT, &mut loading).await {
        return (loaded, early);
    }
    loop {
        tokio::select! {
            biased;
            loaded = &mut loading => return (loaded, early),
            Some(message) = mailbox.recv() => match message {
                Message::Ask(_, _, reply, _) => {
                    let _ = reply.send(Err(ErrorCode::CoordinatorLoadInProgress));
                }
                Message::Tell(_) => early.push(message),
            },
        }
    }
}

/// The shard has ended: its mailbox is closed, or it can't write.
struct Ended;

impl From<LostLeadership> for Ended {
    fn from(_: LostLeadership) -> Self {
        Self
    }
}

async fn ready(committed: &mut Option<Commit>) -> Result<(), ErrorCode> {
    match committed {
        Some(committed) => committed.await,
        None => Ok(()),
    }
}

impl<M: Machine> Driver<M> {
    /// Handles the next message, commit or timer.
    async fn turn(
        &mut self,
        mailbox: &mut mpsc::UnboundedReceiver<Message<M>>,
    ) -> Result<(), Ended> {
        let sleep = self.until_next_timer();
        let waits = self.committed.is_some();
        tokio::select! {
            message = mailbox.recv() => self.message(message.ok_or(Ended)?)?,
            committed = ready(&mut self.committed), if waits => {
                committed.map_err(|code| self.uncommitted(code))?;
                self.committed = None;
                self.release();
            }
            Some(ended) = self.jobs.join_next() => {
                if let Err(error) = ended {
                    tracing::error!(topic = M::TOPIC, partition = self.partition.index, %error, "a job failed; it runs again when the {} are loaded", M::CONTENT);
                    return Err(Ended);
                }
            }
            () = tokio::time::sleep(sleep) => {
                for input in self.shard.due(Timestamp(self.clock.steady_ms())) {
                    self.input(input)?;
                }
            }
        }
        Ok(())
    }

    /// The parked decisions may never be committed. The task ends, so that no request waits forever, and the next shard finds out.
    fn uncommitted(&self, code: ErrorCode) -> Ended {
        let partition = self.partition.index;
        match code {
            ErrorCode::NotLeaderOrFollower => {}
            ErrorCode::RequestTimedOut | ErrorCode::NotEnoughReplicasAfterAppend => {
                tracing::warn!(topic = M::TOPIC, partition, %code, "the {} of a partition wait for its replicas", M::CONTENT);
            }
            _ => {
                tracing::error!(topic = M::TOPIC, partition, %code, "unloaded the {} of a partition", M::CONTENT);
            }
        }
        Ended
    }

    fn message(&mut self, message: Message<M>) -> Result<(), LostLeadership> {
        match message {
            Message::Ask(input, conditions, reply, _place) => {
                let id = RequestId(self.next_request);
                self.next_request += 1;
                self.waiting.insert(id, reply);
                self.input_if(input(id), conditions)
            }
            Message::Tell(input) => self.input(*input),
        }
    }

    fn input(&mut self, input: M::Input) -> Result<(), LostLeadership> {
        self.input_if(input, Conditions::default())
    }

    fn input_if(&mut self, input: M::Input, conditions: Conditions) -> Result<(), LostLeadership> {
        let mut random = || {
            let [a, b, c, d, e, f, g, h, ..] = random_bytes();
            u64::from_be_bytes([a, b, c, d, e, f, g, h])
        };
        let image = self.source.metadata.load();
        let mut cx = DecisionContext {
            cluster: &ImageView {
                image: &image,
                source: &self.source,
            },
            now: Timestamp(self.clock.steady_ms()),
            is_time_confirmed: self.clock.now_ms().is_some(),
            random: &mut random,
            next_producer_id: &mut || self.producer_ids.take(),
        };
        let mut log = Appender::<M> {
            partition: &self.partition,
            conditions,
            machine: PhantomData,
        };
        self.shard.handle(input, &mut cx, &mut log)?;
        self.release();
        Ok(())
    }

    /// Sends the replies and starts the jobs that are committed, and waits for the next commit.
    fn release(&mut self) {
        let offsets = self.partition.offsets();
        let high_watermark = offsets.map_or(0, |offsets| offsets.high_watermark);
        let released = self.shard.committed(Offset(high_watermark));
        for (id, reply) in released.replies {
            if let Some(waiting) = self.waiting.remove(&id) {
                let _ = waiting.send(reply);
            }
        }
        for job in released.jobs {
            let job = M::run_job(job, self.tools.clone(), self.inputs.clone());
            self.jobs.spawn(job);
        }
        if self.committed.is_none()
            && let Some(Offset(offset)) = self.shard.waits_for()
        {
            let committed = self.partition.committed_on_control(offset);
            self.committed = Some(match self.is_member {
                true => Box::pin(async {
                    let in_time = tokio::time::timeout(SHARD_COMMIT_WAIT, committed).await;
                    in_time.unwrap_or(Err(ErrorCode::RequestTimedOut))
                }),
                false => Box::pin(committed),
            });
        }
        // Remove the requests of disconnected clients, each time the number of waiting requests has doubled.
        if self.waiting.len() >= self.look_at {
            self.waiting.retain(|_, waiting| !waiting.is_closed());
            self.look_at = WAITING_MIN.max(2 * self.waiting.len());
        }
    }

    fn until_next_timer(&self) -> Duration {
        let Some(Timestamp(at)) = self.shard.next_due() else {
            return IDLE;
        };
        let left = u64::try_from(at.saturating_sub(self.clock.steady_ms())).unwrap_or(0);
        Duration::from_millis(left).min(IDLE)
    }
}
