//! A bounded cache for what a stage derives from a schema.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Weak};

use mainstem_plugin::Schema;

use crate::limits::CACHE_ENTRIES_MAX;

/// Values by the address of a schema, so a hit never compares schemas.
pub struct SchemaCache<T> {
    /// The weak pointer keeps the address from being reused, and shows when the entry is stale.
    entries: BTreeMap<usize, (Weak<Schema>, T)>,
    has_grown: bool,
}

impl<T> Default for SchemaCache<T> {
    fn default() -> Self {
        Self {
            entries: BTreeMap::new(),
            has_grown: false,
        }
    }
}

impl<T> SchemaCache<T> {
    /// Calls `derive` if the schema is new. Errors aren't cached.
    pub fn get_or_try<E>(
        &mut self,
        schema: &Arc<Schema>,
        derive: impl FnOnce() -> Result<T, E>,
    ) -> Result<&T, E> {
        Ok(self.get_mut_or_try(schema, derive)?)
    }

    pub(crate) fn get_mut_or_try<E>(
        &mut self,
        schema: &Arc<Schema>,
        derive: impl FnOnce() -> Result<T, E>,
    ) -> Result<&mut T, E> {
        if std::mem::take(&mut self.has_grown) {
            self.entries
                .retain(|_, (schema, _)| schema.strong_count() > 0);
            if self.entries.len() >= CACHE_ENTRIES_MAX {
                self.entries.clear();
            }
        }
        let (_, value) = match self.entries.entry(Arc::as_ptr(schema).addr()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                self.has_grown = true;
                entry.insert((Arc::downgrade(schema), derive()?))
            }
        };
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn live_schemas_stay_and_dropped_ones_are_evicted() {
        let mut cache = SchemaCache::default();
        let live = Arc::new(Schema::decimal(0));
        for round in 0..100 {
            let derive = || Ok::<_, ()>(round);
            assert_eq!(cache.get_or_try(&live, derive), Ok(&0));
            assert_eq!(
                cache.get_or_try(&Arc::new(Schema::decimal(0)), derive),
                Ok(&round)
            );
        }
        assert_eq!(cache.entries.len(), 2);
    }
}
