//! The fast path for JSON. Usual names, texts, numbers and times are read in place, and the scanner reads everything else.

use mainstem_rows::scalar::{ColumnBuilder, ScalarValue, time};
use mainstem_rows::schema::ColumnType;
use mainstem_schema::FieldCell;
use mainstem_schema::scanner::{Expected, Scanner, plain_length};

use super::simple::decimal;
use super::{Field, Reading, nested};
use crate::decode::Row;

/// What a field's usual values need.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Shortcut {
    #[default]
    None,
    /// Any text fits its column, and nobody reads it.
    UnreadText,
    Text,
    BigInt,
    Decimal(u8, i8),
    Timestamp,
}

/// A short `"name":` as one number, and the bits that it takes up.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spelling {
    bytes: u128,
    mask: u128,
}

impl Spelling {
    pub(super) fn of(name: &str) -> Option<Self> {
        let (mut bytes, length) = ([0; 16], name.len() + 3);
        let [open, inner @ .., close, colon] = bytes.get_mut(..length)? else {
            return None;
        };
        [*open, *close, *colon] = *b"\"\":";
        inner.copy_from_slice(name.as_bytes());
        (plain_length(name.as_bytes()) == name.len()).then_some(Self {
            bytes: u128::from_le_bytes(bytes),
            mask: u128::MAX >> (128 - 8 * length),
        })
    }
}

impl Field {
    /// The text after the name and its colon, if they come next.
    #[inline(always)]
    fn after_name<'a>(&self, text: &'a [u8]) -> Option<&'a [u8]> {
        if let (Some(spelling), Some(start)) = (&self.spelling, text.first_chunk()) {
            let is_next = u128::from_le_bytes(*start) & spelling.mask == spelling.bytes;
            return text.get(self.name.len() + 3..).filter(|_| is_next);
        }
        let mut json = Scanner::<Expected>::new(text);
        json.accept_name(&self.name).then(|| json.rest())
    }
}

impl Reading<'_> {
    pub(super) fn json(mut self, bytes: &[u8]) -> Option<Row<'_>> {
        // One check of the record costs less than one for each text.
        let (whole, mut row) = (std::str::from_utf8(bytes).ok()?, self.start());
        let mut rest = trimmed(bytes).strip_prefix(b"{")?;
        for position in 0.. {
            rest = trimmed(rest);
            let expected = self.direct.expected.get(position);
            let expected =
                expected.and_then(|it| Some((it.column, it.shortcut, it.after_name(rest)?)));
            let (column, shortcut, value) = expected.or_else(|| self.other_name(position, rest))?;
            let value = trimmed(value);
            if let Some(at) = column
                && let Some(after) = shortcut.read(whole, value, &mut row[at])
            {
                self.claim(at)?;
                rest = after;
            } else {
                rest = self.other_value(&mut row, column, value)?;
            }
            match trimmed(rest) {
                [b',', after @ ..] => rest = after,
                [b'}', after @ ..] if trimmed(after).is_empty() => break,
                _ => return None,
            }
        }
        self.finish(row)
    }

    pub(super) fn shortcut(&self, at: usize) -> Shortcut {
        match (
            self.topic.columns[at].column_type.as_read(),
            &self.builders[at],
        ) {
            _ if self.topic.has_null_marks() || self.mapping.origins()[at].meaning.is_some() => {
                Shortcut::None
            }
            (ColumnType::Text, _) if self.is_wrapped => Shortcut::None,
            (&ColumnType::Decimal(precision, scale), _) => Shortcut::Decimal(precision, scale),
            (ColumnType::Text, ColumnBuilder::Unread(..)) => Shortcut::UnreadText,
            (ColumnType::Text, _) => Shortcut::Text,
            (ColumnType::BigInt, _) => Shortcut::BigInt,
            (ColumnType::Timestamp, _) => Shortcut::Timestamp,
            _ => Shortcut::None,
        }
    }

    /// Returns the column of a name, and the text after its colon.
    #[inline(never)]
    fn other_name<'a>(
        &mut self,
        position: usize,
        text: &'a [u8],
    ) -> Option<(Option<usize>, Shortcut, &'a [u8])> {
        let mut json = Scanner::<Expected>::new(text);
        let column = self.column(position, &json.name().ok()?)?;
        Some((column, Shortcut::None, json.rest()))
    }

    /// Reads or skips any value, and returns the text after it.
    #[inline(never)]
    fn other_value<'a>(
        &mut self,
        row: &mut Row<'a>,
        column: Option<usize>,
        text: &'a [u8],
    ) -> Option<&'a [u8]> {
        let mut json = Scanner::new(text);
        let Some(at) = column else {
            return json.skip().ok().map(|_| json.rest());
        };
        let origin = &self.mapping.origins()[at];
        if origin.parts.is_some()
            && !self.topic.has_null_marks()
            && let Some((value, rest)) =
                nested::of_json(text, origin, &self.topic.columns[at].column_type)
        {
            self.claim(at)?;
            row[at] = value;
            return Some(rest);
        }
        self.fill(row, at, FieldCell::scan(&mut json)?)?;
        Some(json.rest())
    }
}

impl Shortcut {
    /// Fills an empty cell from the start of `text`, which is an end of `whole`. Returns the text after the value.
    #[inline(always)]
    fn read<'a>(
        self,
        whole: &'a str,
        text: &'a [u8],
        cell: &mut ScalarValue<'a>,
    ) -> Option<&'a [u8]> {
        if !matches!(cell, ScalarValue::Null) {
            return None;
        }
        // A null owns nothing, and dropping it would cost a call.
        let mut fill = |value: ScalarValue<'a>| std::mem::forget(std::mem::replace(cell, value));
        match self {
            Self::None => None,
            Self::BigInt => {
                let mut json = Scanner::<Expected>::new(text);
                fill(ScalarValue::BigInt(json.accept_decimal(
                    |digits, scale| (scale == 0).then_some(digits),
                )?));
                Some(json.rest())
            }
            Self::Decimal(precision, wanted) => {
                let mut json = Scanner::<Expected>::new(text);
                let scaled = |digits, scale| decimal((digits, scale), precision, wanted);
                fill(ScalarValue::Decimal(json.accept_decimal(scaled)?.into()));
                Some(json.rest())
            }
            Self::UnreadText => Some(plain_text(text)?.1),
            Self::Text => {
                let ((found, after), start) = (plain_text(text)?, whole.len() - text.len() + 1);
                fill(ScalarValue::Text(
                    whole.get(start..start + found.len())?.into(),
                ));
                Some(after)
            }
            Self::Timestamp => {
                let (found, after) = plain_text(text)?;
                fill(ScalarValue::Timestamp(time::usual(found)?));
                Some(after)
            }
        }
    }
}

/// The contents of a string without escapes, and the text after it.
#[inline(always)]
pub(super) fn plain_text(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let inner = text.strip_prefix(b"\"")?;
    let (found, rest) = inner.split_at(plain_length(inner));
    Some((found, rest.strip_prefix(b"\"")?))
}

#[inline(always)]
fn trimmed(text: &[u8]) -> &[u8] {
    let mut json = Scanner::<Expected>::new(text);
    json.peek();
    json.rest()
}
