//! Fills Arrow columns with the values of records, one column at a time.

use std::collections::BTreeMap;

use arrow_array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Date32Array, Decimal128Array, FixedSizeBinaryArray,
    Float32Array, Float64Array, Int32Array, Int64Array, LargeBinaryArray, RecordBatch, StringArray,
    Time64MicrosecondArray, TimestampMicrosecondArray, make_array, new_empty_array, new_null_array,
};
use arrow_schema::{ArrowError, DataType, Field, Fields, SchemaRef, TimeUnit};
use mainstem_plugin::{BadRecord, Datum, Kind, Value};
use mainstem_sinks::Cell;

use super::limits::FIELDS_MAX;
use super::{Meaning, Typed, scalars};

/// One value of a column.
#[derive(Clone, Copy)]
struct Slot<'a> {
    /// The row that it belongs to. A list has many values per row.
    row: usize,
    typed: Typed<'a>,
    /// False if the struct around it is null.
    has_parent: bool,
}

/// Collects the first problem of each row while the columns are built.
#[derive(Default)]
struct Filler {
    refused: BTreeMap<usize, BadRecord>,
}

/// Converts rows to the columns of `schema`, by name. A field without a column is left out.
///
/// The error has the index of each row that doesn't fit.
pub(crate) fn batch(
    schema: &SchemaRef,
    rows: &[&Datum],
) -> Result<RecordBatch, Vec<(usize, BadRecord)>> {
    let slots = rows.iter().enumerate().map(|(row, datum)| Slot {
        row,
        typed: Typed::of(datum),
        has_parent: true,
    });
    let mut filler = Filler::default();
    let columns = filler.columns(schema.fields(), &slots.collect::<Vec<_>>());
    if !filler.refused.is_empty() {
        return Err(filler.refused.into_iter().collect());
    }
    let batch = match schema.fields().is_empty() {
        true => Err(BadRecord::new(super::NO_TYPES)),
        false => columns
            .and_then(|columns| RecordBatch::try_new(schema.clone(), columns))
            .map_err(BadRecord::new),
    };
    batch.map_err(|cause| (0..rows.len()).map(|row| (row, cause.clone())).collect())
}

