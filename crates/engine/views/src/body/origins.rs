//! Leads from a row back to its record: one of this step, or an earlier one whose row a join has released.

use std::collections::BTreeSet;

use bytes::Bytes;
use datafusion::common::HashSet;
use mainstem_client::BorrowedRecord;
use mainstem_jobs::Output;
use mainstem_plugin::BadRecord;
use mainstem_syntax::casts::Casts;

use crate::stage::{Failed, Place, ReleasedEvent, StepInput};

/// Numbers the records of a step. The released ones come first, because they are older.
#[derive(Clone, Copy)]
pub(super) struct Origins<'a> {
    pub(super) input: StepInput<'a>,
    pub(super) released: &'a [ReleasedEvent],
}

impl<'a> Origins<'a> {
    /// The number of a row's record.
    pub(super) fn number(self, source: usize, row: usize) -> Option<usize> {
        match source {
            ReleasedEvent::SOURCE => Some(row),
            _ => Some(self.released.len() + self.input.origins.get(source)?.get(row)?),
        }
    }

    pub(super) fn record(self, number: usize) -> Option<BorrowedRecord<'a>> {
        match number.checked_sub(self.released.len()) {
            Some(at) => self.input.records.get(at),
            None => Some(self.released[number].record.borrowed()),
        }
    }

    /// Reports the records of late rows, each once.
    pub(super) fn set_aside(self, late: &[Place], output: &mut Output) {
        let numbers = BTreeSet::from_iter(late.iter().filter_map(|place| match place {
            Place::Row { relation, row } => self.number(*relation, *row),
            Place::Key(_) => None,
        }));
        for record in numbers.into_iter().filter_map(|at| self.record(at)) {
            output.set_aside(&record);
        }
    }

    /// Reports the rows that can't be computed: as the record that each comes from, or else by its key. A query can read a record several times.
    pub(super) fn reject(self, failed: &[Failed], casts: &Casts, output: &mut Output) {
        let (mut keys, mut numbers) = (HashSet::new(), HashSet::new());
        for Failed { place, cause } in failed {
            match place {
                Place::Key(key) if keys.insert(key) => {
                    output.reject_row(Bytes::from(key.clone()), casts.name(cause));
                }
                Place::Key(_) => {}
                Place::Row { relation, row } => {
                    let number = self
                        .number(*relation, *row)
                        .filter(|at| numbers.insert(*at));
                    if let Some(record) = number.and_then(|at| self.record(at)) {
                        output.reject(&record, BadRecord::new(casts.name(cause)));
                    }
                }
            }
        }
    }
}
