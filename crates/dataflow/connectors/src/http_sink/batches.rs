//! Groups records into requests. No I/O.
//!
//! Invariant: an idempotency key depends only on the connector's name, the places of the records and the body. So it survives a crash.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use mainstem_convert::json::{DecimalFormat, write_plain};
use mainstem_outbound::service::{RESERVED, ServiceRequest, idempotency_key};
use mainstem_plugin::{BadRecord, Config, Datum, InvalidOption, Origin, Partition, Record};
use percent_encoding::percent_encode;
use reqwest::{Method, Url};

use super::config::URL;
use super::limits::{OFFSET_RANGES_MAX, URL_BYTES_MAX};
use crate::template::Template;
use crate::{http, text};

/// The batches of each partition, in order.
pub type Queues = BTreeMap<Arc<Partition>, VecDeque<Batch>>;

/// Records that follow each other in a partition, and have the same URL.
pub struct Batch {
    url: String,
    is_delete: bool,
    /// Offsets and values. Never empty.
    pub records: Vec<(i64, Vec<u8>)>,
    bytes: usize,
    ranges: usize,
}

impl Batch {
    /// Keeps the first half of the records, and returns the rest.
    pub fn halve(&mut self) -> Self {
        Self {
            url: self.url.clone(),
            records: self.records.split_off(self.records.len() / 2),
            ..*self
        }
    }

    /// Example: `7-9,12`.
    fn offsets(&self) -> String {
        let ranges = self
            .records
            .chunk_by(|before, after| before.0 + 1 == after.0)
            .map(|range| match range {
                [(first, _), .., (last, _)] => format!("{first}-{last}"),
                _ => range[0].0.to_string(),
            });
        Vec::from_iter(ranges).join(",")
    }
}

pub struct Encoder {
    connector: String,
    template: Template,
    /// Has the scheme, host and port of every request.
    pub server: Url,
    method: Method,
    is_json: bool,
    /// The texts before, between and after the records.
    frame: [String; 3],
    records_max: usize,
    bytes_max: usize,
}

impl Encoder {
    pub fn new(connector: &str, config: &Config) -> Result<Self, InvalidOption> {
        let template = Template::new(config, URL)?;
        let server = http::base_url(URL, &template.fill("a", "a"))?;
        if server.authority() != http::base_url(URL, &template.fill("b", "b"))?.authority() {
            return Err(InvalidOption::new(
                URL,
                "a record can't choose the host; use placeholders only in the path and the query",
            ));
        }
        if config.text("behavior.on.null.values") == "delete" && !template.has_key() {
            return Err(InvalidOption::new(
                URL,
                "a DELETE must name its key; add ${key}, or change behavior.on.null.values",
            ));
        }
        let (is_json, records_max) = (
            config.text("request.body.format") == "json",
            config.number("batch.max.size"),
        );
        let frame = match is_json {
            true if records_max == 1 && !config.boolean("batch.json.as.array") => [""; 3],
            true => ["[", ",", "]"],
            false => ["batch.prefix", "batch.separator", "batch.suffix"]
                .map(|option| config.text(option)),
        };
        if records_max > 1 && frame[1].is_empty() {
            return Err(InvalidOption::new(
                "batch.separator",
                "it is empty, because options lose their white space; for a line break, write a backslash and n",
            ));
        }
        Ok(Self {
            connector: connector.to_owned(),
            template,
            server,
            method: config
                .text("request.method")
                .parse()
                .expect("each choice is a method"),
            is_json,
            frame: frame.map(|text| text.replace("\\n", "\n")),
            records_max,
            bytes_max: config.number("batch.max.bytes"),
        })
    }

    /// A tombstone becomes a `DELETE`.
    pub fn add(
        &self,
        queues: &mut Queues,
        origin: Origin,
        record: Record,
    ) -> Result<(), BadRecord> {
        let (url, is_delete) = (
            self.url(&record.topic, record.key)?,
            record.value.value.is_null(),
        );
        let (Datum { schema, value }, mut text) = (record.value, Vec::new());
        match self.is_json {
            true => write_plain(schema.as_deref(), &value, DecimalFormat::Numeric, &mut text)?,
            false => text = text::of_value(schema.as_deref(), value)?,
        }
        let has_room = |batch: &Batch| {
            batch.records.len() < self.records_max
                && batch.bytes + text.len() <= self.bytes_max
                && batch.ranges < OFFSET_RANGES_MAX
        };
        let queue = queues.entry(origin.partition).or_default();
        match queue.back_mut() {
            Some(batch)
                if !is_delete && !batch.is_delete && batch.url == url && has_room(batch) =>
            {
                batch.bytes += text.len();
                batch.ranges += usize::from(
                    batch
                        .records
                        .last()
                        .is_some_and(|(last, _)| last + 1 != origin.offset),
                );
                batch.records.push((origin.offset, text));
            }
            _ => queue.push_back(Batch {
                url,
                is_delete,
                bytes: text.len(),
                ranges: 1,
                records: vec![(origin.offset, text)],
            }),
        }
        Ok(())
    }

    fn url(&self, topic: &str, key: Datum) -> Result<String, BadRecord> {
        let key = match self.template.has_key() {
            true => segment(&text::of_key(key)?)?,
            false => String::new(),
        };
        match self.template.fill(&segment(topic.as_bytes())?, &key) {
            url if url.len() <= URL_BYTES_MAX => Ok(url),
            _ => Err(BadRecord::new(format!(
                "the URL is longer than {URL_BYTES_MAX} bytes"
            ))),
        }
    }

    pub fn request<'a>(&self, partition: &Partition, batch: &'a Batch) -> ServiceRequest<'a> {
        let [prefix, separator, suffix] = &self.frame;
        let mut body = Vec::with_capacity(batch.bytes + batch.records.len() + 1);
        if !batch.is_delete {
            for (at, (_, value)) in batch.records.iter().enumerate() {
                body.extend_from_slice(if at == 0 { prefix } else { separator }.as_bytes());
                body.extend_from_slice(value);
            }
            body.extend_from_slice(suffix.as_bytes());
        }
        let (
            Partition {
                topic,
                topic_id,
                index,
            },
            offsets,
        ) = (partition, batch.offsets());
        let place = format!(
            "{}\0{topic}\0{topic_id}\0{index}\0{offsets}\0",
            self.connector
        );
        // In SQL, one record can give two rows.
        let key = idempotency_key(&[place.as_bytes(), &body]);
        ServiceRequest {
            method: if batch.is_delete {
                Method::DELETE
            } else {
                self.method.clone()
            },
            url: &batch.url,
            headers: vec![
                ("idempotency-key", key),
                ("mainstem-topic", topic.to_string()),
                ("mainstem-partition", index.to_string()),
                ("mainstem-offsets", offsets),
            ],
            body: body.into(),
        }
    }
}

fn segment(text: &[u8]) -> Result<String, BadRecord> {
    match text {
        // No escape helps: parsers read `%2E%2E` as `..`.
        b"" | b"." | b".." => Err(BadRecord::new(
            "a key or topic that is empty, \".\" or \"..\" would name another URL",
        )),
        _ => Ok(percent_encode(text, RESERVED).to_string()),
    }
}
