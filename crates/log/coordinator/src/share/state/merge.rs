//! Merges batches of states. Where they overlap, the higher delivery count wins, and then the higher state.

use std::collections::BinaryHeap;

use crate::share::StateBatch;

/// Returns the fewest sorted, disjoint batches for the records from `start_offset` on.
pub(super) fn merge(old: &[StateBatch], new: &[StateBatch], start_offset: i64) -> Vec<StateBatch> {
    let mut ahead = [old, new].concat();
    ahead.sort_by_key(|batch| batch.first);
    let mut ahead = ahead.into_iter().peekable();
    // The batches that begin at `first` or earlier, with the winner on top.
    let mut begun = BinaryHeap::new();
    let mut merged: Vec<StateBatch> = Vec::with_capacity(ahead.len());
    let mut next = Some(start_offset);
    while let Some(first) = next {
        while let Some(batch) = ahead.next_if(|batch| batch.first <= first) {
            begun.push((batch.delivery_count, batch.state, batch.last));
        }
        while begun.peek().is_some_and(|(_, _, last)| *last < first) {
            begun.pop();
        }
        next = ahead.peek().map(|batch| batch.first);
        let Some(&(delivery_count, state, last)) = begun.peek() else {
            continue;
        };
        let last = next.map_or(last, |next| last.min(next - 1));
        match merged.last_mut() {
            Some(before)
                if (before.last + 1, before.state, before.delivery_count)
                    == (first, state, delivery_count) =>
            {
                before.last = last;
            }
            _ => merged.push(StateBatch {
                first,
                last,
                state,
                delivery_count,
            }),
        }
        next = last.checked_add(1);
    }
    merged
}
