//! Fills Arrow columns with the values of records, one column at a time.

use std::collections::BTreeMap;

use arrow_array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Date32Array, Decimal128Array, FixedSizeBinaryArray,
    Float32Array, Float64Array, Int32Array, Int64Array, LargeBinaryArray, RecordBatch, Scalar,
    StringArray, Time64MicrosecondArray, TimestampMicrosecondArray, TimestampNanosecondArray,
    make_array, new_empty_array, new_null_array,
};
use arrow_schema::{ArrowError, DataType, Field, Fields, Schema, SchemaRef, TimeUnit};
use arrow_select::zip::zip;
use mainstem_plugin::{BadRecord, Datum, Kind, Value};
use mainstem_sinks::{DatabaseValue, Defaults};

use super::limits::FIELDS_MAX;
use super::logical_type::Unit;
use super::{LogicalType, TimeWarning, TimeWarnings, Typed, scalars};

/// Where the types of columns come from.
#[derive(Clone, Copy)]
pub(crate) enum Types<'a> {
    /// The schema of the rows.
    Declared,
    /// The values of some rows. Nobody chose these types, so text becomes another type only if that prints as the same text.
    Inferred,
    /// A table, which may have defaults for missing fields.
    Table(&'a Defaults),
}

/// What a row has in a column at the top level.
pub(crate) enum Patch<'a> {
    /// `None` for a missing field.
    Value(Option<Typed<'a>>),
    /// The caller fills it in later. Until then it may be null, even in a required column.
    Gap,
}

/// One value of a column.
#[derive(Clone, Copy)]
struct Slot<'a> {
    /// The row that it belongs to. A list has many values per row.
    row: usize,
    typed: Typed<'a>,
    /// False if the struct around it is null, or if a default replaces it.
    is_used: bool,
}

/// Collects the first problem of each row while the columns are built.
struct Filler<'t> {
    types: Types<'t>,
    refused: BTreeMap<usize, BadRecord>,
    left_out: Option<String>,
    doubts: TimeWarnings,
}

/// Rows in their columns.
pub(crate) struct Filled {
    pub(crate) rows: RecordBatch,
    /// A field that has a value, but no column.
    pub(crate) left_out: Option<String>,
    pub(crate) doubts: TimeWarnings,
}

/// Converts rows to the columns of `schema`, by name. A field without a column is left out.
///
/// The error has the index of each row that doesn't fit.
pub(crate) fn batch(
    schema: &SchemaRef,
    types: Types<'_>,
    rows: &[&Datum],
) -> Result<Filled, Vec<(usize, BadRecord)>> {
    patched_batch(schema, types, rows, unpatched)
}

