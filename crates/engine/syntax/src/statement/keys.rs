//! The types that a declared primary key can have.

use mainstem_rows::schema::{Column, Domain, TopicSchema};

use super::Name;
use crate::error::SqlError;

/// A key is compared by its bytes, so its equal values must have one spelling. A database keeps the keys of its events apart itself.
pub(super) fn check_key(schema: &TopicSchema, key: &[Name]) -> Result<(), SqlError> {
    let is_loose = |it: &Column| {
        let domain = it.column_type.domain().filter(|it| **it != Domain::Numeric);
        domain.is_some_and(Domain::has_loose_equality) && !schema.format.is_debezium()
    };
    for name in key {
        if let Some(column) = schema
            .columns
            .iter()
            .find(|it| it.name == name.text && is_loose(it))
        {
            let message = format!(
                "a PRIMARY KEY compares bytes, so it can't be {}",
                column.column_type
            );
            let hint = "declare it as TEXT, and write it in one spelling";
            return Err(SqlError::new(message).hint(hint).at(name.place));
        }
    }
    Ok(())
}
