//! Records that a statement couldn't use, by cause. Each is counted, and the first ones of each cause can be found again.
//! Doubts about the records that it could use are collected here too.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Mutex;

use bytes::Bytes;
use mainstem_client::Record;
use mainstem_protocol::Str;
use mainstem_stdx::lock;

use crate::decode::DecodeErrorCause;
use crate::limits::{CAUSES_MAX, PLACES_MAX, UNREPLACED_MAX};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordPlace {
    pub partition: i32,
    pub offset: i64,
}

impl RecordPlace {
    pub fn of(record: &Record) -> Self {
        Self {
            partition: record.partition,
            offset: record.offset,
        }
    }
}

/// The broken records of one topic with the same cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenRecords {
    pub topic: String,
    /// `None` for records that came after too many different causes to count each.
    pub cause: Option<DecodeErrorCause>,
    pub count: u64,
    /// Where the first ones are.
    pub first: Vec<RecordPlace>,
    /// The field that didn't fit in the first one.
    example: Option<String>,
}

impl BrokenRecords {
    /// One line for the reader of a result.
    pub fn warning(&self) -> String {
        let (count, topic) = (self.count, &self.topic);
        let noun = if count == 1 { "record" } else { "records" };
        format!("{count} {noun} of {topic} left out: {}", self.reason())
    }

    /// Why they were left out, with the field of the first one.
    pub fn reason(&self) -> String {
        match (&self.cause, &self.example) {
            (None, _) => "other reasons".to_owned(),
            (Some(cause), None) => cause.to_string(),
            (Some(cause), Some(example)) if self.count == 1 => format!("{cause}: {example}"),
            (Some(cause), Some(example)) => format!("{cause}, such as {example}"),
        }
    }
}

/// Counts the broken records of a running statement.
#[derive(Debug, Default)]
pub struct Broken {
    found: Mutex<Found>,
}

#[derive(Debug, Default)]
struct Found {
    causes: BTreeMap<(String, Option<DecodeErrorCause>), BrokenRecords>,
    /// The offsets whose broken records are counted, as sorted ranges with gaps between them. A query may read a topic several times.
    counted: BTreeMap<(Str, i32), Vec<Range<i64>>>,
    /// By name of a source or table: the doubts of its longest read, and the records of that read.
    doubts: BTreeMap<String, (u64, Vec<String>)>,
    /// By the same name: the columns that the statement uses.
    used: BTreeMap<String, BTreeSet<usize>>,
    /// A doubt about the statement's own arithmetic.
    lost_digits: Option<&'static str>,
}

impl Found {
    fn count(&mut self, topic: &str, mut cause: DecodeErrorCause, place: RecordPlace) {
        let example = cause.take_example();
        let mut key = (topic.to_owned(), Some(cause));
        if self.causes.len() >= CAUSES_MAX && !self.causes.contains_key(&key) {
            key.1 = None;
        }
        let records = self
            .causes
            .entry(key)
            .or_insert_with_key(|(topic, cause)| BrokenRecords {
                topic: topic.clone(),
                cause: cause.clone(),
                count: 0,
                first: Vec::new(),
                example,
            });
        records.count += 1;
        if records.first.len() < PLACES_MAX {
            records.first.push(place);
        }
    }
}

impl Broken {
    /// For a reader that has noted all broken records before this one.
    pub fn note(&self, topic: &str, cause: DecodeErrorCause, place: RecordPlace) {
        let read = (place.partition, 0..place.offset + 1);
        self.note_all(topic, read, &[(place.offset, cause)]);
    }

