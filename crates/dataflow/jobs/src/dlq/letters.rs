//! Dead letters: what a job can't process, with its original bytes, its origin and the cause. The headers have the names that Kafka Connect
//! uses.

mod envelope;

use std::collections::BTreeMap;

use mainstem_client::{NewRecord, Record};
use mainstem_plugin::BadRecordKind;
use mainstem_protocol::Str;
use mainstem_protocol::dead_letter::{JOB, KIND, MESSAGE, OFFSET, PARTITION, TOPIC, TOPIC_ID};

use crate::body::output::Rejected;
use crate::job::Job;
use crate::log::LogTopic;
pub use envelope::{DeadLetterOwner, Envelope};

type Headers<'a> = Vec<(&'a [u8], Option<&'a [u8]>)>;

/// A dead letter. It owns the texts that its headers need.
#[derive(Debug)]
pub(crate) struct Letter<'a> {
    rejected: &'a Rejected,
    partition: String,
    offset: String,
}

impl<'a> Letter<'a> {
    pub(crate) fn new(rejected: &'a Rejected) -> Self {
        let (partition, offset) = match rejected {
            Rejected::Record { record, .. } => {
                (record.partition.to_string(), record.offset.to_string())
            }
            Rejected::Row { .. } => Default::default(),
        };
        Self {
            rejected,
            partition,
            offset,
        }
    }

    pub(crate) fn headers(
        &'a self,
        job: &'a Job,
        topics: &'a BTreeMap<Str, LogTopic>,
    ) -> Headers<'a> {
        let mut headers: Headers<'_> = vec![(JOB.as_bytes(), Some(job.name.as_bytes()))];
        match self.rejected {
            Rejected::Record { record, cause } => {
                let id = topics.get(&record.topic);
                let id = id.map_or(&b""[..], |topic| topic.id.as_bytes());
                headers.extend([
                    (TOPIC.as_bytes(), Some(record.topic.as_bytes())),
                    (TOPIC_ID.as_bytes(), Some(id)),
                    (PARTITION.as_bytes(), Some(self.partition.as_bytes())),
                    (OFFSET.as_bytes(), Some(self.offset.as_bytes())),
                    (KIND.as_bytes(), Some(cause.kind.name().as_bytes())),
                    (MESSAGE.as_bytes(), Some(cause.cause.as_bytes())),
                ]);
                // Ours come last, because readers take the last header of a name.
                headers.splice(..0, headers_of(record));
            }
            Rejected::Row { cause, .. } => {
                let kind = BadRecordKind::Invalid.name();
                headers.push((KIND.as_bytes(), Some(kind.as_bytes())));
                headers.push((MESSAGE.as_bytes(), Some(cause.as_bytes())));
            }
        }
        headers
    }

    pub(crate) fn record(
        &'a self,
        job: &'a Job,
        headers: &'a Headers<'a>,
        now: i64,
    ) -> NewRecord<'a> {
        let (timestamp, key, value) = match self.rejected {
            Rejected::Record { record, .. } => content(record),
            Rejected::Row { key, .. } => (now, Some(&key[..]), None),
        };
        NewRecord {
            topic: &job.dead_letters,
            partition: Some(0),
            timestamp,
            key,
            value,
            headers,
        }
    }
}

pub(crate) fn headers_of(record: &Record) -> Headers<'_> {
    let headers = record.headers.iter();
    headers
        .map(|(name, value)| (&name[..], value.as_deref()))
        .collect()
}

/// A record as it was read, for another topic.
pub(crate) fn copy<'a>(
    record: &'a Record,
    headers: &'a Headers<'a>,
    topic: &'a Str,
) -> NewRecord<'a> {
    let (timestamp, key, value) = content(record);
    NewRecord {
        topic,
        partition: Some(0),
        timestamp,
        key,
        value,
        headers,
    }
}

fn content(record: &Record) -> (i64, Option<&[u8]>, Option<&[u8]>) {
    (
        record.timestamp,
        record.key.as_deref(),
        record.value.as_deref(),
    )
}
