//! The produce calls of Confluent's REST Proxy, version 2.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::Response;
use base64::prelude::{BASE64_STANDARD, Engine};
use mainstem_schema::scanner::{Expected, Scanner};
use mainstem_schema::{Schema, SchemaType, wire};
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::RawValue;

use super::json::extent;
use super::{json_line, response, write_json};
use crate::clients::Clients;
use crate::records::{Entry, Records};
use crate::refusal::Refusal;
use crate::store::Report;

const V2: &str = "application/vnd.kafka.v2+json";
// The codes for a record.
const NOT_RETRIABLE: i32 = 50002;
const RETRIABLE: i32 = 50003;

/// How keys and values are written in the request.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Embedded {
    Binary,
    Json,
    Schema(SchemaType),
}

impl Embedded {
    /// `suffix` follows `application/vnd.kafka` in the content type.
    pub(super) fn of(suffix: &str) -> Option<Self> {
        Some(match suffix.strip_suffix(".v2+json")? {
            "" | ".binary" => Self::Binary,
            ".json" => Self::Json,
            ".avro" => Self::Schema(SchemaType::Avro),
            ".jsonschema" => Self::Schema(SchemaType::Json),
            ".protobuf" => Self::Schema(SchemaType::Protobuf),
            _ => return None,
        })
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Envelope<'a> {
    key_schema: Option<String>,
    key_schema_id: Option<i32>,
    value_schema: Option<String>,
    value_schema_id: Option<i32>,
    /// Read one by one, so that the limit for records applies before they take memory.
    #[serde(borrow)]
    records: &'a RawValue,
}

/// Ignoring a misspelled `value` would store a tombstone.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Record<'a> {
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    partition: Option<i32>,
}

#[derive(Clone, Copy, Default, Serialize)]
pub(crate) struct SchemaIds {
    key_schema_id: Option<i32>,
    value_schema_id: Option<i32>,
}

/// Converts the keys or the values of a request.
struct Converter {
    part: &'static str,
    embedded: Embedded,
    schema: Option<(i32, Arc<Schema>)>,
}

pub(super) async fn read(
    body: &[u8],
    embedded: Option<Embedded>,
    topic: &str,
    clients: &Clients,
) -> Result<(Records, SchemaIds), Refusal> {
    let expected = "application/vnd.kafka.FORMAT.v2+json, with json, binary, avro, jsonschema or protobuf as FORMAT";
    let embedded = embedded.ok_or(Refusal::ContentType { expected })?;
    let masked = mask(body);
    let envelope: Envelope<'_> =
        serde_json::from_slice(&masked).map_err(|error| match error.is_data() {
            true => Refusal::Envelope {
                cause: error.to_string(),
            },
            false => Refusal::malformed("JSON", error),
        })?;
    let list = envelope.records.get();
    let start = list.as_ptr().addr() - masked.as_ptr().addr();
    let end = start + list.len();
    for outside in [&body[..start], &body[end..]] {
        str::from_utf8(outside).map_err(|error| Refusal::malformed("JSON", error))?;
    }
    let [mut keys, mut values] = ["key", "value"].map(|part| Converter {
        part,
        embedded,
        schema: None,
    });
    keys.find_schema(envelope.key_schema_id, envelope.key_schema, topic, clients)
        .await?;
    values
        .find_schema(
            envelope.value_schema_id,
            envelope.value_schema,
            topic,
            clients,
        )
        .await?;

    let records = read_records(&body[start..end], &keys, &values)?;
    let [key_schema_id, value_schema_id] = [keys, values].map(|it| it.schema.map(|(id, _)| id));
    Ok((
        records,
        SchemaIds {
            key_schema_id,
            value_schema_id,
        },
    ))
}

/// Hides bytes that aren't UTF-8 from the parser of the envelope, so that they cost only their record. Every other byte keeps its place.
fn mask(body: &[u8]) -> Cow<'_, [u8]> {
    if str::from_utf8(body).is_ok() {
        return body.into();
    }
    let mut masked = Vec::with_capacity(body.len());
    for chunk in body.utf8_chunks() {
        masked.extend_from_slice(chunk.valid().as_bytes());
        masked.resize(masked.len() + chunk.invalid().len(), b'?');
    }
    masked.into()
}

fn read_records(list: &[u8], keys: &Converter, values: &Converter) -> Result<Records, Refusal> {
    let (mut records, mut json) = (Records::default(), Scanner::new(list));
    let unexpected = |Expected(what)| Refusal::Envelope {
        cause: format!("expected {what} in \"records\""),
    };
    json.require(b'[', "an array").map_err(unexpected)?;
    while records.count() == 0 || json.accept(b",") {
        json.peek();
        let (index, rest) = (records.count(), json.rest());
        let text = json.skip().map_err(unexpected);
        if let Err(refusal) = &text {
            json = Scanner::new(&rest[extent(rest).ok_or_else(|| refusal.clone())?..]);
        }
        let (key_bytes, value_bytes) = (records.keys.len(), records.values.len());
        let entry = text.and_then(|text| {
            let record = serde_json::from_slice::<Record<'_>>(text);
            let record = record.map_err(|error| Refusal::Envelope {
                cause: format!("record {index}: {error}"),
            })?;
            Ok(Entry {
                key: keys.append(index, record.key, &mut records.keys)?,
                value: values.append(index, record.value, &mut records.values)?,
                partition: record.partition,
                ..Entry::default()
            })
        });
        match entry {
            Ok(entry) => records.push(entry)?,
            Err(refusal @ Refusal::NoSchema { .. }) => return Err(refusal),
            Err(refusal) => {
                records.keys.truncate(key_bytes);
                records.values.truncate(value_bytes);
                records.reject(|_| refusal)?;
            }
        }
    }
    Ok(records)
}

