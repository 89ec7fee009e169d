//! The values that a table demands for the columns that a row lacks: Iceberg's `write-default`.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::{
    Array, ArrayRef, BooleanArray, Decimal128Array, FixedSizeBinaryArray, Float32Array,
    Float64Array, Int32Array, Int64Array, LargeBinaryArray, StringArray, StructArray, UInt32Array,
    make_array, new_empty_array, new_null_array,
};
use arrow_schema::{ArrowError, DataType, Field};
use arrow_select::concat::concat;
use arrow_select::take::take;
use iceberg::arrow::type_to_arrow_type;
use iceberg::spec::{Literal, NestedField, PrimitiveLiteral, Schema, Type};

use crate::SinkError;

/// The defaults of one table, at all levels. Each is an array of one value.
#[derive(Clone, Debug, Default)]
pub struct Defaults(BTreeMap<i32, ArrayRef>);

impl Defaults {
    pub(super) fn of(schema: &Schema) -> Result<Self, SinkError> {
        let mut defaults = BTreeMap::new();
        for (id, field) in schema.field_id_to_fields() {
            if let Some(value) = &field.write_default {
                defaults.insert(*id, single(field, Some(value))?);
            }
        }
        Ok(Self(defaults))
    }

    /// The default of a field of the table's Arrow schema.
    pub fn get(&self, field: &Field) -> Option<&ArrayRef> {
        self.0.get(&super::scan::field_id(field)?)
    }

    /// The column for rows that all lack the field.
    pub fn column(&self, field: &Field, rows: usize) -> Result<ArrayRef, ArrowError> {
        match self.get(field) {
            Some(value) => take(value, &UInt32Array::from(vec![0; rows]), None),
            None => Ok(new_null_array(field.data_type(), rows)),
        }
    }
}

/// An array of one value.
fn single(field: &NestedField, value: Option<&Literal>) -> Result<ArrayRef, SinkError> {
    let data_type = type_to_arrow_type(&field.field_type)?;
    let (items, length) = match (&*field.field_type, value, &data_type) {
        (_, Some(Literal::Primitive(value)), _) => return Ok(primitive(value, data_type)?),
        // The default of a struct is `{}`, and its fields have their own.
        (Type::Struct(parent), Some(Literal::Struct(values)), DataType::Struct(fields)) => {
            let columns = parent.fields().iter().zip(values.iter());
            let columns =
                columns.map(|(field, value)| single(field, value.or(field.write_default.as_ref())));
            let columns = columns.collect::<Result<_, _>>()?;
            let row = StructArray::try_new(fields.clone(), columns, None)?;
            return Ok(Arc::new(row));
        }
        (Type::List(list), Some(Literal::List(values)), _) => {
            (many(&list.element_field, values)?, values.len())
        }
        (Type::Map(map), Some(Literal::Map(entries)), DataType::Map(entry, _)) => {
            let DataType::Struct(fields) = entry.data_type() else {
                unreachable!("the entries of an Arrow map are structs");
            };
            let pairs = entries.clone().into_iter();
            let (keys, values): (Vec<_>, Vec<_>) =
                pairs.map(|(key, value)| (Some(key), value)).unzip();
            let columns = vec![
                many(&map.key_field, &keys)?,
                many(&map.value_field, &values)?,
            ];
            let entries = StructArray::try_new(fields.clone(), columns, None)?;
            (Arc::new(entries) as ArrayRef, keys.len())
        }
        _ => return Ok(new_null_array(&data_type, 1)),
    };
    let end = i32::try_from(length).map_err(|_| ArrowError::OffsetOverflowError(length))?;
    let offsets = Int32Array::from(vec![0, end]).values().inner().clone();
    let array = new_empty_array(&data_type).to_data().into_builder();
    let array = array.len(1).buffers(vec![offsets]);
    Ok(make_array(array.child_data(vec![items.to_data()]).build()?))
}

/// An array of values of one field.
pub(super) fn many(field: &NestedField, values: &[Option<Literal>]) -> Result<ArrayRef, SinkError> {
    let mut arrays = vec![new_empty_array(&type_to_arrow_type(&field.field_type)?)];
    for value in values {
        arrays.push(single(field, value.as_ref())?);
    }
    Ok(concat(&Vec::from_iter(arrays.iter().map(AsRef::as_ref)))?)
}

fn primitive(value: &PrimitiveLiteral, data_type: DataType) -> Result<ArrayRef, ArrowError> {
    let fixed = |bytes: &[u8]| FixedSizeBinaryArray::try_from_iter([bytes].into_iter());
    let array: &dyn Array = match value {
        PrimitiveLiteral::Boolean(value) => &BooleanArray::from(vec![*value]),
        PrimitiveLiteral::Int(value) => &Int32Array::from(vec![*value]),
        PrimitiveLiteral::Long(value) => &Int64Array::from(vec![*value]),
        PrimitiveLiteral::Float(value) => &Float32Array::from(vec![value.0]),
        PrimitiveLiteral::Double(value) => &Float64Array::from(vec![value.0]),
        PrimitiveLiteral::Int128(value) => &Decimal128Array::from(vec![*value]),
        PrimitiveLiteral::String(text) => &StringArray::from(vec![text.as_str()]),
        PrimitiveLiteral::UInt128(uuid) => &fixed(&uuid.to_be_bytes())?,
        PrimitiveLiteral::Binary(bytes) if data_type == DataType::LargeBinary => {
            &LargeBinaryArray::from(vec![bytes.as_slice()])
        }
        PrimitiveLiteral::Binary(bytes) => &fixed(bytes)?,
        PrimitiveLiteral::AboveMax | PrimitiveLiteral::BelowMin => {
            unreachable!("only the bounds of filters are out of range")
        }
    };
    // Dates, times and decimals are stored as the integers above.
    let array = array.to_data().into_builder().data_type(data_type);
    array.build().map(make_array)
}
