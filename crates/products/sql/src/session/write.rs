//! `INSERT ... VALUES` and `DELETE`: write records once, as the user. All rows are checked before the first is sent.
//!
//! Invariant: a row of a TABLE gets the record key that the topic's other writers give it. With another one, it could land in another partition.

use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::arrow::datatypes::Int32Type;
use datafusion::sql::sqlparser::ast;
use futures::StreamExt;
use mainstem_client::{Cluster, NewRecord, Producer, ProducerOptions, Record, when};
use mainstem_protocol::Str;
use mainstem_registry::Latest;
use mainstem_rows::encode::Cells;
use mainstem_rows::schema::{Format, TopicSchema, named};
use mainstem_schema::wire;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Name;
use mainstem_views::decode::{Decoder, Part};
use mainstem_views::limits::BATCH_BYTES;
use mainstem_views::registry::sql_error;
use mainstem_views::registry::{AvroIds, avro_record};
use serde_json::Value;

use super::output::create_output;
use super::sample::Sample;
use super::undeclared::Inputs;
use super::{Outcome, Session, retention};
use crate::catalog::permission::check_write;
use crate::define::{check_target, unknown};
use crate::limits::DELETED_ROWS_MAX;
use crate::session::values::{Values, fields, row_as_json};

/// A source or table, and how its records look.
struct Target {
    declared: TopicSchema,
    /// Without the computed columns.
    rows: TopicSchema,
    newest: Option<Record>,
    /// The fields of the newest record. The column `orderid` can be `orderId` there.
    spellings: Vec<String>,
    avro: Option<AvroIds>,
    /// The topic's latest schema, unless SQL has registered it.
    foreign: Option<Latest>,
    key: KeyForm,
    /// The warning if its name hides a topic.
    hiding: Vec<String>,
}

/// How a record key shows the primary key.
#[derive(Clone, Copy)]
enum KeyForm {
    /// `7` or `abc`, as `mainstem produce --key` writes it.
    Text,
    /// `7` or `"abc"`
    Json,
    /// `{"id":7}`, as a view writes it.
    Object,
    Avro(i32),
}

struct Outgoing {
    partition: Option<i32>,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

impl Session {
    /// How many rows the last `INSERT ... VALUES` or `DELETE` has written.
    pub fn changed_rows(&self) -> usize {
        self.changed_rows
    }

