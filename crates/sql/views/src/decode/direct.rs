//! The fast path: fills a row straight from the cells of JSON, Avro or Protobuf, and expects the fields in the order of the previous record.
//!
//! For a record that is broken, or that would raise a new doubt, it gives up, and the plain path decides. `fuzz/paths.rs` compares the two.

mod event;
mod object;

use std::borrow::Cow;

use mainstem_client::Record;
use mainstem_schema::avro::{Logical, TimeUnit};
use mainstem_schema::{Cell, Schema};

use super::doubts::Doubts;
use super::mapping::Mapping;
use super::value::{self, Scalar, Value};
use super::{Cause, Decoder, Part, Row, debezium, envelope, field, json, stand_in, time};
use crate::limits::{EXPECTED_FIELDS_MAX, EXPECTED_NAME_BYTES_MAX};
use mainstem_rows::limits::DAY;
use mainstem_rows::scalar::ColumnBuilder;
use mainstem_rows::schema::{ColumnType, Format, TopicSchema};
use object::{Shortcut, Spelling};

/// The powers of ten that the scale of a cell can need.
const TENS: [i64; 19] = {
    let (mut all, mut at) = ([1; 19], 1);
    while at < all.len() {
        all[at] = all[at - 1] * 10;
        at += 1;
    }
    all
};

/// What stays from one record to the next.
#[derive(Debug, Default)]
pub(super) struct Direct {
    /// The fields of the previous record, with their columns under `mapping`.
    expected: Vec<Field>,
    mapping: Option<Mapping>,
    is_filled: Vec<bool>,
    spare: Row<'static>,
}

#[derive(Debug, Default)]
struct Field {
    name: String,
    column: Option<usize>,
    spelling: Option<Spelling>,
    shortcut: Shortcut,
}

/// Reads one record.
struct Reading<'r> {
    direct: &'r mut Direct,
    topic: &'r TopicSchema,
    mapping: &'r Mapping,
    doubts: &'r Doubts,
    builders: &'r [ColumnBuilder],
    record: &'r Record,
    /// True in an envelope or a change event, where a text can stand for a value that wasn't sent.
    is_wrapped: bool,
}

impl Decoder {
    /// `None` if the record needs the plain path.
    pub fn push_directly(&mut self, record: &Record) -> Option<Result<(), Cause>> {
        if self.doubts.wants_sample() || self.wants_key(record) {
            return None;
        }
        let value = Part::value(record)?;
        let reading = Reading {
            direct: &mut self.direct,
            topic: &self.schema,
            mapping: &self.by_name,
            doubts: &self.doubts,
            builders: &self.builders,
            record,
            is_wrapped: false,
        };
        match self.schema.format {
            Format::Json if !envelope::is_possible(value.bytes) => {
                let row = reading.json(value.bytes)?;
                Some(self.accept(row, record))
            }
            Format::Json | Format::Debezium => self.push_wrapped(value.bytes, record),
            Format::Registry(_) => {
                let ((writer, mapping), payload) = self.writers.find(value)?;
                let writer = writer.clone();
                let row = Reading { mapping, ..reading }.binary(&writer, &payload)?;
                Some(self.accept(row, record))
            }
            _ => None,
        }
    }

    fn accept(&mut self, row: Row<'_>, record: &Record) -> Result<(), Cause> {
        self.add(&row, record)?;
        self.bytes += record.size();
        // This collects in place, so it only empties the cells and changes the lifetime.
        let cells = row.into_iter().map(|value| {
            // Most values own nothing, and dropping them would cost a call.
            if !matches!(value, Value::Text(Cow::Owned(_)) | Value::Nested(_)) {
                std::mem::forget(value);
            }
            Value::Null
        });
        self.direct.spare = cells.collect();
        Ok(())
    }

    /// Adds a schema without a registry.
    pub fn with_writer(mut self, id: i32, writer: std::sync::Arc<Schema>) -> Self {
        self.writers.insert(&self.schema, id.into(), writer);
        self
    }
}

