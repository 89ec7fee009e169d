//! Turns the bytes of a key, value or header into text of bounded length.

use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine};
use mainstem_schema::client::Client;
use mainstem_schema::wire;
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::IgnoredAny;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PayloadFormat {
    Json,
    Text,
    Base64,
}

#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct Payload {
    pub format: PayloadFormat,
    pub text: String,
    pub is_truncated: bool,
    /// The size before decoding and truncation.
    pub stored_bytes: usize,
    pub schema_id: Option<i32>,
    /// Why decoding failed. `text` then holds the stored bytes.
    pub error: Option<String>,
}

/// A whole key or value: JSON if its schema decodes it, or else the stored bytes.
pub struct Decoded<'a> {
    content: Cow<'a, [u8]>,
    stored_bytes: usize,
    schema_id: Option<i32>,
    error: Option<String>,
}

impl<'a> Decoded<'a> {
    pub fn plain(bytes: &'a [u8]) -> Self {
        Self {
            content: bytes.into(),
            stored_bytes: bytes.len(),
            schema_id: None,
            error: None,
        }
    }

    /// Decodes bytes that start with a schema id. Other bytes stay as they are.
    pub async fn by_schema(bytes: &'a [u8], registry: &Client) -> Self {
        let mut decoded = Self::plain(bytes);
        let Ok((id @ 1.., body)) = wire::split(bytes) else {
            return decoded;
        };
        decoded.schema_id = Some(id);
        let mut json = Vec::new();
        match registry
            .schema(id)
            .await
            .map(|schema| schema.to_json(body, &mut json))
        {
            Ok(Ok(())) => decoded.content = json.into(),
            Ok(Err(violation)) => decoded.error = Some(violation.to_string()),
            Err(error) => decoded.error = Some(error.to_string()),
        }
        decoded
    }

    pub fn content(&self) -> &[u8] {
        &self.content
    }

    pub fn view(&self, bytes_max: usize) -> Payload {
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
