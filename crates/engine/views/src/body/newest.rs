//! Drops the records of a table that a version in another partition has replaced. The state stores those versions.

use datafusion::arrow::error::ArrowError;
use mainstem_client::RecordList;
use mainstem_jobs::{JobState, RecordVersion};
use mainstem_rows::codec;
use mainstem_sinks::Changes;

use super::ViewBody;
use crate::newest::NewestRows;
use crate::stage::Decoded;

/// The start of their keys. The prefix of the table's store follows, and then the primary key.
const VERSIONS: [u8; 3] = [codec::VERSION, 0xFF, 0xF0];

impl ViewBody {
    /// A temporal join has no store, and keeps all versions.
    pub(super) fn keep_newest(
        &mut self,
        records: &RecordList,
        inputs: &mut [Decoded],
        state: &mut JobState,
    ) -> Result<(), ArrowError> {
        let sources = self.pipeline.sources.iter().zip(&mut self.origins);
        for ((source, origins), input) in sources.zip(inputs) {
            let Some(store) = &source.store else {
                continue;
            };
            // The count never falls within a partition.
            let mut runs = records.runs().iter();
            let has_grown = runs.any(|run| {
                let last = records.get(run.range().end.saturating_sub(1));
                last.is_some_and(|it| it.growths > 0 && **it.topic == *source.schema.topic)
            });
            let read = origins.iter().filter_map(|at| records.get(*at));
            let newest = NewestRows::choose(
                (&input.rows, &source.schema.primary_key),
                (read.map(|it| RecordVersion::of(&it)), has_grown),
                ([VERSIONS, store.prefix].as_flattened(), state),
            )?;
            newest.retain(origins);
            newest.retain(&mut input.watermarks);
            let (rows, deleted) = (input.rows.clone(), input.deleted.clone());
            Changes {
                rows: input.rows,
                deleted: input.deleted,
            } = newest.of(Changes { rows, deleted })?;
        }
        Ok(())
    }
}
