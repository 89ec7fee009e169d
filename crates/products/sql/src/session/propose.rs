//! Proposes `CREATE SOURCE` or `CREATE TABLE` from the newest records of a topic. It creates nothing, because a sample can miss fields and types.

use std::time::Instant;

use bytes::Bytes;
use mainstem_access::{AuditAction, Operation};
use mainstem_client::{ClientError, Cluster};

use super::Session;
use crate::decode::{Part, is_change_event};
use crate::error::SqlError;
use crate::limits::{SAMPLE_BYTES_MAX, SAMPLE_RECORDS, SAMPLE_TIME_MAX};
use crate::permission::{allows_topic, check_rows, require_topic};
use crate::proposal;
use crate::reader::Reader;
use crate::schema::Format;
use crate::statement::{Name, missing_columns};

impl Session {
    /// The error for a source without columns.
    pub(super) async fn propose(
        &self,
        name: &Name,
        topic: &str,
        format: Format,
    ) -> Result<SqlError, SqlError> {
        require_topic(&self.rights, Operation::Read, topic)?;
        let error = missing_columns(name);
        Ok(match self.proposal(&name.text, topic, format).await? {
            Some(hint) => error.hint(hint),
            None => SqlError {
                message: format!(
                    "{}, and topic {topic} has no records that show them",
                    error.message
                ),
                ..error
            },
        })
    }

    /// Adds a proposal to the error for an unknown name, if a topic has that name.
    pub(super) async fn propose_for_unknown(&self, name: &Name, error: SqlError) -> SqlError {
        if !allows_topic(&self.rights, Operation::Read, &name.text) {
            return error;
        }
        match self.proposal(&name.text, &name.text, Format::Json).await {
            Ok(Some(hint)) => error.hint(hint),
            Ok(None) | Err(_) => error,
        }
    }

    /// `None` if the topic has no records that show columns.
    async fn proposal(
        &self,
        name: &str,
        topic: &str,
        format: Format,
    ) -> Result<Option<String>, SqlError> {
        check_rows(&self.rights, topic)?;
        let user = Cluster::connect(self.options.with_rights(&self.rights)).await?;
        let Sample {
            values,
            key,
            has_schema_id,
        } = newest_records(user, topic).await?;
        let Some(last) = values.last() else {
            return Ok(None);
        };
        self.rights.audit(AuditAction::Viewed {
            topic: topic.to_owned(),
        });
        let subject = match has_schema_id {
            true => self.registry().latest(&format!("{topic}-value")).await.ok(),
            false => None,
        };
        let statement = match subject {
            Some(latest) => proposal::with_schema(
                name,
                topic,
                latest.schema.schema_type(),
                format.is_debezium(),
            ),
            None if format.is_debezium() || is_change_event(last) => {
                match proposal::for_changes(name, topic, &values, key.as_deref()) {
                    Some(table) if table.is_key_known => table.statement,
                    Some(table) => {
                        let doubt = "the record keys don't name the PRIMARY KEY, so check it";
                        return Ok(Some(format!("{doubt}: {}", table.statement)));
                    }
                    None => return Ok(None),
                }
            }
            None => proposal::for_values(name, topic, &values),
        };
        Ok(Some(format!("this fits the newest records: {statement}")))
    }
}

#[derive(Default)]
struct Sample {
    values: Vec<Bytes>,
    /// The record key of the last value.
    key: Option<Bytes>,
    /// Whether the last value has a schema id.
    has_schema_id: bool,
}

async fn newest_records(cluster: Cluster, topic: &str) -> Result<Sample, ClientError> {
    let mut sample = Sample::default();
    if cluster.find_topic(topic).await?.is_none() {
        return Ok(sample);
    }
    let mut reader = Reader::begin(cluster, &[topic]).await?;
    reader.skip_to_last(SAMPLE_RECORDS);
    let (began, mut bytes) = (Instant::now(), 0);
    while !reader.has_caught_up() && began.elapsed() < SAMPLE_TIME_MAX {
        for record in reader.poll().await? {
            let Some(value) = &record.value else {
                continue;
            };
            sample.has_schema_id = Part::value(&record).and_then(Part::schema_id).is_some();
            bytes += value.len();
            // A slice would keep its whole batch in memory.
            sample.values.push(Bytes::copy_from_slice(value));
            sample.key = record.key;
            if sample.values.len() >= SAMPLE_RECORDS || bytes >= SAMPLE_BYTES_MAX {
                return Ok(sample);
            }
        }
    }
    Ok(sample)
}
