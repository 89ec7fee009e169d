//! Converts the rows of a commit and writes their files.
//!
//! One refused row ends the commit, and its files would stay unused. So files are written as late as the memory allows.

use arrow_array::RecordBatch;
use mainstem_plugin::{BadRecord, Datum};
use mainstem_sinks::{Append, SinkError, Target};

use super::limits::CELLS_MAX;
use crate::columns::{self, Doubts, Types};

#[derive(Default)]
pub(super) struct Staging {
    converted: Vec<(Target, RecordBatch)>,
    cells: usize,
    pub(super) appends: Vec<Append>,
    /// By their indexes in the sink's buffer.
    pub(super) refused: Vec<(usize, BadRecord)>,
    /// A table, and a field that has a value but no column there.
    pub(super) left_out: Option<(String, String)>,
    pub(super) doubts: Doubts,
}

impl Staging {
    pub(super) async fn add(
        &mut self,
        name: &str,
        target: &Target,
        rows: &[&Datum],
        indexes: &[usize],
    ) -> Result<(), SinkError> {
        let (schema, defaults) = (target.schema()?, target.defaults()?);
        let width = schema.flattened_fields().len().max(1);
        let size = CELLS_MAX.div_ceil(width);
        for (rows, indexes) in rows.chunks(size).zip(indexes.chunks(size)) {
            if self.cells + width * rows.len() > CELLS_MAX {
                self.write().await?;
            }
            let misfits = match columns::batch(&schema, Types::Table(&defaults), rows) {
                Err(misfits) => misfits,
                Ok(filled) => {
                    let checked = target.check(&filled.rows);
                    if let Some(field) = filled.left_out {
                        self.left_out = Some((name.to_owned(), field));
                    }
                    self.doubts.extend(filled.doubts);
                    self.cells += width * rows.len();
                    self.converted.push((target.clone(), filled.rows));
                    crate::refused::rows(checked)?
                }
            };
            for (at, cause) in misfits {
                let cause = BadRecord(format!("table {name}: {cause}"));
                self.refused.push((indexes[at], cause));
            }
        }
        Ok(())
    }

    pub(super) async fn write(&mut self) -> Result<(), SinkError> {
        self.cells = 0;
        for (target, batch) in self.converted.drain(..) {
            if self.refused.is_empty() {
                self.appends.push(target.write(batch).await?);
            }
        }
        Ok(())
    }
}
