//! Runs a statement, and sends its rows: all at once, or as many as the client asks for.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray};
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use futures::StreamExt;
use mainstem_sql::{Rows, StatementResult};
use pgwire::api::Type;
use pgwire::messages::data::DataRow;
use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse};
use serde_json::Value;

use super::Connection;
use crate::catalog;
use crate::command::Command;
use crate::copy::Copy;
use crate::error::{PsqlError, Result, check_limit};
use crate::limits::{COLUMNS_MAX, FLUSH_DELAY, PORTALS_MAX, ROW_BYTES_MAX};
use crate::request::Formats;
use crate::statement::{Action, Source};
use crate::values::write::Column;
use crate::values::{type_of, type_of_field};
use crate::zone::Zone;

/// The types of a prepared statement's columns, once the client has been told them. It reads all later results by them.
pub(super) type Promised = Rc<RefCell<Option<Vec<Type>>>>;

/// A statement with its parameters, and how far its result has been sent.
pub(super) struct Portal {
    /// `Empty` once it has started.
    action: Action,
    source: Source,
    pub(super) formats: Formats,
    /// `None` in the simple protocol.
    pub(super) promised: Option<Promised>,
    pub(super) result: Option<Cursor>,
    pub(super) life: Life,
}

/// When a portal is closed at the latest.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Life {
    /// Once its result has been sent.
    Result,
    Transaction,
    /// With its transaction, unless that commits.
    ToBeHeld,
    Held,
}

pub(super) struct Cursor {
    pub(super) schema: SchemaRef,
    /// `None` if no batch follows.
    rows: Option<Rows>,
    columns: Vec<Column>,
    unsent: Range<usize>,
    zone: Zone,
    /// True for the result of `SHOW`, which has a tag of its own.
    is_setting: bool,
}

impl Portal {
    pub(super) fn new(action: Action, source: Source, formats: Formats) -> Self {
        Self {
            action,
            source,
            formats,
            promised: None,
            result: None,
            life: Life::Result,
        }
    }

    /// False once it is no longer needed.
    pub(super) fn is_open(&self) -> bool {
        let has_more = |it: &Cursor| it.rows.is_some() || !it.unsent.is_empty();
        self.life != Life::Result
            || !matches!(self.action, Action::Empty)
            || self.result.as_ref().is_some_and(has_more)
    }
}

impl Cursor {
    fn of_rows(rows: Rows, zone: Zone) -> Self {
        Self {
            schema: rows.batches.schema(),
            rows: Some(rows),
            columns: Vec::new(),
            unsent: 0..0,
            zone,
            is_setting: false,
        }
    }

    pub(super) fn is_endless(&self) -> bool {
        self.rows.as_ref().is_some_and(|it| it.is_endless)
    }

    /// Drops up to so many rows of the current batch, and returns their number.
    pub(super) fn skip(&mut self, most: usize) -> usize {
        let count = self.unsent.len().min(most);
        self.unsent.start += count;
        count
    }

    /// Appends the cells of the next row, each with its length.
    pub(super) fn write_row(
        &mut self,
        is_binary: &dyn Fn(usize) -> bool,
        out: &mut BytesMut,
    ) -> Result<()> {
        let row = self.unsent.next().expect("it has a next row");
        let mut bytes = 0;
        for (at, column) in self.columns.iter().enumerate() {
            let start = out.len() + size_of::<i32>();
            column.write(row, is_binary(at), out)?;
            bytes += out.len() - start;
            check_limit("bytes in a row", bytes, ROW_BYTES_MAX)?;
        }
        Ok(())
    }

    fn of_listing(names: &[&str], rows: &[Vec<Value>]) -> Result<Self> {
        let columns = names
            .iter()
            .enumerate()
            .map(|(at, name)| (name, listed(rows, at)));
        let batch = RecordBatch::try_from_iter(columns)?;
        let mut cursor = Self {
            schema: batch.schema(),
            rows: None,
            columns: Vec::new(),
            unsent: 0..0,
            zone: Zone::default(),
            is_setting: false,
        };
        cursor.load(&batch).map(|()| cursor)
    }

