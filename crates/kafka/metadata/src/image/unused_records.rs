//! Records that this build doesn't use yet: controllers and delegation tokens. They are kept
//! so that a snapshot has everything that the log had.
//!
//! Invariant: there is one record for each thing that a record can replace or remove, and it is the latest.

use std::sync::Arc;

use imbl::OrdMap;
use mainstem_protocol::Str;
use mainstem_protocol::messages::MetadataRecord;

use super::written_version;

/// What a record is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Controller(i32),
    DelegationToken(Str),
}

/// The records, by subject.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct UnusedRecords(OrdMap<Subject, Arc<MetadataRecord>>);

impl UnusedRecords {
    /// Keeps a record, or drops the one that it removes. Ignores all other types.
    pub(super) fn apply(&mut self, record: &MetadataRecord) {
        let subject = match record {
            MetadataRecord::RegisterController(fields) => Subject::Controller(fields.controller_id),
            MetadataRecord::DelegationToken(fields) => {
                Subject::DelegationToken(fields.token_id.detached())
            }
            MetadataRecord::UnregisterController(fields) => {
                return self.remove(&Subject::Controller(fields.controller_id));
            }
            MetadataRecord::RemoveDelegationToken(fields) => {
                return self.remove(&Subject::DelegationToken(fields.token_id.clone()));
            }
            _ => return,
        };
        self.0.insert(subject, Arc::new(detached(record)));
    }

    fn remove(&mut self, subject: &Subject) {
        self.0.remove(subject);
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &MetadataRecord> {
        self.0.values().map(|record| &**record)
    }
}

/// A copy with its own memory. The record itself may be a slice of a buffer as large as a segment, which it would keep alive.
fn detached(record: &MetadataRecord) -> MetadataRecord {
    let copied = record
        .encode_value(written_version(record))
        .ok()
        .and_then(|bytes| MetadataRecord::decode_value(bytes).ok());
    debug_assert!(copied.is_some(), "a record that was read can be written");
    copied.unwrap_or_else(|| record.clone())
}
