//! InitProducerId (key 22) with a transactional id: gives a client its producer id and epoch, and fences earlier clients with the same
//! transactional id.

use imbl::OrdSet;
use mainstem_protocol::{ErrorCode, Str};

use super::aside::{is_stuck, set_aside};
use super::end::{End, prepare};
use super::input::check_id;
use super::state::{ProducerIdentity, Transaction, TransactionStatus, Transactions};
use super::{EPOCH_EXHAUSTED, InitRequest, TransactionSettings, TransactionVersion, Turn};
use crate::limits::STRING_BYTES_MAX;

impl InitRequest {
    /// The checks that need no state.
    pub fn check(&self, settings: &TransactionSettings) -> Result<(), ErrorCode> {
        if (self.producer.id == -1) != (self.producer.epoch == -1) {
            return Err(ErrorCode::InvalidRequest);
        }
        check_id(&self.transactional_id)?;
        if !(1..=settings.timeout_max_ms).contains(&self.timeout_ms) {
            return Err(ErrorCode::InvalidTransactionTimeout);
        }
        if self.transactional_id.len() > STRING_BYTES_MAX {
            return Err(ErrorCode::UnknownServerError);
        }
        Ok(())
    }

    /// The producer that the client had.
    fn had(&self) -> Option<ProducerIdentity> {
        (self.producer.id != -1).then_some(self.producer)
    }
}

impl Transactions {
    pub(super) fn init(
        &self,
        turn: &mut Turn<'_, '_>,
        request: &InitRequest,
    ) -> Result<ProducerIdentity, ErrorCode> {
        request.check(self.settings())?;
        let id = &request.transactional_id;
        let had = request.had();
        let Some(current) = self.get(id) else {
            let first = ProducerIdentity {
                id: turn.next_producer_id()?,
                epoch: 0,
            };
            write_empty(turn, request, None, first);
            return Ok(first);
        };
        if had.is_none() && is_stuck(turn, id, current) {
            let first = ProducerIdentity {
                id: turn.next_producer_id()?,
                epoch: 0,
            };
            set_aside(turn, id, current);
            write_empty(turn, request, None, first);
            return Ok(first);
        }
        if current.status.is_prepared() {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        if had.is_some_and(|had| !may_continue(current, had)) {
            return Err(ErrorCode::ProducerFenced);
        }
        if current.status == TransactionStatus::Ongoing {
            // Fence the client that began the transaction. The caller retries until the transaction is aborted.
            let end = End::fencing(turn.soft.level);
            prepare(turn, id, current, end)?;
            return Err(ErrorCode::ConcurrentTransactions);
        }
        let (next, last_epoch) = next_producer(turn, id, current, had)?;
        write_empty(turn, request, Some(current), next);
        turn.remember_epoch(id, last_epoch);
        Ok(next)
    }
}

/// Checks the producer id that a client had. The epoch is checked later.
fn may_continue(current: &Transaction, had: ProducerIdentity) -> bool {
    // The previous id is valid if its epochs were used up: the client may have missed the response with the new id.
    let is_previous = had.id == current.previous_producer_id && had.epoch >= EPOCH_EXHAUSTED;
    had.id == current.producer.id || is_previous
}

/// The producer after an idle one, and the epoch whose owner may ask for it again.
fn next_producer(
    turn: &mut Turn<'_, '_>,
    id: &Str,
    current: &Transaction,
    had: Option<ProducerIdentity>,
) -> Result<(ProducerIdentity, Option<i16>), ErrorCode> {
    let epoch = current.producer.epoch;
    let had_epoch = had.map(|had| had.epoch);
    let is_current = had_epoch.is_none_or(|had| had == epoch);
    if epoch >= EPOCH_EXHAUSTED {
        if !is_current {
            // Apache Kafka fails here, too, even if it is a retry.
            return Err(ErrorCode::UnknownServerError);
        }
        let next = ProducerIdentity {
            id: turn.next_producer_id()?,
            epoch: 0,
        };
        return Ok((next, had_epoch));
    }
    if is_current {
        let next = ProducerIdentity {
            epoch: epoch + 1,
            ..current.producer
        };
        return Ok((next, had_epoch));
    }
    let last_epoch = turn.soft.last_epochs.get(id).copied();
    if had_epoch == last_epoch {
        return Ok((current.producer, last_epoch)); // the client missed the response
    }
    Err(ErrorCode::ProducerFenced)
}

fn write_empty(
    turn: &mut Turn<'_, '_>,
    request: &InitRequest,
    before: Option<&Transaction>,
    producer: ProducerIdentity,
) {
    let value = Transaction {
        producer,
        // For a new transactional id, Apache Kafka writes its first producer id as the previous one, too.
        previous_producer_id: before.map_or(producer.id, |before| before.producer.id),
        next_producer_id: None,
        timeout_ms: request.timeout_ms,
        status: TransactionStatus::Empty,
        partitions: OrdSet::new(),
        started_ms: -1,
        changed_ms: turn.now_ms(),
        client_version: before.map_or(TransactionVersion::V0, |before| before.client_version),
    };
    let status = before.map(|before| before.status);
    turn.write(&request.transactional_id, status, &value);
}
