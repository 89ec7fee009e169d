//! The records that a producer holds, as batches by partition. It decides what to send and when, and what a response means.
//!
//! Pure: no I/O and no clock. Invariants:
//! - Each partition has at most one batch in flight, so records stay in order whatever fails.
//! - An idempotent batch keeps its producer id, epoch and sequence until it is known whether it was stored.
//! - If a batch is given up while that is unknown, its partition continues in a new epoch. So the broker refuses the old batch if it arrives
//!   late, and never takes the next one for a duplicate.

mod batch;
mod lane;
mod schedule;

use std::collections::{BTreeSet, HashMap};
use std::time::Instant;

use mainstem_protocol::batch::{BatchBuilder, BatchError};
use mainstem_protocol::{ErrorCode, Str};
use tokio::sync::OwnedSemaphorePermit;

use super::{Delivery, NewRecord, ProducerOptions, SendError};
use crate::ClientError;
use lane::Lane;
use schedule::{Schedule, Wait};

pub(super) use batch::Batch;

/// A partition of a topic.
pub(super) type Place = (Str, i32);

/// A producer id and its epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) id: i64,
    pub(crate) epoch: i16,
}

/// What an attempt to send a batch led to.
#[derive(Clone, Debug)]
pub(super) enum Attempt {
    /// It is stored.
    Stored { base_offset: Option<i64> },
    /// The leader was found; nothing was sent yet.
    Routed,
    /// The broker rejected it.
    Rejected(SendError),
    /// There is no leader, or no connection to it. Nothing was sent.
    Unsent(ClientError),
    /// There is no response.
    Failed(ClientError),
    /// It can't be written.
    Unwritable(BatchError),
}

/// What to do now.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) batches: Vec<(Place, Batch)>,
    /// When to look again.
    pub(super) next: Option<Instant>,
    /// True if batches wait for a producer id.
    pub(super) needs_identity: bool,
    /// The partitions that were looked at.
    #[cfg(test)]
    looks: usize,
}

#[derive(Debug)]
pub(super) struct Buffer {
    options: ProducerOptions,
    is_transactional: bool,
    identity: Option<Identity>,
    lanes: HashMap<Place, Lane>,
    /// Partitions that have records.
    active: BTreeSet<Place>,
    schedule: Schedule,
    /// Where records without a key go until their batch is full.
    sticky: HashMap<Str, i32>,
    /// Why the transaction failed, or the producer stopped. Everything else is refused.
    failure: Option<SendError>,
}

impl Buffer {
    pub(super) fn new(options: ProducerOptions, is_transactional: bool) -> Self {
        Self {
            options,
            is_transactional,
            identity: None,
            lanes: HashMap::new(),
            active: BTreeSet::new(),
            schedule: Schedule::default(),
            sticky: HashMap::new(),
            failure: None,
        }
    }

    /// True if everything is stored or given up.
    pub(super) fn is_empty(&self) -> bool {
        self.active.is_empty()
    }

    pub(super) fn set_identity(&mut self, identity: Identity) {
        self.identity = Some(identity);
        self.schedule.identity_arrived();
    }

    /// Starts a transaction. Sequences continue if the epoch is the same.
    pub(super) fn begin(&mut self, identity: Identity) {
        assert!(self.is_empty(), "the previous transaction has ended");
        self.failure = self
            .failure
            .take_if(|failure| matches!(failure, SendError::Ended));
        for lane in self.lanes.values_mut() {
            if lane.identity != Some(identity) {
                *lane = Lane::default();
            }
        }
        self.identity = Some(identity);
    }

    fn stops_at_failure(&self) -> bool {
        self.is_transactional || self.options.stop_at_failure
    }

    /// Why the transaction failed, if it did.
    pub(super) fn failure(&self) -> Option<SendError> {
        self.failure.clone()
    }

    /// Fails the transaction or stops the producer, and gives up everything that isn't in flight.
    pub(super) fn discard(&mut self, cause: SendError) {
        let failure = self.failure.get_or_insert(cause).clone();
        self.refuse(&SendError::Stopped(Box::new(failure)));
    }

    /// Gives up everything that isn't in flight, because there is no producer id for it.
    pub(super) fn no_identity(&mut self, error: SendError) {
        match self.stops_at_failure() {
            true => self.discard(error),
            false => self.refuse(&error),
        }
    }

