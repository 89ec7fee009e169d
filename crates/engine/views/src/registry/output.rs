//! Writes rows as Avro records in Confluent's wire format.
//!
//! Every field is a union with null as its default, so a query with more or fewer columns has a compatible schema.

use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use datafusion::arrow::datatypes::{
    DataType, Date32Type, Decimal128Type, Field, Float64Type, Int32Type, Int64Type, Schema,
    TimestampMicrosecondType,
};
use mainstem_registry::{Registry, RegistryError};
use mainstem_rows::encode::time_text;
use mainstem_rows::schema::ColumnType;
use mainstem_rows::shape::{elements, key_text, map_parts};
use mainstem_schema::avro::binary::{write_bytes, write_long};
use mainstem_schema::{SchemaType, wire};
use serde_json::{Value, json};

/// The ids of a result's schemas.
#[derive(Clone, Copy, Debug)]
pub struct AvroIds {
    /// `None` if the records have no key.
    pub key: Option<i32>,
    pub value: i32,
}

impl AvroIds {
    /// Registers the schemas. The same columns always get the same ids, so the bytes of a key never change.
    pub async fn register(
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
    named_field("mainstem.sql", column.name(), &column_type(column))
}

fn named_field(parent: &str, name: &str, column_type: &ColumnType) -> Value {
    json!({"name": name, "type": nullable(&format!("{parent}.{name}"), column_type), "default": null})
}

/// A record needs a name of its own, so its path is its namespace.
fn nullable(path: &str, column_type: &ColumnType) -> Value {
    let avro = match column_type {
        ColumnType::Array(element) => json!({"type": "array", "items": nullable(path, element)}),
        ColumnType::Map(_, value) => json!({"type": "map", "values": nullable(path, value)}),
        ColumnType::Row(fields) => {
            let fields =
                Vec::from_iter(fields.iter().map(|(name, it)| named_field(path, name, it)));
            json!({"type": "record", "name": "Row", "namespace": path, "fields": fields})
        }
        ColumnType::Boolean => json!("boolean"),
        ColumnType::Int => json!("int"),
        ColumnType::BigInt => json!("long"),
        ColumnType::Double => json!("double"),
        ColumnType::Text | ColumnType::Time | ColumnType::Interval => json!("string"),
        ColumnType::Domain(domain) => return nullable(path, domain.base()),
        ColumnType::Date => json!({"type": "int", "logicalType": "date"}),
        ColumnType::Timestamp => json!({"type": "long", "logicalType": "timestamp-micros"}),
        ColumnType::Decimal(precision, scale) => {
            json!({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale})
        }
    };
    json!(["null", avro])
}

/// Encodes one row. `id` is the schema that was registered for the batch's columns.
pub fn avro_record(id: i32, rows: &RecordBatch, row: usize) -> Vec<u8> {
    let mut record = Vec::with_capacity(wire::HEADER_BYTES + 12 * rows.num_columns());
    let out = &mut record;
    wire::write_header(id, out);
    for values in rows.columns() {
        write_value(values, row, out);
    }
    record
}

fn write_value(values: &dyn Array, row: usize, out: &mut Vec<u8>) {
    write_long(values.is_valid(row).into(), out);
    match values.data_type() {
        _ if values.is_null(row) => {}
        DataType::Boolean => out.push(values.as_boolean().value(row).into()),
        DataType::Int32 => {
            write_long(values.as_primitive::<Int32Type>().value(row).into(), out);
        }
        DataType::Int64 => write_long(values.as_primitive::<Int64Type>().value(row), out),
        DataType::Float64 => out.extend(
            values
                .as_primitive::<Float64Type>()
                .value(row)
                .to_le_bytes(),
        ),
        DataType::Date32 => {
            write_long(values.as_primitive::<Date32Type>().value(row).into(), out);
        }
        DataType::Timestamp(..) => write_long(
            values.as_primitive::<TimestampMicrosecondType>().value(row),
            out,
        ),
        DataType::Decimal128(..) => {
            let unscaled = values.as_primitive::<Decimal128Type>().value(row);
            let sign_bits = unscaled.leading_zeros().max(unscaled.leading_ones());
            write_bytes(&unscaled.to_be_bytes()[(sign_bits as usize - 1) / 8..], out);
        }
        DataType::Struct(_) => {
            for field in values.as_struct().columns() {
                write_value(field, row, out);
            }
        }
        list @ DataType::List(_) => {
            let lists = values.as_list::<i32>();
            let entries = map_parts(list).map(|_| lists.values().as_struct());
            if lists.value_length(row) > 0 {
                write_long(lists.value_length(row).into(), out);
            }
            for at in elements(lists, row) {
                if let Some(entries) = entries {
                    write_bytes(key_text(entries.column(0), at).as_bytes(), out);
                }
                write_value(entries.map_or(lists.values(), |it| it.column(1)), at, out);
            }
            write_long(0, out);
        }
        DataType::Time64(_) | DataType::Interval(_) => {
            write_bytes(time_text(values, row).unwrap_or_default().as_bytes(), out);
        }
        _ => write_bytes(values.as_string::<i32>().value(row).as_bytes(), out),
    }
}
