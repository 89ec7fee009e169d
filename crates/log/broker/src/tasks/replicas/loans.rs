//! Decides which partitions a fetcher lends to its *express* twin. It does no I/O and reads no clock.
//!
//! A round takes time for each partition, on both nodes, even if it has no records. So among thousands of quiet partitions, the busy ones
//! get rounds of their own.

use std::collections::BTreeMap;

use tokio::time::Instant;

use super::limits::{LOAN_IDLE_MAX, LOAN_MEMBERS_MIN, LOAN_RESPONSES, LOAN_SHARE, LOAN_WINDOW};
use crate::replica::partition::{Offsets, PartitionId};

#[derive(Debug, Default)]
pub(super) struct Loans {
    /// Since when each partition's responses with records are counted, and their number.
    fed: BTreeMap<PartitionId, (Instant, u32)>,
    /// When each loan is reviewed, and the offsets at its last review.
    lent: BTreeMap<PartitionId, (Instant, Option<Offsets>)>,
}

impl Loans {
    pub(super) fn has(&self, id: &PartitionId) -> bool {
        self.lent.contains_key(id)
    }

    pub(super) fn lent(&self) -> impl Iterator<Item = &PartitionId> {
        self.lent.keys()
    }

    /// Records that a response had records for one of so many partitions.
    pub(super) fn on_records(&mut self, id: PartitionId, members: usize, now: Instant) {
        if members < LOAN_MEMBERS_MIN || self.lent.len() >= members / LOAN_SHARE {
            return;
        }
        let (_, responses) = self.fed.entry(id).or_insert((now, 0));
        *responses += 1;
        if *responses >= LOAN_RESPONSES {
            self.lent.insert(id, (now, None));
        }
    }

    /// Call it before each round. It ends the loans of partitions that stand still. `offsets` returns `None` for one that has left.
    pub(super) fn review(
        &mut self,
        offsets: impl Fn(&PartitionId) -> Option<Offsets>,
        now: Instant,
    ) {
        self.fed.retain(|_, (since, _)| now <= *since + LOAN_WINDOW);
        self.lent.retain(|id, (due, seen)| {
            if now < *due {
                return true;
            }
            *due = now + LOAN_IDLE_MAX;
            offsets(id).is_some_and(|it| seen.replace(it) != Some(it))
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_busy_partitions_among_many_are_lent_until_they_stand_still() {
        for (members, gap, lent) in [
            (800, LOAN_WINDOW, 100),
            (800, LOAN_WINDOW * 2, 0),
            (99, LOAN_WINDOW, 0),
        ] {
            let (mut loans, began) = (Loans::default(), Instant::now());
            for now in [began, began, began, began + gap] {
                loans.review(|_| None, now);
                (0..members).for_each(|at| {
                    loans.on_records((mainstem_protocol::Uuid::ZERO, at as i32), members, now);
                });
            }
            for (reviews, log_end, expected) in
                [(1, 5, lent), (1, 5, lent), (2, 6, lent), (3, 6, 0)]
            {
                let offsets = Offsets {
                    log_end,
                    ..Offsets::default()
                };
                loans.review(|_| Some(offsets), began + LOAN_IDLE_MAX * reviews);
                assert_eq!(loans.lent().count(), expected);
            }
        }
    }
}
