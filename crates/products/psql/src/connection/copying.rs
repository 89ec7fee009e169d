//! Runs `COPY` in both directions.

use std::collections::VecDeque;

use bytes::{BufMut, BytesMut};
use mainstem_sql::{CopyBatch, Name};
use pgwire::messages::response::CommandComplete;

use super::Connection;
use super::portal::Portal;
use crate::copy::read::Reader;
use crate::copy::{Format, Layout, SIGNATURE};
use crate::error::{PsqlError, Result, check_limit};
use crate::limits::{COLUMNS_MAX, COPY_BATCH_BYTES, COPY_BYTES};
use crate::names::shown;
use crate::relay::COPY_DONE;
use crate::request::{COPY_DATA, Fields};
use crate::statement::Action;

pub(super) const COPY_FAIL: u8 = b'f';
const COPY_IN: u8 = b'G';
const COPY_OUT: u8 = b'H';

/// A `COPY FROM` whose data still arrives.
pub(super) struct Copying {
    table: Name,
    columns: Vec<Name>,
    /// The same, or all that the table had at the start.
    filled: Vec<String>,
    reader: Reader,
    /// Stands before the first unwritten row. It repeats the rows if they were too many to keep.
    replay: Reader,
    /// The input since the last write.
    unwritten_bytes: usize,
    /// The last rows that were read, and their size.
    batch: Vec<String>,
    batch_bytes: usize,
    /// The statements after it. `None` in the extended protocol.
    pub(super) rest: Option<VecDeque<Portal>>,
}

impl Copying {
    /// Reads rows into the batch. Returns true if it is full, and false if the input has no more.
    fn fill(&mut self, is_last: bool) -> Result<bool> {
        while self.batch_bytes < COPY_BATCH_BYTES {
            let Some(row) = self.reader.next(is_last)? else {
                return Ok(false);
            };
            self.batch_bytes += row.len() + size_of::<String>();
            self.batch.push(row);
        }
        Ok(true)
    }
}

impl Connection<'_> {
    fn begin_copy(&mut self, kind: u8, layout: &Layout, columns: usize) -> Result<()> {
        check_limit("columns", columns, COLUMNS_MAX)?;
        let (is_binary, mut body) = (layout.format == Format::Binary, Vec::new());
        body.put_u8(is_binary.into());
        body.put_u16(columns as u16);
        (0..columns).for_each(|_| body.put_u16(is_binary.into()));
        self.output.forward(kind, &body);
        Ok(())
    }

    /// Returns the number of rows. Clients rely on a message for each row, and on a binary header that shares the first one.
    pub(super) async fn copy_to(&mut self, query: Action, layout: &Layout) -> Result<usize> {
        let mut result = self.start(query).await?;
        let schema = result.schema.clone();
        let names = || schema.fields().iter().map(|it| shown(it.name()));
        self.begin_copy(COPY_OUT, layout, names().len())?;
        let is_binary = layout.format == Format::Binary;
        let (mut message, mut cells, mut count) = (BytesMut::new(), BytesMut::new(), 0);
        if is_binary {
            message.put_slice(SIGNATURE);
        } else if layout.has_header {
            layout.write_line(names().map(|it| (None, Some(it.as_bytes()))), &mut message);
            self.output.forward(COPY_DATA, &message.split());
        }
        while self.has_next(&mut result).await? {
            cells.clear();
            result.write_row(&|_| is_binary, &mut cells)?;
            if is_binary {
                message.put_u16(names().len() as u16);
                message.put_slice(&cells);
            } else {
                let mut cells = Fields(&cells);
                let cells = names().map(|name| (Some(name), cells.value().ok().flatten()));
                layout.write_line(cells, &mut message);
            }
            self.output.forward(COPY_DATA, &message);
            message.clear();
            self.output.flush_if_full().await?;
            count += 1;
        }
        if is_binary {
            message.put_i16(-1);
            self.output.forward(COPY_DATA, &message);
        }
        self.output.forward(COPY_DONE, &[]);
        Ok(count)
    }

    pub(super) async fn copy_from(
        &mut self,
        table: Name,
        columns: Vec<Name>,
        layout: Layout,
    ) -> Result<()> {
        self.check_writable()?;
        let found = self.session.copied_columns(&table, &columns).await?;
        self.begin_copy(COPY_IN, &layout, found.len())?;
        let filled = Vec::from_iter(found.iter().map(|(name, _)| name.clone()));
        let reader = Reader::new(layout, found, self.settings.zone());
        self.copying = Some(Copying {
            table,
            columns,
            filled,
            replay: reader.clone(),
            reader,
            unwritten_bytes: 0,
            batch: Vec::new(),
            batch_bytes: 0,
            rest: None,
        });
        self.output.flush().await
    }

    /// Takes a message of a `COPY FROM`. An error ends that.
    pub(super) async fn copy_message(
        &mut self,
        mut copying: Copying,
        kind: u8,
        mut fields: Fields<'_>,
    ) -> Result<()> {
        let taken = match kind {
            COPY_DATA | COPY_DONE => {
                self.take_data(&mut copying, fields.0, kind == COPY_DONE)
                    .await
            }
            COPY_FAIL => Err(PsqlError::CopyFailed(fields.text()?.to_owned())),
            _ => return Err(PsqlError::Protocol("a COPY waits for its data")),
        };
        taken.map_err(|cause| self.with_effects(cause))?;
        if kind == COPY_DATA {
            self.copying = Some(copying);
            return Ok(());
        }
        let rows = std::mem::take(&mut self.copied);
        self.output
            .send(&CommandComplete::new(format!("COPY {rows}")))?;
        self.run_all(copying.rest.unwrap_or_default()).await
    }

    async fn take_data(&mut self, copying: &mut Copying, data: &[u8], is_last: bool) -> Result<()> {
        copying.reader.push(data);
        copying.replay.push(data);
        copying.unwritten_bytes += data.len();
        while copying.fill(is_last)? {
            self.take_batch(copying, false).await?;
        }
        if !is_last && copying.unwritten_bytes <= COPY_BYTES {
            return Ok(());
        }
        if copying.replay.rows() + copying.batch.len() < copying.reader.rows() {
            self.take_batch(copying, false).await?;
            std::mem::swap(&mut copying.reader, &mut copying.replay);
            while copying.fill(is_last)? {
                self.take_batch(copying, true).await?;
            }
        }
        self.take_batch(copying, true).await?;
        (copying.replay, copying.unwritten_bytes) = (copying.reader.clone(), 0);
        Ok(())
    }

    /// Checks the rows of the batch, and drops them unless it `writes` them.
    async fn take_batch(&mut self, copying: &mut Copying, writes: bool) -> Result<()> {
        let objects = std::mem::take(&mut copying.batch);
        copying.batch_bytes = 0;
        if objects.is_empty() {
            return Ok(());
        }
        let batch = CopyBatch {
            first_row: copying.reader.rows() - objects.len() + 1,
            objects,
            columns: copying.filled.clone(),
            writes,
        };
        let place = (&copying.table, &*copying.columns);
        self.copied += self.session.copy(place, batch).await?;
        // A row that is only checked comes again, with its warnings.
        let warnings = self.session.take_warnings();
        if writes {
            self.output.warn(warnings)?;
        }
        Ok(())
    }
}