impl Filler {
    fn columns(
        &mut self,
        fields: &Fields,
        parents: &[Slot<'_>],
    ) -> Result<Vec<ArrayRef>, ArrowError> {
        if fields.len() >= FIELDS_MAX {
            self.refuse_further_fields(fields, parents);
        }
        let mut columns = Vec::new();
        for (mut index, field) in fields.iter().enumerate() {
            let slots = parents.iter().map(|parent| Slot {
                row: parent.row,
                typed: find(parent.typed, field.name(), &mut index).unwrap_or(Typed::NULL),
                has_parent: parent.typed.has_fields(),
            });
            columns.push(self.column(field, &slots.collect::<Vec<_>>())?);
        }
        Ok(columns)
    }

    fn column(&mut self, field: &Field, slots: &[Slot<'_>]) -> Result<ArrayRef, ArrowError> {
        if !field.is_nullable() {
            for slot in slots
                .iter()
                .filter(|slot| slot.has_parent && slot.typed.value.is_null())
            {
                self.refuse(slot, field.name(), "it is required, but has no value");
            }
        }
        macro_rules! array {
            ($array:ty, $convert:expr) => {
                <$array>::from_iter(self.cells(field, slots, $convert))
            };
        }
        let array: &dyn Array = match field.data_type() {
            DataType::Boolean => &array!(BooleanArray, scalars::boolean),
            DataType::Int32 => &array!(Int32Array, scalars::integer::<i32>),
            DataType::Int64 => &array!(Int64Array, scalars::integer::<i64>),
            DataType::Float32 => &array!(Float32Array, |cell| Some(scalars::double(cell)? as f32)),
            DataType::Float64 => &array!(Float64Array, scalars::double),
            DataType::Utf8 => &array!(StringArray, scalars::text),
            DataType::Binary => &array!(BinaryArray, scalars::bytes),
            DataType::LargeBinary => &array!(LargeBinaryArray, scalars::bytes),
            DataType::Date32 => &array!(Date32Array, scalars::date),
            DataType::Time64(TimeUnit::Microsecond) => {
                &array!(Time64MicrosecondArray, scalars::time)
            }
            DataType::Timestamp(TimeUnit::Microsecond, zone) => {
                &array!(TimestampMicrosecondArray, scalars::timestamp)
                    .with_timezone_opt(zone.clone())
            }
            &DataType::Decimal128(precision, scale) => {
                let convert = |cell| scalars::decimal(cell, precision, scale);
                &array!(Decimal128Array, convert).with_precision_and_scale(precision, scale)?
            }
            &DataType::FixedSizeBinary(length) => {
                let cells = self.cells(field, slots, |cell| scalars::fixed(cell, length));
                &FixedSizeBinaryArray::try_from_sparse_iter_with_size(cells, length)?
            }
            _ => return self.nested(field, slots),
        };
        Ok(make_array(array.to_data()))
    }

    fn cells<'a, T>(
        &mut self,
        field: &Field,
        slots: &[Slot<'a>],
        convert: impl Fn(Cell<'a>) -> Option<T>,
    ) -> impl Iterator<Item = Option<T>> {
        let (mut previous, mut meaning) = (None, Meaning::Plain);
        slots.iter().map(move |slot| {
            let schema = slot.typed.schema.map(std::ptr::from_ref);
            if schema != previous {
                (previous, meaning) = (schema, Meaning::in_column(slot.typed.schema, field));
            }
            let converted = match meaning.cell(slot.typed) {
                Ok(Cell::Null) => return None,
                Ok(cell) => convert(cell).ok_or_else(|| misfit(field)),
                Err(BadRecord(cause)) => Err(cause),
            };
            converted
                .inspect_err(|cause| self.refuse(slot, field.name(), cause))
                .ok()
        })
    }

    fn nested(&mut self, field: &Field, slots: &[Slot<'_>]) -> Result<ArrayRef, ArrowError> {
        let (mut keys, mut items, mut offsets) = (Vec::new(), Vec::new(), vec![0]);
        for slot in slots {
            if slot.typed.long_number().is_some() {
                self.refuse(slot, field.name(), &misfit(field));
            }
            let child = |schema, value| Slot {
                typed: Typed { schema, value },
                ..*slot
            };
            let item_schema = slot.typed.item_schema();
            match (field.data_type(), slot.typed.value) {
                (_, Value::Null) | (DataType::Struct(_), Value::Struct(_) | Value::Map(_)) => {}
                (DataType::List(_), Value::Array(values)) => {
                    items.extend(values.iter().map(|value| child(item_schema, value)));
                }
                (DataType::Map(..), Value::Map(entries)) => {
                    let key_schema = match slot.typed.schema.map(|schema| &schema.kind) {
                        Some(Kind::Map(key, _)) => Some(&**key),
                        _ => None,
                    };
                    keys.extend(entries.iter().map(|(key, _)| child(key_schema, key)));
                    items.extend(entries.iter().map(|(_, value)| child(item_schema, value)));
                }
                _ => self.refuse(slot, field.name(), &misfit(field)),
            }
            let end = i32::try_from(items.len());
            offsets.push(end.map_err(|_| ArrowError::OffsetOverflowError(items.len()))?);
        }
        let offsets = Int32Array::from(offsets).values().inner().clone();
        let (buffers, children) = match field.data_type() {
            DataType::Struct(fields) => (Vec::new(), self.columns(fields, slots)?),
            DataType::List(item) => (vec![offsets], vec![self.column(item, &items)?]),
            DataType::Map(entry, _) => (vec![offsets], vec![self.entries(entry, [&keys, &items])?]),
            other => return Ok(new_null_array(other, slots.len())),
        };
        let nulls = slots.iter().map(|slot| !slot.typed.value.is_null());
        let array = new_empty_array(field.data_type()).to_data().into_builder();
        let array = array
            .len(slots.len())
            .nulls(Some(nulls.collect()))
            .buffers(buffers);
        let children = children.iter().map(Array::to_data).collect();
        array.child_data(children).build().map(make_array)
    }

    /// The keys and values of maps.
    fn entries(&mut self, entry: &Field, slots: [&[Slot<'_>]; 2]) -> Result<ArrayRef, ArrowError> {
        let DataType::Struct(fields) = entry.data_type() else {
            unreachable!("the entries of an Arrow map are structs");
        };
        let columns = fields
            .iter()
            .zip(slots)
            .map(|(field, slots)| self.column(field, slots));
        let columns = columns.collect::<Result<_, _>>()?;
        let entries = arrow_array::StructArray::try_new(fields.clone(), columns, None)?;
        Ok(std::sync::Arc::new(entries))
    }

    fn refuse_further_fields(&mut self, fields: &Fields, slots: &[Slot<'_>]) {
        let cause = format!("there are {FIELDS_MAX} columns already");
        for slot in slots {
            let mut names = slot.typed.fields().map(|(name, _)| name);
            if let Some(name) = names.find(|name| fields.find(name).is_none()) {
                self.refuse(slot, name, &cause);
            }
        }
    }

    fn refuse(&mut self, slot: &Slot<'_>, field: &str, cause: &str) {
        let first = self.refused.entry(slot.row);
        first.or_insert_with(|| BadRecord(format!("field \"{field}\": {cause}")));
    }
}

/// Finds a field. It is usually at the same `index` as in the previous row.
fn find<'a>(parent: Typed<'a>, name: &str, index: &mut usize) -> Option<Typed<'a>> {
    match parent.at(*index) {
        Some((found, value)) if found == name => Some(value),
        _ => {
            *index = parent.fields().position(|(found, _)| found == name)?;
            parent.at(*index).map(|(_, value)| value)
        }
    }
}

fn misfit(field: &Field) -> String {
    format!(
        "the value doesn't fit a column of type {}",
        field.data_type()
    )
}