impl Reading<'_> {
    fn binary<'a>(mut self, writer: &'a Schema, payload: &'a [u8]) -> Option<Row<'a>> {
        let (mut row, mut positions) = (self.start(), 0..);
        writer.cells(payload, |name, cell| {
            match self.column(positions.next()?, name)? {
                Some(column) => self.fill(&mut row, column, cell),
                None => Some(()),
            }
        })?;
        self.finish(row)
    }

    #[inline]
    fn start<'a>(&mut self) -> Row<'a> {
        let (direct, columns) = (&mut *self.direct, self.topic.columns.len());
        if !direct
            .mapping
            .as_ref()
            .is_some_and(|known| known.is(self.mapping))
        {
            direct.mapping = Some(self.mapping.clone());
            direct.expected.clear();
        }
        direct.is_filled.clear();
        direct.is_filled.resize(columns, false);
        let mut row = std::mem::take(&mut direct.spare);
        if row.is_empty() {
            row.resize_with(columns, || Value::Null);
        }
        row
    }

    /// The column of a field, if it has one. Gives up if it has several.
    fn column(&mut self, position: usize, name: &str) -> Option<Option<usize>> {
        if let Some(known) = self
            .direct
            .expected
            .get(position)
            .filter(|it| it.name == name)
        {
            return Some(known.column);
        }
        let mut columns = self.mapping.names().like(name).map(|(_, column)| *column);
        let (column, None) = (columns.next(), columns.next()) else {
            return None;
        };
        if position < EXPECTED_FIELDS_MAX && name.len() <= EXPECTED_NAME_BYTES_MAX {
            let shortcut = column.map_or(Shortcut::None, |at| self.shortcut(at));
            let expected = &mut self.direct.expected;
            let at = position.min(expected.len());
            expected.resize_with(expected.len().max(at + 1), Field::default);
            let known = &mut expected[at];
            name.clone_into(&mut known.name);
            (known.column, known.spelling, known.shortcut) = (column, Spelling::of(name), shortcut);
        }
        Some(column)
    }

    /// Gives up if the record fills a column twice, or is the first to fill it.
    #[inline(always)]
    fn claim(&mut self, at: usize) -> Option<()> {
        let was_filled = std::mem::replace(&mut self.direct.is_filled[at], true);
        (!was_filled && self.doubts.is_seen(at)).then_some(())
    }

    #[inline(always)]
    fn fill<'a>(&mut self, row: &mut Row<'a>, at: usize, cell: Cell<'a>) -> Option<()> {
        self.claim(at)?;
        let has_no_marker = !self.topic.has_null_marks();
        let is_literal = has_no_marker && self.mapping.origins()[at].meaning.is_none();
        let column_type = &self.topic.columns[at].column_type;
        let quick = match (&cell, column_type) {
            (&Cell::Decimal(digits, scale), _) if is_literal => self.number(at, digits, scale),
            (&Cell::Text(Cow::Borrowed(text)), ColumnType::Text)
                if is_literal && !(self.is_wrapped && debezium::is_placeholder(text)) =>
            {
                Some(Value::Text(text.into()))
            }
            (Cell::Text(text), ColumnType::Timestamp) if is_literal => {
                time::usual(text.as_bytes()).map(Value::Timestamp)
            }
            (&Cell::Boolean(truth), ColumnType::Boolean) => Some(Value::Boolean(truth)),
            (&Cell::Double(number), ColumnType::Double) if is_literal => {
                Some(Value::Double(number + 0.0))
            }
            (&Cell::Time(logical, count), _) if has_no_marker => {
                counted(logical, count, column_type)
            }
            _ => None,
        };
        row[at] = match quick {
            Some(value) => value,
            None => self.convert(at, cell)?,
        };
        Some(())
    }

    #[inline(always)]
    fn number(&self, at: usize, digits: i64, scale: u32) -> Option<Value<'static>> {
        match self.topic.columns[at].column_type {
            ColumnType::BigInt if scale == 0 => Some(Value::BigInt(digits)),
            ColumnType::Int if scale == 0 => digits.try_into().ok().map(Value::Int),
            ColumnType::Decimal(precision, wanted) => decimal((digits, scale), precision, wanted),
            // Both operands are exact, so the quotient is the nearest DOUBLE.
            ColumnType::Double if digits.unsigned_abs() < 10_u64.pow(f64::DIGITS) => Some(
                Value::Double(digits as f64 / *TENS.get(scale as usize)? as f64),
            ),
            ColumnType::Timestamp => {
                let micros = at_scale((digits, scale), self.topic.time_unit.scale())?;
                value::instant(micros).filter(|_| self.doubts.knows_count(at, micros))
            }
            _ => None,
        }
    }

    /// Converts one cell by the rules of the plain path.
    #[inline(never)]
    fn convert(&self, at: usize, cell: Cell<'_>) -> Option<Value<'static>> {
        let (column, origin) = (&self.topic.columns[at], &self.mapping.origins()[at]);
        let text;
        let mut scalar = match cell {
            Cell::Text(text) => Scalar::Text(text),
            other => {
                text = other.into_json();
                json::scalar(&text).ok()?
            }
        };
        let mut is_known = true;
        if scalar == Scalar::Null
            && let Some(other) = stand_in(origin, self.record).ok()?
        {
            (scalar, is_known) = (other, self.doubts.is_seen(at));
        }
        let is_count = field::is_count(column, origin, &scalar);
        let note = |loss| is_known &= self.doubts.knows_loss(at, loss);
        let value = field::value(self.topic, column, origin, scalar, note).ok()?;
        if let (true, Value::Timestamp(micros)) = (is_count, &value) {
            is_known &= self.doubts.knows_count(at, *micros);
        }
        is_known.then(|| value.into_owned())
    }

    #[inline]
    fn finish<'a>(&self, mut row: Row<'a>) -> Option<Row<'a>> {
        for (at, is_filled) in self.direct.is_filled.iter().enumerate() {
            if !is_filled {
                row[at] = self.convert(at, Cell::Null)?;
            }
        }
        Some(row)
    }
}