    pub(super) async fn insert_values(
        &mut self,
        into: &Name,
        columns: &[Name],
        rows: &ast::Query,
    ) -> Result<Outcome, SqlError> {
        let mut target = self.target(into).await?;
        self.warnings.append(&mut target.hiding);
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
                    computed = row_as_json(&batch).map_err(failed)?;
                }
            }
            self.warnings.extend(found.all_warnings());
        }
        if !target.rows.is_table() && target.newest.as_ref().is_some_and(|it| it.key.is_some()) {
            let warning = "the topic's records have keys, but only rows of a TABLE get one";
            self.warnings.push(warning.to_owned());
        }
        let batch = self.decode(&target.declared, columns, values.fill(&computed))?;
        self.learn_keys(&mut target).await?;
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
            });
        }
        if target.foreign.is_some() {
            self.check_encoded(&target.rows, &records, &batch).await?;
        }
        let count = self.send(&target.rows, &records).await?;
        self.audit("sql.insert", &into.text, None, Some(&count));
        Ok(Outcome::Done(format!(
            "inserted {count} into {}",
            into.text
        )))
    }

    /// `rows` selects the table's columns, `_key` and `_partition`.
    pub(super) async fn delete(
        &mut self,
        from: &Name,
        rows: Box<ast::Query>,
    ) -> Result<Outcome, SqlError> {
        let mut target = self.target(from).await?;
        if !target.rows.is_table() {
            let error = SqlError::new(format!(
                "{} is a SOURCE, which can't take rows back",
                from.text
            ));
            return Err(error
                .hint("DELETE needs a TABLE with a PRIMARY KEY")
                .at(from.place));
        }
        self.learn_keys(&mut target).await?;
        let (mut found, mut records, mut bytes) = (self.query(rows).await?, Vec::new(), 0);
        while let Some(batch) = found.batches.next().await {
            let batch = batch.map_err(|error| self.explain(&error))?;
            let keys = batch.column(batch.num_columns() - 2).as_string::<i32>();
            let partitions = batch
                .column(batch.num_columns() - 1)
                .as_primitive::<Int32Type>();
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
        let count = self.send(&target.rows, &records).await?;
        self.audit("sql.delete", &from.text, Some(&count), None);
        Ok(Outcome::Done(format!("deleted {count} from {}", from.text)))
    }

    async fn target(&mut self, name: &Name) -> Result<Target, SqlError> {
        let shown = self.catalog().await?;
        let inferred = self.infer(Inputs::Name(name), &shown).await?;
        let shown = inferred.added_to(shown);
        let rows = shown.get(&name.text).and_then(|found| found.schema.clone());
        let rows = rows.ok_or_else(|| unknown(name, &shown))?;
        check_write(&self.rights, &rows.topic)?;
        let connected = self.connected().await?;
        let all = inferred.added_to(connected.definitions.catalog().await?);
        check_target(&all, name, &[])?;
        // The user may lack the right to read. Only the form of this record is used.
        let newest = match connected.cluster.find_topic(&rows.topic).await? {
            Some(_) => Sample::of_newest(&connected.cluster, &rows.topic)
                .await?
                .newest()
                .cloned(),
            None => None,
        };
        let value = newest.as_ref().and_then(Part::value);
        let is_plain_json = rows.format == Format::Registry(mainstem_schema::SchemaType::Json)
            && value.and_then(Part::schema_id).is_none();
        let foreign = match rows.format {
            Format::Registry(_) if !is_plain_json => {
                self.foreign_schema(&rows.topic, "value").await?
            }
            _ => None,
        };
        if !is_plain_json
            && foreign.is_none()
            && !matches!(rows.format, Format::Json | Format::AVRO)
        {
            let error = SqlError::new(format!(
                "SQL writes JSON or records with a schema, and {} has another format",
                name.text
            ));
            return Err(error
                .hint(format!("mainstem produce {}", rows.topic))
                .at(name.place));
        }
        let spellings = spellings(&rows, newest.as_ref(), foreign.as_ref());
        let key = match all.writers(&rows.topic).next() {
            Some(_) => KeyForm::Object,
            None => KeyForm::Text,
        };
        Ok(Target {
            rows: rows.stored(),
            declared: rows,
            newest,
            spellings,
            avro: None,
            foreign,
            key,
            // The warnings of an inferred source are about reading it.
            hiding: match inferred.sources.is_empty() {
                true => inferred.warnings,
                false => Vec::new(),
            },
        })
    }

    /// The latest schema of the topic's keys or values, if another program has registered it.
    async fn foreign_schema(&self, topic: &str, part: &str) -> Result<Option<Latest>, SqlError> {
        match self.registry().latest(&format!("{topic}-{part}")).await {
            Err(error) if error.is_not_found() => Ok(None),
            latest => {
                let latest = latest.map_err(sql_error)?;
                Ok(Some(latest).filter(|it| !it.schema.canonical().contains("\"mainstem.sql")))
            }
        }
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
        let mut decoder = Decoder::declared(rows.clone());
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
        objects: Vec<String>,
    ) -> Result<RecordBatch, SqlError> {
        let mut decoder = Decoder::declared(TopicSchema {
            format: Format::Json,
            ..rows.clone()
        });
        for (object, number) in objects.into_iter().zip(1..) {
            let record = record(&rows.topic, object.into_bytes());
            let unfit =
                |cause| SqlError::new(format!("row {number}: {cause}")).hint("nothing is inserted");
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

    /// Registers Avro schemas, and takes the form of the keys from the newest record.
    async fn learn_keys(&self, target: &mut Target) -> Result<(), SqlError> {
        let (registry, rows) = (self.registry(), &target.rows);
        if target.foreign.is_some() {
            if rows.is_table() && self.foreign_schema(&rows.topic, "key").await?.is_some() {
                return Err(other_keys(&rows.topic));
            }
        } else if rows.format == Format::AVRO {
            let columns = crate::plan::visible(rows, false);
            target.avro = Some(
                AvroIds::register(&registry, &rows.topic, &columns, &rows.primary_key)
                    .await
                    .map_err(sql_error)?,
            );
            target.key = target
                .avro
                .and_then(|ids| ids.key)
                .map_or(target.key, KeyForm::Avro);
        }
        let Some(newest) = target.newest.as_ref().filter(|_| rows.is_table()) else {
            return Ok(());
        };
        let mut decoder = Decoder::declared(rows.clone());
        decoder
            .prepare(&registry, std::slice::from_ref(newest))
            .await
            .map_err(sql_error)?;
        if let (Some(key), Ok(())) = (&newest.key, decoder.push(newest)) {
            target.key = target.form_of(key, &decoder.finish().map_err(failed)?.rows, 0)?;
        }
        Ok(())
    }

    /// Returns when the records are committed, with their count in words.
    async fn send(&mut self, rows: &TopicSchema, records: &[Outgoing]) -> Result<String, SqlError> {
        let user = Cluster::connect(self.options.with_rights(&self.rights)).await?;
        if user.find_topic(&rows.topic).await?.is_none() {
            create_output(&user, rows).await?;
        } else if !rows.is_table() && retention::compacts(&user, &rows.topic).await? {
            let message = format!(
                "topic {} is compacted, so its records need keys",
                rows.topic
            );
            return Err(SqlError::new(message).hint("declare it as a TABLE with a PRIMARY KEY"));
        }
        let options = ProducerOptions {
            stop_at_failure: true,
            ..ProducerOptions::default()
        };
        let (producer, topic) = (Producer::new(&user, options), Str::from(&rows.topic));
        let (mut deliveries, mut unsent) = (Vec::new(), None);
        for Outgoing {
            partition,
            key,
            value,
        } in records
        {
            let record = NewRecord {
                partition: *partition,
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
        self.changed_rows = stored;
        match (refused.or(unsent), records.len()) {
            (Some(error), all) => Err(SqlError::new(format!(
                "{error}; the cluster has confirmed {stored} of {all} rows"
            ))),
            (None, 1) => Ok("1 row".to_owned()),
            (None, all) => Ok(format!("{all} rows")),
        }
    }
}

impl Target {
    fn value(&self, batch: &RecordBatch, row: usize) -> Result<Vec<u8>, SqlError> {
        if let Some(ids) = self.avro {
            return Ok(avro_record(ids.value, batch, row));
        }
        let json = self.json(batch, row)?.into_bytes();
        let Some(Latest { id, schema, .. }) = &self.foreign else {
            return Ok(json);
        };
        let mut value = Vec::new();
        wire::write_header(*id, &mut value);
        let unfit = |cause| format!("row {} doesn't fit the topic's schema: {cause}", row + 1);
        schema
            .encode_json(&json, &mut value)
            .map_err(unfit)
            .map_err(failed)?;
        Ok(value)
    }

    fn json(&self, batch: &RecordBatch, row: usize) -> Result<String, SqlError> {
        let json = Cells::new(batch)
            .and_then(|cells| cells.json(row))
            .map_err(failed)?;
        let fields = fields(json.as_bytes()).into_iter().map(|(name, value)| {
            let name = named(&self.spellings, &name, |field| field).unwrap_or(&name);
            format!("{}:{value}", Value::from(&**name))
        });
        Ok(format!("{{{}}}", fields.collect::<Vec<_>>().join(",")))
    }

    fn key(&self, form: KeyForm, batch: &RecordBatch, row: usize) -> Result<Vec<u8>, SqlError> {
        let keys = batch.project(&self.rows.primary_key).map_err(failed)?;
        let object = self.json(&keys, row)?;
        Ok(match (form, &fields(object.as_bytes())[..]) {
            (KeyForm::Avro(id), _) => avro_record(id, &keys, row),
            (KeyForm::Text | KeyForm::Json, [(_, only)]) => {
                match (form, serde_json::from_str::<String>(only)) {
                    // A reader would take the others for JSON.
                    (KeyForm::Text, Ok(text)) if !text.trim_start().starts_with(['{', '"']) => {
                        text.into_bytes()
                    }
                    _ => only.as_bytes().to_vec(),
                }
            }
            _ => object.as_bytes().to_vec(),
        })
    }

    /// The form that gives a row this key.
    fn form_of(&self, key: &[u8], batch: &RecordBatch, row: usize) -> Result<KeyForm, SqlError> {
        for form in [self.key, KeyForm::Text, KeyForm::Json, KeyForm::Object] {
            if self.key(form, batch, row)? == key {
                return Ok(form);
            }
        }
        Err(other_keys(&self.rows.topic))
    }
}

fn other_keys(topic: &str) -> SqlError {
    let message = format!("SQL can't derive the record keys of topic {topic} from the PRIMARY KEY");
    SqlError::new(message).hint(format!(
        "write the record with its key: mainstem produce {topic}"
    ))
}

/// A record as a reader would get it.
fn record(topic: &str, value: Vec<u8>) -> Record {
    Record {
        topic: Str::from(topic),
        partition: 0,
        offset: 0,
        timestamp: when::now_ms(),
        key: None,
        value: Some(value.into()),
        headers: Vec::new(),
    }
}

fn failed(error: impl std::fmt::Display) -> SqlError {
    SqlError::new(error.to_string())
}

/// The names of fields as the topic's newest record and its schema spell them.
fn spellings(rows: &TopicSchema, newest: Option<&Record>, foreign: Option<&Latest>) -> Vec<String> {
    let value = newest.and_then(|record| record.value.as_deref());
    let mut spellings: Vec<_> = fields(value.unwrap_or_default())
        .into_iter()
        .map(|it| it.0)
        .collect();
    let declared = foreign
        .iter()
        .flat_map(|it| mainstem_views::registry::schema_fields(&it.schema));
    spellings.extend(declared.map(|(name, _)| name));
    let has_twins = |field: &String| {
        rows.columns
            .iter()
            .filter(|it| it.name.eq_ignore_ascii_case(field))
            .count()
            > 1
    };
    spellings.retain(|field| !has_twins(field));
    spellings
}
