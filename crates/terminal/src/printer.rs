//! Prints records as text in a given layout, or as JSON.

#[cfg(feature = "products")]
mod decoder;

use std::collections::BTreeMap;
use std::io::{BufWriter, Write};
use std::pin::Pin;

use mainstem_client::Record;
use mainstem_client::when::rfc3339;
use mainstem_protocol::Str;
use serde_json::{Value, json};

use crate::mistake::Mistake;
use crate::spelling::Layout;
use crate::streams::{Escaping, stdout};
#[cfg(feature = "products")]
pub use decoder::Decoder;

/// An offset for each partition.
pub type Offsets = BTreeMap<(Str, i32), i64>;

pub struct Printer {
    /// `None` prints JSON.
    layout: Option<Layout>,
    /// The text for a null key or value.
    null: &'static [u8],
    /// The number of records that may still be printed.
    pub left: u64,
    /// That of the next record, if it comes from a queue.
    pub delivery_count: Option<i16>,
    #[cfg(feature = "products")]
    decoder: Decoder,
    out: Escaping<BufWriter<std::io::Stdout>>,
}

/// Converts bytes to text, with replacement characters for invalid UTF-8.
fn text(bytes: Option<&bytes::Bytes>) -> Value {
    bytes.map_or(Value::Null, |bytes| json!(String::from_utf8_lossy(bytes)))
}

impl Printer {
    /// Without a layout, it prints JSON. `null` is the text for a null key or value.
    pub fn new(
        layout: Option<Layout>,
        null: &'static [u8],
        #[cfg(feature = "products")] decoder: Decoder,
    ) -> Self {
        Self {
            layout,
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
        #[cfg(feature = "products")]
        self.decoder.disable();
    }

    /// Prints records up to the limit and the ends. Returns the next offset of each partition from which it printed a record.
    ///
    /// The future is boxed, so its loop is compiled here, with optimisation.
    pub fn print<'a>(
        &'a mut self,
        records: &'a [Record],
        ends: Option<&'a Offsets>,
    ) -> Pin<Box<dyn Future<Output = Result<Offsets, Mistake>> + 'a>> {
        Box::pin(self.print_all(records, ends))
    }

    async fn print_all(
        &mut self,
        records: &[Record],
        ends: Option<&Offsets>,
    ) -> Result<Offsets, Mistake> {
        let mut printed = Offsets::new();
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
        if let Some(layout) = &self.layout {
            return layout.write(&mut self.out, record, self.null);
        }
        let headers: Vec<Value> = record
            .headers
            .iter()
            .map(|(key, value)| json!({"key": String::from_utf8_lossy(key), "value": text(value.as_ref())}))
            .collect();
        let mut object = json!({
            "topic": record.topic.as_str(),
            "partition": record.partition,
            "offset": record.offset,
            "timestamp": rfc3339(record.timestamp),
            "key": text(record.key.as_ref()),
            "value": text(record.value.as_ref()),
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
