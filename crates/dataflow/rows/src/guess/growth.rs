//! Widens guessed columns for a record that doesn't fit them.
//!
//! Invariant: a type only becomes one that [holds it](ColumnType::widens_to), and never TEXT. So a broken record can't spoil a column.

use mainstem_stdx::cell::{is_long_integer, is_marker};

use super::value::{decimal, fits, narrowest, wider};
use crate::json;
use crate::limits::NULL_MARKS_MAX;
use crate::scalar::time;
use crate::scalar::value::Scalar;
use crate::schema::{Column, ColumnType, Domain, Format, TopicSchema};
use crate::spelling::ValueFormat;

/// Widens the columns for the fields of a JSON object, and adds their marks for NULL. Returns true if one has changed.
pub fn grow(rows: &mut TopicSchema, object: &[u8]) -> bool {
    let mut has_grown = false;
    for (name, raw) in fields(object) {
        if let Some(at) = position(rows, &name) {
            let column = &mut rows.columns[at];
            let spelling = rows.spellings.get(&column.name);
            has_grown |= grow_type(&mut column.column_type, raw.get(), spelling);
            if let Some(mark) = null_mark(column, raw.get()).filter(|_| rows.format == Format::Json)
            {
                let known = &mut rows.spellings.entry(column.name.clone()).or_default().nulls;
                if known.len() < NULL_MARKS_MAX && !known.contains(&mark) {
                    known.push(mark);
                    has_grown = true;
                }
            }
        }
    }
    has_grown
}

/// Widens the column of a field, so that it also holds the type `own`. Returns true if it has changed.
pub fn grow_to(rows: &mut TopicSchema, field: &str, own: ColumnType) -> bool {
    let Some(at) = position(rows, field) else {
        return false;
    };
    grow_part(&mut rows.columns[at].column_type, own)
}

/// Widens a column, so that it also holds a number exactly. Returns true if it has changed.
pub fn grow_for_number(known: &mut ColumnType, number: &str) -> bool {
    let has_grown = grow_part(known, decimal(number));
    let has_room = fits(&Scalar::Number(number.into()), known);
    (!has_room && replace(known, Domain::Numeric.into())) || has_grown
}

fn grow_part(known: &mut ColumnType, own: ColumnType) -> bool {
    match (known, own) {
        (ColumnType::Array(known), ColumnType::Array(own))
        | (ColumnType::Map(_, known), ColumnType::Map(_, own)) => grow_part(known, *own),
        (ColumnType::Row(known), ColumnType::Row(own)) => {
            let mut has_grown = false;
            for (name, own) in own {
                if let Some((_, known)) =
                    known.iter_mut().find(|it| it.0.eq_ignore_ascii_case(&name))
                {
                    has_grown |= grow_part(known, own);
                }
            }
            has_grown
        }
        (known, own) => replace(known, wider(known.clone(), own)),
    }
}

fn replace(known: &mut ColumnType, new: ColumnType) -> bool {
    let has_grown = new != *known && known.widens_to(&new);
    if has_grown {
        *known = new;
    }
    has_grown
}

/// The text of a field that doesn't fit its column, and evidently stands for NULL.
fn null_mark(column: &Column, raw: &str) -> Option<String> {
    let text = raw.starts_with('"').then(|| json::text(raw))??;
    let text = text.trim();
    let is_mark = (text.is_empty() || is_marker(text))
        && column.nullable
        && !column.column_type.arrow().is_nested()
        && !fits(&Scalar::Text(text.into()), &column.column_type);
    is_mark.then(|| text.to_owned())
}

/// A column in which the `wide` type may round an integer of this JSON object.
pub fn rounded<'a>(narrow: &'a TopicSchema, wide: &TopicSchema, object: &[u8]) -> Option<&'a str> {
    fields(object).find_map(|(name, raw)| {
        let at = position(narrow, &name)?;
        let (old, new) = (&narrow.columns[at], wide.columns.get(at)?);
        rounds(&old.column_type, &new.column_type, raw.get()).then_some(old.name.as_str())
    })
}

fn rounds(old: &ColumnType, new: &ColumnType, raw: &str) -> bool {
    match (old, new) {
        _ if old == new => false,
        (_, ColumnType::Double) => is_long_integer(raw.trim_matches('"')),
        (ColumnType::Array(old), ColumnType::Array(new)) => {
            let mut elements = json::elements(raw).into_iter().flatten();
            elements.any(|it| rounds(old, new, it.get()))
        }
        (ColumnType::Row(old), ColumnType::Row(new)) => {
            fields(raw.as_bytes()).any(|(name, raw)| {
                let mut parts = old.iter().zip(new.iter());
                parts.any(|(old, new)| {
                    old.0.eq_ignore_ascii_case(&name) && rounds(&old.1, &new.1, raw.get())
                })
            })
        }
        _ => false,
    }
}

/// The column of a field. As in the decoder, the exact name wins.
fn position(rows: &TopicSchema, field: &str) -> Option<usize> {
    let names = || rows.columns.iter().map(|it| &it.name);
    let exact = names().position(|it| it == field);
    exact.or_else(|| names().position(|it| it.eq_ignore_ascii_case(field)))
}

fn fields(object: &[u8]) -> impl Iterator<Item = json::JsonField<'_>> {
    let fields = str::from_utf8(object)
        .ok()
        .and_then(|it| json::fields(it).ok());
    fields.into_iter().flatten()
}

fn grow_type(known: &mut ColumnType, raw: &str, spelling: Option<&ValueFormat>) -> bool {
    let mut has_grown = false;
    match known {
        ColumnType::Array(element) => {
            for raw in json::elements(raw).into_iter().flatten() {
                has_grown |= grow_type(element, raw.get(), None);
            }
        }
        ColumnType::Row(parts) => {
            for (name, raw) in fields(raw.as_bytes()) {
                if let Some((_, part)) = parts.iter_mut().find(|it| it.0 == name) {
                    has_grown |= grow_type(part, raw.get(), None);
                }
            }
        }
        _ => {
            let value = json::scalar(raw).unwrap_or(Scalar::Null);
            let new = holding(known, spelling.map_or(value.clone(), |it| it.read(value)));
            has_grown = replace(known, new);
        }
    }
    has_grown
}

fn holding(known: &ColumnType, value: Scalar<'_>) -> ColumnType {
    let own = match (known, &value) {
        (ColumnType::Date, Scalar::Text(text)) if time::is_more_than_date(text) => {
            Some(ColumnType::Timestamp)
        }
        _ if fits(&value, known) => return known.clone(),
        (ColumnType::Decimal(..), Scalar::Number(text) | Scalar::Text(text)) => {
            Some(decimal(text.trim()))
        }
        // A column of numbers reads them in quotes, too.
        (ColumnType::Int | ColumnType::BigInt, Scalar::Text(text)) => {
            narrowest(&Scalar::Number(text.trim().into()))
        }
        _ => narrowest(&value),
    };
    own.map_or(ColumnType::Text, |own| wider(known.clone(), own))
}
