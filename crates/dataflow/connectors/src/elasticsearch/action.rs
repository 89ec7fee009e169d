//! Turns a record into lines of a bulk request.

use std::sync::Arc;

use mainstem_convert::json::{self, DecimalFormat};
use mainstem_plugin::{BadRecord, Config, Datum, Origin, Record, Value};

use super::config::TopicSwitch;
use super::limits::ID_BYTES_MAX;
use crate::text;

/// One write or delete.
pub struct Action {
    pub origin: Origin,
    pub index: Arc<str>,
    pub id: String,
    pub is_versioned: bool,
    pub lines: Vec<u8>,
}

enum OnTombstone {
    Fail,
    Ignore,
    Delete,
}

pub struct Encoder {
    ignores_key: TopicSwitch,
    is_upsert: bool,
    has_versions: bool,
    on_tombstone: OnTombstone,
    /// Empty if offsets are the versions.
    version_header: String,
}

impl Encoder {
    pub fn new(config: &Config) -> Self {
        Self {
            ignores_key: TopicSwitch::new(config, "key.ignore"),
            is_upsert: config.text("write.method") == "upsert",
            has_versions: config.text("write.method") == "insert",
            on_tombstone: match config.text("behavior.on.null.values") {
                "delete" => OnTombstone::Delete,
                "ignore" => OnTombstone::Ignore,
                _ => OnTombstone::Fail,
            },
            version_header: config.text("external.version.header").to_owned(),
        }
    }

    /// True if the index must stay with one topic: offsets are part of the ids or are the versions, or it is a copy of the topic.
    pub fn uses_offsets(&self, topic: &str) -> bool {
        self.ignores_key.is_on(topic) || (!self.is_upsert && self.version_header.is_empty())
    }

    /// True if later records can replace or delete a document.
    pub fn uses_keys(&self, topic: &str) -> bool {
        !self.ignores_key.is_on(topic)
    }

    /// `None` if the record has no effect.
    pub fn encode(
        &self,
        index: Arc<str>,
        origin: Origin,
        mut record: Record,
    ) -> Result<Option<Action>, BadRecord> {
        let uses_key = self.uses_keys(&record.topic);
        let is_delete = record.value.value.is_null();
        if is_delete {
            match self.on_tombstone {
                OnTombstone::Fail => {
                    return Err(BadRecord::new(
                        "the value is null; set behavior.on.null.values to delete or ignore",
                    ));
                }
                OnTombstone::Delete if uses_key && !record.key.value.is_null() => {}
                _ => return Ok(None),
            }
        }
        let id = match uses_key {
            true => id_of(std::mem::take(&mut record.key))?,
            false => format!(
                "{}+{}+{}",
                origin.partition.topic, origin.partition.index, origin.offset
            ),
        };
        let mut lines = Vec::with_capacity(256);
        lines.extend_from_slice(match (is_delete, self.is_upsert) {
            (true, _) => br#"{"delete":{"_index":"#,
            (false, true) => br#"{"update":{"_index":"#,
            (false, false) => br#"{"index":{"_index":"#,
        });
        json::write_string(&index, &mut lines);
        lines.extend(br#","_id":"#);
        json::write_string(&id, &mut lines);
        // Upserts count their own versions, which can pass the offset. So their deletes have no version either.
        let is_versioned = uses_key && self.has_versions;
        if is_versioned {
            // An equal offset is this record again, or the version that another writer left. Either may be replaced.
            lines.extend_from_slice(match self.version_header.is_empty() {
                true => br#","version_type":"external_gte","version":"#,
                false => br#","version_type":"external","version":"#,
            });
            lines.extend(
                itoa::Buffer::new()
                    .format(self.version(&origin, &record)?)
                    .bytes(),
            );
        }
        lines.extend(b"}}\n");
        if !is_delete {
            self.write_document(&record.value, &mut lines)?;
        }
        Ok(Some(Action {
            origin,
            index,
            id,
            is_versioned,
            lines,
        }))
    }

    fn write_document(&self, datum: &Datum, lines: &mut Vec<u8>) -> Result<(), BadRecord> {
        if self.is_upsert {
            lines.extend(br#"{"doc_as_upsert":true,"doc":"#);
        }
        let start = lines.len();
        json::write_plain(
            datum.schema.as_deref(),
            &datum.value,
            DecimalFormat::Numeric,
            lines,
        )?;
        if lines.get(start) != Some(&b'{') {
            return Err(BadRecord::new(
                "a document must be an object; check value.converter, or use the transform HoistField",
            ));
        }
        lines.extend_from_slice(if self.is_upsert { b"}\n" } else { b"\n" });
        Ok(())
    }

    fn version(&self, origin: &Origin, record: &Record) -> Result<i64, BadRecord> {
        let name = &self.version_header;
        if name.is_empty() {
            return Ok(origin.offset);
        }
        let header = record.headers.iter().rfind(|header| header.name == *name);
        let version = header.and_then(|header| match &header.value.value {
            Value::String(text) => text.parse().ok(),
            Value::Bytes(bytes) => str::from_utf8(bytes).ok()?.parse().ok(),
            other => other.as_int(),
        });
        version.filter(|version| *version >= 0).ok_or_else(|| {
            BadRecord::new(format!(
                "the header {name} must hold the version, a whole number of at least 0"
            ))
        })
    }
}

fn id_of(key: Datum) -> Result<String, BadRecord> {
    if key.value.is_null() {
        return Err(BadRecord::new(
            "the record has no key to use as the document's id; set key.ignore=true",
        ));
    }
    let id = String::from_utf8(text::of_key(key)?).ok();
    id.filter(|id| (1..=ID_BYTES_MAX).contains(&id.len()))
        .ok_or_else(|| {
            BadRecord::new(format!(
                "the key is the document's id, so it must be 1 to {ID_BYTES_MAX} bytes of UTF-8"
            ))
        })
}
