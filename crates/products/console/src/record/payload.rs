//! Turns the bytes of a key, value or header into text of bounded length.

use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine};
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::IgnoredAny;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PayloadFormat {
    Json,
    Text,
    Base64,
}

#[derive(Debug, Clone, Serialize, JsonSchema)]
pub(crate) struct Payload {
    pub(crate) format: PayloadFormat,
    pub(crate) text: String,
    pub(crate) is_truncated: bool,
    /// The size before decoding and truncation.
    pub(crate) stored_bytes: usize,
    pub(crate) schema_id: Option<i32>,
    /// Why decoding failed. `text` then holds the stored bytes.
    pub(crate) error: Option<String>,
}

/// A whole key or value: JSON if its schema decodes it, or else the stored bytes.
pub(crate) struct Decoded<'a> {
    pub(super) content: Cow<'a, [u8]>,
    stored_bytes: usize,
    pub(super) schema_id: Option<i32>,
    pub(super) error: Option<String>,
}

impl<'a> Decoded<'a> {
    pub(crate) fn plain(bytes: &'a [u8]) -> Self {
        Self {
            content: bytes.into(),
            stored_bytes: bytes.len(),
            schema_id: None,
            error: None,
        }
    }

    pub(crate) fn content(&self) -> &[u8] {
        &self.content
    }

    /// True if its schema didn't decode it.
    pub(crate) fn has_failed(&self) -> bool {
        self.error.is_some()
    }

    pub(crate) fn view(&self, bytes_max: usize) -> Payload {
        let content = self.content();
        let (format, text) = match str::from_utf8(content) {
            Ok(text) if let Some(format) = text_format(text) => (
                format,
                text[..text.floor_char_boundary(bytes_max)].to_owned(),
            ),
            _ => (
                PayloadFormat::Base64,
                BASE64_STANDARD.encode(content.get(..bytes_max).unwrap_or(content)),
            ),
        };
        Payload {
            format,
            text,
            is_truncated: content.len() > bytes_max,
            stored_bytes: self.stored_bytes,
            schema_id: self.schema_id,
            error: self.error.clone(),
        }
    }
}

/// `None` for binary data that happens to be UTF-8, such as a small big-endian number.
fn text_format(text: &str) -> Option<PayloadFormat> {
    if serde_json::from_str::<IgnoredAny>(text).is_ok() {
        return Some(PayloadFormat::Json);
    }
    let is_binary = text.contains(|c: char| c.is_control() && !c.is_ascii_whitespace());
    (!is_binary).then_some(PayloadFormat::Text)
}
