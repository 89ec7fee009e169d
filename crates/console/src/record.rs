//! A record as the pages show it. Payloads and offsets travel as text, so 64-bit numbers stay exact.

mod payload;
#[cfg(test)]
mod tests;

use mainstem_client::Record;
use mainstem_schema::event::{Attribute, Fields};
use schemars::JsonSchema;
use serde::Serialize;

pub use payload::{Decoded, Payload, PayloadFormat};

#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct RecordView {
    pub partition: i32,
    pub offset: String,
    pub timestamp_ms: i64,
    pub key: Option<Payload>,
    /// Null for a tombstone.
    pub value: Option<Payload>,
    /// The first headers, in their stored order.
    pub headers: Vec<RecordHeader>,
    /// Includes the headers that are left out.
    pub header_count: usize,
    pub event: Vec<EventAttribute>,
}

#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct RecordHeader {
    pub name: Payload,
    pub value: Option<Payload>,
}

/// Comes from a field of the value, or else from a CloudEvents header.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct EventAttribute {
    /// For example `event_id`.
    pub name: &'static str,
    pub value: Payload,
}

/// Bounds the size of a view.
#[derive(Debug, Clone, Copy)]
pub struct ViewLimits {
    pub payload_bytes: usize,
    pub header_bytes: usize,
    pub headers: usize,
}

/// A whole record with its key and value decoded.
pub struct DecodedRecord<'a> {
    pub record: &'a Record,
    pub key: Option<Decoded<'a>>,
    pub value: Option<Decoded<'a>>,
}

impl DecodedRecord<'_> {
    pub fn view(&self, limits: ViewLimits) -> RecordView {
        let record = self.record;
        let payload = |decoded: &Decoded| decoded.view(limits.payload_bytes);
        let plain = |bytes: &[u8]| Decoded::plain(bytes).view(limits.header_bytes);
        let headers = record.headers.iter().take(limits.headers);
        let headers = headers.map(|(name, value)| RecordHeader {
            name: plain(name),
            value: value.as_deref().map(plain),
        });
        RecordView {
            partition: record.partition,
            offset: record.offset.to_string(),
            timestamp_ms: record.timestamp,
            key: self.key.as_ref().map(payload),
            value: self.value.as_ref().map(payload),
            headers: headers.collect(),
            header_count: record.headers.len(),
            event: self.event(limits.header_bytes),
        }
    }

    fn event(&self, bytes_max: usize) -> Vec<EventAttribute> {
        let fields = Fields::of_json(self.value.as_ref().map_or(&[], Decoded::content));
        let find = |attribute: Attribute| {
            let field = fields.get(attribute).map(|json| json.get().as_bytes());
            let bytes = field.or_else(|| self.last_header(attribute.header()))?;
            Some(EventAttribute {
                name: attribute.field(),
                value: Decoded::plain(bytes).view(bytes_max),
            })
        };
        Attribute::ALL.into_iter().filter_map(find).collect()
    }

    fn last_header(&self, name: &str) -> Option<&[u8]> {
        let (_, value) = self.record.headers.iter().rfind(|(key, _)| key == name)?;
        value.as_deref()
    }
}
