//! Decides whether a record matches, such as by `timeout status = FAILED and items[0].price > 10 or header.source ~ shop`.
//!
//! Numbers are compared exactly. A missing field counts as null. A field of a payload that isn't JSON is unknown.

mod like;
mod number;
mod parse;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use crate::record::{Decoded, DecodedRecord};
use number::Number;
use parse::FilterError;

pub(crate) struct Filter {
    key: Option<String>,
    /// A record matches if it meets all terms of one alternative.
    alternatives: Vec<Vec<Term>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Yes,
    No,
    /// The filter can't judge the record.
    Unknown,
}

/// The record doesn't have the form that a term needs.
struct Unreadable;

enum Term {
    /// Occurs in the key, the value or a header.
    Text(String),
    Condition(Subject, Operator, Literal),
    /// Alternatives in parentheses, or the values of `IN`.
    Any(Vec<Vec<Term>>),
    Not(Box<Term>),
}

enum Subject {
    Key(Vec<String>),
    Value(Vec<String>),
    Header(String),
}

#[derive(Clone, Copy)]
enum Operator {
    Contains,
    Like { ignores_case: bool },
    Equals,
    Differs,
    Orders(fn(Ordering) -> bool),
}

struct Literal {
    text: String,
    /// Quoted text is never a number or null.
    is_quoted: bool,
    number: Option<Number>,
}

impl Filter {
    pub(crate) fn new(key: Option<String>, text: &str) -> Result<Self, FilterError> {
        Ok(Self {
            key,
            alternatives: parse::alternatives(text)?,
        })
    }

    pub(crate) fn judge(&self, record: &DecodedRecord) -> Verdict {
        let has_key = |wanted: &String| {
            let key = record.key.as_ref().map(Decoded::content);
            key.is_some_and(|key| key == wanted.as_bytes() || unquote(key) == wanted.as_bytes())
        };
        if !self.key.as_ref().is_none_or(has_key) {
            return Verdict::No;
        }
        any(&self.alternatives, record)
    }
}

fn any(alternatives: &[Vec<Term>], record: &DecodedRecord) -> Verdict {
    let all = |terms: &Vec<Term>| {
        let verdicts = terms.iter().map(|term| term.judge(record));
        combine(verdicts, Verdict::Yes, Verdict::No)
    };
    combine(alternatives.iter().map(all), Verdict::No, Verdict::Yes)
}

/// `and` and `or` as in SQL: one `decisive` verdict settles the result, even beside an unknown one.
fn combine(
    verdicts: impl Iterator<Item = Verdict>,
    mut result: Verdict,
    decisive: Verdict,
) -> Verdict {
    for verdict in verdicts {
        if verdict == decisive {
            return decisive;
        } else if verdict == Verdict::Unknown {
            result = verdict;
        }
    }
    result
}

impl Term {
    fn judge(&self, record: &DecodedRecord) -> Verdict {
        match self.holds(record) {
            Ok(true) => Verdict::Yes,
            Ok(false) => Verdict::No,
            Err(Unreadable) => Verdict::Unknown,
        }
    }

    fn holds(&self, record: &DecodedRecord) -> Result<bool, Unreadable> {
        match self {
            Self::Not(term) => Ok(!term.holds(record)?),
            Self::Any(alternatives) => match any(alternatives, record) {
                Verdict::Unknown => Err(Unreadable),
                verdict => Ok(verdict == Verdict::Yes),
            },
            Self::Text(text) => {
                let headers = record.record.headers.iter();
                let headers =
                    headers.flat_map(|(name, value)| [name, value.as_deref().unwrap_or_default()]);
                let payloads = record.key.iter().chain(&record.value).map(Decoded::content);
                match payloads.chain(headers).any(|bytes| contains(bytes, text)) {
                    false if record.value.as_ref().is_some_and(Decoded::has_failed) => {
                        Err(Unreadable)
                    }
                    is_found => Ok(is_found),
                }
            }
            Self::Condition(subject, operator, literal) => {
                let found = subject.find(record)?;
                let order = || compare(found.as_deref(), literal);
                match operator {
                    Operator::Contains => {
                        Ok(found.is_some_and(|bytes| contains(&bytes, &literal.text)))
                    }
                    Operator::Like { ignores_case } => {
                        found.as_deref().map_or(Ok(false), |bytes| {
                            let text = str::from_utf8(bytes).map_err(|_| Unreadable)?;
                            Ok(like::matches(text, &literal.text, *ignores_case))
                        })
                    }
                    Operator::Equals => Ok(order() == Some(Ordering::Equal)),
                    Operator::Differs => Ok(order() != Some(Ordering::Equal)),
                    // A word differs from a number, but it is neither less nor greater.
                    Operator::Orders(accepts) => match order() {
                        None if found.is_some() && !literal.is_null() => Err(Unreadable),
                        order => Ok(order.is_some_and(accepts)),
                    },
                }
            }
        }
    }
}

impl Literal {
    fn is_null(&self) -> bool {
        !self.is_quoted && self.text == "null"
    }
}

impl Subject {
    fn find<'a>(&self, record: &'a DecodedRecord) -> Result<Option<Cow<'a, [u8]>>, Unreadable> {
        let (payload, path) = match self {
            Self::Header(name) => return Ok(record.last_header(name).map(Cow::from)),
            Self::Key(path) => (&record.key, path),
            Self::Value(path) => (&record.value, path),
        };
        let mut json = payload.as_ref().map(Decoded::content);
        for name in path {
            json = json.map(|json| member(json, name)).transpose()?.flatten();
        }
        Ok(json.filter(|json| *json != b"null").map(unquote))
    }
}

fn member<'a>(json: &'a [u8], name: &str) -> Result<Option<&'a [u8]>, Unreadable> {
    let member: Result<Option<&RawValue>, _> = match json.trim_ascii_start() {
        [b'[', ..] => serde_json::from_slice::<Vec<_>>(json)
            .map(|items| items.into_iter().nth(name.parse().ok()?)),
        [b'{', ..] => serde_json::from_slice::<BTreeMap<String, _>>(json)
            .map(|mut fields| fields.remove(name)),
        _ => serde_json::from_slice::<IgnoredAny>(json).map(|_| None),
    };
    Ok(member
        .map_err(|_| Unreadable)?
        .map(|member| member.get().as_bytes()))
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
    if literal.is_null() {
        return found.is_none().then_some(Ordering::Equal);
    }
    let found = str::from_utf8(found?).ok()?;
    match &literal.number {
        Some(number) => number.place_of(found),
        None => Some(found.cmp(&literal.text)),
    }
}
