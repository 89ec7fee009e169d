//! JSON as PostgreSQL's `jsonb` has it: numbers with all their digits, and objects with sorted keys.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::value::RawValue;

use super::numeric::numeric;
use crate::limits::JSON_DEPTH_MAX;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Jsonb {
    Null,
    Text(String),
    /// Without an exponent.
    Number(String),
    Boolean(bool),
    Array(Vec<Self>),
    Object(BTreeMap<Key, Self>),
}

/// Shorter keys come first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key(usize, String);

impl Key {
    pub fn new(name: &str) -> Self {
        Self(name.len(), name.to_owned())
    }

    pub fn name(&self) -> &str {
        &self.1
    }
}

impl Jsonb {
    /// `None` if the text isn't JSON, or has more than [`JSON_DEPTH_MAX`] levels.
    pub fn parse(text: &str) -> Option<Self> {
        let raw: &RawValue = serde_json::from_str(text).ok()?;
        Self::of(raw.get(), JSON_DEPTH_MAX)
    }

    fn of(raw: &str, depth: usize) -> Option<Self> {
        let inner = |part: &str| Self::of(part, depth.checked_sub(1)?);
        Some(match raw.as_bytes().first()? {
            b'{' => {
                let fields: BTreeMap<String, &RawValue> = serde_json::from_str(raw).ok()?;
                let fields = fields
                    .iter()
                    .map(|(name, it)| Some((Key::new(name), inner(it.get())?)));
                Self::Object(fields.collect::<Option<_>>()?)
            }
            b'[' => {
                let elements: Vec<&RawValue> = serde_json::from_str(raw).ok()?;
                Self::Array(
                    elements
                        .iter()
                        .map(|it| inner(it.get()))
                        .collect::<Option<_>>()?,
                )
            }
            b'"' => Self::Text(serde_json::from_str(raw).ok()?),
            b'n' => Self::Null,
            first @ (b't' | b'f') => Self::Boolean(*first == b't'),
            _ => Self::Number(numeric(raw)?),
        })
    }
}

/// PostgreSQL's text. Example: `{"a": [1, 2]}`.
impl fmt::Display for Jsonb {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |at: usize| if at == 0 { "" } else { ", " };
        match self {
            Self::Null => out.write_str("null"),
            Self::Text(text) => serde_json::Value::from(&**text).fmt(out),
            Self::Number(digits) => out.write_str(digits),
            Self::Boolean(truth) => truth.fmt(out),
            Self::Array(elements) => {
                out.write_str("[")?;
                for (at, element) in elements.iter().enumerate() {
                    write!(out, "{}{element}", comma(at))?;
                }
                out.write_str("]")
            }
            Self::Object(fields) => {
                out.write_str("{")?;
                for (at, (key, value)) in fields.iter().enumerate() {
                    let name = serde_json::Value::from(key.name());
                    write!(out, "{}{name}: {value}", comma(at))?;
                }
                out.write_str("}")
            }
        }
    }
}
