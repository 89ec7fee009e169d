//! Lets a backfill write each row of an aggregate once.
//!
//! Every step of a backfill changes most groups, and nobody reads the result before the turn ends. So while an aggregate that began without groups has
//! more input, it only stores them. After the last records, it passes them all on, as it does with a kept state.
//!
//! Example: a million orders of 1,000 customers take 40 steps. The view writes 1,000 records, and not 40,000.

use mainstem_jobs::JobState;
use mainstem_rows::codec;

use super::StagePipeline;

/// The state has this key while the last aggregate keeps its results back.
const WITHHELD: [u8; 3] = [codec::VERSION, 0xFF, 0xFB];

pub(crate) fn is_withheld(state: &JobState) -> bool {
    state.get(&WITHHELD).is_some()
}

impl StagePipeline {
    /// Returns the number of the relation whose results this step keeps back.
    pub(super) fn begin_backfill(&self, state: &mut JobState) -> Option<usize> {
        let (stage, result) = self
            .last_aggregate()
            .filter(|_| !self.uses_time() && !self.ticks())?;
        // A replacement may have copied the key with the state. Its cursor passes all groups on anyway.
        let is_passing_on = state.get(&stage.first_cursor(result).0).is_some();
        let withholds = !is_passing_on
            && (is_withheld(state) || state.has_more_input && !stage.has_groups(state));
        if withholds != is_withheld(state) {
            state.set(&WITHHELD, withholds.then_some(&[]));
        }
        withholds.then_some(result)
    }

    /// After the last records, it makes the next steps write the results.
    pub(super) fn end_backfill(&self, state: &mut JobState) {
        if let Some((stage, result)) = self.last_aggregate()
            && !state.has_more_input
            && !self.is_unfinished(state)
        {
            let (key, cursor) = stage.first_cursor(result);
            state.set(&WITHHELD, None);
            state.set(&key, Some(&cursor));
        }
    }
}
