//! Creates indexes, and derives their mappings.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_plugin::{Kind, Schema, logical};
use mainstem_sinks::{SinkError, check_version};
use serde_json::{Map, Value as Json, json};

use super::client::Client;
use super::error::SearchError;
use super::limits::MAPPING_DEPTH_MAX;

/// The key in the `_meta` of an index under which it has the ids of its topics.
const TOPIC_IDS: &str = "mainstem_topic_ids";
/// The key of their format version. Without it, they have version 1.
const VERSION: &str = "mainstem_positions_version";

#[derive(Default)]
pub struct Index {
    pub name: Arc<str>,
    /// The schema of the first record that had one, unless schemas are ignored.
    pub schema: Option<Arc<Schema>>,
    /// The ids of the topics whose offsets are in the documents' ids or versions, by name.
    pub topic_ids: BTreeMap<Arc<str>, Arc<str>>,
    /// True if later records replace or delete documents.
    pub uses_keys: bool,
    /// The indexes that the name stood for when it was prepared. An alias may have several.
    pub members: Vec<String>,
    /// True if the index had documents before the task stored the ids of its topics there.
    pub is_adopted: bool,
    pub is_prepared: bool,
}

impl Index {
    /// Creates the index first and maps it afterwards, so the mapping of an index template wins.
    pub async fn prepare(&mut self, client: &mut Client) -> Result<(), SearchError> {
        let path = format!("{}/_mapping", self.name);
        let found = match client.get(&path).await {
            Err(SearchError::Status { status: 404, .. }) => {
                self.create(client).await?;
                client.get(&path).await?
            }
            other => other?,
        };
        if let Some(update) = self.missing_ids(&found)? {
            match client.put(&path, &update).await {
                // A user who may only write documents can still use the index.
                Err(cause) if !cause.is_transient() => {
                    tracing::warn!(
                        index = &*self.name,
                        "the task won't notice a re-created topic: {cause}"
                    );
                }
                other => {
                    other?;
                    self.is_adopted |=
                        self.uses_keys && self.has_foreign_documents(client, &found).await;
                }
            }
        }
        let members = found.as_object().into_iter().flat_map(Map::keys);
        self.members = members.cloned().collect();
        // Null if the name is an alias. Then the user manages the fields.
        let mappings = &found[&*self.name]["mappings"];
        if mappings.is_object()
            && mappings["properties"].is_null()
            && let Some(schema) = &self.schema
        {
            client.put(&path, &properties(schema, 1)).await?;
        }
        self.is_prepared = true;
        Ok(())
    }

    pub fn warning(&self) -> Option<String> {
        let name = &self.name;
        if self.uses_keys && self.members.len() > 1 {
            return Some(format!(
                "the alias {name} has several indexes, and writes reach only one. Updates and deletes miss the documents in the others; \
                 use a single index, or set key.ignore=true"
            ));
        }
        self.is_adopted.then(|| {
            format!(
                "the index {name} had documents before this connector. A record is dropped if its document has a higher version than its offset; \
                 use a new index or write.method=upsert, or restart the task to accept this"
            )
        })
    }

    /// False also if the user may not count documents.
    async fn has_foreign_documents(&self, client: &mut Client, found: &Json) -> bool {
        let mut indexes = found.as_object().into_iter().flat_map(Map::values);
        if indexes.any(|index| !index["mappings"]["_meta"][TOPIC_IDS].is_null()) {
            return false;
        }
        let counted = client.get(&format!("{}/_count", self.name)).await;
        counted.is_ok_and(|counted| counted["count"].as_u64() > Some(0))
    }

    /// Compares the ids of the topics with a response of `_mapping`. Returns the update that adds those which the index lacks.
    pub fn missing_ids(&self, found: &Json) -> Result<Option<Json>, SearchError> {
        let mut indexes = found.as_object().into_iter().flat_map(Map::values);
        // The response doesn't show which of an alias's indexes gets the writes.
        let (Some(index), None) = (indexes.next(), indexes.next()) else {
            return Ok(None);
        };
        let entries = |object: &Json| object.as_object().cloned().unwrap_or_default();
        let meta = &index["mappings"]["_meta"];
        self.check_format(meta)?;
        // An update replaces all of `_meta`, so it repeats the user's entries.
        let (mut ids, mut meta) = (entries(&meta[TOPIC_IDS]), entries(meta));
        let known = ids.len();
        for (topic, id) in &self.topic_ids {
            if *ids.entry(&**topic).or_insert(json!(**id)) != **id {
                return Err(SearchError::TopicRecreated {
                    index: self.name.to_string(),
                    topic: topic.to_string(),
                });
            }
        }
        Ok((ids.len() > known).then(|| {
            meta.insert(TOPIC_IDS.to_owned(), ids.into());
            json!({ "_meta": meta })
        }))
    }

    fn check_format(&self, meta: &Json) -> Result<(), SinkError> {
        let place = |key| format!("index {}, _meta.{key}", self.name);
        if let Some(version) = meta.get(VERSION) {
            check_version(&place(VERSION), &version.to_string())?;
        }
        match meta[TOPIC_IDS] {
            Json::Null | Json::Object(_) => Ok(()),
            _ => Err(SinkError::UnreadablePositions {
                place: place(TOPIC_IDS),
                cause: "expected an object".to_owned(),
            }),
        }
    }

    async fn create(&self, client: &mut Client) -> Result<(), SearchError> {
        let mut body = json!({});
        for (topic, id) in &self.topic_ids {
            body["mappings"]["_meta"][TOPIC_IDS][&**topic] = json!(**id);
        }
        match client.put(&self.name, &body).await {
            // Foreign text: the reason starts with Elasticsearch's type of the error.
            Err(SearchError::Status { reason, .. })
                if reason.starts_with("resource_already_exists") =>
            {
                Ok(())
            }
            other => other.map(drop),
        }
    }
}

fn properties(schema: &Schema, depth: usize) -> Json {
    let fields = schema.fields().iter();
    let fields =
        fields.filter_map(|field| Some((field.name.clone(), mapping(&field.schema, depth + 1)?)));
    json!({ "properties": Map::from_iter(fields) })
}

/// `None` leaves the choice to the cluster.
fn mapping(schema: &Schema, depth: usize) -> Option<Json> {
    let kind = match (schema.name.as_deref(), &schema.kind) {
        _ if depth > MAPPING_DEPTH_MAX => return None,
        (
            Some(
                logical::TIMESTAMP
                | crate::text::DATE_TEXT
                | "io.debezium.time.Timestamp"
                | "io.debezium.time.ZonedTimestamp",
            ),
            _,
        ) => "date",
        (Some(logical::DECIMAL), _) | (_, Kind::Float64) => "double",
        (_, Kind::Boolean) => "boolean",
        (_, Kind::Int8) => "byte",
        (_, Kind::Int16) => "short",
        (_, Kind::Int32) => "integer",
        (_, Kind::Int64) => "long",
        (_, Kind::Float32) => "float",
        (_, Kind::Bytes) => "binary",
        (_, Kind::String) => {
            let keyword = json!({ "type": "keyword", "ignore_above": 256 });
            return Some(json!({ "type": "text", "fields": { "keyword": keyword } }));
        }
        (_, Kind::Array(item)) => return mapping(item, depth + 1),
        (_, Kind::Struct(_)) => return Some(properties(schema, depth)),
        (_, Kind::Map(..)) => return None,
    };
    Some(json!({ "type": kind }))
}
