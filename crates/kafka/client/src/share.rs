//! The share consumer: reads topics as a queue, and acknowledges each record (KIP-932).
//!
//! Each delivery counts against a record's limit, even if nobody looked at it. So nothing is fetched ahead: a poll asks one leader after
//! the other, and returns the first records that it acquires. Invariant: only the caller accepts or rejects a record.

mod holding;
mod offsets;
mod session;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mainstem_protocol::{Str, Uuid};

use crate::consumer::Place;
use crate::group::assignment::{assigned, by_topic};
use crate::group::membership::new_member_id;
use crate::limits::{FAILOVER_BACKOFF, SHARE_TURN, SHARE_WAIT};
use crate::{ClientError, Cluster, GroupEvent, GroupKind, MemberOptions, Membership, Record};
use session::Session;

pub use offsets::ShareOffset;

/// The partitions of one leader, each with the name of its topic.
type Route = BTreeMap<(Uuid, i32), Str>;

/// A record that is locked for this consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcquiredRecord {
    /// The record.
    pub record: Record,
    /// 1 for its first delivery.
    pub delivery_count: i16,
}

/// What becomes of an acquired record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum Acknowledgement {
    /// It was processed, and isn't delivered again.
    Accept = 1,
    /// It is delivered again, up to the group's limit.
    Release = 2,
    /// It can't be processed, and goes to the group's dead-letter topic if there is one.
    Reject = 3,
}

/// The partitions whose acknowledgements weren't confirmed, and why. Their records may or may not come again.
pub type Unconfirmed = BTreeMap<(Str, i32), ClientError>;

/// A member of a share group. Dropping it releases its records.
#[derive(Debug)]
pub struct ShareConsumer {
    cluster: Cluster,
    group: Str,
    member: Str,
    membership: Membership,
    assigned: Vec<Place>,
    /// By leader. A session is taken out while it has a request in flight, so a caller that stops waiting closes it.
    sessions: BTreeMap<i32, Session>,
    /// When to try again with each leader that failed.
    resting: BTreeMap<i32, Instant>,
    /// The leader that was asked last. Only its session can hold records.
    turn: i32,
    /// Fetches in a row that found nothing.
    misses: usize,
}

impl ShareConsumer {
    /// Joins a share group to read `topics`. The group's configuration decides where it starts, and how long locks last.
    pub fn join(cluster: &Cluster, options: MemberOptions, topics: &[Str]) -> Self {
        let member = new_member_id();
        let subscription = (GroupKind::Share, member.clone(), topics);
        Self {
            cluster: cluster.clone(),
            group: Str::from(&options.group),
            membership: Membership::subscribe(cluster, options, subscription),
            member,
            assigned: Vec::new(),
            sessions: BTreeMap::new(),
            resting: BTreeMap::new(),
            turn: -1,
            misses: 0,
        }
    }

    /// Acquires up to `records_max` records, or none if none come within `wait`. Apache Kafka 4.1 rounds the limit up to whole batches.
    ///
    /// Records of the previous poll that weren't acknowledged are released. After a retriable error, the next call tries again.
    pub async fn poll(
        &mut self,
        wait: Duration,
        records_max: u32,
    ) -> Result<Vec<AcquiredRecord>, ClientError> {
        let began = Instant::now();
        let left = || wait.saturating_sub(began.elapsed());
        self.release().await;
        loop {
            self.follow_group(Duration::ZERO).await?;
            let routes = self.routes().await?;
            self.sessions
                .retain(|leader, _| routes.contains_key(leader));
            self.resting.retain(|_, until| *until > Instant::now());
            let later = routes.range(self.turn.saturating_add(1)..);
            let next = later
                .chain(&routes)
                .find(|it| !self.resting.contains_key(it.0));
            if let Some((leader, route)) = next.filter(|_| records_max > 0) {
                let wait = match routes.len() {
                    1 => SHARE_WAIT,
                    count if self.misses >= count => SHARE_TURN,
                    _ => Duration::ZERO,
                };
                (self.turn, self.misses) = (*leader, self.misses.saturating_add(1));
                let found = self.fetch(route, wait.min(left()), records_max).await;
                let found = found.inspect_err(|_| self.rest(route))?;
                if !found.is_empty() {
                    self.misses = 0;
                    return Ok(found);
                }
                self.release().await; // it may hold offsets without records
            } else {
                self.follow_group(left().min(SHARE_TURN)).await?;
            }
            if left().is_zero() {
                return Ok(Vec::new());
            }
        }
    }

