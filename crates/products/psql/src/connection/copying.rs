//! Runs `COPY` in both directions.

use std::collections::VecDeque;

use bytes::{BufMut, BytesMut};
use mainstem_sql::Name;
use pgwire::messages::response::CommandComplete;

use super::Connection;
use super::portal::Portal;
use crate::copy::read::Reader;
use crate::copy::{Format, Layout, SIGNATURE};
use crate::error::{PsqlError, Result, check_limit};
use crate::limits::{COLUMNS_MAX, COPY_BYTES};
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
    reader: Reader,
    unwritten: Vec<String>,
    bytes: usize,
    /// The statements after it. `None` in the extended protocol.
    pub(super) rest: Option<VecDeque<Portal>>,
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
        self.copying = Some(Copying {
            table,
            columns,
            reader: Reader::new(layout, found, self.settings.zone()),
            unwritten: Vec::new(),
            bytes: 0,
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
        loop {
            let row = copying.reader.next(is_last)?;
            let has_more = row.is_some();
            copying.bytes += row.as_ref().map_or(0, |it| it.len() + size_of::<String>());
            copying.unwritten.extend(row);
            if copying.bytes >= COPY_BYTES || (is_last && !has_more && copying.bytes > 0) {
                let rows = std::mem::take(&mut copying.unwritten);
                self.copied += self
                    .session
                    .copy((&copying.table, &copying.columns), rows)
                    .await?;
                copying.bytes = 0;
                self.note_change()?;
                self.output.warn(self.session.take_warnings())?;
            }
            if !has_more {
                return Ok(());
            }
        }
    }
}