    /// Gives up everything that isn't in flight.
    fn refuse(&mut self, error: &SendError) {
        let lanes = &mut self.lanes;
        self.active.retain(|place| {
            let Some(lane) = lanes.get_mut(place) else {
                return false;
            };
            let batches = lane.open.take().into_iter().chain(lane.closed.drain(..));
            batches.for_each(|batch| batch.fail(error.clone()));
            lane.in_flight
        });
        self.schedule = Schedule::default(); // only responses are left to wait for
    }

    /// Refuses everything from now on, because nobody sends it any more.
    pub(super) fn abandon(&mut self) {
        self.discard(SendError::Ended);
        self.failure = Some(SendError::Ended);
        self.active.clear();
    }

    /// Where records without a key go at the moment.
    pub(super) fn sticky(&self, topic: &Str) -> Option<i32> {
        self.sticky.get(topic).copied()
    }

    pub(super) fn stick(&mut self, topic: &Str, partition: i32) {
        self.sticky.insert(topic.clone(), partition);
    }

    /// Adds a record. Returns true if the sender has to look at the buffer.
    pub(super) fn append(
        &mut self,
        place: &Place,
        record: &NewRecord<'_>,
        room: OwnedSemaphorePermit,
        now: Instant,
    ) -> Result<(Delivery, bool), SendError> {
        if let Some(failure) = &self.failure {
            return Err(SendError::Stopped(Box::new(failure.clone())));
        }
        let limit = self.options.batch_bytes;
        if !self.lanes.contains_key(place) {
            self.lanes.insert(place.clone(), Lane::default());
        }
        let Some(lane) = self.lanes.get_mut(place) else {
            unreachable!("the lane was just created");
        };
        let size = record.size_max();
        let is_full = |batch: &Batch, more: usize| batch.builder.size_estimate() + more > limit;
        // A large record goes into a batch of its own: a topic limits the size of batches, not of records.
        let mut is_news = lane.open.as_ref().is_some_and(|open| is_full(open, size));
        if is_news {
            lane.closed.extend(lane.open.take());
            self.sticky.remove(&place.0);
        }
        let batch = match &mut lane.open {
            Some(batch) => {
                batch.room.merge(room);
                batch
            }
            none => {
                is_news = true;
                self.active.insert(place.clone());
                none.insert(Batch::new(room, now, self.is_transactional))
            }
        };
        let delivery = batch.promise.delivery(batch.builder.count());
        let (key, value) = (record.key, record.value);
        batch
            .builder
            .append(record.timestamp, key, value, record.headers);
        if is_full(batch, 0) {
            is_news = true;
            lane.closed.extend(lane.open.take());
            self.sticky.remove(&place.0);
        }
        if is_news {
            self.schedule.touch(place);
        }
        Ok((delivery, is_news))
    }

