//! `INSERT ... VALUES` and `COPY`: write records once, as the user. All rows are checked before the first is sent.
//!
//! In a [`Transaction`], the records wait for its commit.

mod change;
mod commit;
mod conflict;
mod locks;
mod placement;
mod remainder;
mod target;
mod transaction;

use std::time::Instant;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::DataType;
use datafusion::sql::sqlparser::ast;
use futures::StreamExt;
use futures::future::LocalBoxFuture;
use mainstem_client::{Cluster, DryRun, NewRecord, Producer, ProducerOptions, Record, when};
use mainstem_exec::topics;
use mainstem_jobs::RecordVersion;
use mainstem_protocol::Str;
use mainstem_rows::schema::{Format, TopicSchema};
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::Name;
use mainstem_views::decode::{DecodeErrorCause, RowDecoder};
use mainstem_views::registry::sql_error;

use super::output::create_output;
use super::{Session, StatementResult, retention};
use crate::limits::INSERT_TARGET_AGE;
use crate::session::values::{self, Values, in_zone, rows_as_json};
pub(super) use commit::Committer;
pub(super) use locks::MARKERS;
use target::Target;
use transaction::WriteKind;
pub use transaction::{Savepoint, Transaction};

pub(super) struct Inserting {
    name: String,
    since: Instant,
    target: Target,
}

/// Some rows of a `COPY`, as JSON objects.
pub struct CopyBatch {
    pub objects: Vec<String>,
    /// The columns that the target had when the `COPY` began.
    pub columns: Vec<String>,
    /// The number of the first one in the whole input, for errors.
    pub first_row: usize,
    /// If not, they are only checked.
    pub writes: bool,
}

struct Outgoing {
    partition: Option<i32>,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    /// The version that an `UPDATE` or `DELETE` replaces, if the topic has got more partitions.
    replaces: Option<RecordVersion>,
}

impl Session {
    /// How many rows the last `INSERT ... VALUES`, `UPDATE` or `DELETE` has written.
    pub fn changed_rows(&self) -> usize {
        self.changed_rows
    }

    pub(super) async fn insert_values(
        &mut self,
        into: &Name,
        columns: &[Name],
        rows: &ast::Query,
    ) -> Result<StatementResult, SqlError> {
        let known = self
            .inserting
            .take()
            .filter(|it| it.name == into.text && it.since.elapsed() < INSERT_TARGET_AGE);
        let mut inserting = match known {
            Some(known) => known,
            None => Inserting {
                name: into.text.clone(),
                since: Instant::now(),
                target: self.target(into).await?,
            },
        };
        let target = &mut inserting.target;
        let values = Values::new(&target.rows, columns, rows)?;
        let mut computed = String::new();
        if let Some(query) = values.query()? {
            let mut found = self.query(query).await?;
            while let Some(batch) = found.batches.next().await {
                let batch = batch.map_err(|error| self.explain(&error))?;
                if batch.num_rows() > usize::from(computed.is_empty()) {
                    return Err(SqlError::new("a value in VALUES has several rows"));
                }
                if batch.num_rows() > 0 {
                    computed = rows_as_json(&batch).map_err(failed)?.remove(0);
                }
            }
            self.warnings.extend(found.all_warnings());
        }
        let objects = (values.fill(&computed), 1);
        let records = self.encode((into, columns), target, objects).await?;
        match self.transaction {
            Some(_) => self.insert_later(into, target, records).await?,
            None => self.insert_now(into, target, &records).await?,
        }
        // The topic's first record can decide the form of later ones.
        if target.newest.is_some() || self.transaction.is_some() {
            self.inserting = Some(inserting);
        }
        let count = in_words(self.changed_rows);
        Ok(StatementResult::Done(format!(
            "inserted {count} into {}",
            into.text
        )))
    }