    /// Notes those of `broken` that are in this range of a partition. The range has no others.
    pub fn note_all(
        &self,
        topic: &str,
        (partition, range): (i32, Range<i64>),
        broken: &[(i64, DecodeErrorCause)],
    ) {
        let (mut found, key) = (lock(&self.found), (Str::from(topic), partition));
        let mut counted = found.counted.remove(&key).unwrap_or_default();
        let first = counted.partition_point(|it| it.end < range.start);
        let near = first..counted.partition_point(|it| it.start <= range.end);
        for (offset, cause) in broken {
            if range.contains(offset) && !counted[near.clone()].iter().any(|it| it.contains(offset))
            {
                let offset = *offset;
                found.count(topic, cause.clone(), RecordPlace { partition, offset });
            }
        }
        let join = |all: Range<i64>, it: Range<i64>| all.start.min(it.start)..all.end.max(it.end);
        let joined = counted.drain(near).fold(range, join);
        counted.insert(first, joined);
        found.counted.insert(key, counted);
    }

    /// Replaces the doubts about a source or table, unless another read of it has seen more records.
    pub fn set_doubts(&self, name: &str, records: u64, doubts: Vec<String>) {
        let mut found = lock(&self.found);
        let old = found.doubts.entry(name.to_owned()).or_default();
        if records >= old.0 {
            *old = (records, doubts);
        }
    }

    /// Takes over what an index has found in its topic, as if the statement had read all of it.
    pub fn adopt(&self, index: &Self) {
        let (other, mut found) = (lock(&index.found), lock(&self.found));
        found.causes.extend(other.causes.clone());
        for (place, counted) in other.counted.iter() {
            found.counted.insert(place.clone(), counted.clone());
        }
        found.doubts.extend(other.doubts.clone());
    }

    pub fn note_used(&self, name: &str, columns: impl Iterator<Item = usize>) {
        let mut found = lock(&self.found);
        found
            .used
            .entry(name.to_owned())
            .or_default()
            .extend(columns);
    }

    /// The columns of a source or table that the statement uses. `None` if nobody has noted them.
    pub fn used(&self, name: &str) -> Option<Vec<usize>> {
        Some(lock(&self.found).used.get(name)?.iter().copied().collect())
    }

    pub fn note_lost_digits(&self, warning: &'static str) {
        lock(&self.found).lost_digits = Some(warning);
    }

    /// Why the rows so far may be wrong.
    pub fn doubts(&self) -> Vec<String> {
        let found = lock(&self.found);
        found
            .doubts
            .values()
            .flat_map(|(_, doubts)| doubts.clone())
            .chain(found.lost_digits.map(str::to_owned))
            .collect()
    }

    /// What was found so far, the most frequent cause first.
    pub fn report(&self) -> Vec<BrokenRecords> {
        let mut report: Vec<BrokenRecords> = lock(&self.found).causes.values().cloned().collect();
        report.sort_by_key(|records| std::cmp::Reverse(records.count));
        report
    }
}

/// The broken change events of a table whose rows have no later event. After a change of a type, the old versions of a row may not fit.
#[derive(Default)]
pub struct UnreplacedEvents {
    /// In the order of their records.
    all: Vec<Option<(RecordPlace, DecodeErrorCause)>>,
    by_key: BTreeMap<Bytes, usize>,
}

impl UnreplacedEvents {
    /// If there are too many, they are reported at once.
    pub fn add(&mut self, record: &Record, cause: DecodeErrorCause, broken: &Broken) {
        if self.all.len() >= UNREPLACED_MAX {
            std::mem::take(self).report(&record.topic, broken);
        }
        self.replace(record);
        // A slice would keep the whole fetch in memory.
        if let Some(key) = record.key.as_deref().map(Bytes::copy_from_slice) {
            self.by_key.insert(key, self.all.len());
        }
        self.all.push(Some((RecordPlace::of(record), cause)));
    }

    #[inline]
    pub fn replace(&mut self, record: &Record) {
        if !self.all.is_empty()
            && let Some(at) = record.key.as_ref().and_then(|key| self.by_key.remove(key))
        {
            self.all[at] = None;
        }
    }

    pub fn report(self, topic: &str, broken: &Broken) {
        for (place, cause) in self.all.into_iter().flatten() {
            broken.note(topic, cause, place);
        }
    }
}
