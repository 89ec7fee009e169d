//! Converts the rows of a commit and writes their files.
//!
//! One refused row ends the commit, and its files would stay unused. So files are written as late as the memory allows.

use std::sync::Arc;

use arrow_array::{BooleanArray, RecordBatch};
use arrow_schema::{Schema, SchemaRef};
use arrow_select::concat::concat_batches;
use arrow_select::filter::filter_record_batch;
use mainstem_plugin::BadRecord;
use mainstem_sinks::{Append, AppendTarget, SinkError, Stale, Unchanged, UpsertTable, Upserts};

use super::change::Change;
use super::early::Early;
use super::limits::CELLS_MAX;
use super::net::{self, Kept, Net, Step};
use crate::columns::{self, Filled, Patch, Placeholder, TimeWarnings, Types};

/// The changes of one table.
pub(super) struct Routed<'a> {
    pub(super) name: &'a str,
    pub(super) changes: Vec<&'a Change>,
    /// Their indexes in the sink's buffer.
    pub(super) indexes: &'a [usize],
}

#[derive(Default)]
pub(super) struct Staging {
    converted: Vec<(AppendTarget, RecordBatch)>,
    cells: usize,
    pub(super) appends: Vec<Append>,
    /// The table of the last call of [`Self::append`].
    pub(super) appended: Option<AppendTarget>,
    pub(super) stale: Vec<(UpsertTable, Stale)>,
    /// By their indexes in the sink's buffer.
    pub(super) refused: Vec<(usize, BadRecord)>,
    /// A table, and a field that has a value but no column there.
    pub(super) left_out: Option<(String, String)>,
    pub(super) doubts: TimeWarnings,
}

impl Staging {
    /// Starts with the rows that are converted already.
    pub(super) fn after(early: &Early, target: &AppendTarget) -> Self {
        Self {
            converted: early
                .batches
                .iter()
                .map(|rows| (target.clone(), rows.clone()))
                .collect(),
            cells: early.cells,
            ..Self::default()
        }
    }

    pub(super) async fn append(
        &mut self,
        routed: &Routed<'_>,
        target: &AppendTarget,
    ) -> Result<(), SinkError> {
        let (schema, defaults) = (target.schema()?, target.defaults()?);
        self.appended = Some(target.clone());
        let size = CELLS_MAX.div_ceil(width(&schema));
        for (part, changes) in routed.changes.chunks(size).enumerate() {
            self.reserve(width(&schema) * changes.len()).await?;
            let rows = Vec::from_iter(changes.iter().map(|change| &change.row));
            let filled = columns::batch(&schema, Types::Table(&defaults), &rows);
            if let Some(rows) = self.check(routed, target, filled, |row| part * size + row)? {
                self.converted.push((target.clone(), rows));
            }
        }
        Ok(())
    }

