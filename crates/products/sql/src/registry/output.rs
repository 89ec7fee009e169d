//! Writes rows as Avro records in Confluent's wire format.
//!
//! Every field is a union with null as its default, so a query with more or fewer columns has a compatible schema.

use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use datafusion::arrow::datatypes::{
    Date32Type, Decimal128Type, Field, Float64Type, Int32Type, Int64Type, Schema,
    TimestampMicrosecondType,
};
use mainstem_registry::{Registry, RegistryError};
use mainstem_schema::avro::binary::{write_bytes, write_long};
use mainstem_schema::{SchemaType, wire};
use serde_json::{Value, json};

use crate::schema::ColumnType;

/// The ids of a result's schemas.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AvroIds {
    /// `None` if the records have no key.
    pub(crate) key: Option<i32>,
    pub(crate) value: i32,
}

impl AvroIds {
    /// Registers the schemas. The same columns always get the same ids, so the bytes of a key never change.
    pub(crate) async fn register(
        registry: &Registry,
        topic: &str,
        columns: &Schema,
        key: &[usize],
    ) -> Result<Self, RegistryError> {
        let register = async |part: &str, name: &str, fields: Vec<Value>| {
            let schema = json!({"type": "record", "name": name, "namespace": "mainstem.sql", "fields": fields});
            registry
                .register(
                    &format!("{topic}-{part}"),
                    SchemaType::Avro,
                    &schema.to_string(),
                    &[],
                )
                .await
        };
        let all = columns
            .fields()
            .iter()
            .map(|column| field(column))
            .collect();
        let key: Vec<Value> = key.iter().map(|at| field(columns.field(*at))).collect();
        Ok(Self {
            value: register("value", "Value", all).await?,
            key: match key.is_empty() {
                true => None,
                false => Some(register("key", "Key", key).await?),
            },
        })
    }
}

fn column_type(column: &Field) -> ColumnType {
    ColumnType::of(column.data_type()).expect("the planner accepts only results with column types")
}

fn field(column: &Field) -> Value {
    let avro = match column_type(column) {
        ColumnType::Boolean => json!("boolean"),
        ColumnType::Int => json!("int"),
        ColumnType::BigInt => json!("long"),
        ColumnType::Double => json!("double"),
        ColumnType::Text => json!("string"),
        ColumnType::Date => json!({"type": "int", "logicalType": "date"}),
        ColumnType::Timestamp => json!({"type": "long", "logicalType": "timestamp-micros"}),
        ColumnType::Decimal(precision, scale) => {
            json!({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale})
        }
    };
    json!({"name": column.name(), "type": ["null", avro], "default": null})
}

/// Encodes one row. `id` is the schema that was registered for the batch's columns.
pub(crate) fn avro_record(id: i32, rows: &RecordBatch, row: usize) -> Vec<u8> {
    let mut record = Vec::with_capacity(wire::HEADER_BYTES + 12 * rows.num_columns());
    let out = &mut record;
    wire::write_header(id, out);
    for (column, values) in rows.schema_ref().fields().iter().zip(rows.columns()) {
        write_long(values.is_valid(row).into(), out);
        match column_type(column) {
            _ if values.is_null(row) => {}
            ColumnType::Boolean => out.push(values.as_boolean().value(row).into()),
            ColumnType::Int => {
                write_long(values.as_primitive::<Int32Type>().value(row).into(), out);
            }
            ColumnType::BigInt => write_long(values.as_primitive::<Int64Type>().value(row), out),
            ColumnType::Double => out.extend(
                values
                    .as_primitive::<Float64Type>()
                    .value(row)
                    .to_le_bytes(),
            ),
            ColumnType::Text => write_bytes(values.as_string::<i32>().value(row).as_bytes(), out),
            ColumnType::Date => {
                write_long(values.as_primitive::<Date32Type>().value(row).into(), out);
            }
            ColumnType::Timestamp => write_long(
                values.as_primitive::<TimestampMicrosecondType>().value(row),
                out,
            ),
            ColumnType::Decimal(..) => {
                let unscaled = values.as_primitive::<Decimal128Type>().value(row);
                let sign_bits = unscaled.leading_zeros().max(unscaled.leading_ones());
                write_bytes(&unscaled.to_be_bytes()[(sign_bits as usize - 1) / 8..], out);
            }
        }
    }
    record
}