    /// Acknowledges the records of the last poll, in their order. Those beyond the end of the list are released.
    pub async fn acknowledge(&mut self, each: &[Acknowledgement]) -> Result<(), Unconfirmed> {
        let Some(mut session) = self.sessions.remove(&self.turn) else {
            return Ok(());
        };
        let unconfirmed = session.acknowledge(each).await;
        if unconfirmed.is_empty() {
            self.sessions.insert(self.turn, session);
            return Ok(());
        }
        // Closing the session releases whatever it still holds.
        unconfirmed.keys().for_each(|it| self.cluster.forget(&it.0));
        Err(unconfirmed)
    }

    /// Releases the records that weren't acknowledged, and leaves the group.
    pub async fn leave(&mut self) -> Result<(), ClientError> {
        self.release().await;
        self.sessions.clear();
        self.assigned.clear();
        self.membership.leave().await
    }

    async fn release(&mut self) {
        let _ = self.acknowledge(&[]).await; // a failure releases them too
    }

    /// Takes the group's next event, if it comes in time. Members may share a partition, so a revocation needs no action.
    async fn follow_group(&mut self, wait: Duration) -> Result<(), ClientError> {
        let event = tokio::select! {
            biased;
            event = self.membership.next() => event?,
            () = async {}, if wait.is_zero() => return Ok(()),
            () = tokio::time::sleep(wait) => return Ok(()),
        };
        match event {
            GroupEvent::Assigned { assignment, .. } => self.assigned = assigned(&assignment)?,
            GroupEvent::Lost => self.assigned.clear(),
            GroupEvent::Revoked => {}
        }
        Ok(())
    }

    /// The assigned partitions by leader. Fails only if none of them has one.
    async fn routes(&self) -> Result<BTreeMap<i32, Route>, ClientError> {
        let (mut routes, mut failure) = (BTreeMap::<i32, Route>::new(), None);
        for (topic, partitions) in by_topic(self.assigned.clone()) {
            let leaders = self.cluster.leaders(&topic, &partitions).await;
            let id = self.cluster.topic_id(&topic).await;
            for (index, leader) in partitions.into_iter().zip(leaders) {
                match (leader, id.clone()) {
                    (Ok(leader), Ok(id)) => {
                        routes
                            .entry(leader)
                            .or_default()
                            .insert((id, index), topic.clone());
                    }
                    (Err(error), _) | (_, Err(error)) => failure = Some(error),
                }
            }
        }
        failure
            .filter(|_| routes.is_empty())
            .map_or(Ok(routes), Err)
    }

    async fn fetch(
        &mut self,
        route: &Route,
        wait: Duration,
        records_max: u32,
    ) -> Result<Vec<AcquiredRecord>, ClientError> {
        let mut session = match self.sessions.remove(&self.turn).filter(Session::is_usable) {
            Some(session) => session,
            None => Session::open(&self.cluster, self.turn, (&self.group, &self.member)).await?,
        };
        let found = session.fetch(route, wait, records_max).await?;
        self.sessions.insert(self.turn, session);
        Ok(found)
    }

    /// Skips a leader for a moment after an error. Its partitions may have moved.
    fn rest(&mut self, route: &Route) {
        self.resting
            .insert(self.turn, Instant::now() + FAILOVER_BACKOFF);
        route.values().for_each(|topic| self.cluster.forget(topic));
    }
}