#[inline(always)]
fn at_scale((digits, scale): (i64, u32), wanted: i32) -> Option<i64> {
    let missing = usize::try_from(wanted - scale.cast_signed()).ok()?;
    digits.checked_mul(*TENS.get(missing)?)
}

#[inline(always)]
fn decimal(number: (i64, u32), precision: u8, scale: i8) -> Option<Value<'static>> {
    let value = at_scale(number, scale.into())?;
    let limit = TENS.get(usize::from(precision));
    if limit.is_some_and(|limit| value.unsigned_abs() >= limit.unsigned_abs()) {
        return None;
    }
    Some(Value::Decimal(value.into()))
}

/// A date or a time of Avro or Protobuf, in a column of the same type.
fn counted(logical: Logical, count: i64, column_type: &ColumnType) -> Option<Value<'static>> {
    match (logical, column_type) {
        (Logical::Date, ColumnType::Date) => {
            value::instant(count.checked_mul(DAY)?)?;
            count.try_into().ok().map(Value::Date)
        }
        (Logical::Timestamp(unit) | Logical::LocalTimestamp(unit), ColumnType::Timestamp) => {
            let micros = match unit {
                TimeUnit::Millis => count.checked_mul(1000)?,
                TimeUnit::Micros => count,
                TimeUnit::Nanos => (count % 1000 == 0).then_some(count / 1000)?,
            };
            // Without a text form, the unit of the topic can apply.
            jiff::Timestamp::from_microsecond(micros).ok()?;
            value::instant(micros)
        }
        _ => None,
    }
}
