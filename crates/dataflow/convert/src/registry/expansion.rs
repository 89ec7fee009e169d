//! Bounds the Connect schema that a registered schema expands to.
//!
//! Thirty types that each use the next one twice would expand to a billion fields.

use mainstem_plugin::Schema;
use mainstem_schema::Violation;

use crate::limits::{EXPANDED_BYTES_MAX, EXPANDED_DEPTH_MAX};

/// `T` identifies a type of the registered schema.
pub struct Expansion<T> {
    path: Vec<T>,
    bytes: usize,
}

impl<T> Default for Expansion<T> {
    fn default() -> Self {
        Self {
            path: Vec::new(),
            bytes: 0,
        }
    }
}

impl<T: PartialEq> Expansion<T> {
    /// True if this type is being expanded.
    pub fn is_within(&self, id: &T) -> bool {
        self.path.contains(id)
    }

    pub fn enter(&mut self, id: T) -> Result<(), Violation> {
        if self.is_within(&id) {
            return Err(Violation::new(
                "the type contains itself, and this converter doesn't support recursive types",
            ));
        }
        if self.path.len() == EXPANDED_DEPTH_MAX {
            return Err(Violation::new(format!(
                "the schema has more than {EXPANDED_DEPTH_MAX} levels. Flatten it"
            )));
        }
        self.path.push(id);
        Ok(())
    }

    pub fn leave(&mut self) {
        self.path.pop();
    }

    /// Counts the memory of a schema without that of its children.
    pub fn count(&mut self, schema: &Schema) -> Result<(), Violation> {
        let texts = (schema
            .parameters
            .iter()
            .flat_map(|(name, value)| [name, value]))
        .chain(schema.fields().iter().map(|field| &field.name))
        .chain(&schema.name)
        .chain(&schema.doc);
        self.count_bytes(
            size_of::<Schema>()
                + texts
                    .map(|text| size_of::<String>() + text.len())
                    .sum::<usize>(),
        )
    }

    pub fn count_bytes(&mut self, bytes: usize) -> Result<(), Violation> {
        self.bytes += bytes;
        if self.bytes > EXPANDED_BYTES_MAX {
            return Err(Violation::new(format!(
                "the schema expands to more than {EXPANDED_BYTES_MAX} bytes. Split it"
            )));
        }
        Ok(())
    }
}
