//! Guesses the fields of JSON records. A guess is only proposed to the user, and never used to decode.

use super::json::{Fields, scalar};
use super::value::{Scalar, convert};
use crate::limits::PROPOSED_COLUMNS_MAX;
use crate::schema::{ColumnType, TimestampUnit};

/// The fields in the order of their appearance, each with a type that holds all its values. Ignores values that aren't objects.
pub(crate) fn guess_fields(values: &[impl AsRef<[u8]>]) -> Vec<(String, ColumnType)> {
    let mut found: Vec<(String, Option<ColumnType>)> = Vec::new();
    let objects = values
        .iter()
        .map(|value| serde_json::from_slice(value.as_ref()));
    for (name, raw) in objects.flatten().flat_map(|Fields(fields)| fields) {
        let new = scalar(raw.get()).ok().and_then(|value| narrowest(&value));
        match found.iter().position(|(known, _)| *known == name) {
            Some(at) => found[at].1 = found[at].1.into_iter().chain(new).reduce(wider),
            None if found.len() < PROPOSED_COLUMNS_MAX => found.push((name.into_owned(), new)),
            None => {}
        }
    }
    let found = found.into_iter();
    found
        .map(|(name, guess)| (name, guess.unwrap_or(ColumnType::Text)))
        .collect()
}

/// `None` for null, which fits every type.
fn narrowest(value: &Scalar<'_>) -> Option<ColumnType> {
    let guess = match value {
        Scalar::Null => return None,
        Scalar::Boolean(_) => ColumnType::Boolean,
        Scalar::Number(text) if text.contains(['.', 'e', 'E']) => ColumnType::Double,
        Scalar::Number(_) => ColumnType::BigInt,
        // 20260131 is a date too, but more often an id.
        Scalar::Text(text) if text.get(4..5) == Some("-") => match text.len() {
            ..=10 => ColumnType::Date,
            _ => ColumnType::Timestamp,
        },
        Scalar::Text(_) | Scalar::Nested(_) => ColumnType::Text,
    };
    let fits = convert(value.clone(), guess, TimestampUnit::Milliseconds).is_some();
    Some(if fits { guess } else { ColumnType::Text })
}

fn wider(one: ColumnType, other: ColumnType) -> ColumnType {
    use ColumnType::{BigInt, Date, Double, Text, Timestamp};
    match (one, other) {
        _ if one == other => one,
        (BigInt, Double) | (Double, BigInt) => Double,
        (Date, Timestamp) | (Timestamp, Date) => Timestamp,
        _ => Text,
    }
}
