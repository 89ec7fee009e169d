//! A value that its field can't hold, such as NaN in a decimal or `0000-00-00` in a date. It travels as the database's text, in a [`Value::String`].
//!
//! Only compact events, their keys and JSON without a schema have room for it. In any other format, its record is a bad one.
//!
//! [`Value::String`]: mainstem_plugin::Value::String

use mainstem_plugin::{Kind, Schema};
use mainstem_schema::ConnectType::{self, Date, Decimal, Timestamp, VariableDecimal};

/// True for the fields that can have such a text in place of their value.
pub fn is_allowed(schema: &Schema) -> bool {
    let meaning = schema.name.as_deref().and_then(ConnectType::named);
    matches!(schema.kind, Kind::Array(_))
        || matches!(
            meaning,
            Some(Decimal | VariableDecimal | Date | Timestamp(_))
        )
}