    /// A row that a later change replaces is converted, too. So a refusal doesn't depend on where a commit ends.
    pub(super) async fn upsert(
        &mut self,
        routed: &Routed<'_>,
        (target, id_columns): (&AppendTarget, &[String]),
        placeholder: Option<&Placeholder>,
        upserts: &mut Upserts,
    ) -> Result<(), SinkError> {
        let (schema, defaults) = (target.schema()?, target.defaults()?);
        let (keyed, changes) = (
            UpsertTable::new(target.clone(), id_columns)?,
            &routed.changes,
        );
        let (ids, is_stored) = (keyed.columns(), upserts.singles(&keyed).await?);
        let planned = net::steps(changes, &Arc::new(schema.project(&ids)?)).and_then(|steps| {
            Ok((
                Net::of(changes, &steps, (&schema, placeholder), is_stored)?,
                steps,
            ))
        });
        let Ok((net, steps)) = planned.map_err(|refused| self.refuse(routed, refused)) else {
            return Ok(());
        };
        let puts = Vec::from_iter(steps.into_iter().filter_map(|step| match step {
            Step::Put(at, key) => Some((at, key)),
            Step::Delete(_) | Step::Truncate => None,
        }));
        let is_written = net.written(changes.len());
        for puts in puts.chunks(CELLS_MAX.div_ceil(width(&schema))) {
            self.reserve(width(&schema) * puts.len()).await?;
            let rows = Vec::from_iter(puts.iter().map(|(at, _)| &changes[*at].row));
            let filled = columns::patched_batch(
                &schema,
                Types::Table(&defaults),
                &rows,
                |row, column, found| {
                    let at = puts[row].0;
                    match net.kept.get(&(at, column)) {
                        Some(Kept::Buffered(value)) if is_written[at] => Patch::Value(*value),
                        Some(_) => Patch::Gap,
                        None if ids.contains(&column) => {
                            Patch::Value(changes[at].id(schema.field(column).name(), id_columns))
                        }
                        None => Patch::Value(found),
                    }
                },
            );
            let Some(rows) = self.check(routed, target, filled, |row| puts[row].0)? else {
                continue;
            };
            let (mut is_whole, mut unchanged) = (Vec::new(), Vec::new());
            for (row, &(at, key)) in puts.iter().enumerate() {
                let columns = net.stored_columns(at);
                is_whole.push(is_written[at] && columns.is_empty());
                if is_written[at] && !columns.is_empty() {
                    unchanged.push(Unchanged { row, key, columns });
                }
            }
            self.appends
                .extend(upserts.write_completed(&keyed, &rows, &unchanged).await?);
            self.converted
                .push((target.clone(), select(&schema, &rows, is_whole)?));
        }
        self.stale.push((keyed, net.into_stale()));
        Ok(())
    }

    /// Refuses changes by their indexes in `routed`.
    pub(super) fn refuse(
        &mut self,
        routed: &Routed<'_>,
        refused: impl IntoIterator<Item = (usize, BadRecord)>,
    ) {
        for (at, cause) in refused {
            let cause = BadRecord::new(format!("table {}: {cause}", routed.name));
            self.refused.push((routed.indexes[at], cause));
        }
    }

    pub(super) async fn write(&mut self) -> Result<(), SinkError> {
        self.cells = 0;
        let converted = std::mem::take(&mut self.converted);
        for parts in converted.chunk_by(|(one, _), (next, _)| one.has_same_form(next)) {
            if self.refused.is_empty() {
                let (target, batches) = (parts[0].0.clone(), parts.iter().map(|(_, rows)| rows));
                let rows = concat_batches(&target.schema()?, batches)?;
                self.appends.push(target.write(rows).await?);
            }
        }
        Ok(())
    }

    async fn reserve(&mut self, cells: usize) -> Result<(), SinkError> {
        if self.cells + cells > CELLS_MAX {
            self.write().await?;
        }
        self.cells += cells;
        Ok(())
    }

    /// Returns the rows, unless the commit has a refusal. `change` gives the index of a row in `routed`.
    fn check(
        &mut self,
        routed: &Routed<'_>,
        target: &AppendTarget,
        filled: Result<Filled, Vec<(usize, BadRecord)>>,
        change: impl Fn(usize) -> usize,
    ) -> Result<Option<RecordBatch>, SinkError> {
        let (misfits, rows) = match filled {
            Err(misfits) => (misfits, None),
            Ok(filled) => {
                if let Some(field) = filled.left_out {
                    self.left_out = Some((routed.name.to_owned(), field));
                }
                self.doubts.extend(filled.doubts);
                (
                    crate::refused::rows(target.check(&filled.rows))?,
                    Some(filled.rows),
                )
            }
        };
        self.refuse(
            routed,
            misfits.into_iter().map(|(row, cause)| (change(row), cause)),
        );
        Ok(rows.filter(|_| self.refused.is_empty()))
    }
}

fn width(schema: &Schema) -> usize {
    schema.flattened_fields().len().max(1)
}

/// The rows without gaps, in the columns of the table.
fn select(
    schema: &SchemaRef,
    rows: &RecordBatch,
    is_whole: Vec<bool>,
) -> Result<RecordBatch, SinkError> {
    let rows = filter_record_batch(rows, &BooleanArray::from(is_whole))?;
    Ok(RecordBatch::try_new(
        schema.clone(),
        rows.columns().to_vec(),
    )?)
}
