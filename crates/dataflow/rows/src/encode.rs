//! Writes rows as JSON text, with all digits.

use arrow::array::{Array, ArrayRef, AsArray, ListArray, RecordBatch, StringArray, StringBuilder};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{
    DataType, Date32Type, Decimal128Type, Int32Type, Int64Type, IntervalMonthDayNanoType,
    IntervalUnit, Time64MicrosecondType, Time64NanosecondType, TimeUnit, TimestampMicrosecondType,
};
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use jiff::tz::Offset;
use mainstem_schema::scanner::plain_length;

use crate::limits::{DAY, ROW_BYTES_MAX};
use crate::scalar::TIMES;
use crate::scalar::calendar::iso_date;
use crate::scalar::interval::{clock_text, interval_text};
use crate::shape::{elements, map_parts};

/// RFC 3339 in UTC.
const TIMESTAMP: &str = "%Y-%m-%dT%H:%M:%S%.fZ";

struct Column<'a> {
    /// As in a JSON object: `"name":`.
    name: String,
    values: &'a ArrayRef,
    formatter: ArrayFormatter<'a>,
    data_type: &'a DataType,
    nulls: Option<&'a NullBuffer>,
    typed: Typed<'a>,
    /// Set for an ARRAY or a MAP.
    lists: Option<&'a ListArray>,
    /// The elements of an ARRAY, the keys and values of a MAP, or the fields of a ROW.
    parts: Vec<Self>,
}

