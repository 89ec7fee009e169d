//! Parsed schemas by id. The cache limits their number and the size of their texts, and evicts the oldest entry first.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::limits::{CACHED_BYTES_MAX, CACHED_MAX};
use crate::Schema;
use crate::wire::SchemaId;

/// A bounded cache of parsed schemas.
#[derive(Debug, Default)]
pub struct SchemaCache {
    schemas: BTreeMap<SchemaId, Arc<Schema>>,
    /// Ids with their sizes, oldest first.
    order: VecDeque<(SchemaId, usize)>,
    bytes: usize,
}

impl SchemaCache {
    /// The schema with an id.
    pub fn get(&self, id: impl Into<SchemaId>) -> Option<Arc<Schema>> {
        self.schemas.get(&id.into()).cloned()
    }

    /// Adds a schema. Its imports count towards its size.
    pub fn insert(
        &mut self,
        id: impl Into<SchemaId>,
        schema: Arc<Schema>,
        imports: &[(String, String)],
    ) {
        let id = id.into();
        let imported: usize = imports.iter().map(|(_, text)| text.len()).sum();
        let bytes = schema.canonical().len() + imported;
        if self.schemas.insert(id, schema).is_some() {
            return;
        }
        self.bytes += bytes;
        while (self.order.len() >= CACHED_MAX || self.bytes > CACHED_BYTES_MAX)
            && let Some((oldest, bytes)) = self.order.pop_front()
        {
            self.schemas.remove(&oldest);
            self.bytes -= bytes;
        }
        self.order.push_back((id, bytes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SchemaType;

    #[test]
    fn the_oldest_schema_is_evicted() {
        let schema = Arc::new(Schema::parse(SchemaType::Avro, "\"int\"", &[]).unwrap());
        for (count, import_bytes) in [(CACHED_MAX + 1, 0), (4, CACHED_BYTES_MAX / 4)] {
            let imports = [(String::new(), " ".repeat(import_bytes))];
            let mut cache = SchemaCache::default();
            for id in (0..).take(count) {
                cache.insert(id, schema.clone(), &imports);
            }
            assert!(cache.get(0).is_none());
            assert!(cache.get(1).is_some());
        }
    }
}
