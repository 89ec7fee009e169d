//! The source or table that a statement writes to, and the form of its keys and values.
//!
//! Invariant: a row of a TABLE gets the record key that the topic's other writers give it. With another one, it could land in another partition.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use mainstem_client::{Producer, Record};
use mainstem_registry::LatestVersion;
use mainstem_rows::encode::Cells;
use mainstem_rows::schema::{Format, TopicSchema, named};
use mainstem_schema::wire;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Name;
use mainstem_views::decode::{RecordPart, RowDecoder, hexadecimal};
use mainstem_views::registry::{AvroIds, avro_record, sql_error};
use serde_json::Value;

use super::failed;
use crate::catalog::permission::check_write;
use crate::define::{check_target, unknown};
use crate::session::Session;
use crate::session::sample::Sample;
use crate::session::undeclared::Inputs;
use crate::session::values::fields;

/// A source or table, and how its records look.
pub(super) struct Target {
    pub(super) declared: TopicSchema,
    /// Without the computed columns.
    pub(super) rows: Arc<TopicSchema>,
    /// False for an undeclared topic.
    pub(super) is_declared: bool,
    /// Empty until the topic is opened.
    pub(super) topic_id: String,
    pub(super) newest: Option<Record>,
    /// The newest records of each partition.
    pub(super) sample: Sample,
    pub(super) partitions: usize,
    /// See [`Record::growths`].
    pub(super) growths: u16,
    /// The fields of the newest record. The column `orderid` can be `orderId` there.
    spellings: Vec<String>,
    avro: Option<AvroIds>,
    /// The topic's latest schema, unless SQL has registered it.
    pub(super) foreign: Option<LatestVersion>,
    pub(super) key: KeyForm,
    /// The warning if its name hides a topic.
    pub(super) hiding: Vec<String>,
    /// True once rows were accepted. The keys and the topic are then known to fit.
    pub(super) is_checked: bool,
    pub(super) producer: Option<Producer>,
}

/// How a record key shows the primary key.
#[derive(Clone, Copy)]
pub(super) enum KeyForm {
    /// `7` or `abc`, as `mainstem produce --key` writes it.
    Text,
    /// `7` or `"abc"`
    Json,
    /// `{"id":7}`, as a view writes it.
    Object,
    Avro(i32),
}

impl Session {
    pub(super) async fn target(&mut self, name: &Name) -> Result<Target, SqlError> {
        let shown = self.catalog().await?;
        let inferred = self.infer(Inputs::Name(name), &shown).await?;
        let shown = inferred.added_to(shown);
        let rows = shown.get(&name.text).and_then(|found| found.schema.clone());
        let rows = rows.ok_or_else(|| unknown(name, &shown))?;
        check_write(&self.rights, &rows.topic)?;
        let connected = self.connected().await?;
        let all = inferred.added_to(connected.definitions.catalog().await?);
        check_target(&all, name, &[])?;
        // The user may lack the right to read. Only the form and the places of these records are used.
        let topic = connected.cluster.find_topic(&rows.topic).await?;
        let (partitions, growths) = topic.map_or((0, 0), |it| (it.partitions.len(), it.growths()));
        let sample = match partitions {
            0 => Sample::default(),
            _ => Sample::of_newest(&connected.cluster, &rows.topic).await?,
        };
        let newest = sample.newest().cloned();
        let value = newest
            .as_ref()
            .and_then(|it| RecordPart::value(&it.borrowed()));
        let is_plain_json = rows.format == Format::Registry(mainstem_schema::SchemaType::Json)
            && value.and_then(RecordPart::schema_id).is_none();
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
            rows: Arc::new(rows.stored()),
            is_declared: shown.get(&name.text).is_some_and(|it| !it.is_inferred()),
            topic_id: String::new(),
            is_checked: false,
            declared: rows,
            newest,
            sample,
            partitions,
            growths,
            spellings,
            avro: None,
            producer: None,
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
    async fn foreign_schema(
        &self,
        topic: &str,
        part: &str,
    ) -> Result<Option<LatestVersion>, SqlError> {
        match self.registry().latest(&format!("{topic}-{part}")).await {
            Err(error) if error.is_not_found() => Ok(None),
            latest => {
                let latest = latest.map_err(sql_error)?;
                Ok(Some(latest).filter(|it| !it.schema.canonical().contains("\"mainstem.sql")))
            }
        }
    }

    /// Registers Avro schemas, and takes the form of the keys from the newest record.
    pub(super) async fn learn_keys(&self, target: &mut Target) -> Result<(), SqlError> {
        let (registry, rows) = (self.registry(), &*target.rows);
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
        let mut decoder = RowDecoder::declared(rows.clone());
        decoder
            .prepare(&registry, std::slice::from_ref(newest))
            .await
            .map_err(sql_error)?;
        if let (Some(key), Ok(())) = (&newest.key, decoder.push(newest)) {
            target.key = target.form_of(key, &decoder.finish().map_err(failed)?.rows, 0)?;
        }
        Ok(())
    }
}

impl Target {
    pub(super) fn has_schema(&self) -> bool {
        self.avro.is_some() || self.foreign.is_some()
    }

    pub(super) fn value(&self, batch: &RecordBatch, row: usize) -> Result<Vec<u8>, SqlError> {
        if let Some(ids) = self.avro {
            return Ok(avro_record(ids.value, batch, row));
        }
        let json = self.json(batch, row)?.into_bytes();
        let Some(LatestVersion { id, schema, .. }) = &self.foreign else {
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

    pub(super) fn key(
        &self,
        form: KeyForm,
        batch: &RecordBatch,
        row: usize,
    ) -> Result<Vec<u8>, SqlError> {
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
    pub(super) fn form_of(
        &self,
        key: &[u8],
        batch: &RecordBatch,
        row: usize,
    ) -> Result<KeyForm, SqlError> {
        for form in [self.key, KeyForm::Text, KeyForm::Json, KeyForm::Object] {
            let own = self.key(form, batch, row)?;
            // `key` may come from the column `_key`.
            if own == key || (own.contains(&0) && hexadecimal(&own).as_bytes() == key) {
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

/// The names of fields as the topic's newest record and its schema spell them.
fn spellings(
    rows: &TopicSchema,
    newest: Option<&Record>,
    foreign: Option<&LatestVersion>,
) -> Vec<String> {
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
