//! What Connect's JSON converter writes by default, for keys and values: `{"schema": ..., "payload": ...}`.

use mainstem_rows::schema::TopicSchema;
use mainstem_schema::compact;

use super::DecodeErrorCause;
use super::json::Fields;
use super::mapping::{self, Mapping};
use crate::limits::INLINE_SCHEMAS_MAX;

const SCHEMA: &str = "schema";
const PAYLOAD: &str = "payload";

/// The payload and the schema. Anything but an envelope is its own payload, and has no schema.
pub(super) fn open(bytes: &[u8]) -> (&[u8], Option<&str>) {
    parts(bytes).unwrap_or((bytes, None))
}

/// The first name rules out most other records, so they aren't parsed twice.
pub(super) fn is_possible(bytes: &[u8]) -> bool {
    let first = bytes.trim_ascii_start().strip_prefix(b"{");
    let first = first.unwrap_or_default().trim_ascii_start();
    first.starts_with(b"\"schema\"") || first.starts_with(b"\"payload\"")
}

fn parts(bytes: &[u8]) -> Option<(&[u8], Option<&str>)> {
    if !is_possible(bytes) {
        return None;
    }
    let fields = Fields::parse(bytes).ok()?;
    let (schema, payload) = (fields.get(SCHEMA)?, fields.get(PAYLOAD)?.as_bytes());
    match (fields.0.len(), schema) {
        (2, "null") => Some((payload, None)),
        (2, _) if schema.starts_with('{') => Some((payload, Some(schema))),
        _ => None,
    }
}

/// True for an envelope that ends with a null payload. `ExtractNewRecordState` turns a deletion into that.
pub(super) fn is_null(bytes: &[u8]) -> bool {
    let inside = bytes.trim_ascii_end().strip_suffix(b"}");
    inside.is_some_and(|inside| inside.trim_ascii_end().ends_with(b"null"))
        && parts(bytes).is_some_and(|(payload, _)| payload == b"null")
}

/// True if a topic declares the parts of the envelope as its columns, and no others.
pub(super) fn is_declared(topic: &TopicSchema) -> bool {
    let mut names = topic.columns.iter().map(|column| &column.name);
    names.all(|name| name.eq_ignore_ascii_case(SCHEMA) || name.eq_ignore_ascii_case(PAYLOAD))
}

/// The mappings for the last few schemas in envelopes. Comparing their texts is much faster than parsing them.
#[derive(Debug, Default)]
pub(super) struct InlineSchemas(Vec<(String, Mapping)>);

impl InlineSchemas {
    /// Opens an envelope that has a known schema, and Connect's own spelling. The caller must check that the payload is one value.
    pub(super) fn open_known<'a>(&self, bytes: &'a [u8]) -> Option<(&'a [u8], &Mapping)> {
        let inside = bytes.strip_prefix(br#"{"schema":"#)?.strip_suffix(b"}")?;
        self.0.iter().find_map(|(schema, mapping)| {
            let rest = inside.strip_prefix(schema.as_bytes())?;
            Some((rest.strip_prefix(br#","payload":"#)?, mapping))
        })
    }

    /// The mapping of a compact event whose schema is known.
    pub(super) fn of_compact(&self, event: &[u8]) -> Option<&Mapping> {
        let start = compact::start(event)?;
        let known = self.0.iter().find(|it| it.0.as_bytes().starts_with(start));
        known.map(|it| &it.1)
    }

    pub(super) fn mapping(
        &mut self,
        topic: &TopicSchema,
        schema: &str,
    ) -> Result<Mapping, DecodeErrorCause> {
        if let Some((_, mapping)) = self.0.iter().find(|(text, _)| text == schema) {
            return Ok(mapping.clone());
        }
        let parsed = serde_json::from_str(schema).map_err(|_| DecodeErrorCause::NotJson)?;
        let mapping = mapping::of_connect(topic, &parsed);
        self.0.insert(0, (schema.to_owned(), mapping.clone()));
        self.0.truncate(INLINE_SCHEMAS_MAX);
        Ok(mapping)
    }
}