    /// The columns that rows for a source or table have, or else the named ones. Fails if the user may not write there.
    pub fn copied_columns<'a>(
        &'a mut self,
        into: &'a Name,
        named: &'a [Name],
    ) -> LocalBoxFuture<'a, Result<Vec<(String, DataType)>, SqlError>> {
        Box::pin(async move { values::columns(&self.target(into).await?.rows, named) })
    }

    /// Takes rows with these columns. Returns how many it has inserted.
    pub fn copy<'a>(
        &'a mut self,
        place: (&'a Name, &'a [Name]),
        batch: CopyBatch,
    ) -> LocalBoxFuture<'a, Result<usize, SqlError>> {
        let is_deferred = self.transaction.is_some();
        Box::pin(self.copy_rows(place, batch, is_deferred))
    }

    /// If it `is_deferred`, the rows go to the open transaction.
    pub(super) async fn copy_rows(
        &mut self,
        place: (&Name, &[Name]),
        batch: CopyBatch,
        is_deferred: bool,
    ) -> Result<usize, SqlError> {
        self.checked.clear();
        let mut target = self.target(place.0).await?;
        let is_gone = |name: &&String| target.rows.columns.iter().all(|it| it.name != **name);
        if let Some(name) = batch.columns.iter().find(is_gone) {
            let message = format!("{} has lost its column \"{name}\" meanwhile", place.0.text);
            return Err(SqlError::new(message).of(ErrorClass::NoColumn));
        }
        let objects = (batch.objects, batch.first_row);
        let records = self.encode(place, &mut target, objects).await?;
        if batch.writes && is_deferred {
            self.insert_later(place.0, &mut target, records).await?;
            return Ok(self.changed_rows);
        }
        let checked = self.dry_run(&mut target, &records).await;
        checked.map_err(|error| error.hint("nothing is inserted"))?;
        if !batch.writes {
            return Ok(0);
        }
        self.insert_now(place.0, &mut target, &records).await?;
        Ok(self.changed_rows)
    }

    /// Checks JSON objects, and turns them into records.
    async fn encode(
        &mut self,
        (into, columns): (&Name, &[Name]),
        target: &mut Target,
        (objects, first_row): (Vec<String>, usize),
    ) -> Result<Vec<Outgoing>, SqlError> {
        self.warnings.append(&mut target.hiding);
        if !target.rows.is_table() && target.newest.as_ref().is_some_and(|it| it.key.is_some()) {
            let warning = "the topic's records have keys, but only rows of a TABLE get one";
            self.warnings.push(warning.to_owned());
        }
        let objects = in_zone(objects, &target.rows, self.time_zone.as_deref())?;
        let batch = self.decode(&target.declared, columns, (objects, first_row))?;
        if !target.is_checked {
            self.learn_keys(target).await?;
        }
        let mut records = Vec::new();
        for row in 0..batch.num_rows() {
            let key = target
                .rows
                .is_table()
                .then(|| target.key(target.key, &batch, row));
            let value = target.value(&batch, row)?;
            records.push(Outgoing {
                partition: None,
                key: key.transpose()?,
                value: Some(value),
                replaces: None,
            });
        }
        self.place(&into.text, target, &batch, &mut records).await?;
        if target.foreign.is_some() {
            self.check_encoded(&target.rows, &records, &batch).await?;
        }
        Ok(records)
    }

    async fn insert_now(
        &mut self,
        into: &Name,
        target: &mut Target,
        records: &[Outgoing],
    ) -> Result<(), SqlError> {
        self.send(target, records).await?;
        let count = in_words(records.len());
        self.audit("sql.insert", &into.text, None, Some(&count));
        Ok(())
    }

    async fn insert_later(
        &mut self,
        into: &Name,
        target: &mut Target,
        records: Vec<Outgoing>,
    ) -> Result<(), SqlError> {
        self.changed_rows = records.len();
        let write = self.prepare_write((WriteKind::Insert, &into.text), target, records);
        let write = write.await?;
        let transaction = self.transaction.as_mut();
        transaction.expect("a transaction is open").add(write)
    }

    /// Fails if a schema has changed a value. For example, it may count milliseconds, or lack a field.
    async fn check_encoded(
        &self,
        rows: &TopicSchema,
        records: &[Outgoing],
        meant: &RecordBatch,
    ) -> Result<(), SqlError> {
        let values = records.iter().filter_map(|it| it.value.clone());
        let records: Vec<_> = values.map(|value| record(&rows.topic, value)).collect();
        let mut decoder = RowDecoder::declared(rows.clone());
        decoder
            .prepare(&self.registry(), &records)
            .await
            .map_err(sql_error)?;
        records
            .iter()
            .try_for_each(|it| decoder.push(it))
            .map_err(failed)?;
        let read = decoder.finish().map_err(failed)?.rows;
        let mut columns = rows.columns.iter().enumerate();
        match columns.find(|(at, _)| read.column(*at) != meant.column(*at)) {
            Some((_, column)) => Err(SqlError::new(format!(
                "the schema of topic {} would change a value of \"{}\"",
                rows.topic, column.name
            ))),
            None => Ok(()),
        }
    }

    /// Reads the rows as a query would read them from records.
    fn decode(
        &mut self,
        rows: &TopicSchema,
        columns: &[Name],
        (objects, first_row): (Vec<String>, usize),
    ) -> Result<RecordBatch, SqlError> {
        let mut decoder = RowDecoder::declared(TopicSchema {
            format: Format::Json,
            ..rows.clone()
        });
        for (object, number) in objects.into_iter().zip(first_row..) {
            let record = record(&rows.topic, object.into_bytes());
            let unfit = |cause| {
                let fault = if matches!(cause, DecodeErrorCause::Missing { .. }) {
                    ErrorClass::Null
                } else {
                    ErrorClass::Text
                };
                SqlError::new(format!("row {number}: {cause}"))
                    .of(fault)
                    .hint("nothing is inserted")
            };
            decoder.push(&record).map_err(unfit)?;
        }
        let is_given = |at: &usize| {
            columns.is_empty()
                || columns
                    .iter()
                    .any(|name| name.text == rows.columns[*at].name)
        };
        let given: Vec<usize> = (0..rows.columns.len()).filter(is_given).collect();
        self.warnings.extend(decoder.doubts(&given, false));
        let all = decoder.finish().map_err(failed)?.rows;
        all.project(&rows.stored_places()).map_err(failed)
    }

    /// Fails if the broker would reject a record, for example by its size or a contract. Returns how many a contract would divert.
    async fn dry_run(
        &mut self,
        target: &mut Target,
        records: &[Outgoing],
    ) -> Result<i64, SqlError> {
        let (user, topic) = (
            self.open_topic(target).await?,
            Str::from(&target.rows.topic),
        );
        let options = ProducerOptions::default();
        let mut dry_run = DryRun::new(&user, &topic, options.codec, options.batch_bytes);
        let checked = async {
            for Outgoing { key, value, .. } in records {
                let record = NewRecord::new(&topic, key.as_deref(), value.as_deref());
                dry_run.add(&record).await?;
            }
            dry_run.flush().await
        };
        checked.await.map_err(failed)?;
        Ok(dry_run.diverted())
    }

    /// Creates the topic if it is missing. Returns the user's client.
    async fn open_topic(&mut self, target: &mut Target) -> Result<Cluster, SqlError> {
        let (user, rows) = (self.user().await?, &target.rows);
        let Some(found) = user.find_topic(&rows.topic).await? else {
            create_output(&user, rows).await?;
            target.topic_id = topics::find(&user, &rows.topic).await?.id;
            target.producer = None;
            return Ok(user);
        };
        target.topic_id = found.id;
        if !rows.is_table() && !target.is_checked && retention::compacts(&user, &rows.topic).await?
        {
            let message = format!(
                "topic {} is compacted, so its records need keys",
                rows.topic
            );
            return Err(SqlError::new(message).hint("declare it as a TABLE with a PRIMARY KEY"));
        }
        Ok(user)
    }

    /// Returns when the records are committed.
    async fn send(&mut self, target: &mut Target, records: &[Outgoing]) -> Result<(), SqlError> {
        let user = self.open_topic(target).await?;
        let options = ProducerOptions {
            stop_at_failure: true,
            ..ProducerOptions::default()
        };
        let producer = target
            .producer
            .get_or_insert_with(|| Producer::new(&user, options));
        let topic = Str::from(&target.rows.topic);
        let headers = topics::own_headers(&target.rows);
        let (mut deliveries, mut unsent) = (Vec::new(), None);
        for Outgoing {
            partition,
            key,
            value,
            ..
        } in records
        {
            let record = NewRecord {
                partition: *partition,
                headers,
                ..NewRecord::new(&topic, key.as_deref(), value.as_deref())
            };
            match producer.send(record).await {
                Ok(delivery) => deliveries.push(delivery),
                Err(error) => {
                    unsent = Some(error);
                    break;
                }
            }
        }
        producer.flush();
        let (mut stored, mut refused) = (0, None);
        for delivery in deliveries {
            match delivery.await {
                Ok(_) => stored += 1,
                Err(error) => refused = refused.or(Some(error)),
            }
        }
        let all = records.len();
        target.is_checked = true;
        self.changed_rows = stored;
        match refused.or(unsent) {
            Some(error) => Err(SqlError::new(format!(
                "{error}; the cluster has confirmed {stored} of {all} rows"
            ))),
            None => Ok(()),
        }
    }
}

fn in_words(rows: usize) -> String {
    match rows {
        1 => "1 row".to_owned(),
        _ => format!("{rows} rows"),
    }
}

/// A record as a reader would get it.
fn record(topic: &str, value: Vec<u8>) -> Record {
    Record {
        topic: Str::from(topic),
        partition: 0,
        offset: 0,
        growths: 0,
        timestamp: when::now_ms(),
        key: None,
        value: Some(value.into()),
        headers: Vec::new(),
    }
}

fn failed(error: impl std::fmt::Display) -> SqlError {
    SqlError::new(error.to_string())
}
