//! Writes Parquet with types and names that other programs read.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, ListArray, MapArray, RecordBatch, StructArray,
};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Field, IntervalUnit, Schema, SchemaRef, TimeUnit};
use datafusion::arrow::error::ArrowError;
use mainstem_rows::shape::map_parts;
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;

use crate::limits::EXPORT_GROUP_BYTES;

pub(super) struct Parquet {
    schema: SchemaRef,
    writer: ArrowWriter<Vec<u8>>,
}

impl Parquet {
    pub(super) fn new(result: &Schema) -> Result<Self, ArrowError> {
        let mut taken = BTreeSet::new();
        let fields = result.fields().iter().map(|field| {
            // A join can give two columns the same name. The second becomes `id_1`, as in DuckDB.
            let (mut name, mut number) = (field.name().clone(), 0);
            while (number > 0 && result.index_of(&name).is_ok()) || !taken.insert(name.clone()) {
                number += 1;
                name = format!("{}_{number}", field.name());
            }
            Field::new(name, stored(field.data_type()), true)
        });
        let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
        let properties = WriterProperties::builder().set_compression(Compression::SNAPPY);
        let writer = ArrowWriter::try_new(Vec::new(), schema.clone(), Some(properties.build()))?;
        Ok(Self { schema, writer })
    }

    pub(super) fn write(&mut self, batch: &RecordBatch) -> Result<Vec<u8>, ArrowError> {
        let columns = batch.columns().iter().zip(self.schema.fields());
        let columns = columns.map(|(values, field)| convert(values, field.data_type()));
        let batch = RecordBatch::try_new(self.schema.clone(), columns.collect::<Result<_, _>>()?)?;
        self.writer.write(&batch)?;
        if self.writer.memory_size() >= EXPORT_GROUP_BYTES {
            self.writer.flush()?;
        }
        // The writer counts its offsets itself.
        Ok(std::mem::take(self.writer.inner_mut()))
    }

    pub(super) fn finish(&mut self) -> Result<Vec<u8>, ArrowError> {
        self.writer.finish()?;
        Ok(std::mem::take(self.writer.inner_mut()))
    }
}

/// Replaces the types that Parquet lacks. Other programs would read them as bare integers.
fn stored(kind: &DataType) -> DataType {
    let inner = |field: &Field| Arc::new(field.clone().with_data_type(stored(field.data_type())));
    if let Some((key, value)) = map_parts(kind) {
        let parts = vec![
            Field::new("key", stored(key), false),
            Field::new("value", stored(value), true),
        ];
        return DataType::Map(
            Arc::new(Field::new_struct("key_value", parts, false)),
            false,
        );
    }
    match kind {
        DataType::Interval(_) | DataType::Duration(_) | DataType::Utf8View => DataType::Utf8,
        DataType::Timestamp(TimeUnit::Second, zone) => {
            DataType::Timestamp(TimeUnit::Millisecond, zone.clone())
        }
        DataType::Time32(_) => DataType::Time32(TimeUnit::Millisecond),
        DataType::Date64 => DataType::Date32,
        DataType::Dictionary(_, values) => stored(values),
        DataType::List(item) => DataType::List(inner(item)),
        DataType::Map(entry, is_sorted) => DataType::Map(inner(entry), *is_sorted),
        DataType::Struct(fields) => {
            DataType::Struct(fields.iter().map(|field| inner(field)).collect())
        }
        other => other.clone(),
    }
}

/// Arrow's cast can't make a map of a list of entries, which is how SQL holds a MAP.
fn convert(values: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    Ok(match (values.data_type(), to) {
        (from, _) if from == to => values.clone(),
        (DataType::List(_), DataType::List(item) | DataType::Map(item, _)) => {
            let (_, offsets, items, nulls) = values.as_list::<i32>().clone().into_parts();
            let (items, item) = (convert(&items, item.data_type())?, item.clone());
            match to {
                DataType::List(_) => Arc::new(ListArray::try_new(item, offsets, items, nulls)?),
                _ => Arc::new(MapArray::try_new(
                    item,
                    offsets,
                    items.as_struct().clone(),
                    nulls,
                    false,
                )?),
            }
        }
        (DataType::Interval(IntervalUnit::MonthDayNano), _) => {
            mainstem_rows::encode::flattened(values)?
        }
        (DataType::Struct(_), DataType::Struct(fields)) => {
            let columns = values.as_struct().columns().iter().zip(fields);
            let columns = columns.map(|(column, field)| convert(column, field.data_type()));
            Arc::new(StructArray::try_new(
                fields.clone(),
                columns.collect::<Result<_, _>>()?,
                values.nulls().cloned(),
            )?)
        }
        _ => {
            let exact = CastOptions {
                safe: false,
                ..CastOptions::default()
            };
            cast_with_options(values, to, &exact)?
        }
    })
}
