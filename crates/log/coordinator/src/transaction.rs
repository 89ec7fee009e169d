//! The transaction coordinator. There is one file per operation.
//!
//! - Hard state ([`state`]) is what the log has: the last record of each transactional id.
//! - Soft state ([`soft`]) is what retries need, and the markers that are being written.
//!
//! A transaction ends in two steps. The first record, `Prepare`, decides the outcome. Once it is committed, the client gets its response
//! and a job writes a marker to each partition. The second record, `Complete`, follows when every partition has its marker. After a
//! restart, all markers of transactions in `Prepare` are written again.
//!
//! The behaviour is that of `TransactionCoordinator` in Apache Kafka 4.4. One case is missing: Kafka rejects requests while it appends a
//! record (CONCURRENT_TRANSACTIONS). A [`Shard`](crate::Shard) applies records at once and holds back the replies instead.

mod aside;
mod describe;
mod end;
mod init;
mod input;
mod markers;
mod partitions;
mod records;
mod soft;
mod state;
mod timers;

pub use input::{
    EndRequest, InitRequest, ListFilter, MarkerResult, PartitionsRequest, TimerKey,
    TransactionDescription, TransactionInput, TransactionJob, TransactionOverview,
    TransactionReply, TransactionSettings, TransactionVersion,
};
pub use records::{TransactionRecord, TransactionRecordError};
use soft::Addition;
pub use soft::Soft;
pub use state::{
    ProducerIdentity, TopicPartition, Transaction, TransactionOutcome, TransactionStatus,
    Transactions,
};

use mainstem_protocol::{ErrorCode, Str};

use crate::limits::TRANSACTION_BATCH_BYTES_MAX;
use crate::{Decision, DecisionContext, Origin, RequestId, StateMachine, TimerChange, Timestamp};

/// The epoch from which a producer id can't be used for another transaction. The one above it is left for fencing.
const EPOCH_EXHAUSTED: i16 = i16::MAX - 1;

/// The context of a decision, which collects its records, replies, timers and jobs.
struct Turn<'a, 'c> {
    cx: &'a mut DecisionContext<'c>,
    soft: &'a mut Soft,
    decision: Decision<Transactions>,
}

impl Turn<'_, '_> {
    fn now_ms(&self) -> i64 {
        self.cx.now.0
    }

    fn reply(&mut self, id: RequestId, reply: TransactionReply) {
        self.decision.replies.push((id, reply));
    }

    /// Writes the next record of a transactional id.
    fn write(&mut self, id: &Str, before: Option<TransactionStatus>, value: &Transaction) {
        assert!(
            value.status.may_follow(before),
            "{:?} doesn't follow {before:?}",
            value.status
        );
        let is_plain = self.soft.level == TransactionVersion::V0;
        let mut value = value.clone();
        if is_plain {
            value.previous_producer_id = -1;
            value.next_producer_id = None;
            value.client_version = TransactionVersion::V0;
        }
        self.decision.records.push(TransactionRecord {
            transactional_id: id.detached(),
            value: Some(value),
            is_plain,
        });
    }

    /// Stores the epoch that the producer had before. `None` if nobody may ask for the current one again.
    fn remember_epoch(&mut self, id: &Str, last_epoch: Option<i16>) {
        match last_epoch {
            Some(epoch) => self.soft.last_epochs.insert(id.detached(), epoch),
            None => self.soft.last_epochs.remove(id),
        };
    }

    /// Checks that records can store what a request of this version needs. Clients use V2 only if the cluster has this level.
    fn check_version(&self, version: TransactionVersion) -> Result<(), ErrorCode> {
        if version.bumps_epoch() && self.soft.level == TransactionVersion::V0 {
            return Err(ErrorCode::UnsupportedVersion);
        }
        Ok(())
    }

    fn next_producer_id(&mut self) -> Result<i64, ErrorCode> {
        // The driver is fetching more of them, so the client should try again.
        (self.cx.next_producer_id)().ok_or(ErrorCode::CoordinatorLoadInProgress)
    }

    fn arm(&mut self, key: TimerKey, after_ms: i64) {
        let at = Timestamp(self.now_ms().saturating_add(after_ms.max(0)));
        self.decision.timers.push(TimerChange::Arm(key, at));
    }

    fn cancel(&mut self, key: TimerKey) {
        self.decision.timers.push(TimerChange::Cancel(key));
    }
}

impl StateMachine for Transactions {
    type Input = TransactionInput;
    type Reply = TransactionReply;
    type Record = TransactionRecord;
    type TimerKey = TimerKey;
    type Soft = Soft;
    type Job = TransactionJob;

    fn origin(input: &TransactionInput) -> Origin<TimerKey> {
        input.origin()
    }

    fn decide(
        &self,
        soft: &mut Soft,
        input: TransactionInput,
        cx: &mut DecisionContext<'_>,
    ) -> Decision<Self> {
        let mut turn = Turn {
            cx,
            soft,
            decision: Decision::default(),
        };
        match input {
            TransactionInput::Loaded {
                coordinator_epoch,
                level,
            } => {
                turn.soft.coordinator_epoch = coordinator_epoch;
                turn.soft.level = level;
                self.loaded(&mut turn);
            }
            TransactionInput::LevelChanged(level) => turn.soft.level = level,
            TransactionInput::InitProducerId { id, request } => {
                let producer = self.init(&mut turn, &request);
                turn.reply(id, TransactionReply::Initialized(producer));
            }
            TransactionInput::AddPartitions {
                id,
                request,
                version,
                wait_ms,
            } => {
                let addition = Addition {
                    id,
                    request,
                    version,
                };
                self.add_partitions(&mut turn, addition, wait_ms);
            }
            TransactionInput::VerifyPartitions { id, request } => {
                let codes = self.verify_partitions(&request);
                turn.reply(id, TransactionReply::Verified(codes));
            }
            TransactionInput::EndTransaction { id, request } => {
                let producer = self.end(&mut turn, &request);
                turn.reply(id, TransactionReply::Ended(producer));
            }
            TransactionInput::MarkersWritten {
                transactional_id,
                attempt,
                results,
            } => self.markers_written(&mut turn, &transactional_id, attempt, results),
            TransactionInput::Describe {
                id,
                transactional_id,
            } => {
                let described = self.describe(turn.soft, &transactional_id);
                turn.reply(id, TransactionReply::Described(described));
            }
            TransactionInput::List { id, filter } => {
                let listed = self.list(&filter, turn.now_ms());
                turn.reply(id, TransactionReply::Listed(listed));
            }
            TransactionInput::Timer(key) => self.timer(&mut turn, key),
        }
        turn.decision
    }

    fn batch_len(records: &[TransactionRecord]) -> usize {
        Self::batch_len_of(records, TRANSACTION_BATCH_BYTES_MAX)
    }

    fn apply(&mut self, record: &TransactionRecord) {
        self.apply_record(record);
    }
}
