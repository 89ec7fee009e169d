//! Writes cells as PostgreSQL does, as text or binary. The encoder of `arrow-pg` stops at 28 digits, and a DECIMAL has 38.

use bytes::{BufMut, BytesMut};
use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{
    ArrowPrimitiveType, DataType, Date32Type, Float32Type, Float64Type, Int16Type, Int32Type,
    Int64Type, IntervalMonthDayNanoType, IntervalUnit, Time64MicrosecondType, TimeUnit,
    TimestampMicrosecondType,
};
use datafusion::arrow::util::display::array_value_to_string;
use mainstem_sql::printed::{element, float};
use mainstem_sql::{Cells, spelled};
use mainstem_stdx::text::hex;
use pgwire::api::Type;

use super::{element_of, numeric, time, type_of};
use crate::error::{PsqlError, Result, check_limit};
use crate::limits::ROW_BYTES_MAX;
use crate::zone::Zone;

/// A column of a batch, in the one Arrow type that we write for its PostgreSQL type.
pub(crate) struct Column {
    values: ArrayRef,
    pub(crate) sent: Type,
    zone: Zone,
}

impl Column {
    pub(crate) fn new(values: &ArrayRef, sent: Type, zone: &Zone) -> Result<Self> {
        let wanted = match (&sent, values.data_type()) {
            (_, DataType::Dictionary(_, inner)) => {
                return Self::new(&cast(values, inner)?, sent, zone);
            }
            (_, DataType::Duration(unit)) => {
                let days: ArrayRef =
                    std::sync::Arc::new(mainstem_sql::durations_in_days(values, *unit)?);
                return Self::new(&days, sent, zone);
            }
            // The text of a domain.
            (_, text) if text.is_string() => DataType::Utf8,
            (_, DataType::Timestamp(_, zone)) => {
                DataType::Timestamp(TimeUnit::Microsecond, zone.clone())
            }
            (&Type::INT2, _) => DataType::Int16,
            (&Type::INT4, _) => DataType::Int32,
            (&Type::INT8, _) => DataType::Int64,
            (&Type::FLOAT4, _) => DataType::Float32,
            (&Type::TEXT, _) => DataType::Utf8,
            (&Type::BYTEA, _) => DataType::Binary,
            (&Type::DATE, _) => DataType::Date32,
            (&Type::TIME, _) => DataType::Time64(TimeUnit::Microsecond),
            (&Type::INTERVAL, _) => DataType::Interval(IntervalUnit::MonthDayNano),
            (_, same) => same.clone(),
        };
        Ok(Self {
            values: cast(values, &wanted)?,
            sent,
            zone: zone.clone(),
        })
    }

    /// Appends a cell with its length.
    pub(crate) fn write(&self, row: usize, is_binary: bool, out: &mut BytesMut) -> Result<()> {
        let start = out.len();
        out.put_i32(-1);
        if self.values.is_null(row) {
            return Ok(());
        }
        match is_binary {
            true => self.binary(row, out)?,
            false => out.put_slice(self.text(row)?.as_bytes()),
        }
        let length = (out.len() - start - 4) as u32;
        out[start..start + 4].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }

    fn get<T: ArrowPrimitiveType>(&self, row: usize) -> T::Native {
        self.values.as_primitive::<T>().value(row)
    }

    fn elements(&self, row: usize) -> Result<Self> {
        let all = self.values.as_list::<i32>().value(row);
        let sent = element_of(&self.sent).unwrap_or_else(|| type_of(all.data_type()));
        Self::new(&all, sent, &self.zone)
    }

    fn stored_text(&self, row: usize) -> Option<&str> {
        Some(self.values.as_string_opt::<i32>()?.value(row))
    }

