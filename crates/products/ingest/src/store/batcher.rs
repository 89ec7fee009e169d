//! Lets the requests of one caller share batches. While a partition's batch is in flight, the next one gathers, so nothing lingers.
//!
//! Invariants:
//! - A request never fails for the records of another. If the broker rejects a shared batch, each run is sent again by itself.
//! - If the broker blames records, their run is sent again without them. Of the others, the stored ones are the first in each partition.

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
use crate::limits::MAX_WAIT;
use crate::records::{Rejections, Run};
use crate::refusal::Refusal;

type Place = (Str, i32);
/// `None` if the run has waited too long to be sent.
type Sent = (Run, Option<Result<Option<i64>, SendError>>);

pub(crate) struct Batcher {
    producer: Producer,
    /// A partition has a queue for as long as a task drains it.
    queues: RefCell<HashMap<Place, VecDeque<Waiting>>>,
}

struct Waiting {
    load: Rc<Load>,
    run: Run,
    since: Instant,
    reply: oneshot::Sender<Sent>,
}

impl Waiting {
    fn settle(self, result: Result<Option<i64>, SendError>) {
        drop(self.reply.send((self.run, Some(result))));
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
        rejections: Rejections,
    ) -> Report {
        let rejections = RefCell::new(rejections);
        let stored = join_all(
            partitions
                .into_iter()
                .map(|runs| self.store_in_order(load, runs, &rejections)),
        )
        .await;
        Report {
            runs: stored.into_iter().flatten().collect(),
            rejections: rejections.into_inner(),
            is_duplicate: false,
        }
    }

    async fn store_in_order(
        self: &Rc<Self>,
        load: &Rc<Load>,
        runs: Vec<Run>,
        rejections: &RefCell<Rejections>,
    ) -> Vec<(Run, Fate)> {
        let mut settled: Vec<(Run, Fate)> = Vec::with_capacity(runs.len());
        for run in runs {
            let next = match settled.last() {
                Some((_, Err(refusal))) => Some((run, Err(refusal.clone()))),
                _ => self.store_sound(load, run, rejections).await,
            };
            settled.extend(next);
        }
        settled
    }

    /// `None` if the broker blames every record.
    async fn store_sound(
        self: &Rc<Self>,
        load: &Rc<Load>,
        mut run: Run,
        rejections: &RefCell<Rejections>,
    ) -> Option<(Run, Fate)> {
        while !run.indexes.is_empty() {
            let sent;
            (run, sent) = self
                .enqueue(load.clone(), run)
                .await
                .expect("`drain` settles every run");
            let error = match sent {
                None => return Some((run, Err(Refusal::Busy))),
                Some(Ok(offset)) => return Some((run, Ok(offset))),
                Some(Err(error)) => error,
            };
            let blamed = run.blamed(&error);
            if blamed.is_empty() {
                let refusal = run.explain(error);
                return Some((run, Err(refusal)));
            }
            run.indexes.retain(|index| !blamed.contains_key(index));
            let mut rejections = rejections.borrow_mut();
            for (index, reason) in blamed {
                rejections.add(index, || Refusal::rejected(index, reason));
            }
        }
        None
    }

    fn enqueue(self: &Rc<Self>, load: Rc<Load>, run: Run) -> oneshot::Receiver<Sent> {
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
        while let Some(late) = queue.pop_front_if(|it| it.since.elapsed() > MAX_WAIT) {
            drop(late.reply.send((late.run, None)));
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
