//! Rows in a form that can be compared: equal values of a column have the same JSON text.

use std::collections::BTreeMap;

use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::arrow::datatypes::TimestampMicrosecondType;
use mainstem_client::Record;
use mainstem_dialect::now::run_now;
use mainstem_protocol::Str;
use mainstem_rows::encode::Cells;
use mainstem_rows::schema::{Column, ColumnType, Format, TimestampUnit, TopicSchema};
use mainstem_syntax::error::SqlError;
use mainstem_views::decode::RowDecoder;
use mainstem_views::latest::LatestRows;
use mainstem_views::registry::sql_error;
use serde_json::value::RawValue;

use super::Script;

/// The JSON text of each value, by column. A parsed number would lose the digits of a long decimal.
pub type TextRow = BTreeMap<String, String>;

impl Script {
    /// The rows that a query finds in these records. Like a query, it leaves out broken ones.
    pub fn rows(&self, schema: &TopicSchema, records: &[Record]) -> Result<Vec<TextRow>, SqlError> {
        let batches = if schema.is_table() {
            let mut latest =
                LatestRows::new(schema, RowDecoder::new(schema.clone())).map_err(failed)?;
            latest.decoder().is_ordered = records.iter().all(|it| it.partition == 0);
            run_now(latest.decoder().prepare(&self.registry, records)).map_err(sql_error)?;
            for record in records {
                let _ = latest.push(record).map_err(failed)?;
            }
            latest.finish().map_err(failed)?
        } else {
            let mut decoder = RowDecoder::new(schema.clone());
            run_now(decoder.prepare(&self.registry, records)).map_err(sql_error)?;
            for record in records {
                let _ = decoder.push(record);
            }
            vec![decoder.finish().map_err(failed)?.rows]
        };
        let declared: Vec<usize> = schema.queried(false).collect();
        let mut rows = Vec::new();
        for batch in batches {
            rows.extend(texts(&batch.project(&declared).map_err(failed)?)?);
        }
        Ok(rows)
    }
}

/// The JSON that a column of this type has for `json`. `None` if the value doesn't fit. Example: `12.50` for `12.5`.
pub fn normalize(column_type: &ColumnType, json: &str) -> Option<String> {
    let cell = cell(column_type.clone(), TimestampUnit::Milliseconds, json)?;
    texts(&cell).ok()?.pop()?.into_values().next()
}

/// The event time of a row that is given as a JSON object. It and `written`, the time of its record, are microseconds since 1970.
pub fn event_time(schema: &TopicSchema, json: String, written: Option<i64>) -> Option<i64> {
    let mut decoder = RowDecoder::declared(TopicSchema {
        format: Format::Json,
        ..schema.clone()
    });
    // No event time is ahead of this default, and it isn't one itself.
    let written = written.unwrap_or(mainstem_views::limits::EVENT_TIME_END);
    decoder.push(&record(json, written / 1000)).ok()?;
    Some(decoder.watermark()? + schema.watermark?.delay)
}

/// Reads a JSON value as a `TIMESTAMP` column does. Returns microseconds since 1970.
pub fn read_time(unit: TimestampUnit, json: &str) -> Option<i64> {
    let cell = cell(ColumnType::Timestamp, unit, json)?;
    cell.column(0)
        .as_primitive::<TimestampMicrosecondType>()
        .iter()
        .next()?
}

fn cell(column_type: ColumnType, time_unit: TimestampUnit, json: &str) -> Option<RecordBatch> {
    let mut decoder = RowDecoder::declared(TopicSchema {
        topic: String::new(),
        format: Format::Json,
        time_unit,
        columns: vec![Column {
            name: "value".to_owned(),
            column_type,
            nullable: true,
        }],
        primary_key: Vec::new(),
        null: None,
        spellings: BTreeMap::new(),
        fallbacks: BTreeMap::new(),
        computed: BTreeMap::new(),
        watermark: None,
        closed: None,
        has_corrections: false,
        numerics: Vec::new(),
        follows: None,
        has_hidden_key: false,
    });
    let record = record(format!(r#"{{"value":{json}}}"#), 0);
    decoder.push(&record).ok()?;
    Some(decoder.finish().ok()?.rows)
}

fn record(json: String, timestamp: i64) -> Record {
    Record {
        topic: Str::EMPTY,
        partition: 0,
        offset: 0,
        growths: 0,
        timestamp,
        key: None,
        value: Some(json.into()),
        headers: Vec::new(),
    }
}

/// Splits a JSON object. `None` for anything else.
pub fn text_row(json: &[u8]) -> Option<TextRow> {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(json).ok()?;
    Some(
        fields
            .into_iter()
            .map(|(name, value)| (name, value.get().to_owned()))
            .collect(),
    )
}

fn texts(batch: &RecordBatch) -> Result<Vec<TextRow>, SqlError> {
    let cells = Cells::new(batch).map_err(failed)?;
    let row = |at| Ok(text_row(cells.json(at).map_err(failed)?.as_bytes()).unwrap_or_default());
    (0..batch.num_rows()).map(row).collect()
}

fn failed(error: impl std::error::Error) -> SqlError {
    SqlError::new(error.to_string())
}
