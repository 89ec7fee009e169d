//! The id columns of a table, and the keys that their values give.

use std::sync::{Arc, LazyLock};

use arrow_array::cast::AsArray;
use arrow_array::{Array, RecordBatch};
use arrow_schema::DataType;
use iceberg::spec::{NestedField, NestedFieldRef, PrimitiveType, Schema, Type};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::SinkError;

/// Keys are never stored, so each process can have its own.
static SEED: LazyLock<u64> = LazyLock::new(|| uuid::Uuid::new_v4().as_u64_pair().1);

/// A hash of the ids of a row. Among a billion rows, the chance of a collision is below 1 in 10^20.
///
/// It has two words, because the alignment of a `u128` would make an entry of the index a third larger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RowKey(pub(super) u64, pub(super) u64);

/// Appends the value of a row.
type Encoder<'a> = Box<dyn Fn(usize, &mut Vec<u8>) + 'a>;

impl RowKey {
    /// The keys of rows that have only the id columns, in the table's types.
    pub fn of(ids: &RecordBatch) -> Vec<Self> {
        let columns = Vec::from_iter(
            ids.columns()
                .iter()
                .map(|column| (column.nulls(), encoder(column))),
        );
        let (seed, mut bytes) = (*SEED, Vec::new());
        let key = |row| {
            bytes.clear();
            for (nulls, encode) in &columns {
                let has_value = nulls.is_none_or(|nulls| nulls.is_valid(row));
                bytes.push(has_value.into());
                if has_value {
                    encode(row, &mut bytes);
                }
            }
            let hash = xxh3_128_with_seed(&bytes, seed);
            Self((hash >> 64) as u64, hash as u64)
        };
        (0..ids.num_rows()).map(key).collect()
    }
}

/// The fields of id columns. Iceberg allows the same types for identifier fields.
pub(super) fn id_fields(
    table: &str,
    schema: &Schema,
    names: &[String],
) -> Result<Vec<NestedFieldRef>, SinkError> {
    let field = |name: &String| {
        let why = match schema
            .as_struct()
            .field_by_name(name)
            .map(|field| (field, &*field.field_type))
        {
            None => "there is no such column at the top level",
            Some((_, Type::Primitive(PrimitiveType::Float | PrimitiveType::Double))) => {
                "it has floating-point numbers"
            }
            Some((field, Type::Primitive(_))) => return Ok(field.clone()),
            Some(_) => "it has nested values",
        };
        let (table, column) = (table.to_owned(), name.clone());
        Err(SinkError::IdColumn { table, column, why })
    };
    names.iter().map(field).collect()
}

/// Makes columns of a new table its identifier fields, which must be required.
pub(in crate::iceberg) fn identified(
    table: &str,
    schema: &Schema,
    names: &[String],
) -> Result<Schema, SinkError> {
    let ids = Vec::from_iter(
        id_fields(table, schema, names)?
            .iter()
            .map(|field| field.id),
    );
    let fields = schema.as_struct().fields().iter().map(|field| {
        let required = field.required || ids.contains(&field.id);
        Arc::new(NestedField {
            required,
            ..(**field).clone()
        })
    });
    Ok(Schema::builder()
        .with_fields(fields)
        .with_identifier_field_ids(ids)
        .build()?)
}

fn encoder(column: &dyn Array) -> Encoder<'_> {
    // With the lengths, ("a", "bc") differs from ("ab", "c").
    fn sized<'a>(value: impl Fn(usize) -> &'a [u8] + 'a) -> Encoder<'a> {
        Box::new(move |row, out| {
            let bytes = value(row);
            out.extend(bytes.len().to_le_bytes());
            out.extend(bytes);
        })
    }
    match column.data_type() {
        DataType::Boolean => {
            Box::new(move |row, out| out.push(column.as_boolean().value(row).into()))
        }
        DataType::Utf8 => sized(move |row| column.as_string::<i32>().value(row).as_bytes()),
        DataType::LargeBinary => sized(move |row| column.as_binary::<i64>().value(row)),
        DataType::FixedSizeBinary(_) => sized(move |row| column.as_fixed_size_binary().value(row)),
        other => {
            let width = other
                .primitive_width()
                .expect("other id columns have numbers");
            let data = column.to_data();
            Box::new(move |row, out| {
                out.extend(&data.buffers()[0][(data.offset() + row) * width..][..width]);
            })
        }
    }
}
