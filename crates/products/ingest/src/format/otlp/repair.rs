//! The second attempt at a request that can't be decoded. Text becomes valid Unicode, and a broken log becomes an empty one that is noted.

use std::borrow::Cow;
use std::collections::BTreeMap;

use opentelemetry_proto::tonic::logs::v1::LogRecord;
use prost::encoding::{DecodeContext, WireType, decode_key, skip_field};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Nest;
use crate::limits::RECORDS_MAX;

const REPLACEMENT: &[u8; 6] = br"\ufffd";

#[derive(Default)]
pub(super) struct Repair {
    pub(super) has_changed_text: bool,
    /// The causes, by the index of their log.
    pub(super) broken: BTreeMap<usize, String>,
    logs: usize,
}

impl Repair {
    /// `None` if the message is broken or too deep outside of its logs.
    pub(super) fn protobuf(
        &mut self,
        nest: Nest,
        mut bytes: &[u8],
        levels_left: usize,
    ) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        while !bytes.is_empty() && self.logs <= RECORDS_MAX {
            let field = bytes;
            let (number, wire_type) = decode_key(&mut bytes).ok()?;
            let inner = nest.field(number);
            if wire_type != WireType::LengthDelimited || !(inner.is_some() || is_text(nest, number))
            {
                skip_field(wire_type, number, &mut bytes, DecodeContext::default()).ok()?;
                out.extend_from_slice(&field[..field.len() - bytes.len()]);
                continue;
            }
            let length = prost::decode_length_delimiter(&mut bytes).ok()?;
            let content = bytes.split_off(..length)?;
            let repaired = match inner {
                None => self.text(content).into_bytes(),
                Some(Nest::Log) => {
                    let log = self.protobuf(Nest::Log, content, levels_left.checked_sub(1)?);
                    self.note_log(log.is_none().then(|| "it is broken or too deep".to_owned()));
                    log.unwrap_or_default()
                }
                Some(inner) => self.protobuf(inner, content, levels_left.checked_sub(1)?)?,
            };
            prost::encoding::bytes::encode(number, &repaired, &mut out);
        }
        Some(out)
    }

    /// JavaScript cuts strings within a surrogate pair, and then writes the half as an escape.
    pub(super) fn json_text(&mut self, body: &[u8]) -> Vec<u8> {
        let (mut text, mut at) = (self.text(body).into_bytes(), 0);
        let unit = |text: &[u8], at: usize| {
            let digits = text.get(at..at + REPLACEMENT.len())?.strip_prefix(br"\u")?;
            u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
        };
        while let Some(gap) = text
            .get(at..)
            .and_then(|rest| rest.iter().position(|it| *it == b'\\'))
        {
            at += gap;
            at += match (unit(&text, at), unit(&text, at + REPLACEMENT.len())) {
                (Some(0xd800..=0xdbff), Some(0xdc00..=0xdfff)) => 2 * REPLACEMENT.len(),
                (Some(0xd800..=0xdfff), _) => {
                    text[at..at + REPLACEMENT.len()].copy_from_slice(REPLACEMENT);
                    self.has_changed_text = true;
                    REPLACEMENT.len()
                }
                _ => 2,
            };
        }
        text
    }

    pub(super) fn json_logs(&mut self, request: &mut Value) {
        let resources = items(request, "resourceLogs");
        let scopes = resources.flat_map(|it| items(it, "scopeLogs"));
        for log in scopes.flat_map(|it| items(it, "logRecords")) {
            let cause = LogRecord::deserialize(&*log).err();
            if cause.is_some() {
                *log = json!({});
            }
            self.note_log(cause.map(|cause| cause.to_string()));
        }
    }

    fn text(&mut self, bytes: &[u8]) -> String {
        let text = String::from_utf8_lossy(bytes);
        self.has_changed_text |= matches!(text, Cow::Owned(_));
        text.into_owned()
    }

    fn note_log(&mut self, fault: Option<String>) {
        self.broken.extend(fault.map(|cause| (self.logs, cause)));
        self.logs += 1;
    }
}

fn is_text(nest: Nest, number: u32) -> bool {
    matches!(
        (nest, number),
        (Nest::ResourceLogs | Nest::ScopeLogs, 3)
            | (Nest::Scope, 1 | 2)
            | (Nest::Log, 3 | 12)
            | (Nest::Pair | Nest::Value, 1)
            | (Nest::Flat, 1..=4)
    )
}

fn items<'a>(object: &'a mut Value, name: &str) -> std::slice::IterMut<'a, Value> {
    let array = object.get_mut(name).and_then(Value::as_array_mut);
    array.map(|items| items.iter_mut()).unwrap_or_default()
}
