//! Frees the transactional id of a group of views from a transaction whose markers can't be written.
//!
//! Kafka begins no transaction before each partition of the last one has its marker. So one topic with too few in-sync replicas would stop all
//! views of a group. Instead, the decided transaction moves to an id of its own, where it ends as any other. The group gets a new producer id,
//! which also fences the old one.
//!
//! That is safe only for a client that reads its state up to the high watermark, because markers may follow the claim. Other clients keep Kafka's rule.

use mainstem_protocol::{Str, VIEW_GROUP_PREFIX};

use super::markers::start_markers;
use super::state::Transaction;
use super::{TimerKey, TransactionRecord, TransactionVersion, Turn};
use crate::limits::STUCK_MARKERS_MS;

pub(super) fn is_stuck(turn: &Turn<'_, '_>, id: &Str, current: &Transaction) -> bool {
    current.status.is_prepared()
        && id.starts_with(VIEW_GROUP_PREFIX)
        && turn.now_ms().saturating_sub(current.changed_ms) >= STUCK_MARKERS_MS
}

/// The caller must write the next record of `id` in the same decision.
pub(super) fn set_aside(turn: &mut Turn<'_, '_>, id: &Str, prepared: &Transaction) {
    turn.end_wait(id);
    turn.cancel(TimerKey::Addition {
        transactional_id: id.detached(),
    });
    turn.remember_epoch(id, None);
    let ending = turn.soft.endings.remove(id);
    let moved = Transaction {
        partitions: ending.map_or_else(|| prepared.partitions.clone(), |it| it.unmarked),
        ..prepared.clone()
    };
    let aside = Str::from(format!("mainstem.ending:{}", prepared.producer.id));
    turn.decision.records.push(TransactionRecord {
        transactional_id: aside.clone(),
        value: Some(moved.clone()),
        is_plain: turn.soft.level == TransactionVersion::V0,
    });
    start_markers(turn, &aside, &moved);
}
