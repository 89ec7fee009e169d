//! The fast path for an ARRAY, a ROW or a MAP. It takes simple values, the fields of a ROW in their declared order, and keys that are texts.

use std::borrow::Cow;
use std::collections::BTreeMap;

use mainstem_rows::scalar::Value;
use mainstem_rows::schema::ColumnType;
use mainstem_schema::Cell;
use mainstem_schema::scanner::{Expected, Scanner};

use super::simple::simple;
use crate::decode::debezium;
use crate::decode::mapping::Origin;
use crate::limits::{NESTED_VALUES_MAX, NESTED_VALUES_PER_BYTE};

pub(super) fn of_cell<'a>(
    cell: &Cell<'a>,
    origin: &Origin,
    column_type: &ColumnType,
) -> Option<Value<'a>> {
    let Some(parts) = &origin.parts else {
        return leaf(cell, origin, column_type);
    };
    let origins = parts.origins();
    match (cell, column_type) {
        // The plain path limits the values by the bytes of their JSON. Only the NULL of a wide ROW can exceed that.
        (Cell::Null, _) => {
            (parts.width < "null".len() * NESTED_VALUES_PER_BYTE).then_some(Value::Null)
        }
        (Cell::Array(items), ColumnType::Array(inner)) => array(
            items
                .iter()
                .map(|it| of_cell(it, &origins[0], inner))
                .collect::<Option<_>>()?,
        ),
        (Cell::Object(members), ColumnType::Row(fields)) if members.len() == fields.len() => {
            let mut values = Vec::with_capacity(fields.len());
            for (((name, cell), (own, inner)), origin) in members.iter().zip(fields).zip(origins) {
                values.push(of_cell(cell, origin, inner).filter(|_| name == own)?);
            }
            Some(Value::Nested(values.into()))
        }
        (Cell::Object(members), ColumnType::Map(keys, inner)) if **keys == ColumnType::Text => {
            let mut entries = BTreeMap::new();
            for (key, cell) in members {
                entries.insert(Cow::Borrowed(*key), of_cell(cell, &origins[0], inner)?);
            }
            Some(map(entries))
        }
        _ => None,
    }
}

/// Reads the array or object at the start of `text`. Also returns the text after it.
pub(super) fn of_json<'a>(
    text: &'a [u8],
    origin: &Origin,
    column_type: &ColumnType,
) -> Option<(Value<'a>, &'a [u8])> {
    if !matches!(text, [b'[' | b'{', ..]) || text.len() > NESTED_VALUES_MAX / NESTED_VALUES_PER_BYTE
    {
        return None;
    }
    let mut json = Scanner::new(text);
    Some((scan_other(&mut json, origin, column_type)?, json.rest()))
}

#[inline(always)]
fn scan<'a>(
    json: &mut Scanner<'a, Expected>,
    origin: &Origin,
    column_type: &ColumnType,
) -> Option<Value<'a>> {
    let is_literal = origin.meaning.is_none();
    match (json.peek()?, column_type) {
        (b'0'..=b'9', ColumnType::BigInt) if is_literal => {
            json.accept_decimal(|digits, scale| (scale == 0).then_some(Value::BigInt(digits)))
        }
        (b'"', ColumnType::Text) if is_literal => json
            .string()
            .ok()
            .filter(|it| !debezium::is_placeholder(it))
            .map(Value::Text),
        _ => scan_other(json, origin, column_type),
    }
}

fn scan_other<'a>(
    json: &mut Scanner<'a, Expected>,
    origin: &Origin,
    column_type: &ColumnType,
) -> Option<Value<'a>> {
    const UNUSUAL: Expected = Expected("a usual part");
    let Some(parts) = &origin.parts else {
        return leaf(&Cell::scan(json)?, origin, column_type);
    };
    let (origins, mut values) = (parts.origins(), Vec::new());
    match column_type {
        _ if json.accept(b"null") => of_cell(&Cell::Null, origin, column_type),
        ColumnType::Array(inner) => {
            let read = json.array(|json| {
                values.push(scan(json, &origins[0], inner).ok_or(UNUSUAL)?);
                Ok(())
            });
            read.ok().and_then(|()| array(values))
        }
        ColumnType::Row(fields) => {
            values.reserve_exact(fields.len());
            let read = json.members(|json| {
                let at = values.len();
                let (_, inner) = fields
                    .get(at)
                    .filter(|(name, _)| json.accept_name(name))
                    .ok_or(UNUSUAL)?;
                values.push(scan(json, &origins[at], inner).ok_or(UNUSUAL)?);
                Ok(())
            });
            (read.is_ok() && values.len() == fields.len()).then(|| Value::Nested(values.into()))
        }
        ColumnType::Map(keys, inner) if **keys == ColumnType::Text => {
            let mut entries = BTreeMap::new();
            let read = json.object(|json, key| {
                entries.insert(key, scan(json, &origins[0], inner).ok_or(UNUSUAL)?);
                Ok(())
            });
            read.ok().map(|()| map(entries))
        }
        _ => None,
    }
}

#[inline(always)]
fn leaf<'a>(cell: &Cell<'a>, origin: &Origin, column_type: &ColumnType) -> Option<Value<'a>> {
    match cell {
        Cell::Null => Some(Value::Null),
        _ => simple(cell, origin.meaning, column_type),
    }
}

fn array(items: Vec<Value<'_>>) -> Option<Value<'_>> {
    (!debezium::may_be_placeholder(&items)).then(|| Value::Nested(items.into()))
}

fn map<'a>(entries: BTreeMap<Cow<'a, str>, Value<'a>>) -> Value<'a> {
    let entry = |(key, value)| Value::Nested([Value::Text(key), value].into());
    Value::Nested(entries.into_iter().map(entry).collect())
}
