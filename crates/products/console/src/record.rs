//! A record as the pages show it. Payloads and offsets travel as text, so 64-bit numbers stay exact.

mod decoder;
mod envelope;
mod payload;
#[cfg(test)]
mod tests;

use mainstem_client::Record;
use mainstem_monitor::Int64;
use mainstem_schema::event::{Attribute, Fields};
use schemars::JsonSchema;
use serde::Serialize;

use crate::limits::ViewLimits;
pub(crate) use decoder::Decoder;
use envelope::Unwrapped;
pub(crate) use payload::{Decoded, Payload, PayloadFormat};

#[derive(Debug, Clone, Serialize, JsonSchema)]
pub(crate) struct RecordView {
    pub(crate) partition: i32,
    pub(crate) offset: Int64,
    pub(crate) timestamp_ms: i64,
    pub(crate) key: Option<Payload>,
    /// Null for a tombstone.
    pub(crate) value: Option<Payload>,
    /// Absent unless the key has an envelope.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unwrapped_key: Option<Unwrapped>,
    /// Absent unless the value has an envelope.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unwrapped_value: Option<Unwrapped>,
    /// The first headers, in their stored order.
    pub(crate) headers: Vec<RecordHeader>,
    /// Includes the headers that are left out.
    pub(crate) header_count: usize,
    pub(crate) event: Vec<EventAttribute>,
}

#[derive(Debug, Clone, Serialize, JsonSchema)]
pub(crate) struct RecordHeader {
    pub(crate) name: Payload,
    pub(crate) value: Option<Payload>,
}

/// Comes from a field of the value, or else from a CloudEvents header.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub(crate) struct EventAttribute {
    /// For example `event_id`.
    pub(crate) name: &'static str,
    pub(crate) value: Payload,
}

/// A whole record with its key and value decoded.
pub(crate) struct DecodedRecord<'a> {
    pub(crate) record: &'a Record,
    pub(crate) key: Option<Decoded<'a>>,
    pub(crate) value: Option<Decoded<'a>>,
}

impl DecodedRecord<'_> {
    pub(crate) fn view(&self, limits: ViewLimits) -> RecordView {
        let record = self.record;
        let payload = |decoded: &Decoded| decoded.view(limits.payload_bytes);
        let unwrap = |decoded: &Decoded| envelope::unwrap(decoded.content(), limits.payload_bytes);
        let plain = |bytes: &[u8]| Decoded::plain(bytes).view(limits.header_bytes);
        let headers = record.headers.iter().take(limits.headers);
        let headers = headers.map(|(name, value)| RecordHeader {
            name: plain(name),
            value: value.as_deref().map(plain),
        });
        RecordView {
            partition: record.partition,
            offset: Int64(record.offset),
            timestamp_ms: record.timestamp,
            key: self.key.as_ref().map(payload),
            value: self.value.as_ref().map(payload),
            unwrapped_key: self.key.as_ref().and_then(unwrap),
            unwrapped_value: self.value.as_ref().and_then(unwrap),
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

    pub(crate) fn last_header(&self, name: &str) -> Option<&[u8]> {
        let (_, value) = self.record.headers.iter().rfind(|(key, _)| key == name)?;
        value.as_deref()
    }
}
