//! From `Prepare` to `Complete`: the markers of a transaction.

use imbl::OrdSet;
use mainstem_protocol::Str;

use super::partitions::add_to;
use super::soft::Ending;
use super::state::{TopicPartition, Transaction, TransactionStatus, Transactions};
use super::{MarkerResult, TimerKey, TransactionJob, Turn};
use crate::limits::{MARKER_RETRY_MAX_MS, MARKER_RETRY_MIN_MS};

/// Starts the job that writes the markers. A transaction without partitions is complete at once.
pub(super) fn start_markers(turn: &mut Turn<'_, '_>, id: &Str, prepared: &Transaction) {
    if prepared.partitions.is_empty() {
        complete(turn, id, prepared);
        return;
    }
    let ending = Ending {
        attempt: (turn.cx.random)(),
        unmarked: prepared.partitions.clone(),
        failed: OrdSet::new(),
        retries: 0,
        next: None,
    };
    write_markers(turn, id, prepared, ending.attempt, &ending.unmarked);
    turn.soft.endings.insert(id.detached(), ending);
}

impl Transactions {
    pub(super) fn markers_written(
        &self,
        turn: &mut Turn<'_, '_>,
        id: &Str,
        attempt: u64,
        results: Vec<(TopicPartition, MarkerResult)>,
    ) {
        let Some(prepared) = self.get(id) else { return };
        let Some(ending) = turn.soft.endings.get_mut(id) else {
            return;
        };
        if ending.attempt != attempt {
            return; // it belongs to an earlier transaction
        }
        for (partition, result) in results {
            match result {
                MarkerResult::Written | MarkerResult::Gone | MarkerResult::Ended => {
                    ending.unmarked.remove(&partition);
                }
                MarkerResult::Refused(_) if ending.unmarked.contains(&partition) => {
                    ending.failed.insert(partition);
                }
                MarkerResult::Refused(_) => {}
            }
        }
        if ending.unmarked.is_empty() {
            complete(turn, id, prepared);
        } else if !ending.failed.is_empty() {
            let delay_ms = retry_delay_ms(ending.retries);
            let transactional_id = id.detached();
            turn.arm(TimerKey::Markers { transactional_id }, delay_ms);
        }
    }

    /// Writes the markers that failed, or all of them if there was no job yet.
    pub(super) fn retry_markers(&self, turn: &mut Turn<'_, '_>, id: &Str) {
        let Some(prepared) = self.get(id).filter(|one| one.status.is_prepared()) else {
            return;
        };
        let Some(ending) = turn.soft.endings.get_mut(id) else {
            start_markers(turn, id, prepared);
            return;
        };
        let failed = std::mem::take(&mut ending.failed);
        if failed.is_empty() {
            return;
        }
        ending.retries = ending.retries.saturating_add(1);
        let attempt = ending.attempt;
        write_markers(turn, id, prepared, attempt, &failed);
    }
}

fn retry_delay_ms(retries: u32) -> i64 {
    let factor = 1i64.checked_shl(retries.min(16)).unwrap_or(1);
    MARKER_RETRY_MIN_MS
        .saturating_mul(factor)
        .min(MARKER_RETRY_MAX_MS)
}

fn write_markers(
    turn: &mut Turn<'_, '_>,
    id: &Str,
    prepared: &Transaction,
    attempt: u64,
    partitions: &OrdSet<TopicPartition>,
) {
    let TransactionStatus::Prepare(outcome) = prepared.status else {
        return;
    };
    turn.decision.jobs.push(TransactionJob::WriteMarkers {
        transactional_id: id.detached(),
        producer: prepared.producer,
        coordinator_epoch: turn.soft.coordinator_epoch,
        outcome,
        decided_ms: prepared.changed_ms,
        version: prepared.client_version,
        partitions: partitions.iter().cloned().collect(),
        attempt,
    });
}

fn complete(turn: &mut Turn<'_, '_>, id: &Str, prepared: &Transaction) {
    let TransactionStatus::Prepare(outcome) = prepared.status else {
        return;
    };
    let value = Transaction {
        producer: prepared.next_producer(),
        previous_producer_id: prepared.producer.id,
        next_producer_id: None,
        status: TransactionStatus::Complete(outcome),
        partitions: OrdSet::new(),
        changed_ms: turn.now_ms(),
        ..prepared.clone()
    };
    turn.write(id, Some(prepared.status), &value);
    let ending = turn.soft.endings.remove(id);
    if let Some(next) = ending.and_then(|ending| ending.next) {
        turn.cancel(TimerKey::Addition {
            transactional_id: id.detached(),
        });
        let added = add_to(turn, &value, &next.request, next.version);
        turn.reply_added(next.id, added);
    }
}
