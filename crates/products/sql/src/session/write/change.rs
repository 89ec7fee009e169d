//! `UPDATE` and `DELETE`: a query chooses the rows of a table, and each gets a new record.
//!
//! Outside a transaction, the statement commits its records itself. After a conflict it runs again, so it sees the other writer's version.

use std::time::Instant;

use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::arrow::datatypes::{Int32Type, Int64Type};
use datafusion::sql::sqlparser::ast;
use futures::StreamExt;
use mainstem_exec::topics::wait_until_visible;
use mainstem_security::sasl::random_bytes;
use mainstem_stdx::Backoff;
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::Name;
use mainstem_views::limits::BATCH_BYTES;

use super::commit::Committing;
use super::locks::COMMIT_TURNS;
use super::target::{KeyForm, Target};
use super::transaction::{Write, WriteKind};
use super::{Outgoing, failed, in_words, remainder};
use crate::jobs::traces;
use crate::limits::{CONFLICT_BACKOFF, CONFLICT_TIME_MAX, DELETED_ROWS_MAX};
use crate::session::values::{self, rows_as_json};
use crate::session::{Session, StatementResult};

/// An `UPDATE` or a `DELETE`.
#[derive(Clone, Copy)]
struct RowChange<'a> {
    table: &'a Name,
    /// The columns that an `UPDATE` assigns.
    columns: Option<&'a [Name]>,
    rows: &'a ast::Query,
}

/// New records, and the partition and the offset of the record that each replaces.
type Replacements = (Vec<Outgoing>, Vec<(i32, i64)>);

impl Session {
    /// `rows` selects the table's columns, `_key`, `_partition` and `_offset`.
    pub(in crate::session) async fn delete(
        &mut self,
        table: &Name,
        rows: &ast::Query,
    ) -> Result<StatementResult, SqlError> {
        let columns = None;
        let count = Box::pin(self.change_rows(RowChange {
            table,
            columns,
            rows,
        }))
        .await?;
        Ok(StatementResult::Done(format!(
            "deleted {count} from {}",
            table.text
        )))
    }

    /// `rows` selects the same, and the new values of `columns`.
    pub(in crate::session) async fn update(
        &mut self,
        table: &Name,
        columns: &[Name],
        rows: &ast::Query,
    ) -> Result<StatementResult, SqlError> {
        let columns = Some(columns);
        let count = Box::pin(self.change_rows(RowChange {
            table,
            columns,
            rows,
        }))
        .await?;
        Ok(StatementResult::Done(format!(
            "updated {count} of {}",
            table.text
        )))
    }

    /// Returns the number of rows in words.
    async fn change_rows(&mut self, change: RowChange<'_>) -> Result<String, SqlError> {
        let mut backoff = Backoff::new(CONFLICT_BACKOFF.0, CONFLICT_BACKOFF.1);
        let (mut first_conflict, mut turn) = (None, None);
        while let Some(write) = Box::pin(self.read_change(change)).await? {
            if let Some(transaction) = &mut self.transaction {
                return transaction.add(write).map(|()| in_words(self.changed_rows));
            }
            if turn.is_none() {
                turn = Some(COMMIT_TURNS.exclusive([write.topic()].into()).await);
            }
            let committing = Committing::begin(self);
            let error = match Box::pin(self.commit_writes(&[&write])).await {
                Ok(()) => break,
                Err(error) => error,
            };
            drop(committing);
            let is_first = first_conflict.is_none();
            let since = first_conflict.get_or_insert_with(Instant::now);
            if error.fault != ErrorClass::Conflict || since.elapsed() > CONFLICT_TIME_MAX {
                return Err(error);
            }
            self.warnings.clear();
            // The second attempt keeps the turn while it reads, so only another process can win again.
            if !is_first {
                drop(turn.take());
                tokio::time::sleep(backoff.next(u64::from_le_bytes(random_bytes()))).await;
                turn = Some(COMMIT_TURNS.exclusive([write.topic()].into()).await);
            }
        }
        Ok(in_words(self.changed_rows))
    }

    /// `None` if the statement finds no rows.
    async fn read_change(&mut self, change: RowChange<'_>) -> Result<Option<Write>, SqlError> {
        let (table, rows) = (change.table, Box::new(change.rows.clone()));
        let (kind, statement) = match change.columns {
            Some(_) => (WriteKind::Update, "UPDATE"),
            None => (WriteKind::Delete, "DELETE"),
        };
        let mut target = self.target(table).await?;
        if !target.rows.is_table() {
            let error = SqlError::new(format!("{} is a SOURCE, which is append-only", table.text));
            return Err(error
                .hint(format!("{statement} needs a TABLE with a PRIMARY KEY"))
                .at(table.place));
        }
        self.learn_keys(&mut target).await?;
        // An open transaction would hide committed rows from the query.
        let user = self.user().await?;
        wait_until_visible(&user, &target.rows.topic).await?;
        let read_at = traces::ends(&user, &[&target.rows.topic]).await?;
        let (mut records, places) = match change.columns {
            Some(columns) => self.new_rows((table, columns), &mut target, rows).await?,
            None => self.tombstones(&target, rows).await?,
        };
        let old = (&user, self.uncommitted().remove(&target.rows.topic));
        let assigned = change.columns.unwrap_or_default();
        remainder::copy_from_old((&target, assigned), old, &places, &mut records).await?;
        self.changed_rows = records.len();
        if records.is_empty() {
            return Ok(None);
        }
        let write = self.prepare_write((kind, &table.text), &mut target, records);
        let mut write = write.await?;
        write.read_at = Some(read_at);
        Ok(Some(write))
    }

