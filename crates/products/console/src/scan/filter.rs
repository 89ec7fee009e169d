//! Decides whether a record matches, such as by `timeout status = FAILED and items[0].price > 10 or header.source ~ shop`.
//!
//! Integers are compared exactly. A missing field counts as null.

mod parse;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;

use serde_json::value::RawValue;

use crate::record::{Decoded, DecodedRecord};
use parse::FilterError;

pub(crate) struct Filter {
    key: Option<String>,
    /// A record matches if it meets all terms of one alternative.
    alternatives: Vec<Vec<Term>>,
}

enum Term {
    /// Occurs in the key, the value or a header.
    Text(String),
    Condition(Subject, Operator, Literal),
}

enum Subject {
    Key(Vec<String>),
    Value(Vec<String>),
    Header(String),
}

#[derive(Clone, Copy)]
enum Operator {
    Contains,
    Differs,
    Compares(fn(Ordering) -> bool),
}

struct Literal {
    text: String,
    /// Quoted text is never a number or null.
    is_quoted: bool,
}

impl Filter {
    pub(crate) fn new(key: Option<String>, text: &str) -> Result<Self, FilterError> {
        Ok(Self {
            key,
            alternatives: parse::alternatives(text)?,
        })
    }

    pub(crate) fn matches(&self, record: &DecodedRecord) -> bool {
        let has_key = |wanted: &String| {
            let key = record.key.as_ref().map(Decoded::content);
            key.is_some_and(|key| key == wanted.as_bytes() || unquote(key) == wanted.as_bytes())
        };
        let holds = |terms: &Vec<Term>| terms.iter().all(|term| term.matches(record));
        self.key.as_ref().is_none_or(has_key) && self.alternatives.iter().any(holds)
    }
}

impl Term {
    fn matches(&self, record: &DecodedRecord) -> bool {
        match self {
            Self::Text(text) => {
                let headers = record.record.headers.iter();
                let headers =
                    headers.flat_map(|(name, value)| [name, value.as_deref().unwrap_or_default()]);
                let payloads = record.key.iter().chain(&record.value).map(Decoded::content);
                payloads.chain(headers).any(|bytes| contains(bytes, text))
            }
            Self::Condition(subject, operator, literal) => {
                let found = subject.find(record);
                match operator {
                    Operator::Contains => {
                        found.is_some_and(|bytes| contains(&bytes, &literal.text))
                    }
                    Operator::Differs => {
                        compare(found.as_deref(), literal) != Some(Ordering::Equal)
                    }
                    Operator::Compares(accepts) => {
                        compare(found.as_deref(), literal).is_some_and(accepts)
                    }
                }
            }
        }
    }
}

impl Subject {
    fn find<'a>(&self, record: &'a DecodedRecord) -> Option<Cow<'a, [u8]>> {
        let (payload, path) = match self {
            Self::Header(name) => return record.last_header(name).map(Cow::from),
            Self::Key(path) => (&record.key, path),
            Self::Value(path) => (&record.value, path),
        };
        let json = path
            .iter()
            .try_fold(payload.as_ref()?.content(), |json, name| member(json, name))?;
        (json != b"null").then(|| unquote(json))
    }
}

fn member<'a>(json: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let member: &RawValue = if json.trim_ascii_start().starts_with(b"[") {
        let items: Vec<_> = serde_json::from_slice(json).ok()?;
        items.into_iter().nth(name.parse().ok()?)?
    } else {
        serde_json::from_slice::<BTreeMap<String, _>>(json)
            .ok()?
            .remove(name)?
    };
    Some(member.get().as_bytes())
}

fn unquote(bytes: &[u8]) -> Cow<'_, [u8]> {
    match bytes {
        [b'"', ..] if let Ok(text) = serde_json::from_slice::<String>(bytes) => {
            text.into_bytes().into()
        }
        _ => bytes.into(),
    }
}

/// Ignores the case of ASCII letters.
fn contains(bytes: &[u8], text: &str) -> bool {
    memchr::memmem::find(
        &bytes.to_ascii_lowercase(),
        text.to_ascii_lowercase().as_bytes(),
    )
    .is_some()
}

/// `None` if the two can't be compared, such as a word and a number.
fn compare(found: Option<&[u8]>, literal: &Literal) -> Option<Ordering> {
    let wanted = literal.text.as_str();
    if !literal.is_quoted && wanted == "null" {
        return found.is_none().then_some(Ordering::Equal);
    }
    let found = str::from_utf8(found?).ok()?;
    let number = wanted
        .parse::<f64>()
        .ok()
        .filter(|number| number.is_finite() && !literal.is_quoted);
    match (number, found.parse::<i128>(), wanted.parse::<i128>()) {
        (None, ..) => Some(found.cmp(wanted)),
        (_, Ok(found), Ok(wanted)) => Some(found.cmp(&wanted)),
        (Some(number), ..) => found.parse::<f64>().ok()?.partial_cmp(&number),
    }
}
