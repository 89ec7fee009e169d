//! Prints records as text in a given layout, or as JSON.

use std::io::{BufWriter, Write};

use mainstem_client::Record;
use mainstem_client::when::rfc3339;
use serde_json::{Value, json};

use super::source::Offsets;
use crate::cli::{ConsumeOptions, Global};
use crate::failure::Failure;
use crate::spelling::Layout;
use crate::streams::{Escaping, stdout};

pub(super) struct Printer {
    /// `None` prints JSON.
    layout: Option<Layout>,
    /// The text for a null key or value.
    null: &'static [u8],
    /// The number of records that may still be printed.
    pub(super) left: u64,
    /// That of the next record, if it comes from a queue.
    pub(super) delivery_count: Option<i16>,
    #[cfg(feature = "products")]
    decoder: super::decoder::Decoder,
    out: Escaping<BufWriter<std::io::Stdout>>,
}

/// Converts bytes to text, with replacement characters for invalid UTF-8.
fn text(bytes: Option<&bytes::Bytes>) -> Value {
    bytes.map_or(Value::Null, |bytes| json!(String::from_utf8_lossy(bytes)))
}

impl Printer {
    pub(super) fn new(global: &Global, options: &ConsumeOptions) -> Result<Self, Failure> {
        let is_text = options.layout.is_some() || options.key_separator.is_some();
        if global.json && is_text {
            return Err(Failure::usage(
                "--json can't be combined with --layout or --key-separator",
                "--json prints all parts of a record; leave out one of the two",
            ));
        }
        let given = options.layout.clone();
        let layout = given.unwrap_or_else(|| Layout::lines(options.key_separator.as_ref()));
        let mut out = stdout().buffered();
        out.is_on &= !options.raw;
        Ok(Self {
            layout: (!global.json).then_some(layout),
            null: if options.show_null { b"NULL" } else { b"" },
            left: options.max.unwrap_or(u64::MAX),
            delivery_count: None,
            #[cfg(feature = "products")]
            decoder: super::decoder::Decoder::new(global, options)?,
            out,
        })
    }

    /// Prints records up to the limit and the ends. Returns the next offset of each partition from which it printed a record.
    pub(super) async fn print(
        &mut self,
        records: &[Record],
        ends: Option<&Offsets>,
    ) -> Result<Offsets, Failure> {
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
