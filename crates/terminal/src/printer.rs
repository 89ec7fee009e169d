//! Prints records as text in a given layout, as JSON, or in the lossless format.

#[cfg(feature = "products")]
mod decoder;

use std::collections::BTreeMap;
use std::io::{BufWriter, Write};
use std::pin::Pin;

use mainstem_client::Record;
use mainstem_client::when::rfc3339;
use mainstem_protocol::Str;
use serde_json::{Value, json};

use crate::error::TerminalError;
use crate::lossless::{JsonBytes, Line};
use crate::spelling::RecordLayout;
use crate::streams::{Escaping, stdout, stdout_is_terminal, warn};
#[cfg(feature = "products")]
pub use decoder::SchemaDecoder;

/// An offset for each partition.
pub type PartitionOffsets = BTreeMap<(Str, i32), i64>;

pub enum OutputFormat {
    /// A line for each record.
    Lines(RecordLayout),
    /// The user's own layout.
    Custom(RecordLayout),
    Json,
    Lossless,
}

pub struct RecordPrinter {
    style: OutputFormat,
    /// True once the user knows that the output isn't exact.
    has_warned: bool,
    /// The text for a null key or value.
    null: &'static [u8],
    /// The number of records that may still be printed.
    pub left: u64,
    /// That of the next record, if it comes from a queue.
    pub delivery_count: Option<i16>,
    #[cfg(feature = "products")]
    decoder: SchemaDecoder,
    out: Escaping<BufWriter<std::io::Stdout>>,
}

/// A string, or `{"base64": "..."}` for bytes that aren't UTF-8.
fn json_bytes(bytes: Option<&[u8]>) -> Value {
    bytes.map_or(Value::Null, |bytes| match str::from_utf8(bytes) {
        Ok(text) => json!(text),
        Err(_) => json!(JsonBytes::of(bytes)),
    })
}

impl RecordPrinter {
    /// `null` is the text for a null key or value.
    pub fn new(
        style: OutputFormat,
        null: &'static [u8],
        #[cfg(feature = "products")] decoder: SchemaDecoder,
    ) -> Self {
        Self {
            style,
            has_warned: false,
            null,
            left: u64::MAX,
            delivery_count: None,
            #[cfg(feature = "products")]
            decoder,
            out: stdout().buffered(),
        }
    }

    /// Prints keys and values as they are: without decoding, and without escapes.
    pub fn keep_raw(&mut self) {
        self.out.is_on = false;
        self.keep_encoded();
    }

    /// Leaves keys and values with a schema id as they are.
    pub fn keep_encoded(&mut self) {
        #[cfg(feature = "products")]
        self.decoder.disable();
    }

    /// Prints records up to the limit and the ends. Returns the next offset of each partition from which it printed a record.
    ///
    /// The future is boxed, so its loop is compiled here, with optimisation.
    pub fn print<'a>(
        &'a mut self,
        records: &'a [Record],
        ends: Option<&'a PartitionOffsets>,
    ) -> Pin<Box<dyn Future<Output = Result<PartitionOffsets, TerminalError>> + 'a>> {
        Box::pin(self.print_all(records, ends))
    }

    async fn print_all(
        &mut self,
        records: &[Record],
        ends: Option<&PartitionOffsets>,
    ) -> Result<PartitionOffsets, TerminalError> {
        let mut printed = PartitionOffsets::new();
        for record in records {
            if self.left == 0 {
                break;
            }
            let place = (record.topic.clone(), record.partition);
            let end = ends.and_then(|ends| ends.get(&place));
            if end.is_some_and(|end| record.offset >= *end) {
                continue; // it came after the command started
            }
            self.left -= 1;
            #[cfg(feature = "products")]
            let record = &self.decoder.decode(record).await?;
            self.print_one(record)?;
            printed.insert(place, record.offset + 1);
        }
        self.out.flush()?;
        Ok(printed)
    }

    fn print_one(&mut self, record: &Record) -> std::io::Result<()> {
        if !self.has_warned
            && let Some(loss) = self.loss(record)
        {
            self.has_warned = true;
            let (partition, offset) = (record.partition, record.offset);
            warn(&format!(
                "offset {offset} of partition {partition} {loss}\n  to save records exactly, so that produce can read them: --lossless"
            ));
        }
        match &self.style {
            OutputFormat::Lines(layout) | OutputFormat::Custom(layout) => {
                layout.write(&mut self.out, record, self.null)
            }
            OutputFormat::Json => self.print_json(record),
            OutputFormat::Lossless => {
                let line = serde_json::to_string(&Line::of(record))?;
                writeln!(self.out, "{line}")
            }
        }
    }

    /// Why the record's bytes can't be recovered from the output.
    fn loss(&self, record: &Record) -> Option<&'static str> {
        match self.style {
            OutputFormat::Lines(_) if !stdout_is_terminal() => {
                let value = record.value.as_deref().unwrap_or_default();
                let is_split = memchr::memchr(b'\n', value).is_some();
                is_split.then_some("contains a line feed, so its output looks like several records")
            }
            _ => None,
        }
    }

    fn print_json(&mut self, record: &Record) -> std::io::Result<()> {
        let headers: Vec<Value> = record
            .headers
            .iter()
            .map(|(key, value)| json!({"key": json_bytes(Some(key)), "value": json_bytes(value.as_deref())}))
            .collect();
        let mut object = json!({
            "topic": record.topic.as_str(),
            "partition": record.partition,
            "offset": record.offset,
            "timestamp": rfc3339(record.timestamp),
            "key": json_bytes(record.key.as_deref()),
            "value": json_bytes(record.value.as_deref()),
            "headers": headers,
        });
        if let Some(count) = self.delivery_count {
            object["delivery_count"] = json!(count);
        }
        writeln!(self.out, "{object}")
    }
}

/// A row of a query for a pipe, with its line feed.
pub fn tab_separated(cells: Vec<String>) -> String {
    let cells: Vec<String> = cells.into_iter().map(one_line).collect();
    cells.join("\t") + "\n"
}

/// A line in a pipe is a row, so line breaks and tabs are escaped.
fn one_line(text: String) -> String {
    if text.contains(['\t', '\n', '\r', '\\']) {
        let escaped = text.replace('\\', "\\\\").replace('\t', "\\t");
        return escaped.replace('\n', "\\n").replace('\r', "\\r");
    }
    text
}