    /// Like [`Self::append`] for each record. `room` is for all of them. `taken` gets a delivery for each batch, and the number of its new records.
    pub(super) fn append_run<'a>(
        &mut self,
        place: &Place,
        records: impl Iterator<Item = &'a NewRecord<'a>>,
        mut room: OwnedSemaphorePermit,
        now: Instant,
        taken: &mut dyn FnMut(Delivery, u64),
    ) -> Result<bool, SendError> {
        // Records that are larger than the whole buffer have less room than they take.
        let mut share = |bytes: usize| {
            room.split(bytes.min(room.num_permits()))
                .expect("no more is taken than is left")
        };
        let (mut records, mut is_news) = (records.peekable(), false);
        while let Some(first) = records.next() {
            let (delivery, has_changed) =
                self.append(place, first, share(first.size_max()), now)?;
            is_news |= has_changed;
            let Some(batch) = self
                .lanes
                .get_mut(place)
                .and_then(|lane| lane.open.as_mut())
            else {
                taken(delivery, 1);
                continue;
            };
            let mut count = 1;
            let (builder, limit, mut bytes) = (&mut batch.builder, self.options.batch_bytes, 0);
            while let Some(record) =
                records.next_if(|next| builder.size_estimate() + next.size_max() <= limit)
            {
                builder.append(record.timestamp, record.key, record.value, record.headers);
                (bytes, count) = (bytes + record.size_max(), count + 1);
            }
            taken(delivery, count);
            batch.room.merge(share(bytes));
        }
        Ok(is_news)
    }

    /// Adds a batch that gets no other records.
    pub(super) fn append_batch(
        &mut self,
        place: &Place,
        records: BatchBuilder,
        room: OwnedSemaphorePermit,
        now: Instant,
    ) -> Result<Delivery, SendError> {
        if let Some(failure) = &self.failure {
            return Err(SendError::Stopped(Box::new(failure.clone())));
        }
        let mut batch = Batch::new(room, now, self.is_transactional);
        batch.builder = records;
        let delivery = batch.promise.delivery(0);
        let lane = self.lanes.entry(place.clone()).or_default();
        lane.closed.extend(lane.open.take());
        lane.closed.push_back(batch);
        self.active.insert(place.clone());
        self.schedule.touch(place);
        Ok(delivery)
    }

    /// Decides what to send. With `hurry`, batches don't linger.
    pub(super) fn plan(&mut self, now: Instant, hurry: bool) -> Plan {
        let mut plan = Plan::default();
        let mut failure = None;
        let (stops_at_failure, options) = (self.stops_at_failure(), &self.options);
        for place in self.schedule.take_due(now, hurry) {
            #[cfg(test)]
            {
                plan.looks += 1;
            }
            let Some(lane) = self.lanes.get_mut(&place) else {
                continue;
            };
            if lane.close_due(now, hurry, options) {
                self.sticky.remove(&place.0);
            }
            let mut wait = Wait {
                lingers: lane.open.is_some(),
                ..Wait::default()
            };
            if lane.in_flight {
                self.schedule.wait(place, wait);
                continue; // its response comes first
            }
            while let Some((batch, error)) = lane.expire(&place, now, options) {
                lane.give_up(&batch, self.is_transactional);
                batch.fail(error.clone());
                failure = Some(error);
            }
            if stops_at_failure && failure.is_some() {
                continue; // nothing may be stored after it
            }
            if std::mem::take(&mut lane.needs_new_id) {
                self.identity = None;
            }
            lane.identity = lane.identity.or(self.identity);
            if options.idempotent && lane.identity.is_none() {
                wait.needs_identity = true;
            } else if let Some(batch) = lane.take(now, options, self.is_transactional) {
                plan.batches.push((place.clone(), batch));
            }
            if lane.is_empty() {
                self.active.remove(&place);
            } else {
                wait.alarm = lane.alarm(now, options);
                self.schedule.wait(place, wait);
            }
        }
        if let Some(failure) = failure.filter(|_| stops_at_failure) {
            self.discard(failure);
        }
        plan.next = self.schedule.next_alarm();
        plan.needs_identity = self.schedule.needs_identity();
        plan
    }

    /// Takes the result of an attempt.
    pub(super) fn settle(
        &mut self,
        place: &Place,
        mut batch: Batch,
        attempt: Attempt,
        (now, chance): (Instant, u64),
    ) {
        let Some(lane) = self.lanes.get_mut(place) else {
            return;
        };
        lane.in_flight = false;
        self.schedule.touch(place);
        let error = match attempt {
            Attempt::Stored { base_offset } => return lane.stored(&batch, place.1, base_offset),
            // An earlier attempt was successful, and its response was lost.
            Attempt::Rejected(error)
                if batch.in_doubt && error.code() == Some(ErrorCode::DuplicateSequenceNumber) =>
            {
                return lane.stored(&batch, place.1, None);
            }
            Attempt::Routed if self.failure.is_none() => return lane.closed.push_front(batch),
            Attempt::Routed => None,
            Attempt::Unsent(cause) => batch.missed(cause),
            Attempt::Failed(cause) => {
                batch.in_doubt |= cause.is_in_doubt();
                batch.missed(cause)
            }
            Attempt::Rejected(error) => {
                lane.rejected(&mut batch, (error, now), self.is_transactional)
            }
            Attempt::Unwritable(cause) => Some(SendError::Unwritable {
                topic: place.0.clone(),
                partition: place.1,
                cause,
            }),
        };
        // After a failure that stops the producer, nothing is sent again.
        let stopped = self.failure.iter().cloned().map(Box::new);
        let Some(error) = error.or_else(|| stopped.map(SendError::Stopped).next()) else {
            lane.retry_at = Some(now + batch.backoff.next(chance));
            return lane.closed.push_front(batch);
        };
        lane.give_up(&batch, self.is_transactional);
        batch.fail(error.clone());
        if self.stops_at_failure() {
            self.discard(error);
        }
    }
}

#[cfg(test)]
mod tests;
