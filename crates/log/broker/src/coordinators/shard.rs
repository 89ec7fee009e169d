//! The task of one shard. It loads the shard, handles its requests, and sends replies and starts jobs once they're committed.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use mainstem_coordinator::{
    AppendError, Context, LostLeadership, Offset, Outcome, RecordAppender, RequestId, Shard,
    Timestamp, Unwritten,
};
use mainstem_metadata::MetadataImage;
use mainstem_protocol::ErrorCode;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use super::load::load;
use super::{Commit, Machine, Message, ShardInputs};
use crate::clock::{now_ms, random_bytes};
use crate::offload::Offload;
use crate::partition::{Conditions, Lack, Partition};
use crate::producer_ids::ProducerIds;

/// With fewer waiting requests than this, those of disconnected clients aren't removed.
const WAITING_MIN: usize = 64;
/// How long the task sleeps when no timer is set.
const IDLE: Duration = Duration::from_secs(3_600);

/// What a shard's task needs to start.
pub(super) struct Start<M: Machine> {
    pub(super) partition: Arc<Partition>,
    pub(super) loading: Offload,
    pub(super) settings: M::Settings,
    pub(super) image: Arc<MetadataImage>,
    pub(super) producer_ids: Arc<ProducerIds>,
    pub(super) tools: M::Tools,
    pub(super) inputs: ShardInputs<M>,
}

/// Appends the records of a machine to the shard's partition.
struct Appender<'a, M> {
    partition: &'a Arc<Partition>,
    conditions: Conditions,
    machine: PhantomData<M>,
}

impl<M: Machine> RecordAppender<M::Record> for Appender<'_, M> {
    fn append(&mut self, records: &[M::Record]) -> Result<Offset, AppendError> {
        let partition = self.partition;
        let batch = M::encode(records, partition.leader_epoch, now_ms()).map_err(|error| {
            // The client sent something that can't be encoded. Only its own request fails.
            tracing::warn!(topic = M::TOPIC, partition = partition.index, %error, "can't write records");
            Unwritten::NoForm
        })?;
        match partition.append_internal(batch, self.conditions) {
            Ok((appended, _)) => Ok(Offset(appended.last + 1)),
            Err(refusal) if refusal.lacks() == Some(Lack::Room) => Err(Unwritten::NoRoom.into()),
            Err(refusal) => {
                if let Some(code) = refusal.producer_code() {
                    return Err(Unwritten::Refused(code).into());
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
    partition: Arc<Partition>,
    shard: Shard<M>,
    producer_ids: Arc<ProducerIds>,
    tools: M::Tools,
    inputs: ShardInputs<M>,
    waiting: BTreeMap<RequestId, oneshot::Sender<Outcome<M>>>,
    /// Once this many requests wait, those of disconnected clients are removed.
    look_at: usize,
    next_request: u64,
    /// Completes when the first parked replies can be sent.
    committed: Option<Commit>,
    /// Dropping the driver aborts them. So no job of this shard runs once the shard is loaded again.
    jobs: JoinSet<()>,
}

/// Runs until the mailbox is closed or an append fails.
pub(super) async fn run<M: Machine>(
    start: Start<M>,
    mut mailbox: mpsc::UnboundedReceiver<Message<M>>,
) {
    let partition = start.partition;
    let shard: Shard<M> = match load(&partition, &start.loading, start.settings).await {
        Ok(shard) => shard,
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
        shard,
        producer_ids: start.producer_ids,
        tools: start.tools,
        inputs: start.inputs,
        waiting: BTreeMap::new(),
        look_at: WAITING_MIN,
        next_request: 0,
        committed: None,
        jobs: JoinSet::new(),
    };
    for input in first {
        if driver.input(input).is_err() {
            return;
        }
    }
    while driver.turn(&mut mailbox).await.is_ok() {}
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
                committed.map_err(|code| {
                    // These decisions will never be durable. End the task, so that no request waits forever.
                    tracing::error!(topic = M::TOPIC, partition = self.partition.index, %code, "unloaded the {} of a partition", M::CONTENT);
                    Ended
                })?;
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
                for input in self.shard.due(Timestamp(now_ms())) {
                    self.input(input)?;
                }
            }
        }
        Ok(())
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
        let mut cx = Context {
            now: Timestamp(now_ms()),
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
            self.committed = Some(Box::pin(self.partition.committed_on_control(offset)));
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
        let left = u64::try_from(at.saturating_sub(now_ms())).unwrap_or(0);
        Duration::from_millis(left).min(IDLE)
    }
}
