//! Plain JSON: any sequence of objects and arrays of objects. Each object is a record, and keeps its text byte for byte.
//!
//! Line ends mean nothing, because `curl -d @FILE` removes them.

use std::ops::Range;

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

impl Reader<'_> {
    fn object_or_array(&mut self) -> Result<(), Refusal> {
        if !self.json.accept(b"[") {
            return self.object();
        }
        let mut has_more = self.json.peek() != Some(b']');
        while has_more {
            self.object()?;
            has_more = self.json.accept(b",");
        }
        self.json
            .require(b']', "a comma or a closing bracket")
            .map_err(|error| self.locate(error))
    }

    fn object(&mut self) -> Result<(), Refusal> {
        if self.json.peek() != Some(b'{') {
            return Err(self.locate(Expected("an object")));
        }
        let start = self.position();
        let key = match self.keys {
            Keys::Field(field) => self.find_key(field)?,
            Keys::Fixed(key) => {
                self.skip()?;
                Some(self.add_key(key.as_bytes()))
            }
            Keys::None => self.skip().map(|()| None)?,
        };
        let value = Some(start..self.position());
        self.records.push(Entry {
            key,
            value,
            partition: None,
        })
    }

    fn skip(&mut self) -> Result<(), Refusal> {
        self.json
            .skip()
            .map(drop)
            .map_err(|error| self.locate(error))
    }

    /// As in `mainstem produce --key`: the content of a string, no key for null, and the text of any other value.
    fn find_key(&mut self, field: &str) -> Result<Option<Range<usize>>, Refusal> {
        let mut found = None;
        let scanned = self.json.object(|json, name| {
            let value = json.skip()?;
            if name == field {
                found = Some(value.trim_ascii_start());
            }
            Ok(())
        });
        scanned.map_err(|error| self.locate(error))?;
        match found {
            None => Err(Refusal::NoKey {
                index: self.records.count(),
                field: field.to_owned(),
            }),
            Some(b"null") => Ok(None),
            Some(text) => {
                let string = Scanner::<Expected>::new(text).string();
                Ok(Some(
                    self.add_key(string.as_ref().map_or(text, |it| it.as_bytes())),
                ))
            }
        }
    }

    fn add_key(&mut self, key: &[u8]) -> Range<usize> {
        let keys = &mut self.records.keys;
        keys.extend_from_slice(key);
        keys.len() - key.len()..keys.len()
    }

    fn position(&self) -> usize {
        self.body.len() - self.json.rest().len()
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

pub(super) fn fail(refusal: &Refusal, why: Option<&str>, stored: &[usize]) -> Response {
    let (code, what) = (status_name(refusal.status()), refusal.to_string());
    let error = json!({ "code": code, "what": what, "why": why, "remedy": refusal.remedy() });
    response(
        JSON,
        json_line(&json!({ "error": error, "stored": stored })),
    )
}
