//! Plain JSON: any sequence of objects and arrays of objects. Each object is a record, and keeps its text byte for byte.
//!
//! Line ends mean nothing, because `curl -d @FILE` removes them. A broken record costs only itself if its brackets show where it ends.

use std::ops::Range;

use axum::http::StatusCode;
use axum::response::Response;
use mainstem_schema::scanner::{Expected, Scanner};
use mainstem_web::status_name;
use serde::Serialize;
use serde_json::json;

use super::{json_line, response};
use crate::records::{Entry, Records};
use crate::refusal::Refusal;
use crate::store::Report;

pub(super) const JSON: &str = "application/json";
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Where plain JSON gets its keys from.
pub(crate) enum Keys {
    None,
    Field(String),
    Fixed(String),
}

struct Reader<'a> {
    body: &'a [u8],
    json: Scanner<'a, Expected>,
    keys: &'a Keys,
    records: Records,
}

pub(crate) fn read(body: Vec<u8>, keys: &Keys) -> Result<Records, Refusal> {
    let json = Scanner::new(body.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&body));
    let mut reader = Reader {
        body: &body,
        json,
        keys,
        records: Records::default(),
    };
    reader.object_or_array()?;
    while reader.json.peek().is_some() {
        reader.object_or_array()?;
    }
    let mut records = reader.records;
    records.values = body;
    Ok(records)
}

impl<'a> Reader<'a> {
    fn object_or_array(&mut self) -> Result<(), Refusal> {
        if !self.json.accept(b"[") {
            return self.record(false);
        }
        let mut has_more = self.json.peek() != Some(b']');
        while has_more {
            self.record(true)?;
            has_more = self.json.accept(b",");
        }
        self.json
            .require(b']', "a comma or a closing bracket")
            .map_err(|error| self.locate(error))
    }

    fn record(&mut self, is_in_array: bool) -> Result<(), Refusal> {
        let (first, start) = (self.json.peek(), self.position());
        let scanned = match (first, self.keys) {
            (Some(b'{'), Keys::Field(field)) => self.find(field),
            (Some(b'{'), _) => self.json.skip().map(|_| None),
            _ if is_in_array => Err(Expected("an object")),
            _ => return Err(self.locate(Expected("an object"))),
        };
        // As in `mainstem produce --key`: the content of a string, no key for null, and the text of any other value.
        let key = match (scanned, self.keys) {
            (Err(error), _) => return self.pass_over(start, error),
            (Ok(None), Keys::Field(field)) => {
                return self.records.reject(|index| Refusal::NoKey {
                    index,
                    field: field.clone(),
                });
            }
            (Ok(_), Keys::Fixed(key)) => Some(self.add_key(key.as_bytes())),
            (Ok(None | Some(b"null")), _) => None,
            (Ok(Some(text)), _) => {
                let string = Scanner::<Expected>::new(text).string();
                Some(self.add_key(string.as_ref().map_or(text, |it| it.as_bytes())))
            }
        };
        let value = Some(start..self.position());
        self.records.push(Entry {
            key,
            value,
            ..Entry::default()
        })
    }

