//! A batch of a producer: its records, who waits for them, and what happened to it so far.

use std::time::Instant;

use bytes::Bytes;
use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use tokio::sync::OwnedSemaphorePermit;

use super::{Identity, Place};
use crate::ClientError;
use crate::connection::pauses::Pauses;
use crate::error::RequestSubject;
use crate::producer::delivery::Promise;
use crate::producer::{ProducerOptions, SendError};

/// Records that are sent together.
#[derive(Debug)]
pub(in crate::producer) struct Batch {
    pub(in crate::producer) builder: BatchBuilder,
    pub(super) promise: Promise,
    /// The memory that it occupies.
    pub(super) room: OwnedSemaphorePermit,
    pub(super) since: Instant,
    /// Who sends it, and its first sequence. Set when it is sent first.
    pub(super) sequence: Option<(Identity, i32)>,
    pub(in crate::producer) bytes: Option<Bytes>,
    /// Why the last attempt failed.
    pub(super) cause: Option<ClientError>,
    /// True if an attempt may have been successful.
    pub(super) in_doubt: bool,
    /// When a broker first refused its sequence.
    pub(super) out_of_step_at: Option<Instant>,
    pub(super) backoff: Pauses,
}

impl Batch {
    pub(super) fn new(room: OwnedSemaphorePermit, now: Instant, is_transactional: bool) -> Self {
        let backoff = match is_transactional {
            true => Pauses::in_transaction(),
            false => Pauses::new(),
        };
        Self {
            builder: BatchBuilder::new(BatchOptions::default()),
            promise: Promise::new(),
            room,
            since: now,
            sequence: None,
            bytes: None,
            cause: None,
            in_doubt: false,
            out_of_step_at: None,
            backoff,
        }
    }

    /// Gives the batch its sequence, unless it has one.
    pub(super) fn number(
        &mut self,
        sequence: Option<(Identity, i32)>,
        options: &ProducerOptions,
        is_transactional: bool,
    ) {
        if self.bytes.is_some() {
            return;
        }
        self.sequence = sequence;
        let header = self.builder.options_mut();
        header.codec = options.codec;
        header.transactional = is_transactional;
        if let Some((identity, sequence)) = self.sequence {
            header.producer_id = identity.id;
            header.producer_epoch = identity.epoch;
            header.base_sequence = sequence;
        }
    }

    /// Takes note of an attempt without a response. Returns the error if it is final.
    pub(super) fn missed(&mut self, cause: ClientError) -> Option<SendError> {
        let is_final = !cause.is_retriable();
        self.cause = Some(cause.clone());
        is_final.then_some(SendError::Request(cause))
    }

    /// Tells its records why they aren't stored, or that this isn't known.
    pub(super) fn fail(&self, error: SendError) {
        let error = match self.in_doubt {
            true => SendError::InDoubt(Box::new(error)),
            false => error,
        };
        self.promise.settle(Err(error));
    }

    pub(super) fn expired(
        &self,
        (topic, partition): &Place,
        options: &ProducerOptions,
    ) -> SendError {
        let waiting = || {
            let what = RequestSubject::partition(&topic, partition);
            ClientError::refused(what, ErrorCode::RequestTimedOut, None)
        };
        SendError::Expired {
            topic: topic.clone(),
            partition: *partition,
            after: options.delivery_timeout,
            cause: Box::new(self.cause.clone().unwrap_or_else(waiting)),
        }
    }
}