    async fn new_rows(
        &mut self,
        (table, columns): (&Name, &[Name]),
        target: &mut Target,
        rows: Box<ast::Query>,
    ) -> Result<Replacements, SqlError> {
        values::columns(&target.rows, columns)?;
        check_outside_key(target, columns)?;
        remainder::check_declared(table, target)?;
        let mut places = Vec::new();
        let (mut found, mut records, mut bytes) = (self.query(rows).await?, Vec::new(), 0);
        while let Some(batch) = found.batches.next().await {
            let batch = batch.map_err(|error| self.explain(&error))?;
            let first_value = batch.num_columns() - columns.len();
            let new = target.declared.stored_places().into_iter().map(|at| {
                let name = &target.declared.columns[at].name;
                let assigned = columns.iter().position(|it| it.text == *name);
                (
                    name,
                    batch
                        .column(assigned.map_or(at, |it| first_value + it))
                        .clone(),
                )
            });
            let objects =
                RecordBatch::try_from_iter(Vec::from_iter(new)).and_then(|it| rows_as_json(&it));
            let objects = (objects.map_err(failed)?, records.len() + 1);
            let encoded = self.encode((table, &[]), target, objects).await;
            let partitions = batch.column(first_value - 2).as_primitive::<Int32Type>();
            let offsets = batch.column(first_value - 1).as_primitive::<Int64Type>();
            places.extend(partitions.iter().flatten().zip(offsets.iter().flatten()));
            for (record, partition) in encoded
                .map_err(|it| it.hint("nothing is updated"))?
                .into_iter()
                .zip(partitions)
            {
                bytes += record.value.as_ref().map_or(0, Vec::len);
                records.push(Outgoing {
                    partition,
                    ..record
                });
            }
            check_update_size(records.len(), bytes)?;
        }
        self.warnings.extend(found.all_warnings());
        Ok((records, places))
    }

    async fn tombstones(
        &mut self,
        target: &Target,
        rows: Box<ast::Query>,
    ) -> Result<Replacements, SqlError> {
        let mut places = Vec::new();
        let (mut found, mut records, mut bytes) = (self.query(rows).await?, Vec::new(), 0);
        while let Some(batch) = found.batches.next().await {
            let batch = batch.map_err(|error| self.explain(&error))?;
            let end = batch.num_columns();
            let keys = batch.column(end - 3).as_string::<i32>();
            let partitions = batch.column(end - 2).as_primitive::<Int32Type>();
            let offsets = batch.column(end - 1).as_primitive::<Int64Type>();
            places.extend(partitions.iter().flatten().zip(offsets.iter().flatten()));
            let batch = batch
                .project(&target.declared.stored_places())
                .map_err(failed)?;
            for (row, (key, partition)) in keys.iter().zip(partitions).enumerate() {
                let form = match (target.key, key) {
                    (form @ KeyForm::Avro(_), _) | (form, None) => form,
                    (_, Some(key)) => target.form_of(key.as_bytes(), &batch, row)?,
                };
                let key = target.key(form, &batch, row)?;
                bytes += key.len();
                records.push(Outgoing {
                    partition,
                    key: Some(key),
                    value: None,
                    replaces: None,
                });
            }
            if records.len() > DELETED_ROWS_MAX || bytes > BATCH_BYTES {
                let message = format!(
                    "one DELETE can remove {DELETED_ROWS_MAX} rows, with {} MiB of keys",
                    BATCH_BYTES >> 20
                );
                return Err(
                    SqlError::new(message).hint("nothing is deleted; choose fewer rows with WHERE")
                );
            }
        }
        self.warnings.extend(found.all_warnings());
        Ok((records, places))
    }
}

fn check_outside_key(target: &Target, columns: &[Name]) -> Result<(), SqlError> {
    let rows = &target.rows;
    let is_key = |name: &&Name| {
        rows.primary_key
            .iter()
            .any(|at| rows.columns[*at].name == name.text)
    };
    let Some(Name { text, place }) = columns.iter().find(is_key) else {
        return Ok(());
    };
    let error = SqlError::new(format!(
        "UPDATE can't change \"{text}\", which is in the primary key"
    ));
    Err(error
        .hint("INSERT the new row, and DELETE the old one")
        .at(*place))
}

pub(super) fn check_update_size(rows: usize, bytes: usize) -> Result<(), SqlError> {
    if rows <= DELETED_ROWS_MAX && bytes <= BATCH_BYTES {
        return Ok(());
    }
    let message = format!(
        "one UPDATE can change {DELETED_ROWS_MAX} rows, with {} MiB",
        BATCH_BYTES >> 20
    );
    Err(SqlError::new(message).hint("nothing is updated; choose fewer rows with WHERE"))
}
