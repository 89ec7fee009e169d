//! Which logs have entries in which files, and which of those entries are still the only durable copy. It does no I/O.
//!
//! A *turn* is one use of a file. Turns count up from 0.

use std::collections::{BTreeMap, VecDeque};

use super::format::LogId;
use super::manifest::Manifest;

#[derive(Debug, Default)]
pub(super) struct Holds {
    /// The logs with entries in a file of the stored manifest.
    logs: BTreeMap<LogId, Holder>,
    /// How many logs hold each turn.
    turns: BTreeMap<u64, usize>,
    /// The logs to flush, each with the turn since which it waits.
    queue: VecDeque<(u64, LogId)>,
}

#[derive(Debug, Default)]
struct Holder {
    /// Each turn with entries that aren't flushed, and the log end after the last of them.
    held: VecDeque<(u64, i64)>,
    last_turn: u64,
    is_queued: bool,
    void_below: Option<u64>,
    is_distrusted: bool,
}

impl Holds {
    pub(super) fn add(&mut self, log: LogId, turn: u64, end: i64) {
        let holder = self.logs.entry(log).or_default();
        holder.last_turn = turn;
        if !std::mem::replace(&mut holder.is_queued, true) {
            self.queue.push_back((turn, log));
        }
        match holder.held.back_mut() {
            Some(last) if last.0 == turn => last.1 = end,
            _ => {
                holder.held.push_back((turn, end));
                *self.turns.entry(turn).or_default() += 1;
            }
        }
    }

    pub(super) fn release(&mut self, log: LogId, flushed_end: i64) {
        let Some(holder) = self.logs.get_mut(&log) else {
            return;
        };
        while let Some((turn, _)) = holder.held.pop_front_if(|it| it.1 <= flushed_end) {
            match self.turns.get_mut(&turn) {
                Some(count) if *count > 1 => *count -= 1,
                _ => _ = self.turns.remove(&turn),
            }
        }
    }

    pub(super) fn has_entries(&self, log: LogId) -> bool {
        self.logs.contains_key(&log)
    }

    pub(super) fn void_below(&mut self, log: LogId, era: u64) {
        self.release(log, i64::MAX);
        if let Some(holder) = self.logs.get_mut(&log) {
            holder.void_below = Some(era);
        }
    }

    /// Returns false if no entry of the log matters.
    pub(super) fn distrust(&mut self, log: LogId) -> bool {
        let holder = self.logs.get_mut(&log).filter(|it| !it.held.is_empty());
        holder.map(|it| it.is_distrusted = true).is_some()
    }

    pub(super) fn oldest_turn(&self) -> Option<u64> {
        self.turns.keys().next().copied()
    }

    pub(super) fn holders(&self) -> Vec<LogId> {
        let holders = self.logs.iter().filter(|(_, it)| !it.held.is_empty());
        holders.map(|(log, _)| *log).collect()
    }

    /// The length of the queue, and the turn since which its first log waits.
    pub(super) fn queued(&self) -> Option<(usize, u64)> {
        self.queue
            .front()
            .map(|(turn, _)| (self.queue.len(), *turn))
    }

    /// Takes the first log from the queue. `None` if it was flushed meanwhile.
    pub(super) fn dequeue(&mut self) -> Option<LogId> {
        let (_, log) = self.queue.pop_front()?;
        let holder = self.logs.get_mut(&log)?;
        holder.is_queued = false;
        (!holder.held.is_empty()).then_some(log)
    }

    /// Call it once a manifest that starts at this turn is durable.
    pub(super) fn drop_before(&mut self, turn: u64) {
        self.logs.retain(|_, holder| holder.last_turn >= turn);
    }

    pub(super) fn describe(&self, manifest: &mut Manifest) {
        for (log, holder) in &self.logs {
            (manifest.voids).extend(holder.void_below.map(|era| (*log, era)));
            (manifest.distrusts).extend(holder.is_distrusted.then_some(*log));
        }
    }
}
