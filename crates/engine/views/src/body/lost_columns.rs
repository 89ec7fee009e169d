//! Stops a view whose captured table has lost a column that it reads. Its rows would otherwise turn into NULL, one by one.
//!
//! An event can also lack a column because it is older than the column, or older than the view. So the state stores which columns the view has
//! seen, and only an event from after the view's creation counts.

use bytes::Bytes;
use mainstem_jobs::JobState;

use super::{BodyError, ViewBody};
use crate::pipeline::SEEN_COLUMNS;

impl ViewBody {
    /// Call it after the records of a step are decoded.
    pub(super) fn check_columns(&self, state: &mut JobState) -> Result<(), BodyError> {
        let Some(created_ms) = self.created_ms else {
            return Ok(());
        };
        for ((_, decoder), source) in self.decoders.iter().zip(&self.pipeline.sources) {
            for column in decoder.presence(&source.columns) {
                let (table, name) = (&source.name, column.name);
                let key = [&SEEN_COLUMNS, table.as_bytes(), b"\0", name.as_bytes()].concat();
                let is_stored = state.get(&key).is_some();
                if (is_stored || column.was_seen) && column.absent_at > Some(created_ms) {
                    let (table, column) = (table.clone(), name.to_owned());
                    return Err(BodyError::LostColumn { table, column });
                } else if column.was_seen && !is_stored {
                    state.put(key.into(), Bytes::from_static(b"1"));
                }
            }
        }
        Ok(())
    }
}
