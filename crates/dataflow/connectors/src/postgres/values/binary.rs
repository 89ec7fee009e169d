//! Booleans, bit strings and bytes.

use mainstem_plugin::{Config, Kind, Schema, Value};
use md5::{Digest, Md5};

use super::{Mapping, debezium};
use crate::cdc::forms::binary_mode;

pub fn boolean() -> Mapping {
    let parse = |text: &str| Some(Value::Boolean(text.starts_with(['t', '1'])));
    Mapping::of(Schema::new(Kind::Boolean), "f", parse).with_defaults("f")
}

/// A little-endian number without leading zeros.
pub fn bits(length: i32) -> Mapping {
    let length = match length {
        1 => return boolean(),
        ..=0 => i32::MAX,
        _ => length,
    };
    let schema = debezium(Kind::Bytes, "data.Bits").with_parameter("length", length.to_string());
    let parse = |text: &str| {
        let octets = text.trim_start_matches('0').as_bytes().rchunks(8);
        Some(Value::Bytes(
            octets
                .map(|digits| {
                    digits
                        .iter()
                        .fold(0, |byte, digit| (byte << 1) | (digit & 1))
                })
                .collect(),
        ))
    };
    Mapping::of(schema, "", parse).with_defaults("")
}

pub fn varying_bits(length: i32) -> Mapping {
    bits(length).with_loss(move |text| {
        let is_lost = if length == 1 {
            text.is_empty()
        } else {
            text.starts_with('0')
        };
        is_lost.then_some("a bit string lost its length. Use a column of type bit(n) or text")
    })
}

pub fn bytes(config: &Config, decode: fn(&str) -> Option<Vec<u8>>) -> Mapping {
    let (kind, encode) = binary_mode(config);
    Mapping::of(Schema::new(kind), "", move |text| decode(text).map(encode))
}

pub fn from_hex(text: &str) -> Option<Vec<u8>> {
    let (pairs, []) = text.trim_start_matches("\\x").as_bytes().as_chunks() else {
        return None;
    };
    let digit = |digit| char::from(digit).to_digit(16);
    let mut bytes = Vec::with_capacity(pairs.len());
    for &[high, low] in pairs {
        bytes.push((digit(high)? * 16 + digit(low)?) as u8);
    }
    Some(bytes)
}

/// Java's `UUID.nameUUIDFromBytes`.
pub fn name_uuid(name: &str) -> String {
    uuid::Builder::from_md5_bytes(Md5::digest(name).into())
        .into_uuid()
        .to_string()
}