    /// Reads an object, and returns the text of one field.
    fn find(&mut self, field: &str) -> Result<Option<&'a [u8]>, Expected> {
        let mut found = None;
        self.json.object(|json, name| {
            let value = json.skip()?;
            if name == field {
                found = Some(value.trim_ascii_start());
            }
            Ok(())
        })?;
        Ok(found)
    }

    fn add_key(&mut self, key: &[u8]) -> Range<usize> {
        let keys = &mut self.records.keys;
        keys.extend_from_slice(key);
        keys.len() - key.len()..keys.len()
    }

    fn position(&self) -> usize {
        self.body.len() - self.json.rest().len()
    }

    /// Rejects the record at `start`, and continues after it.
    #[cold]
    fn pass_over(&mut self, start: usize, error: Expected) -> Result<(), Refusal> {
        let text = &self.body[start..];
        let length = extent(text).ok_or_else(|| self.locate(error))?;
        // Each search for a line reads the body again.
        let located = (self.records.rejections.count == 0).then(|| self.locate(error));
        self.json = Scanner::new(&text[length..]);
        self.records.reject(|index| {
            located.unwrap_or_else(|| Refusal::Broken {
                index,
                cause: format!("expected {}", error.0),
            })
        })
    }

    #[cold]
    fn locate(&self, Expected(expected): Expected) -> Refusal {
        let read = String::from_utf8_lossy(&self.body[..self.position()]);
        let column = 1 + read.chars().rev().take_while(|it| *it != '\n').count();
        Refusal::Syntax {
            line: read.split('\n').count(),
            column,
            expected,
        }
    }
}

/// The length of the value that a text starts with. Within brackets, only brackets and quotes count.
pub(super) fn extent(text: &[u8]) -> Option<usize> {
    if !matches!(text.first()?, b'{' | b'[') {
        return Scanner::<Expected>::new(text).skip().ok().map(<[u8]>::len);
    }
    let (mut depth, mut is_in_string, mut bytes) = (0_usize, false, text.iter().enumerate());
    while let Some((at, byte)) = bytes.next() {
        match (is_in_string, byte) {
            (true, b'\\') => _ = bytes.next(),
            // A quote is missing, so the next line would be read inside out.
            (true, b'\n') => return None,
            (_, b'"') => is_in_string = !is_in_string,
            (false, b'{' | b'[') => depth += 1,
            (false, b'}' | b']') if depth == 1 => return Some(at + 1),
            (false, b'}' | b']') => depth -= 1,
            _ => {}
        }
    }
    None
}

#[derive(Serialize)]
struct Stored<'a> {
    topic: &'a str,
    records: usize,
    duplicate: bool,
    batches: Vec<Batch>,
}

#[derive(Serialize)]
struct Batch {
    partition: i32,
    offset: Option<i64>,
    records: usize,
}

pub(super) fn respond(topic: &str, report: &Report) -> Response {
    let new = report.runs.iter().filter(|_| !report.is_duplicate);
    let batches = new.map(|(run, fate)| Batch {
        partition: run.partition,
        offset: fate.as_ref().ok().copied().flatten(),
        records: run.indexes.len(),
    });
    let stored = Stored {
        topic,
        records: report.count(),
        duplicate: report.is_duplicate,
        batches: batches.collect(),
    };
    response(JSON, json_line(&stored))
}

/// Status 200 promises that every record is stored. After 413, clients split the request and send all of it again. No shipper repeats after 422.
pub(super) fn respond_partly(first: &Refusal, report: &Report) -> Response {
    let (status, stored) = (StatusCode::UNPROCESSABLE_ENTITY, report.stored());
    let why = format!(
        "Records that are rejected: {}. The others are stored: {}.",
        report.rejections.count,
        stored.len()
    );
    let remedy = "Correct the records that aren't in \"stored\", and send only those again.";
    let error = json!({ "code": status_name(status), "what": first.to_string(), "why": why, "remedy": remedy });
    let reasons = report.rejections.reasons.iter();
    let rejected = Vec::from_iter(
        reasons.map(|(index, reason)| json!({ "record": index, "what": reason.to_string() })),
    );
    let body = json!({ "error": error, "rejected": rejected, "stored": stored });
    let mut response = response(JSON, json_line(&body));
    *response.status_mut() = status;
    response
}

pub(super) fn fail(refusal: &Refusal, why: Option<&str>, stored: &[usize]) -> Response {
    let (code, what) = (status_name(refusal.status()), refusal.to_string());
    let error = json!({ "code": code, "what": what, "why": why, "remedy": refusal.remedy() });
    response(
        JSON,
        json_line(&json!({ "error": error, "stored": stored })),
    )
}
