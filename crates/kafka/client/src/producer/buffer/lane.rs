//! The batches of one partition, in order, and their sequences.

use std::collections::VecDeque;
use std::time::Instant;

use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::add_sequence;

use super::batch::Batch;
use super::{Identity, Place};
use crate::ClientError;
use crate::limits::DEPOSED_LEADER_TIME;
use crate::producer::delivery::Stored;
use crate::producer::{ProducerOptions, SendError};

#[derive(Debug, Default)]
pub(super) struct Lane {
    pub(super) open: Option<Batch>,
    pub(super) closed: VecDeque<Batch>,
    pub(super) in_flight: bool,
    pub(super) identity: Option<Identity>,
    next_sequence: i32,
    /// True after the last epoch.
    pub(super) needs_new_id: bool,
    pub(super) retry_at: Option<Instant>,
}

impl Lane {
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_none() && self.closed.is_empty() && !self.in_flight
    }

    /// Closes the open batch if it has lingered long enough.
    pub(super) fn close_due(
        &mut self,
        now: Instant,
        hurry: bool,
        options: &ProducerOptions,
    ) -> bool {
        let open = self
            .open
            .take_if(|open| hurry || open.since + options.linger <= now);
        let is_closed = open.is_some();
        self.closed.extend(open);
        is_closed
    }

    /// Removes the first batch if its time is over.
    pub(super) fn expire(
        &mut self,
        place: &Place,
        now: Instant,
        options: &ProducerOptions,
    ) -> Option<(Batch, SendError)> {
        let first = self.closed.front()?;
        if first.since + options.delivery_timeout > now {
            return None;
        }
        let batch = self.closed.pop_front()?;
        let error = batch.expired(place, options);
        Some((batch, error))
    }

    /// Takes the next batch, unless it has to wait for another attempt.
    pub(super) fn take(
        &mut self,
        now: Instant,
        options: &ProducerOptions,
        is_transactional: bool,
    ) -> Option<Batch> {
        if self.retry_at.is_some_and(|at| at > now) {
            return None;
        }
        let mut batch = self.closed.pop_front()?;
        self.in_flight = true;
        self.retry_at = None;
        let sequence = self.identity.map(|identity| (identity, self.next_sequence));
        batch.number(sequence, options, is_transactional);
        Some(batch)
    }

    /// When the partition needs attention next, apart from responses.
    pub(super) fn alarm(&self, now: Instant, options: &ProducerOptions) -> Option<Instant> {
        let linger_end = self.open.as_ref().map(|open| open.since + options.linger);
        let first = self.closed.front().filter(|_| !self.in_flight);
        let expiry = first.map(|first| first.since + options.delivery_timeout);
        let retry = self.retry_at.filter(|at| first.is_some() && *at > now);
        linger_end.into_iter().chain(expiry).chain(retry).min()
    }

    pub(super) fn stored(&mut self, batch: &Batch, partition: i32, base_offset: Option<i64>) {
        if let Some((_, base)) = batch.sequence {
            self.next_sequence = add_sequence(base, batch.builder.count());
        }
        batch.promise.settle(Ok(Stored {
            partition,
            base_offset,
        }));
    }

    /// Decides what a rejection means. Returns the error if it is final.
    pub(super) fn rejected(
        &mut self,
        batch: &mut Batch,
        (error, now): (SendError, Instant),
        is_transactional: bool,
    ) -> Option<SendError> {
        let code = error.code().unwrap_or(ErrorCode::UnknownServerError);
        let is_out_of_step = matches!(
            code,
            ErrorCode::OutOfOrderSequenceNumber
                | ErrorCode::UnknownProducerId
                | ErrorCode::InvalidProducerEpoch
                | ErrorCode::DuplicateSequenceNumber
        );
        let cause = ClientError::from(error.clone());
        let is_retriable = cause.is_retriable();
        batch.in_doubt |= cause.is_in_doubt();
        batch.cause = Some(cause);
        if is_out_of_step && batch.sequence.is_some() && !is_transactional {
            // A deposed leader says so too, and its successor may have the batch.
            if batch.in_doubt
                && now - *batch.out_of_step_at.get_or_insert(now) < DEPOSED_LEADER_TIME
            {
                return None;
            }
            // The broker has lost the partition's last sequence: continue in a new epoch, as Apache Kafka's producer does.
            self.restart();
            batch.sequence = None;
            batch.bytes = None;
            return None;
        }
        (!is_retriable).then_some(error)
    }

    /// Prepares for the next batch after one that isn't known to be stored.
    pub(super) fn give_up(&mut self, batch: &Batch, is_transactional: bool) {
        if batch.in_doubt && batch.sequence.is_some() && !is_transactional {
            self.restart();
        }
    }

    /// Continues in a new epoch, or with a new producer id after the last epoch.
    ///
    /// Brokers keep epochs for each partition, so the others aren't affected.
    fn restart(&mut self) {
        self.next_sequence = 0;
        self.identity = self.identity.and_then(|identity| {
            let epoch = identity.epoch.checked_add(1)?;
            Some(Identity { epoch, ..identity })
        });
        self.needs_new_id = self.identity.is_none();
    }
}
