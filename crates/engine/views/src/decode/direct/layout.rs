//! The fastest path, for JSON that is spelled like an earlier record. It compares the text between the values, and builds no row.
//!
//! Example: after `{"id": 1, "city": "Oslo"}`, the layout is `{"id": `, a BIGINT, `, "city": `, a TEXT, and `}`.
//!
//! Invariant: it is learned from a record that raised no new doubt, and it takes only values that raise none either.

use mainstem_client::BorrowedRecord;
use mainstem_rows::scalar::{ColumnBuilder, ScalarValue, time, value};
use mainstem_rows::schema::{ColumnType, SYSTEM_COLUMNS};
use mainstem_schema::scanner::{Expected, Scanner};

use super::object::plain_text;
use super::simple::{at_scale, decimal, double};
use crate::decode::{RowDecoder, key_as_text, watermark_at};
use crate::limits::{EXPECTED_FIELDS_MAX, EXPECTED_NAME_BYTES_MAX, LAYOUT_MISSES};

#[derive(Debug, Default)]
pub(in crate::decode) struct Layout {
    fields: Vec<Field>,
    /// The text after the last value. Empty if there is no layout.
    end: Vec<u8>,
    /// For each stored column, its value in the record that is being read.
    cells: Vec<Cell>,
    /// So many records must miss the layout before another one is learned.
    misses_left: usize,
}

#[derive(Debug)]
struct Field {
    /// The text since the previous value.
    prefix: Vec<u8>,
    /// Its first bytes as one number, and the bits that they take up.
    head: (u128, u128),
    column: usize,
    kind: Kind,
    is_nullable: bool,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    /// No column reads the field.
    Skipped,
    Boolean,
    Int,
    BigInt,
    Double,
    Decimal(u8, i8),
    Text,
    Timestamp,
}

#[derive(Clone, Copy, Debug)]
enum Cell {
    Null,
    /// The integer that Arrow stores, or the bits of a DOUBLE.
    Number(i64),
    /// Where it begins and ends in the record.
    Text(u32, u32),
}

impl RowDecoder {
    /// Adds the record if it has the layout. Otherwise nothing changes.
    #[inline]
    pub(super) fn push_by_layout(&mut self, record: &BorrowedRecord<'_>) -> Option<()> {
        let BorrowedRecord {
            partition,
            offset,
            timestamp,
            key,
            value,
            ..
        } = *record;
        let value = value.filter(|_| !self.layout.end.is_empty())?;
        let whole = std::str::from_utf8(value).ok()?;
        self.read_cells(value)?;
        let primary_key = match self.schema.primary_key.first() {
            Some(at) => {
                Some(self.layout.cells[*at].key(&self.schema.columns[*at].column_type, whole)?)
            }
            None => None,
        };
        let written = timestamp.saturating_mul(1000);
        if let Some(watermark) = self.schema.watermark {
            let time = match self.layout.cells.get(watermark.column) {
                Some(Cell::Number(time)) => *time,
                Some(_) => return None,
                None => written,
            };
            self.watermark = watermark_at(time, watermark.delay, timestamp).ok()?;
        }
        if let Some(key) = primary_key {
            self.watch.note_primary_key(&[key], record);
        }
        let (stored, system) = self.builders.split_at_mut(self.layout.cells.len());
        for (builder, cell) in stored.iter_mut().zip(&self.layout.cells) {
            append(builder, *cell, whole);
        }
        if let Ok([keys, others @ ..]) = <&mut [_; SYSTEM_COLUMNS.len()]>::try_from(system) {
            match key.filter(|_| !matches!(keys, ColumnBuilder::Unread(..))) {
                Some(key) => keys.push(&ScalarValue::Text(key_as_text(
                    key,
                    None,
                    self.has_raw_keys,
                ))),
                None => append(keys, Cell::Null, whole),
            }
            for (builder, number) in others.iter_mut().zip([partition.into(), offset, written]) {
                append(builder, Cell::Number(number), whole);
            }
        }
        self.doubts.note_schema(&self.by_name, timestamp);
        self.deleted.push(false);
        Some(())
    }

