//! Lets the requests of one caller share batches. While a partition's batch is in flight, the next one gathers, so nothing lingers.
//!
//! Invariants:
//! - A request never fails for the records of another. If the broker rejects a shared batch, each run is sent again by itself.
//! - In each partition, the stored records of a request are its first ones.

use std::cell::RefCell;
use std::collections::{HashMap, VecDeque};
use std::rc::Rc;
use std::time::Instant;

use futures::future::join_all;
use mainstem_client::when::now_ms;
use mainstem_client::{Cluster, Producer, SendError};
use mainstem_protocol::Str;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use tokio::sync::oneshot;
use tokio::task::spawn_local;

use super::{Fate, Load, Report, producer_options};
use crate::limits::PATIENCE;
use crate::records::Run;
use crate::refusal::Refusal;

type Place = (Str, i32);

pub(crate) struct Batcher {
    producer: Producer,
    /// A partition has a queue for as long as a task drains it.
    queues: RefCell<HashMap<Place, VecDeque<Waiting>>>,
}

struct Waiting {
    load: Rc<Load>,
    run: Run,
    since: Instant,
    reply: oneshot::Sender<(Run, Fate)>,
}

impl Waiting {
    fn settle(self, result: Result<Option<i64>, SendError>) {
        let fate = result.map_err(|error| self.run.explain(error));
        drop(self.reply.send((self.run, fate)));
    }
}

impl Batcher {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        Self {
            producer: Producer::new(cluster, producer_options()),
            queues: RefCell::default(),
        }
    }

    pub(crate) async fn store(
        self: &Rc<Self>,
        load: &Rc<Load>,
        partitions: Vec<Vec<Run>>,
    ) -> Report {
        let stored = join_all(
            partitions
                .into_iter()
                .map(|runs| self.store_in_order(load, runs)),
        )
        .await;
        Report {
            runs: stored.into_iter().flatten().collect(),
            is_duplicate: false,
        }
    }

    async fn store_in_order(self: &Rc<Self>, load: &Rc<Load>, runs: Vec<Run>) -> Vec<(Run, Fate)> {
        let mut settled: Vec<(Run, Fate)> = Vec::with_capacity(runs.len());
        for run in runs {
            let next = match settled.last() {
                Some((_, Err(refusal))) => (run, Err(refusal.clone())),
                _ => self
                    .enqueue(load.clone(), run)
                    .await
                    .expect("`drain` settles every run"),
            };
            settled.push(next);
        }
        settled
    }

    fn enqueue(self: &Rc<Self>, load: Rc<Load>, run: Run) -> oneshot::Receiver<(Run, Fate)> {
        let mut queues = self.queues.borrow_mut();
        let queue = queues
            .entry((load.topic.name.clone(), run.partition))
            .or_insert_with_key(|place| {
                spawn_local(self.clone().drain(place.clone()));
                VecDeque::new()
            });
        let (reply, settled) = oneshot::channel();
        queue.push_back(Waiting {
            load,
            run,
            since: Instant::now(),
            reply,
        });
        settled
    }

    async fn drain(self: Rc<Self>, place: Place) {
        while let Some(group) = self.next_group(&place) {
            let mut result = self.send(&place, &group).await;
            let must_split = group.len() > 1 && matches!(result, Err(SendError::Rejected { .. }));
            for waiting in group {
                if must_split {
                    result = self.send(&place, std::slice::from_ref(&waiting)).await;
                }
                let count = waiting.run.indexes.len() as i64;
                waiting.settle(result.clone());
                if let Ok(Some(offset)) = &mut result {
                    *offset += count;
                }
            }
        }
        self.queues.borrow_mut().remove(&place);
    }

    fn next_group(&self, place: &Place) -> Option<Vec<Waiting>> {
        let mut queues = self.queues.borrow_mut();
        let queue = queues.get_mut(place)?;
        while let Some(late) = queue.pop_front_if(|it| it.since.elapsed() > PATIENCE) {
            drop(late.reply.send((late.run, Err(Refusal::Busy))));
        }
        let (room, mut bytes) = (queue.front()?.load.topic.batch_room(), 0);
        let fitting = queue.iter().take_while(|it| {
            bytes += it.run.bytes;
            bytes <= room
        });
        let count = fitting.count().max(1);
        Some(queue.drain(..count).collect())
    }

    async fn send(&self, place: &Place, group: &[Waiting]) -> Result<Option<i64>, SendError> {
        let (mut batch, now) = (BatchBuilder::new(BatchOptions::default()), now_ms());
        batch.reserve(group.iter().map(|it| it.run.bytes).sum());
        for Waiting { load, run, .. } in group {
            run.append_to(&mut batch, &load.records, now);
        }
        let delivery = self.producer.send_batch(place, batch).await?;
        Ok(delivery.await?.offset)
    }
}