impl Converter {
    async fn find_schema(
        &mut self,
        id: Option<i32>,
        text: Option<String>,
        topic: &str,
        clients: &Clients,
    ) -> Result<(), Refusal> {
        let Embedded::Schema(wanted) = self.embedded else {
            return Ok(());
        };
        let subject = format!("{topic}-{}", self.part);
        let id = match (id, text) {
            (Some(id), _) => id,
            (None, Some(text)) => {
                clients
                    .registry()?
                    .register(&subject, wanted, &text, &[])
                    .await?
            }
            (None, None) => return Ok(()),
        };
        let schema = clients.registry()?.schema(id).await?;
        if schema.schema_type() != wanted {
            return Err(Refusal::SchemaType {
                id,
                found: schema.schema_type().name(),
            });
        }
        self.schema = Some((id, schema));
        Ok(())
    }

    fn append(
        &self,
        index: usize,
        given: Option<&RawValue>,
        out: &mut Vec<u8>,
    ) -> Result<Option<Range<usize>>, Refusal> {
        let Some(text) = given.map(|it| it.get().as_bytes()) else {
            return Ok(None);
        };
        let (start, part, mut json) = (out.len(), self.part, Scanner::new(text));
        let expected = |Expected(what)| format!("expected {what}");
        let converted = match self.embedded {
            Embedded::Json => compact(&mut json, out).map_err(expected),
            Embedded::Binary => {
                let decode = |text: Cow<'_, str>| {
                    BASE64_STANDARD
                        .decode_vec(&*text, out)
                        .map_err(|_| Expected("Base64"))
                };
                json.string().and_then(decode).map_err(expected)
            }
            Embedded::Schema(_) => {
                let (id, schema) = self.schema.as_ref().ok_or(Refusal::NoSchema { part })?;
                wire::write_header(*id, out);
                let encoded = match &**schema {
                    Schema::Avro(schema) => schema.encode_avro_json(text, out),
                    schema => schema.encode_json(text, out),
                };
                encoded.map_err(|violation| violation.to_string())
            }
        };
        converted.map_err(|cause| Refusal::Conversion { index, part, cause })?;
        Ok(Some(start..out.len()))
    }
}

/// Drops white space and needless escapes, so that a key's partition doesn't depend on them. Numbers keep their digits.
fn compact(json: &mut Scanner<'_, Expected>, out: &mut Vec<u8>) -> Result<(), Expected> {
    while let Some(byte) = json.peek() {
        if byte == b'"' {
            write_json(&json.string()?, out);
        } else {
            json.accept(&[byte]);
            out.push(byte);
        }
    }
    Ok(())
}

#[derive(Serialize)]
struct Produced<'a> {
    offsets: Vec<Offset<'a>>,
    #[serde(flatten)]
    schemas: SchemaIds,
}

#[derive(Clone, Default, Serialize)]
struct Offset<'a> {
    partition: Option<i32>,
    offset: Option<i64>,
    error_code: Option<i32>,
    error: Option<&'a str>,
}

/// The status is 200 even if records are rejected: each has its own error.
pub(super) fn respond(report: &Report, schemas: SchemaIds) -> Response {
    let reasons = report
        .runs
        .iter()
        .map(|(_, fate)| fate.as_ref().err().map(Refusal::to_string));
    let reasons: Vec<Option<String>> = reasons.collect();
    let rejected = report.rejections.reasons.iter();
    let rejected = Vec::from_iter(rejected.map(|(index, reason)| (*index, reason.to_string())));
    let rejection = |error| Offset {
        error_code: Some(NOT_RETRIABLE),
        error: Some(error),
        ..Offset::default()
    };
    let mut offsets = vec![rejection("The record is rejected."); report.count()];
    for (index, reason) in &rejected {
        offsets[*index] = rejection(reason.as_str());
    }
    for ((run, fate), reason) in report.runs.iter().zip(&reasons) {
        for (delta, &index) in (0..).zip(&run.indexes) {
            let entry = &mut offsets[index];
            *entry = Offset::default();
            match fate {
                Ok(base) => {
                    entry.partition = Some(if report.is_duplicate {
                        -1
                    } else {
                        run.partition
                    });
                    entry.offset = Some(base.map_or(-1, |base| base + delta));
                }
                Err(refusal) => {
                    entry.error_code =
                        Some(refusal.retry_after().map_or(NOT_RETRIABLE, |_| RETRIABLE));
                    entry.error = match refusal {
                        Refusal::Rejected { index: bad, .. } if *bad != index => {
                            Some("Another record for this partition is rejected.")
                        }
                        _ => reason.as_deref(),
                    };
                }
            }
        }
    }
    response(V2, json_line(&Produced { offsets, schemas }))
}

pub(super) fn fail(refusal: &Refusal, message: &str) -> Response {
    let code = match (refusal, refusal.status()) {
        (Refusal::NoTopic { .. }, _) => 40401,
        (Refusal::NoPartition { .. }, _) => 40402,
        (Refusal::NoSchema { part: "key" }, _) => 42201,
        (Refusal::NoSchema { .. }, _) => 42202,
        (Refusal::Conversion { .. }, _) => 42203,
        (_, StatusCode::UNAUTHORIZED) => 40101,
        (_, StatusCode::FORBIDDEN) => 40301,
        (_, StatusCode::SERVICE_UNAVAILABLE) => 50003,
        (Refusal::Registry(_) | Refusal::SchemaType { .. }, _) => 42205,
        (_, status) => status.as_u16(),
    };
    response(
        V2,
        json_line(&json!({ "error_code": code, "message": message })),
    )
}