    fn text(&self, row: usize) -> Result<String> {
        match self.stored_text(row) {
            Some(text) if text.contains('\0') => return Err(PsqlError::Nul),
            Some(text) => return check_size(text.len()).map(|()| text.to_owned()),
            None => {}
        }
        Ok(match self.sent {
            Type::BOOL => if self.values.as_boolean().value(row) {
                "t"
            } else {
                "f"
            }
            .to_owned(),
            Type::INT2 => self.get::<Int16Type>(row).to_string(),
            Type::INT4 => self.get::<Int32Type>(row).to_string(),
            Type::INT8 => self.get::<Int64Type>(row).to_string(),
            Type::FLOAT4 => float(self.get::<Float32Type>(row), 6),
            Type::FLOAT8 => float(self.get::<Float64Type>(row), 15),
            Type::NUMERIC => array_value_to_string(&self.values, row)?,
            Type::TIMESTAMP => time::local(self.get::<TimestampMicrosecondType>(row)),
            Type::BYTEA => {
                let bytes = self.values.as_binary::<i32>().value(row);
                check_size(bytes.len()).map(|()| format!("\\x{}", hex(bytes)))?
            }
            Type::DATE => time::date(self.get::<Date32Type>(row)),
            Type::TIME => time::clock(self.get::<Time64MicrosecondType>(row)),
            Type::TIMESTAMPTZ => {
                let instant = self.get::<TimestampMicrosecondType>(row);
                // The rules of a zone have an end. After it, the same instant is shown in UTC.
                time::timestamp(instant, self.zone.offset(instant).unwrap_or(0))
            }
            Type::INTERVAL => {
                let span = self.get::<IntervalMonthDayNanoType>(row);
                time::interval(span.months, span.days, span.nanoseconds / 1000)
            }
            Type::JSON => {
                let cell = RecordBatch::try_from_iter([("", self.values.slice(row, 1))])?;
                check_size(mainstem_sql::batch_bytes(&cell))?;
                Cells::new(&cell)?.row(0)?.concat()
            }
            _ => self.elements(row)?.array_text()?,
        })
    }

    fn binary(&self, row: usize, out: &mut BytesMut) -> Result<()> {
        match self.sent {
            Type::BOOL => out.put_u8(self.values.as_boolean().value(row).into()),
            Type::INT2 => out.put_i16(self.get::<Int16Type>(row)),
            Type::INT4 => out.put_i32(self.get::<Int32Type>(row)),
            Type::INT8 => out.put_i64(self.get::<Int64Type>(row)),
            Type::FLOAT4 => out.put_f32(self.get::<Float32Type>(row)),
            Type::FLOAT8 => out.put_f64(self.get::<Float64Type>(row)),
            Type::NUMERIC => numeric::write(&self.text(row)?, out),
            Type::TEXT | Type::JSON => out.put_slice(self.text(row)?.as_bytes()),
            Type::JSONB => {
                out.put_u8(1);
                out.put_slice(self.text(row)?.as_bytes());
            }
            Type::UUID => {
                let digits = format!("\\x{}", self.text(row)?.replace('-', ""));
                out.put_slice(&spelled::bytes(&digits).unwrap_or_default());
            }
            Type::BYTEA => match self.stored_text(row) {
                Some(text) => out.put_slice(&spelled::bytes(text).unwrap_or_default()),
                None => out.put_slice(self.values.as_binary::<i32>().value(row)),
            },
            Type::DATE => out.put_i32(time::binary_date(self.get::<Date32Type>(row))),
            Type::TIME => out.put_i64(self.get::<Time64MicrosecondType>(row)),
            Type::TIMESTAMP | Type::TIMESTAMPTZ => {
                out.put_i64(time::binary_timestamp(
                    self.get::<TimestampMicrosecondType>(row),
                ));
            }
            Type::INTERVAL => {
                let span = self.get::<IntervalMonthDayNanoType>(row);
                out.put_i64(span.nanoseconds / 1000);
                out.put_i32(span.days);
                out.put_i32(span.months);
            }
            _ => self.elements(row)?.array_binary(out)?,
        }
        Ok(())
    }

    fn array_text(&self) -> Result<String> {
        let mut out = String::from("{");
        for at in 0..self.values.len() {
            if at > 0 {
                out.push(',');
            }
            match self.values.is_null(at) {
                true => out.push_str("NULL"),
                false => out.push_str(&element(self.text(at)?)),
            }
            check_size(out.len())?;
        }
        Ok(out + "}")
    }

    fn array_binary(&self, out: &mut BytesMut) -> Result<()> {
        let count = self.values.len();
        out.put_i32((count > 0).into());
        out.put_i32((self.values.null_count() > 0).into());
        out.put_u32(self.sent.oid());
        if count > 0 {
            out.put_u32(count as u32);
            out.put_i32(1);
        }
        (0..count).try_for_each(|at| self.write(at, true, out))
    }
}

fn cast(values: &ArrayRef, wanted: &DataType) -> Result<ArrayRef> {
    if values.data_type() == wanted {
        return Ok(values.clone());
    }
    let exact = CastOptions {
        safe: false,
        ..CastOptions::default()
    };
    Ok(cast_with_options(values, wanted, &exact)?)
}

fn check_size(bytes: usize) -> Result<()> {
    check_limit("bytes in a row", bytes, ROW_BYTES_MAX)
}