    #[inline]
    fn read_cells(&mut self, whole: &[u8]) -> Option<()> {
        let mut rest = whole;
        for field in &self.layout.fields {
            let text = field.after_prefix(rest)?;
            let mut json = Scanner::<Expected>::new(text);
            let cell = match (field.kind, *text.first()?) {
                (Kind::Skipped, _) => {
                    rest = json.skip().ok().map(|_| json.rest())?;
                    continue;
                }
                (Kind::Text | Kind::Timestamp, b'"') => {
                    let (found, after) = plain_text(text)?;
                    json = Scanner::new(after);
                    let end = u32::try_from(whole.len() - after.len() - 1).ok()?;
                    match field.kind {
                        Kind::Text => Cell::Text(end - found.len() as u32, end),
                        _ => Cell::Number(time::usual(found)?),
                    }
                }
                (_, b'n') => (field.is_nullable && json.accept(b"null")).then_some(Cell::Null)?,
                (Kind::Boolean, b't') => json.accept(b"true").then_some(Cell::Number(1))?,
                (Kind::Boolean, _) => json.accept(b"false").then_some(Cell::Number(0))?,
                _ => Cell::Number(json.accept_decimal(|it, scale| self.number(field, it, scale))?),
            };
            (self.layout.cells[field.column], rest) = (cell, json.rest());
        }
        (rest.len() == self.layout.end.len() && rest.iter().eq(&self.layout.end)).then_some(())
    }

    #[inline(always)]
    fn number(&self, field: &Field, digits: i64, scale: u32) -> Option<i64> {
        match field.kind {
            Kind::BigInt if scale == 0 => Some(digits),
            Kind::Int if scale == 0 => i32::try_from(digits).ok().map(i64::from),
            Kind::Double => double(digits, scale).map(|it| it.to_bits().cast_signed()),
            Kind::Decimal(precision, wanted) => decimal((digits, scale), precision, wanted),
            Kind::Timestamp => {
                let micros = at_scale((digits, scale), self.schema.time_unit.scale())?;
                value::instant(micros)?;
                self.doubts
                    .knows_count(field.column, micros)
                    .then_some(micros)
            }
            _ => None,
        }
    }

    /// Call it with a record that the fast path has taken. Shapes that alternate would otherwise be learned again and again.
    pub(super) fn note_miss(&mut self, value: &[u8]) {
        match self.layout.misses_left.checked_sub(1) {
            Some(left) => self.layout.misses_left = left,
            None => {
                self.layout = self.layout_of(value).unwrap_or_default();
                self.layout.misses_left = LAYOUT_MISSES;
            }
        }
    }

    /// `None` unless all of its columns are plain. Computed columns and composite keys need a row.
    fn layout_of(&self, value: &[u8]) -> Option<Layout> {
        let samples_keys = self.schema.is_table() && self.watch.wants_key();
        let needs_row = self.computer.is_some() || self.schema.primary_key.len() > 1;
        if samples_keys || needs_row || self.schema.has_null_marks() {
            return None;
        }
        let (columns, origins) = (&self.schema.columns, self.by_name.origins());
        let is_nullable = |at: usize| columns[at].nullable && !origins[at].has_stand_in();
        let (mut fields, mut is_filled) = (Vec::new(), vec![false; columns.len()]);
        let (mut json, mut end) = (Scanner::<Expected>::new(value), value);
        while json.accept(if fields.is_empty() { b"{" } else { b"," }) {
            let name = json.name().ok()?;
            json.peek();
            let prefix = &end[..end.len() - json.rest().len()];
            if fields.len() == EXPECTED_FIELDS_MAX || prefix.len() > EXPECTED_NAME_BYTES_MAX {
                return None;
            }
            let column = self.by_name.names().like(&name).next().map(|it| it.1);
            let kind = match column {
                Some(at) => {
                    is_filled[at] = true;
                    Kind::of(&columns[at].column_type)?
                }
                None => Kind::Skipped,
            };
            let may_be_null = column.is_some_and(is_nullable);
            fields.push(Field::new(prefix, (column.unwrap_or(0), kind), may_be_null));
            json.skip().ok()?;
            end = json.rest();
        }
        let is_whole = (0..columns.len()).all(|at| is_filled[at] || is_nullable(at));
        is_whole.then(|| Layout {
            fields,
            end: end.to_vec(),
            cells: vec![Cell::Null; columns.len()],
            misses_left: 0,
        })
    }
}