/// The values of types that have a faster writer than Arrow's formatter. It gives the same bytes.
enum Typed<'a> {
    Text(&'a StringArray),
    Int(&'a [i32]),
    BigInt(&'a [i64]),
    Decimal {
        values: &'a [i128],
        precision: usize,
        scale: usize,
    },
    Timestamp(&'a [i64]),
    Other,
}

/// Formats the cells of a batch.
pub struct Cells<'a> {
    columns: Vec<Column<'a>>,
}

impl<'a> Cells<'a> {
    pub fn new(batch: &'a RecordBatch) -> Result<Self, ArrowError> {
        let columns = batch.schema_ref().fields().iter().zip(batch.columns());
        let columns = columns.map(|(field, values)| Column::new(field.name(), values));
        Ok(Self {
            columns: columns.collect::<Result<_, ArrowError>>()?,
        })
    }

    /// A row as text, cell by cell. Null is empty.
    pub fn row(&self, row: usize) -> Result<Vec<String>, ArrowError> {
        self.columns.iter().map(|column| column.text(row)).collect()
    }

    /// A row as a JSON object.
    pub fn json(&self, row: usize) -> Result<String, ArrowError> {
        let mut out = String::with_capacity(16 + 24 * self.columns.len());
        self.write_json(row, &mut out)?;
        Ok(out)
    }

    /// Appends a row as a JSON object.
    pub fn write_json(&self, row: usize, out: &mut String) -> Result<(), ArrowError> {
        for (at, column) in self.columns.iter().enumerate() {
            out.push(if at == 0 { '{' } else { ',' });
            out.push_str(&column.name);
            column.write(row, out)?;
        }
        if self.columns.is_empty() {
            out.push('{');
        }
        out.push('}');
        Ok(())
    }

    /// Uses Arrow's formatter for every type. Tests compare the fast path with it.
    pub fn plain(mut self) -> Self {
        for column in &mut self.columns {
            column.typed = Typed::Other;
        }
        self
    }
}

/// The text of a value that Arrow writes in another way than PostgreSQL reads it, or not at all.
pub fn time_text(values: &dyn Array, row: usize) -> Option<String> {
    match values.data_type() {
        DataType::Interval(IntervalUnit::MonthDayNano) => {
            let it = values.as_primitive::<IntervalMonthDayNanoType>().value(row);
            Some(interval_text(it.months, it.days, it.nanoseconds / 1000))
        }
        DataType::Time64(TimeUnit::Microsecond) => Some(clock_text(
            values.as_primitive::<Time64MicrosecondType>().value(row),
        )),
        DataType::Time64(_) => Some(clock_text(
            values.as_primitive::<Time64NanosecondType>().value(row) / 1000,
        )),
        DataType::Date32 => {
            let days = i64::from(values.as_primitive::<Date32Type>().value(row));
            (!TIMES.contains(&days.saturating_mul(DAY))).then(|| iso_date(days, ""))
        }
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            let micros = values.as_primitive::<TimestampMicrosecondType>().value(row);
            (!TIMES.contains(&micros)).then(|| {
                let clock = clock_text(micros.rem_euclid(DAY));
                iso_date(micros.div_euclid(DAY), &format!("T{clock}Z"))
            })
        }
        _ => None,
    }
}

/// Converts a TIME or an INTERVAL to its text, and an ARRAY, ROW or MAP to its JSON. Other columns stay as they are.
pub fn flattened(values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    if let DataType::Time64(_) | DataType::Interval(IntervalUnit::MonthDayNano) = values.data_type()
    {
        let text = |row: usize| time_text(values, row).filter(|_| values.is_valid(row));
        let texts: StringArray = (0..values.len()).map(text).collect();
        return Ok(std::sync::Arc::new(texts));
    }
    let mut all = 0;
    let count = |bytes: usize| {
        all += bytes;
        i32::try_from(all)
            .map(drop)
            .map_err(|_| ArrowError::OffsetOverflowError(all))
    };
    match values.data_type().is_nested() {
        true => json_texts(values, count),
        false => Ok(values.clone()),
    }
}

/// The JSON of each value. `admit` gets its length before it is kept.
pub fn json_texts<E: From<ArrowError>>(
    values: &ArrayRef,
    mut admit: impl FnMut(usize) -> Result<(), E>,
) -> Result<ArrayRef, E> {
    let (column, mut texts, mut json) = (
        Column::new("", values)?,
        StringBuilder::new(),
        String::new(),
    );
    for row in 0..values.len() {
        json.clear();
        column.write(row, &mut json)?;
        admit(json.len())?;
        texts.append_option((!column.is_null(row)).then_some(&json));
    }
    Ok(std::sync::Arc::new(texts.finish()))
}

impl<'a> Column<'a> {
    fn new(field: &str, values: &'a ArrayRef) -> Result<Self, ArrowError> {
        const OPTIONS: &FormatOptions<'static> =
            &FormatOptions::new().with_timestamp_format(Some(TIMESTAMP));
        let mut name = String::new();
        text(field, &mut name);
        name.push(':');
        let lists = values.as_list_opt::<i32>();
        let parts = match (lists, values.as_struct_opt()) {
            (Some(maps), _) if map_parts(values.data_type()).is_some() => {
                Self::new("", maps.values())?.parts
            }
            (Some(lists), _) => vec![Self::new("", lists.values())?],
            (_, Some(rows)) => {
                let fields = rows.fields().iter().zip(rows.columns());
                fields
                    .map(|(field, values)| Self::new(field.name(), values))
                    .collect::<Result<_, _>>()?
            }
            (None, None) => Vec::new(),
        };
        Ok(Self {
            name,
            values,
            formatter: ArrayFormatter::try_new(values, OPTIONS)?,
            data_type: values.data_type(),
            nulls: values.nulls(),
            typed: Typed::of(values),
            lists,
            parts,
        })
    }

    #[inline]
    fn is_null(&self, row: usize) -> bool {
        self.nulls.is_some_and(|nulls| nulls.is_null(row)) || self.data_type.is_null()
    }

    fn text(&self, row: usize) -> Result<String, ArrowError> {
        if self.parts.is_empty() || self.is_null(row) {
            let own = time_text(self.values, row).filter(|_| !self.is_null(row));
            return own.map_or_else(|| self.formatter.value(row).try_to_string(), Ok);
        }
        let mut json = String::new();
        self.write_nested(row, &mut json)?;
        Ok(json)
    }

    #[inline(never)]
    fn write_nested(&self, row: usize, out: &mut String) -> Result<(), ArrowError> {
        let (start, is_array) = (out.len(), self.lists.is_some() && self.parts.len() == 1);
        out.push(if is_array { '[' } else { '{' });
        for at in self
            .lists
            .map_or(0..self.parts.len(), |lists| elements(lists, row))
        {
            if out.len() > start + 1 {
                out.push(',');
            }
            match (self.lists, &self.parts[..]) {
                (None, fields) => {
                    out.push_str(&fields[at].name);
                    fields[at].write(row, out)?;
                }
                (_, [keys, values]) => {
                    text(&keys.text(at)?, out);
                    out.push(':');
                    values.write(at, out)?;
                }
                (_, elements) => elements[0].write(at, out)?,
            }
            check_length(out)?;
        }
        out.push(if is_array { ']' } else { '}' });
        Ok(())
    }

    fn write(&self, row: usize, out: &mut String) -> Result<(), ArrowError> {
        if self.is_null(row) {
            out.push_str("null");
        } else if self.typed.write(row, out).is_none() {
            if !self.parts.is_empty() {
                return self.write_nested(row, out);
            }
            if let Some(time) = time_text(self.values, row) {
                text(&time, out);
                return Ok(());
            }
            let start = out.len();
            self.formatter.value(row).write(out)?;
            // JSON has no infinity and no NaN, so they are written as strings.
            let is_number = self.data_type.is_numeric() && !out[start..].contains(['N', 'n']);
            if !is_number && *self.data_type != DataType::Boolean {
                text(&out.split_off(start), out);
            }
        }
        Ok(())
    }
}

impl<'a> Typed<'a> {
    fn of(values: &'a ArrayRef) -> Self {
        match *values.data_type() {
            DataType::Utf8 => Self::Text(values.as_string()),
            DataType::Int32 => Self::Int(values.as_primitive::<Int32Type>().values()),
            DataType::Int64 => Self::BigInt(values.as_primitive::<Int64Type>().values()),
            DataType::Decimal128(precision, scale @ 0..) => Self::Decimal {
                values: values.as_primitive::<Decimal128Type>().values(),
                precision: precision.into(),
                scale: scale.unsigned_abs().into(),
            },
            DataType::Timestamp(TimeUnit::Microsecond, None) => {
                Self::Timestamp(values.as_primitive::<TimestampMicrosecondType>().values())
            }
            _ => Self::Other,
        }
    }

    /// Writes nothing, and returns `None`, if the value is left to the formatter.
    fn write(&self, row: usize, out: &mut String) -> Option<()> {
        let mut buffer = itoa::Buffer::new();
        match *self {
            Self::Text(values) => text(values.value(row), out),
            Self::Int(values) => out.push_str(buffer.format(values[row])),
            Self::BigInt(values) => out.push_str(buffer.format(values[row])),
            Self::Decimal {
                values,
                precision,
                scale,
            } => {
                let digits = buffer.format(u64::try_from(values[row].unsigned_abs()).ok()?);
                if digits.len() > precision {
                    return None;
                }
                let (whole, fraction) = digits.split_at(digits.len().saturating_sub(scale));
                if values[row] < 0 {
                    out.push('-');
                }
                padded(whole, 1, out);
                if scale > 0 {
                    out.push('.');
                    padded(fraction, scale, out);
                }
            }
            Self::Timestamp(values) if values[row] >= 0 => timestamp(values[row], out)?,
            Self::Timestamp(_) | Self::Other => return None,
        }
        Some(())
    }
}

/// Each element repeats the names of its fields, which no meter has seen.
fn check_length(row: &str) -> Result<(), ArrowError> {
    if row.len() > ROW_BYTES_MAX {
        let limit = ROW_BYTES_MAX >> 20;
        return Err(ArrowError::JsonError(format!(
            "a row has more than {limit} MiB"
        )));
    }
    Ok(())
}

fn timestamp(micros: i64, out: &mut String) -> Option<()> {
    let time = Offset::UTC.to_datetime(jiff::Timestamp::from_microsecond(micros).ok()?);
    let (mut text, fraction) = (*b"\"0000-00-00T00:00:00.000000", micros % 1_000_000);
    let (year, fraction) = (u32::from(time.year().unsigned_abs()), fraction as u32);
    let small = |part: i8| u32::from(part.unsigned_abs());
    let mut put = |at: usize, pair: u32| {
        text[at] += (pair / 10) as u8;
        text[at + 1] += (pair % 10) as u8;
    };
    put(1, year / 100);
    put(3, year % 100);
    put(6, small(time.month()));
    put(9, small(time.day()));
    put(12, small(time.hour()));
    put(15, small(time.minute()));
    put(18, small(time.second()));
    put(21, fraction / 10_000);
    put(23, fraction / 100 % 100);
    put(25, fraction % 100);
    let length = match fraction {
        0 => 20,
        _ if fraction % 1000 == 0 => 24,
        _ => 27,
    };
    out.push_str(std::str::from_utf8(&text[..length]).ok()?);
    out.push_str("Z\"");
    Some(())
}

fn padded(digits: &str, width: usize, out: &mut String) {
    (digits.len()..width).for_each(|_| out.push('0'));
    out.push_str(digits);
}

/// Appends a JSON string.
fn text(text: &str, out: &mut String) {
    if plain_length(text.as_bytes()) < text.len() {
        out.push_str(&serde_json::Value::from(text).to_string());
        return;
    }
    out.push('"');
    out.push_str(text);
    out.push('"');
}
