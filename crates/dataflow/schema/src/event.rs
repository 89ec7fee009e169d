//! Event conventions: attributes that mean the same in every topic.
//!
//! A record has an attribute as a top-level field of its value, or as a header of the Kafka binding
//! of CloudEvents. If it has both, the field counts.

use serde::Deserialize;
use serde_json::value::RawValue;

/// Every CloudEvents header starts with this.
pub const HEADER_PREFIX: &str = "ce_";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Attribute {
    /// Identifies the event. A repeated event has the same id.
    Id,
    /// When the event happened, not when it was sent.
    Time,
    /// The system in which it happened.
    Source,
    SchemaVersion,
}

impl Attribute {
    pub const ALL: [Self; 4] = [Self::Id, Self::Time, Self::Source, Self::SchemaVersion];

    pub fn field(self) -> &'static str {
        match self {
            Self::Id => "event_id",
            Self::Time => "event_time",
            Self::Source => "source",
            Self::SchemaVersion => "schema_version",
        }
    }

    pub fn header(self) -> &'static str {
        match self {
            Self::Id => "ce_id",
            Self::Time => "ce_time",
            Self::Source => "ce_source",
            Self::SchemaVersion => "ce_dataschema",
        }
    }

    pub fn of_field(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.field() == name)
    }

    /// Checks the text of a header or field. The error is the rule that it breaks.
    pub fn check_text(self, text: &[u8]) -> Result<(), &'static str> {
        match (self, str::from_utf8(text)) {
            (Self::Time, Ok(text)) if text.parse::<jiff::Timestamp>().is_ok() => Ok(()),
            (Self::Time, _) => Err("expected a time with an offset, such as 2026-01-31T12:00:00Z"),
            (_, Ok("") | Err(_)) => Err("expected a text that isn't empty"),
            (_, Ok(_)) => Ok(()),
        }
    }

    /// Checks a field, which may also be a number.
    pub fn check_json(self, json: &RawValue) -> Result<(), &'static str> {
        if let [b'-' | b'0'..=b'9', ..] = json.get().as_bytes() {
            return Ok(());
        }
        let text: String = serde_json::from_str(json.get()).unwrap_or_default();
        self.check_text(text.as_bytes())
    }
}

/// The attributes that a value has as fields.
#[derive(Debug, Default, Deserialize)]
pub struct Fields {
    event_id: Option<Box<RawValue>>,
    event_time: Option<Box<RawValue>>,
    source: Option<Box<RawValue>>,
    schema_version: Option<Box<RawValue>>,
}

impl Fields {
    /// Only a JSON object has fields. Null counts as missing.
    pub fn of_json(json: &[u8]) -> Self {
        match json.trim_ascii_start() {
            [b'{', ..] => serde_json::from_slice(json).unwrap_or_default(),
            _ => Self::default(),
        }
    }

    pub fn get(&self, attribute: Attribute) -> Option<&RawValue> {
        match attribute {
            Attribute::Id => self.event_id.as_deref(),
            Attribute::Time => self.event_time.as_deref(),
            Attribute::Source => self.source.as_deref(),
            Attribute::SchemaVersion => self.schema_version.as_deref(),
        }
    }
}

/// The header that stands in for a missing field: `ce_id` for `event_id`, and `ce_type` for `ce_type`.
pub fn header_for(field: &str) -> Option<&str> {
    match Attribute::of_field(field) {
        Some(attribute) => Some(attribute.header()),
        None => field.starts_with(HEADER_PREFIX).then_some(field),
    }
}
