//! Records that a statement couldn't use, by cause. Each is counted, and the first ones of each cause can be found again.

use std::collections::BTreeMap;
use std::sync::Mutex;

use mainstem_stdx::lock;

use crate::decode::Cause;
use crate::limits::{CAUSES_MAX, PLACES_MAX};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordPlace {
    pub partition: i32,
    pub offset: i64,
}

/// The broken records of one topic with the same cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenRecords {
    pub topic: String,
    /// `None` for records that came after too many different causes to count each.
    pub cause: Option<Cause>,
    pub count: u64,
    /// Where the first ones are.
    pub first: Vec<RecordPlace>,
}

/// Counts the broken records of a running statement.
#[derive(Debug, Default)]
pub struct Broken {
    found: Mutex<Found>,
}

#[derive(Debug, Default)]
struct Found {
    causes: BTreeMap<(String, Option<Cause>), (u64, Vec<RecordPlace>)>,
    /// The offset after the last broken record. A query may read a topic several times, always in order.
    next: BTreeMap<(String, i32), i64>,
}

impl Broken {
    pub(crate) fn note(&self, topic: &str, cause: Cause, place: RecordPlace) {
        let mut found = lock(&self.found);
        let next = found
            .next
            .entry((topic.to_owned(), place.partition))
            .or_default();
        if place.offset < *next {
            return;
        }
        *next = place.offset + 1;
        let mut key = (topic.to_owned(), Some(cause));
        if found.causes.len() >= CAUSES_MAX && !found.causes.contains_key(&key) {
            key.1 = None;
        }
        let (count, first) = found.causes.entry(key).or_default();
        *count += 1;
        if first.len() < PLACES_MAX {
            first.push(place);
        }
    }

    /// What was found so far, the most frequent cause first.
    pub fn report(&self) -> Vec<BrokenRecords> {
        let found = lock(&self.found);
        let records = found
            .causes
            .iter()
            .map(|((topic, cause), (count, first))| BrokenRecords {
                topic: topic.clone(),
                cause: cause.clone(),
                count: *count,
                first: first.clone(),
            });
        let mut report: Vec<BrokenRecords> = records.collect();
        report.sort_by_key(|records| std::cmp::Reverse(records.count));
        report
    }
}