/// Like [`batch`]. `patch` gets the indexes of a row and a column, and the row's own field.
pub(crate) fn patched_batch<'a>(
    schema: &SchemaRef,
    types: Types<'_>,
    rows: &[&'a Datum],
    patch: impl Fn(usize, usize, Option<Typed<'a>>) -> Patch<'a>,
) -> Result<Filled, Vec<(usize, BadRecord)>> {
    let slots = rows.iter().enumerate().map(|(row, datum)| Slot {
        row,
        typed: Typed::of(datum),
        is_used: true,
    });
    let mut filler = Filler {
        types,
        refused: BTreeMap::new(),
        left_out: None,
        doubts: TimeWarnings::default(),
    };
    let columns = filler.columns(schema.fields(), &slots.collect::<Vec<_>>(), patch);
    if !filler.refused.is_empty() {
        return Err(filler.refused.into_iter().collect());
    }
    let batch = match schema.fields().is_empty() {
        true => Err(BadRecord::new(super::NO_TYPES)),
        false => columns
            .and_then(|columns| RecordBatch::try_new(with_gaps(schema, &columns), columns))
            .map_err(BadRecord::new),
    };
    let (left_out, doubts) = (filler.left_out, filler.doubts);
    let filled = batch.map(|rows| Filled {
        rows,
        left_out,
        doubts,
    });
    filled.map_err(|cause| (0..rows.len()).map(|row| (row, cause.clone())).collect())
}

fn unpatched(_: usize, _: usize, found: Option<Typed<'_>>) -> Patch<'_> {
    Patch::Value(found)
}

/// Lets the required columns that have gaps be null.
fn with_gaps(schema: &Schema, columns: &[ArrayRef]) -> SchemaRef {
    let fields = schema.fields().iter().zip(columns);
    let fields = fields.map(|(field, column)| {
        (**field)
            .clone()
            .with_nullable(field.is_nullable() || column.null_count() > 0)
    });
    Schema::new_with_metadata(Vec::from_iter(fields), schema.metadata().clone()).into()
}

fn doubt(column: &Field, meaning: LogicalType, value: &Value) -> Option<TimeWarning> {
    match (column.data_type(), meaning, value) {
        (DataType::Timestamp(..), LogicalType::Plain, &Value::Int(millis)) => {
            TimeWarning::of_millis(millis)
        }
        (DataType::Time64(_), LogicalType::Plain, Value::Int(1..)) => Some(TimeWarning::TimeOfDay),
        (DataType::Timestamp(TimeUnit::Nanosecond, _), ..) => None,
        _ => TimeWarning::of_digits(meaning, value),
    }
}

impl Filler<'_> {
    fn columns<'a>(
        &mut self,
        fields: &Fields,
        parents: &[Slot<'a>],
        patch: impl Fn(usize, usize, Option<Typed<'a>>) -> Patch<'a>,
    ) -> Result<Vec<ArrayRef>, ArrowError> {
        if fields.len() >= FIELDS_MAX {
            self.refuse_further_fields(fields, parents);
        }
        let (mut columns, mut counts) = (Vec::new(), vec![0; parents.len()]);
        for (at, field) in fields.iter().enumerate() {
            let mut index = at;
            let default = match self.types {
                Types::Table(defaults) => defaults.get(field),
                Types::Declared | Types::Inferred => None,
            };
            let slots = parents.iter().zip(&mut counts).map(|(parent, count)| {
                let found = find(parent.typed, field.name(), &mut index);
                *count += usize::from(found.is_some_and(|found| !found.value.is_null()));
                let (found, is_used) = match patch(parent.row, at, found) {
                    Patch::Value(found) => (found, found.is_some() || default.is_none()),
                    Patch::Gap => (None, false),
                };
                Slot {
                    row: parent.row,
                    typed: found.unwrap_or(Typed::NULL),
                    is_used: parent.typed.has_fields() && is_used,
                }
            });
            let slots = Vec::from_iter(slots);
            let mut column = self.column(field, &slots)?;
            if let Some(default) = default {
                let pairs = parents.iter().zip(&slots);
                let missing =
                    pairs.map(|(parent, slot)| parent.typed.has_fields() && !slot.is_used);
                let missing = BooleanArray::from(Vec::from_iter(missing));
                column = zip(&missing, &Scalar::new(default), &column)?;
            }
            columns.push(column);
        }
        if self.left_out.is_none() {
            let mut parents = parents.iter().zip(counts);
            self.left_out =
                parents.find_map(|(parent, count)| left_out(parent.typed, fields, count));
        }
        Ok(columns)
    }

    fn column(&mut self, field: &Field, slots: &[Slot<'_>]) -> Result<ArrayRef, ArrowError> {
        if !field.is_nullable() {
            for slot in slots
                .iter()
                .filter(|slot| slot.is_used && slot.typed.value.is_null())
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
            DataType::Float32 => &array!(Float32Array, scalars::float),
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
            DataType::Timestamp(TimeUnit::Nanosecond, zone) => {
                // A cell has only microseconds, so the values that have more digits bypass it.
                let times = self.values(field, slots, |meaning, typed| {
                    Ok(match (meaning, typed.value, meaning.cell(typed)?) {
                        (.., cell @ DatabaseValue::Infinity { .. }) => scalars::timestamp(cell),
                        (LogicalType::Timestamp(Unit::Nanos), Value::Int(nanos), _) => Some(*nanos),
                        (_, Value::String(text), _) => scalars::parse_nanos(text),
                        (.., cell) => {
                            scalars::timestamp(cell).and_then(|micros| micros.checked_mul(1000))
                        }
                    })
                });
                &TimestampNanosecondArray::from_iter(times).with_timezone_opt(zone.clone())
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
        convert: impl Fn(DatabaseValue<'a>) -> Option<T>,
    ) -> impl Iterator<Item = Option<T>> {
        let keeps_text =
            matches!(self.types, Types::Inferred) && *field.data_type() != DataType::Utf8;
        self.values(field, slots, move |meaning, typed| {
            Ok(match meaning.cell(typed)? {
                DatabaseValue::Text(text) if keeps_text && !scalars::prints_alike(&text) => None,
                cell => convert(cell),
            })
        })
    }

    /// `convert` gets no nulls. It returns `None` if the value doesn't fit.
    fn values<'a, T>(
        &mut self,
        field: &Field,
        slots: &[Slot<'a>],
        convert: impl Fn(LogicalType, Typed<'a>) -> Result<Option<T>, BadRecord>,
    ) -> impl Iterator<Item = Option<T>> {
        let (mut previous, mut meaning) = (None, LogicalType::Plain);
        let is_temporal = field.data_type().is_temporal();
        slots.iter().map(move |slot| {
            if slot.typed.value.is_null() {
                return None;
            }
            let schema = slot.typed.schema.map(std::ptr::from_ref);
            if schema != previous {
                (previous, meaning) = (schema, LogicalType::in_column(slot.typed.schema, field));
            }
            if is_temporal && let Some(doubt) = doubt(field, meaning, slot.typed.value) {
                self.doubts.note(doubt, field.name());
            }
            let cause = match convert(meaning, slot.typed) {
                Ok(Some(value)) => return Some(value),
                Ok(None) => misfit(field),
                Err(BadRecord { cause, .. }) => cause,
            };
            self.refuse(slot, field.name(), &cause);
            None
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
                (_, Value::Null) => {}
                // Arrow shows a variant as a struct of encoded bytes.
                _ if field.extension_type_name() == Some("arrow.parquet.variant") => {
                    self.refuse(slot, field.name(), "a variant column can only stay null");
                }
                (DataType::Struct(_), Value::Struct(_)) => {}
                (DataType::Struct(_), Value::Map(entries))
                    if entries.iter().all(|(key, _)| key.as_str().is_some()) => {}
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
            DataType::Struct(fields) => (Vec::new(), self.columns(fields, slots, unpatched)?),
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
        first.or_insert_with(|| BadRecord::new(format!("field \"{field}\": {cause}")));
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

/// A field with a value but no column. `stored` values of the parent have one, so the usual row needs no search.
fn left_out(parent: Typed<'_>, columns: &Fields, stored: usize) -> Option<String> {
    parent.at(stored)?;
    let values = || parent.fields().filter(|(_, typed)| !typed.value.is_null());
    values().nth(stored)?;
    let (name, _) = values().find(|(name, _)| columns.find(name).is_none())?;
    Some(format!("{name:.80}"))
}

fn misfit(field: &Field) -> String {
    format!(
        "the value doesn't fit a column of type {} without a change",
        field.data_type()
    )
}