impl Cell {
    /// `None` if a primary key seldom has this type.
    #[inline]
    fn key<'a>(self, column_type: &ColumnType, whole: &'a str) -> Option<ScalarValue<'a>> {
        match (self, column_type) {
            (Self::Number(number), ColumnType::Int) => Some(ScalarValue::Int(number as i32)),
            (Self::Number(number), ColumnType::BigInt) => Some(ScalarValue::BigInt(number)),
            (Self::Text(start, end), _) => Some(ScalarValue::Text(
                whole[start as usize..end as usize].into(),
            )),
            _ => None,
        }
    }
}

impl Kind {
    fn of(column_type: &ColumnType) -> Option<Self> {
        Some(match *column_type.as_read() {
            ColumnType::Boolean => Self::Boolean,
            ColumnType::Int => Self::Int,
            ColumnType::BigInt => Self::BigInt,
            ColumnType::Double => Self::Double,
            ColumnType::Decimal(precision, scale) => Self::Decimal(precision, scale),
            ColumnType::Text => Self::Text,
            ColumnType::Timestamp => Self::Timestamp,
            _ => return None,
        })
    }
}

impl Field {
    fn new(prefix: &[u8], (column, kind): (usize, Kind), is_nullable: bool) -> Self {
        let (mut bytes, length) = ([0; 16], prefix.len().min(16));
        bytes[..length].copy_from_slice(&prefix[..length]);
        Self {
            prefix: prefix.to_vec(),
            head: (u128::from_le_bytes(bytes), u128::MAX >> (128 - 8 * length)),
            column,
            kind,
            is_nullable,
        }
    }

    #[inline(always)]
    fn after_prefix<'a>(&self, text: &'a [u8]) -> Option<&'a [u8]> {
        match text.first_chunk() {
            Some(start) if self.prefix.len() <= start.len() => {
                let is_next = u128::from_le_bytes(*start) & self.head.1 == self.head.0;
                text.get(self.prefix.len()..).filter(|_| is_next)
            }
            _ => text.strip_prefix(&self.prefix[..]),
        }
    }
}

#[inline(always)]
fn append(builder: &mut ColumnBuilder, cell: Cell, whole: &str) {
    match (builder, cell) {
        (ColumnBuilder::Unread(_, rows), _) => *rows += 1,
        (ColumnBuilder::BigInt(it), Cell::Number(number)) => it.append_value(number),
        (ColumnBuilder::Timestamp(it), Cell::Number(number)) => it.append_value(number),
        (ColumnBuilder::Int(it), Cell::Number(number)) => it.append_value(number as i32),
        (ColumnBuilder::Decimal(it, ..), Cell::Number(number)) => it.append_value(number.into()),
        (ColumnBuilder::Boolean(it), Cell::Number(number)) => it.append_value(number != 0),
        (ColumnBuilder::Double(it), Cell::Number(bits)) => {
            it.append_value(f64::from_bits(bits.cast_unsigned()));
        }
        (ColumnBuilder::Text(it), Cell::Text(start, end)) => {
            it.append_value(&whole[start as usize..end as usize]);
        }
        (builder, _) => builder.push_null(),
    }
}