    fn load(&mut self, batch: &RecordBatch) -> Result<()> {
        let both = || batch.columns().iter().zip(self.schema.fields());
        if both().any(|(values, field)| type_of(values.data_type()) != type_of(field.data_type())) {
            return Err(PsqlError::Unsupported(
                "a column whose type changes while the query runs (add a CAST)",
            ));
        }
        let columns =
            both().map(|(values, field)| Column::new(values, type_of_field(field), &self.zone));
        self.columns = columns.collect::<Result<_>>()?;
        self.unsent = 0..batch.num_rows();
        Ok(())
    }

    /// Waits until a query with `LIMIT 0` has ended, so that such queries don't pile up.
    pub(super) async fn finish(self) -> SchemaRef {
        if let Some(mut rows) = self.rows.filter(|it| !it.is_endless) {
            rows.batches.next().await;
        }
        self.schema
    }
}

pub(super) fn types_of(schema: &Schema) -> Vec<Type> {
    schema
        .fields()
        .iter()
        .map(|field| type_of_field(field))
        .collect()
}

impl Connection<'_> {
    /// Starts a statement that has rows, and returns its columns.
    pub(super) async fn open(&mut self, portal: &mut Portal) -> Result<Option<SchemaRef>> {
        self.source = portal.source.clone();
        self.check_usable(&portal.action)?;
        if self.transaction.is_none() {
            self.settings.reset_mode();
        }
        self.session.time_zone = self.settings.zone().0.as_deref().map(str::to_owned);
        match &portal.action {
            Action::Fetch(fetch) if !fetch.is_move => {
                let (columns, own) = self.cursor_columns(&fetch.name).await?;
                // Only the extended protocol names formats.
                if portal.promised.is_none() {
                    portal.formats = own;
                }
                Ok(Some(columns))
            }
            _ => self.open_query(portal).await,
        }
    }

    pub(super) async fn open_query(&mut self, portal: &mut Portal) -> Result<Option<SchemaRef>> {
        if portal.action.has_rows() {
            let action = std::mem::replace(&mut portal.action, Action::Empty);
            let calls = match &action {
                Action::Catalog(query) => catalog::set_calls(query),
                _ => Vec::new(),
            };
            let cursor = self.start(action).await?;
            for (name, value, is_local) in calls {
                self.set(name.to_lowercase(), &value, is_local)?;
            }
            if let Some(promised) = &portal.promised
                && promised
                    .borrow()
                    .as_ref()
                    .is_some_and(|it| *it != types_of(&cursor.schema))
            {
                return Err(PsqlError::ColumnsChanged);
            }
            check_limit("columns", cursor.schema.fields().len(), COLUMNS_MAX)?;
            portal.formats.check(cursor.schema.fields().len())?;
            portal.result = Some(cursor);
        }
        Ok(portal.result.as_ref().map(|it| it.schema.clone()))
    }

    pub(super) async fn start(&mut self, mut action: Action) -> Result<Cursor> {
        check_limit(
            "running queries",
            Arc::strong_count(&self.session.lease),
            PORTALS_MAX,
        )?;
        let zone = self.settings.zone();
        if let Some(transaction) = &mut self.transaction {
            transaction.has_queried |= !matches!(action, Action::Command(_));
        }
        if let Action::Lookup(lookup) = &action {
            match lookup.run(&self.session)? {
                Some(rows) => return Ok(Cursor::of_rows(rows, zone)),
                None => action = Action::Session(lookup.statement()?),
            }
        }
        match action {
            Action::Catalog(query) => {
                let (id, cursors) = (self.connection_slot.key.0, self.cursors());
                let rows = catalog::query(&mut self.session, &self.settings, id, cursors, query);
                Ok(Cursor::of_rows(Box::pin(rows).await?, zone))
            }
            Action::Session(parsed) => {
                let outcome = self.session.run(*parsed).await?;
                self.output.warn(self.session.take_warnings())?;
                match outcome {
                    StatementResult::Rows(rows) => Ok(Cursor::of_rows(rows, zone)),
                    StatementResult::Listing(names, rows) => Cursor::of_listing(names, &rows),
                    StatementResult::Done(message) => {
                        Cursor::of_listing(&["message"], &[vec![message.into()]])
                    }
                }
            }
            Action::Command(Command::Show(name)) => {
                let spelled = catalog::default_setting(&name).map(|it| it.0);
                let value = catalog::setting(&self.settings, &name);
                let value = value.ok_or_else(|| PsqlError::NoSetting(name.clone()))?;
                let mut cursor =
                    Cursor::of_listing(&[spelled.unwrap_or(&name)], &[vec![value.into()]])?;
                cursor.is_setting = true;
                Ok(cursor)
            }
            _ => unreachable!("the statement has rows"),
        }
    }

    /// Runs a statement after [`Self::open`], up to its end or to `limit` rows.
    pub(super) async fn advance(&mut self, portal: &mut Portal, limit: usize) -> Result<()> {
        let tag = match (
            &mut portal.result,
            std::mem::replace(&mut portal.action, Action::Empty),
        ) {
            (Some(cursor), _) => match self.send_rows(cursor, &portal.formats, limit).await? {
                count if count == limit => return self.output.send(&PortalSuspended::new()),
                _ if cursor.is_setting => "SHOW".to_owned(),
                count => format!("SELECT {count}"),
            },
            (None, Action::Fetch(mut fetch)) => {
                let limit = if fetch.is_move {
                    fetch.count
                } else {
                    fetch.count.min(limit)
                };
                let count = Box::pin(self.fetch(&fetch, &portal.formats, limit)).await?;
                if count == limit && count < fetch.count {
                    fetch.count -= count;
                    portal.action = Action::Fetch(fetch);
                    return self.output.send(&PortalSuspended::new());
                }
                format!("{} {count}", if fetch.is_move { "MOVE" } else { "FETCH" })
            }
            (None, Action::Declare(cursor)) => {
                Box::pin(self.declare(*cursor)).await?;
                "DECLARE CURSOR".to_owned()
            }
            (None, Action::Copy(copy)) => match *copy {
                Copy::To(query, layout) => {
                    format!("COPY {}", Box::pin(self.copy_to(query, &layout)).await?)
                }
                Copy::From(table, columns, layout) => {
                    return Box::pin(self.copy_from(table, columns, layout)).await;
                }
            },
            (None, Action::Command(command)) => self.command(command).await?.to_owned(),
            (None, Action::Session(parsed)) => Box::pin(self.change(*parsed, false)).await?,
            (None, Action::Keyless(parsed)) => Box::pin(self.change(*parsed, true)).await?,
            (None, _) => return self.output.send(&EmptyQueryResponse::new()),
        };
        self.output.send(&CommandComplete::new(tag))
    }

    pub(super) async fn send_rows(
        &mut self,
        cursor: &mut Cursor,
        formats: &Formats,
        limit: usize,
    ) -> Result<usize> {
        let mut message = DataRow::new(
            BytesMut::with_capacity(256),
            cursor.schema.fields().len() as i16,
        );
        let mut count = 0;
        while count < limit && (!cursor.unsent.is_empty() || self.has_next(cursor).await?) {
            message.data.clear();
            cursor.write_row(&|at| formats.is_binary(at), &mut message.data)?;
            self.output.send(&message)?;
            self.output.flush_if_full().await?;
            count += 1;
        }
        Ok(count)
    }

    /// Waits for the next row, or for the end.
    pub(super) async fn has_next(&mut self, cursor: &mut Cursor) -> Result<bool> {
        while cursor.unsent.is_empty()
            && let Some(rows) = &mut cursor.rows
        {
            match self.next_batch(rows).await? {
                Some(batch) => cursor.load(&batch)?,
                None => (cursor.rows, cursor.columns) = (None, Vec::new()),
            }
        }
        Ok(!cursor.unsent.is_empty())
    }

    async fn next_batch(&mut self, rows: &mut Rows) -> Result<Option<RecordBatch>> {
        if rows.is_endless {
            self.output.warn(rows.new_warnings())?;
            self.output.flush().await?;
        }
        let next = match tokio::time::timeout(FLUSH_DELAY, rows.batches.next()).await {
            Ok(next) => next,
            Err(_) => {
                self.output.flush().await?;
                rows.batches.next().await
            }
        };
        if next.is_none() {
            self.output
                .warn(rows.broken.report().iter().map(|it| it.warning()))?;
            self.output.warn(rows.all_warnings())?;
        }
        Ok(next
            .transpose()
            .map_err(|error| self.session.explain(&error))?)
    }
}

/// A column of a listing. It is always text, because a type that came from the values could change between two runs.
fn listed(rows: &[Vec<Value>], at: usize) -> ArrayRef {
    let texts = rows.iter().map(|row| match row.get(at)? {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    });
    Arc::new(texts.collect::<StringArray>())
}
