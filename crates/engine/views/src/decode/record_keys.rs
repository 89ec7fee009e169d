//! How the record keys of a TABLE relate to its primary key. They decide the partition of a record, what compaction keeps, and what a deletion names.

use std::hash::{BuildHasher, Hash, Hasher};
use std::sync::Arc;

use datafusion::common::HashMap;
use datafusion::common::hash_utils::RandomState;
use mainstem_client::BorrowedRecord;
use mainstem_rows::schema::TopicSchema;

use super::keys;
use super::mapping::Mapping;
use super::value::ScalarValue;
use crate::limits::{WATCHED_KEYS_MAX, WATCHED_RECORDS};

/// The record key of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordKey {
    Primary,
    /// It has the values of the primary key, and this text around them. Example: `order-` for `order-7`.
    Around(String),
    Other,
}

impl RecordKey {
    pub(super) fn of(
        topic: &TopicSchema,
        (key, mapping): (&[u8], &Mapping),
        row: &[ScalarValue<'_>],
    ) -> Self {
        let named = keys::row(topic, key, mapping);
        if named
            .as_ref()
            .is_ok_and(|named| hash(topic, named) == hash(topic, row))
        {
            return Self::Primary;
        }
        let mut rest = String::from_utf8_lossy(key).into_owned();
        for at in &topic.primary_key {
            let place = match &row[*at] {
                ScalarValue::Text(text) => {
                    rest.rfind(&**text).map(|start| start..start + text.len())
                }
                ScalarValue::Int(number) => find_number(&rest, key, (*number).into()),
                ScalarValue::BigInt(number) => find_number(&rest, key, *number),
                // A date or a decimal has too many spellings in a text.
                _ if named.is_err() => return Self::Around(String::new()),
                _ => None,
            };
            match place {
                Some(place) => rest.replace_range(place, "\0"),
                None => return Self::Other,
            }
        }
        Self::Around(rest)
    }
}

/// Where a key has a number: in its last run of digits with that value, or as a whole if it is binary.
fn find_number(text: &str, key: &[u8], number: i64) -> Option<std::ops::Range<usize>> {
    if matches!(key.len(), 4 | 8) && number.to_be_bytes().ends_with(key) {
        return Some(0..text.len());
    }
    let mut end = text.len();
    for run in text.as_bytes().rsplit(|byte| !byte.is_ascii_digit()) {
        let start = end - run.len();
        if str::from_utf8(run).is_ok_and(|run| run.parse() == Ok(number.unsigned_abs())) {
            return Some(start..end);
        }
        end = start.saturating_sub(1);
    }
    None
}

/// Looks for signs that the records of a row aren't applied as their writer meant.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyWatch {
    compared: usize,
    has_other_keys: bool,
    has_tombstones: bool,
    /// The partitions of the first primary keys, by their hashes.
    partitions: Arc<HashMap<u64, i32>>,
    is_split: bool,
}

impl KeyWatch {
    /// True until it has compared enough record keys.
    pub(super) fn wants_key(&self) -> bool {
        self.compared < WATCHED_RECORDS
    }

    pub(super) fn note_key(&mut self, key: Option<&RecordKey>) {
        self.compared += 1;
        self.has_other_keys |= key.is_some_and(|key| *key != RecordKey::Primary);
    }

    pub(super) fn note_tombstone(&mut self) {
        self.has_tombstones = true;
    }

    /// Notes a row that is written or deleted.
    pub(super) fn note_row(
        &mut self,
        topic: &TopicSchema,
        row: &[ScalarValue<'_>],
        record: &BorrowedRecord<'_>,
    ) {
        self.note_record(hash(topic, row), record);
    }

    /// The same with the values of its primary key.
    pub(super) fn note_primary_key(
        &mut self,
        key: &[ScalarValue<'_>],
        record: &BorrowedRecord<'_>,
    ) {
        self.note_record(hash_all(&mut key.iter()), record);
    }

    /// A record key may move when partitions are added. Readers then take the newest version.
    fn note_record(&mut self, key: u64, record: &BorrowedRecord<'_>) {
        if record.growths == 0 || record.key.is_none() {
            self.note_place(key, record.partition);
        }
    }

    /// Adds what a copy has found in other records.
    pub(super) fn include(&mut self, other: &Self) {
        self.compared = self.compared.max(other.compared);
        self.has_other_keys |= other.has_other_keys;
        self.has_tombstones |= other.has_tombstones;
        self.is_split |= other.is_split;
        if !Arc::ptr_eq(&self.partitions, &other.partitions) {
            for (key, partition) in other.partitions.iter() {
                self.note_place(*key, *partition);
            }
        }
    }

    fn note_place(&mut self, key: u64, partition: i32) {
        match self.partitions.get(&key) {
            Some(known) => self.is_split |= *known != partition,
            None if self.partitions.len() < WATCHED_KEYS_MAX => {
                Arc::make_mut(&mut self.partitions).insert(key, partition);
            }
            None => {}
        }
    }

    pub(super) fn doubts(&self, schema: &TopicSchema) -> Vec<String> {
        let (topic, mut doubts) = (&schema.topic, Vec::new());
        if self.has_other_keys && self.has_tombstones {
            doubts.push(format!(
                "the record keys of topic {topic} aren't the PRIMARY KEY ({}), so a deletion misses its row or hits another; write the primary key as the record key",
                keys::names(schema)
            ));
        }
        if self.is_split {
            doubts.push(format!(
                "records of one row are in several partitions of topic {topic}, so an old one can win; write the rows to a new topic, with the primary key as the record key"
            ));
        }
        doubts
    }
}

/// The hash of a row's primary key.
fn hash(topic: &TopicSchema, row: &[ScalarValue<'_>]) -> u64 {
    hash_all(&mut topic.primary_key.iter().filter_map(|at| row.get(*at)))
}

fn hash_all(values: &mut dyn Iterator<Item = &ScalarValue<'_>>) -> u64 {
    let mut hasher = RandomState::with_seed(0).build_hasher();
    for value in values {
        match value {
            ScalarValue::Nested(parts) => hasher.write_u64(hash_all(&mut parts.iter())),
            ScalarValue::Null => hasher.write_u8(2),
            ScalarValue::Boolean(value) => value.hash(&mut hasher),
            ScalarValue::Int(value) | ScalarValue::Date(value) => value.hash(&mut hasher),
            ScalarValue::BigInt(value)
            | ScalarValue::Timestamp(value)
            | ScalarValue::Time(value) => value.hash(&mut hasher),
            ScalarValue::Interval(value) => value.hash(&mut hasher),
            ScalarValue::Double(value) => value.to_bits().hash(&mut hasher),
            ScalarValue::Decimal(value) => value.hash(&mut hasher),
            ScalarValue::Text(value) => value.hash(&mut hasher),
        }
    }
    hasher.finish()
}
