//! The schemas that records were written with. They are loaded before a batch is decoded, so that decoding needs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mainstem_client::Record;
use mainstem_registry::{Registry, RegistryError};
use mainstem_schema::{Schema, wire};

use super::Cause;
use super::mapping::{self, Mapping};
use crate::limits::WRITER_SCHEMAS_MAX;
use crate::schema::TopicSchema;

#[derive(Debug, Default)]
pub(super) struct Writers(BTreeMap<i32, (Arc<Schema>, Mapping)>);

impl Writers {
    /// Loads the schemas of the topic's records. An id that is still unknown afterwards doesn't exist.
    pub(super) async fn load(
        &mut self,
        topic: &TopicSchema,
        registry: &Registry,
        records: &[Record],
    ) -> Result<(), RegistryError> {
        if topic.format.schema_type().is_none() {
            return Ok(());
        }
        if self.0.len() > WRITER_SCHEMAS_MAX {
            self.0.clear();
        }
        let missing = self.missing(&topic.topic, records);
        if !missing.is_empty() {
            for (id, schema) in registry.schemas(missing).await? {
                self.insert(topic, id, schema);
            }
        }
        Ok(())
    }

    fn missing(&self, topic: &str, records: &[Record]) -> BTreeSet<i32> {
        let records = records.iter().filter(|record| record.topic == *topic);
        let parts = records.flat_map(|record| record.key.iter().chain(&record.value));
        let ids = parts.filter_map(|bytes| Some(wire::split(bytes).ok()?.0));
        ids.filter(|id| !self.0.contains_key(id)).collect()
    }

    pub(super) fn insert(&mut self, topic: &TopicSchema, id: i32, schema: Arc<Schema>) {
        let mapping = match &*schema {
            Schema::Avro(avro) => mapping::of_avro(topic, avro),
            Schema::Json(_) | Schema::Protobuf(_) => mapping::by_name(topic),
        };
        self.0.insert(id, (schema, mapping));
    }

    /// Converts a key or value with a schema id to JSON.
    pub(super) fn read<'a>(
        &self,
        bytes: &[u8],
        json: &'a mut Vec<u8>,
    ) -> Result<(&'a [u8], Mapping), Cause> {
        let (id, payload) = wire::split(bytes).map_err(|_| Cause::NoSchemaId)?;
        let (schema, mapping) = self.0.get(&id).ok_or(Cause::UnknownSchema { id })?;
        json.clear();
        let read = schema.to_json(payload, json);
        read.map_err(|violation| Cause::Payload {
            id,
            violation: violation.to_string(),
        })?;
        Ok((json, mapping.clone()))
    }
}
