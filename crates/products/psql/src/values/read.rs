//! Reads the values of parameters. A binary one becomes the text that has the same meaning.

use mainstem_stdx::text::hex;
use pgwire::api::Type;

use super::{element_of, numeric, time};
use crate::request::Fields;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Value {
    Null,
    Text(String),
    List(Vec<Value>),
}

/// `None` if the bytes aren't a value of the type.
pub(crate) fn read(sent: &Type, bytes: Option<&[u8]>, is_binary: bool) -> Option<Value> {
    let Some(bytes) = bytes else {
        return Some(Value::Null);
    };
    let text = |bytes: &[u8]| Some(Value::Text(str::from_utf8(bytes).ok()?.to_owned()));
    let mut fields = Fields(bytes);
    let value = match *sent {
        _ if !is_binary => return text(bytes),
        Type::TEXT | Type::VARCHAR | Type::BPCHAR | Type::NAME | Type::CHAR | Type::JSON => {
            return text(bytes);
        }
        Type::JSONB => return text(bytes.strip_prefix(&[1])?),
        Type::BYTEA => return Some(Value::Text(format!("\\x{}", hex(bytes)))),
        _ => match element_of(sent) {
            Some(element) => Value::List(array(&element, &mut fields)?),
            None => Value::Text(scalar(sent, &mut fields)?),
        },
    };
    fields.0.is_empty().then_some(value)
}

fn scalar(sent: &Type, fields: &mut Fields<'_>) -> Option<String> {
    Some(match *sent {
        Type::BOOL => (fields.take::<1>().ok()? != [0]).to_string(),
        Type::INT2 => fields.short().ok()?.to_string(),
        Type::INT4 => fields.int().ok()?.to_string(),
        Type::OID => fields.int().ok()?.cast_unsigned().to_string(),
        Type::INT8 => fields.long().ok()?.to_string(),
        Type::FLOAT4 => format!("{:?}", f32::from_be_bytes(fields.take().ok()?)),
        Type::FLOAT8 => format!("{:?}", f64::from_be_bytes(fields.take().ok()?)),
        Type::NUMERIC => numeric::read(fields)?,
        Type::DATE => time::date(fields.int().ok()?.saturating_add(time::EPOCH_DAYS)),
        Type::TIME => time::clock(fields.long().ok()?),
        Type::TIMESTAMP | Type::TIMESTAMPTZ => {
            time::timestamp(fields.long().ok()?.saturating_add(time::EPOCH_MICROS), 0)
        }
        Type::INTERVAL => {
            let (micros, days, months) =
                (fields.long().ok()?, fields.int().ok()?, fields.int().ok()?);
            format!("{months} months {days} days {micros} microseconds")
        }
        Type::UUID => {
            let bytes = fields.take::<16>().ok()?;
            [0..4, 4..6, 6..8, 8..10, 10..16]
                .map(|part| hex(&bytes[part]))
                .join("-")
        }
        _ => return None,
    })
}

fn array(element: &Type, fields: &mut Fields<'_>) -> Option<Vec<Value>> {
    let (dimensions, _flags_and_type) = (fields.int().ok()?, fields.long().ok()?);
    let (count, _first_index) = match dimensions {
        0 => (0, 1),
        1 => (fields.int().ok()?, fields.int().ok()?),
        _ => return None,
    };
    (0..count)
        .map(|_| read(element, fields.value().ok()?, true))
        .collect()
}

/// The elements of an array with one dimension, such as `{1,NULL,"a \"b\""}`.
pub(crate) fn elements(text: &str) -> Option<Vec<Value>> {
    let all = mainstem_sql::array_elements(text)?.into_iter();
    Some(all.map(|it| it.map_or(Value::Null, Value::Text)).collect())
}
