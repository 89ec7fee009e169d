//! Prints MySQL's binary JSON as Debezium does: without spaces, and with the members in their stored order.
//!
//! An object or array has its count and size, a table of keys, a table of values, and then what the tables point to.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mainstem_convert::{decimal, java};
use mainstem_plugin::Value;

use super::layout::{signed, unpack_datetime, unpack_time};
use super::time::with_clock;
use super::{little_endian, numbers};
use crate::mysql::limits::{JSON_DEPTH_MAX, JSON_GROWTH_MAX};

const SMALL_OBJECT: u8 = 0;
const LARGE_OBJECT: u8 = 1;
const SMALL_ARRAY: u8 = 2;
const LARGE_ARRAY: u8 = 3;
const LITERAL: u8 = 4;
const INT16: u8 = 5;
const UINT16: u8 = 6;
const INT32: u8 = 7;
const UINT32: u8 = 8;
const INT64: u8 = 9;
const UINT64: u8 = 10;
const DOUBLE: u8 = 11;
const STRING: u8 = 12;
const OPAQUE: u8 = 15;

struct Printer {
    out: Vec<u8>,
    bytes_max: usize,
}

pub fn to_text(stored: &[u8]) -> Option<String> {
    // Old rows have this after `ADD COLUMN ... JSON NOT NULL`.
    let [kind, data @ ..] = stored else {
        return Some("null".to_owned());
    };
    let mut printer = Printer {
        out: Vec::with_capacity(stored.len()),
        bytes_max: stored.len() * JSON_GROWTH_MAX,
    };
    printer.value(*kind, data, 0)?;
    String::from_utf8(printer.out).ok()
}

impl Printer {
    fn value(&mut self, kind: u8, data: &[u8], depth: usize) -> Option<()> {
        if depth > JSON_DEPTH_MAX || self.out.len() > self.bytes_max {
            return None;
        }
        let integer = || data.get(..2_usize << ((kind - INT16) / 2));
        match kind {
            SMALL_OBJECT | LARGE_OBJECT | SMALL_ARRAY | LARGE_ARRAY => {
                self.container(kind, data, depth)?;
            }
            LITERAL => self.raw(["null", "true", "false"].get(usize::from(*data.first()?))?),
            INT16 | INT32 | INT64 => self.raw(itoa::Buffer::new().format(signed(integer()?))),
            UINT16 | UINT32 | UINT64 => {
                self.raw(itoa::Buffer::new().format(little_endian(integer()?)));
            }
            DOUBLE => self.raw(&java::to_string(
                None,
                &Value::Float(f64::from_le_bytes(*data.first_chunk()?)),
            )),
            STRING => self.string(counted(data)?)?,
            OPAQUE => self.opaque(*data.first()?, counted(&data[1..])?)?,
            _ => return None,
        }
        Some(())
    }

    fn container(&mut self, kind: u8, data: &[u8], depth: usize) -> Option<()> {
        let is_object = matches!(kind, SMALL_OBJECT | LARGE_OBJECT);
        let (width, last_inlined) = if matches!(kind, SMALL_OBJECT | SMALL_ARRAY) {
            (2, UINT16)
        } else {
            (4, UINT32)
        };
        let number =
            |at: usize, size: usize| usize::try_from(little_endian(data.get(at..at + size)?)).ok();
        let (count, key_size) = (number(0, width)?, if is_object { width + 2 } else { 0 });
        self.raw(if is_object { "{" } else { "[" });
        for index in 0..count {
            self.raw(if index > 0 { "," } else { "" });
            if is_object {
                let entry = 2 * width + index * key_size;
                self.string(
                    data.get(number(entry, width)?..)?
                        .get(..number(entry + width, 2)?)?,
                )?;
                self.raw(":");
            }
            let entry = 2 * width + count * key_size + index * (1 + width);
            let kind = *data.get(entry)?;
            let start = if (LITERAL..=last_inlined).contains(&kind) {
                entry + 1
            } else {
                number(entry + 1, width)?
            };
            self.value(kind, data.get(start..)?, depth + 1)?;
        }
        self.raw(if is_object { "}" } else { "]" });
        Some(())
    }

    /// Prints a value of SQL as the server does. `code` is its type.
    fn opaque(&mut self, code: u8, data: &[u8]) -> Option<()> {
        let packed = little_endian(data).cast_signed();
        let civil = unpack_datetime(packed, 3);
        let text = match (code, data) {
            (246, &[precision, scale, ref digits @ ..]) => {
                self.raw(&decimal::to_text(
                    &numbers::unpack(digits, precision, scale)?,
                    scale.into(),
                ));
                return Some(());
            }
            (10, _) => civil.date_text(),
            (11, _) => with_clock(String::new(), unpack_time(packed, 3), 6),
            (7 | 12, _) => with_clock(civil.date_text() + " ", civil.micros, 6),
            (253, _) => return self.string(data),
            _ => format!("base64:type{code}:{}", STANDARD.encode(data)),
        };
        self.string(text.as_bytes())
    }

    fn string(&mut self, bytes: &[u8]) -> Option<()> {
        serde_json::to_writer(&mut self.out, str::from_utf8(bytes).ok()?).ok()
    }

    fn raw(&mut self, text: &str) {
        self.out.extend_from_slice(text.as_bytes());
    }
}

/// The bytes after a length with seven bits per byte.
fn counted(data: &[u8]) -> Option<&[u8]> {
    let (length, rest) = data.split_at(1 + data.iter().take(5).position(|&byte| byte < 0x80)?);
    rest.get(
        ..length
            .iter()
            .rfold(0, |length, byte| (length << 7) | usize::from(byte & 0x7f)),
    )
}
