//! Runs a statement, and sends its rows: all at once, or as many as the client asks for.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray};
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use futures::StreamExt;
use mainstem_sql::{Outcome, Parsed, Rows, Statement};
use pgwire::api::Type;
use pgwire::messages::data::DataRow;
use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse};
use serde_json::Value;

use super::Connection;
use crate::catalog;
use crate::command::Command;
use crate::error::{PsqlError, Result, check_limit};
use crate::limits::{COLUMNS_MAX, FLUSH_DELAY, PORTALS_MAX};
use crate::request::Formats;
use crate::statement::{Action, Source};
use crate::values::type_of;
use crate::values::write::Column;

/// The types of a prepared statement's columns, once the client has been told them. It reads all later results by them.
pub(super) type Promised = Rc<RefCell<Option<Vec<Type>>>>;

/// A statement with its parameters, and how far its result has been sent.
pub(super) struct Portal {
    /// `Empty` once it has started.
    action: Action,
    source: Source,
    pub(super) formats: Formats,
    /// `None` if the client gets the columns with this result.
    pub(super) promised: Option<Promised>,
    result: Option<Cursor>,
}

pub(super) struct Cursor {
    pub(super) schema: SchemaRef,
    /// `None` if no batch follows.
    rows: Option<Rows>,
    columns: Vec<Column>,
    unsent: Range<usize>,
}

impl Portal {
    pub(super) fn new(action: Action, source: Source, formats: Formats) -> Self {
        Self {
            action,
            source,
            formats,
            promised: None,
            result: None,
        }
    }

    /// False once all of its result has been sent.
    pub(super) fn is_open(&self) -> bool {
        let has_more = |it: &Cursor| it.rows.is_some() || !it.unsent.is_empty();
        !matches!(self.action, Action::Empty) || self.result.as_ref().is_some_and(has_more)
    }
}

impl Cursor {
    fn of_rows(rows: Rows) -> Self {
        Self {
            schema: rows.batches.schema(),
            rows: Some(rows),
            columns: Vec::new(),
            unsent: 0..0,
        }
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
        };
        cursor.load(&batch).map(|()| cursor)
    }

    fn load(&mut self, batch: &RecordBatch) -> Result<()> {
        self.columns = batch
            .columns()
            .iter()
            .map(Column::new)
            .collect::<Result<_>>()?;
        self.unsent = 0..batch.num_rows();
        let mut both = self.columns.iter().zip(self.schema.fields());
        match both.all(|(column, field)| column.sent == type_of(field.data_type())) {
            true => Ok(()),
            false => Err(PsqlError::Unsupported(
                "a column whose type changes while the query runs (add a CAST)",
            )),
        }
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
        .map(|field| type_of(field.data_type()))
        .collect()
}

impl Connection<'_> {
    /// Starts a statement that has rows, and returns its columns.
    pub(super) async fn open(&mut self, portal: &mut Portal) -> Result<Option<SchemaRef>> {
        self.source = portal.source.clone();
        if portal.action.has_rows() {
            let cursor = self
                .start(std::mem::replace(&mut portal.action, Action::Empty))
                .await?;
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

    pub(super) async fn start(&mut self, action: Action) -> Result<Cursor> {
        check_limit(
            "running queries",
            Arc::strong_count(&self.session.lease),
            PORTALS_MAX,
        )?;
        match action {
            Action::Catalog(query) => {
                let rows =
                    catalog::query(&mut self.session, &self.settings, self.seat.key.0, query);
                Box::pin(rows).await.map(Cursor::of_rows)
            }
            Action::Session(parsed) => {
                let outcome = self.session.run(*parsed).await?;
                self.output.warn(self.session.take_warnings())?;
                match outcome {
                    Outcome::Rows(rows) => Ok(Cursor::of_rows(rows)),
                    Outcome::Listing(names, rows) => Cursor::of_listing(names, &rows),
                    Outcome::Done(message) => {
                        Cursor::of_listing(&["message"], &[vec![message.into()]])
                    }
                }
            }
            Action::Command(Command::Show(name)) => match self.settings.values.get(&name) {
                Some(value) => Cursor::of_listing(&[&name], &[vec![value.as_str().into()]]),
                None => Err(PsqlError::NoSetting(name)),
            },
            Action::Empty | Action::Command(_) => unreachable!("the statement has rows"),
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
                count => format!("SELECT {count}"),
            },
            (None, Action::Command(command)) => self.command(command)?.to_owned(),
            (None, Action::Session(parsed)) => Box::pin(self.change(*parsed)).await?,
            (None, _) => return self.output.send(&EmptyQueryResponse::new()),
        };
        self.output.send(&CommandComplete::new(tag))
    }

    async fn send_rows(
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
        while count < limit {
            if let Some(row) = cursor.unsent.next() {
                message.data.clear();
                for (at, column) in cursor.columns.iter().enumerate() {
                    column.write(row, formats.is_binary(at), &mut message.data)?;
                }
                self.output.send(&message)?;
                self.output.flush_if_full().await?;
                count += 1;
                continue;
            }
            let Some(rows) = &mut cursor.rows else { break };
            match self.next_batch(rows).await? {
                Some(batch) => cursor.load(&batch)?,
                None => (cursor.rows, cursor.columns) = (None, Vec::new()),
            }
        }
        Ok(count)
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

    /// Returns the statement's tag.
    async fn change(&mut self, parsed: Parsed) -> Result<String> {
        if self.is_read_only() {
            return Err(PsqlError::ReadOnly);
        }
        let (tag, has_count) = match &parsed.statement {
            Statement::InsertValues { .. } => ("INSERT 0".to_owned(), true),
            Statement::Delete { .. } => ("DELETE".to_owned(), true),
            Statement::Drop { kind, .. } => (format!("DROP {kind}"), false),
            Statement::DropFunction { .. } => ("DROP FUNCTION".to_owned(), false),
            Statement::Rename { kind, .. } => (format!("ALTER {kind}"), false),
            Statement::Cancel(_) => ("CANCEL".to_owned(), false),
            Statement::Control(control, _) => (format!("{control:?}").to_uppercase(), false),
            _ => ("CREATE".to_owned(), false),
        };
        let outcome = self.session.run(parsed).await?;
        if let Some(transaction) = &mut self.transaction
            && !transaction.has_changes
        {
            transaction.has_changes = true;
            // Only once, because a driver can send thousands of rows one by one.
            let warning = "this change has taken effect already, as will each later one in this transaction: ROLLBACK can't undo them";
            self.output.warn([warning.to_owned()])?;
        }
        self.output.warn(self.session.take_warnings())?;
        match outcome {
            _ if has_count => Ok(format!("{tag} {}", self.session.changed_rows())),
            Outcome::Done(message) => self.output.notice(&message).map(|()| tag),
            _ => Ok(tag),
        }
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
