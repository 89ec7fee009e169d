//! Checks that a payload decodes, without building a value. Contracts call this for every record.

use super::binary::Reader;
use super::{Kind, Schema, TypeId};
use crate::Violation;

pub(super) fn validate(schema: &Schema, payload: &[u8]) -> Result<(), Violation> {
    if schema.is_raw_bytes() {
        return Ok(());
    }
    let mut reader = Reader::new(payload);
    skip(schema, schema.root, &mut reader, 0)?;
    Ok(reader.finish()?)
}

fn skip(schema: &Schema, id: TypeId, reader: &mut Reader, depth: usize) -> Result<(), Violation> {
    match &schema[id].kind {
        Kind::Null => {}
        Kind::Boolean => _ = reader.boolean()?,
        Kind::Int => _ = reader.int()?,
        Kind::Long => _ = reader.long()?,
        Kind::Float => _ = reader.float()?,
        Kind::Double => _ = reader.double()?,
        Kind::Bytes => _ = reader.bytes()?,
        Kind::String => _ = reader.string()?,
        Kind::Fixed(fixed) => _ = reader.fixed(fixed.size)?,
        Kind::Enum(enumeration) => _ = reader.choice(&enumeration.symbols)?,
        Kind::Union(branches) => skip(schema, *reader.choice(branches)?, reader, depth)?,
        Kind::Array(items) => {
            reader.items(depth, |reader, _| skip(schema, *items, reader, depth + 1))?;
        }
        Kind::Map(values) => reader.items(depth, |reader, _| {
            reader.string()?;
            skip(schema, *values, reader, depth + 1)
        })?,
        Kind::Record(record) => {
            reader.count_values(record.fields.len(), depth)?;
            for field in &record.fields {
                skip(schema, field.type_id, reader, depth + 1)
                    .map_err(|violation| violation.in_field(&field.name))?;
            }
        }
    }
    Ok(())
}
