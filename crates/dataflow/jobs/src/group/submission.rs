//! The records of one commit of a member, on their way to the driver's transaction.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use mainstem_client::{NewRecord, Record};
use mainstem_protocol::Str;
use mainstem_protocol::hash::partition_of_key;

use super::schedule::Outcome;
use crate::limits::WRITE_CHUNK;
use crate::log::Offsets;
use crate::output::{OutputRecord, Results};

/// A header as the writer takes it.
pub(super) type Header<'a> = (&'a [u8], Option<&'a [u8]>);

/// What a member wants committed.
#[derive(Debug)]
pub(super) struct Submission {
    pub(super) job: Str,
    pub(super) ticket: u64,
    pub(super) records: Records,
    /// Where the partitions of its output must end, because dependents have counted on that.
    pub(super) expected: Offsets,
    /// True if some of the records are for its output.
    pub(super) has_output: bool,
    /// Set if the commit ends its turn.
    pub(super) outcome: Option<Outcome>,
}

#[derive(Debug)]
struct Encoded {
    partition: Option<i32>,
    timestamp: i64,
    key: Option<Range<usize>>,
    value: Option<Range<usize>>,
    /// Its part of [`Records::headers`].
    headers: Range<usize>,
}

#[derive(Debug)]
pub(super) struct Records {
    /// The results of the step. They are most of the records, so they are moved and never copied.
    results: Vec<Vec<OutputRecord>>,
    /// The results that dependents read from the cache, for each partition.
    shared: Vec<Arc<Vec<Record>>>,
    /// The topics of all records, without neighbouring repetitions.
    topics: Vec<Str>,
    /// The keys, values and headers of all other records.
    bytes: Bytes,
    /// With those of the results.
    size: usize,
    /// Consecutive records of one topic. The lists are short, because a long one would be copied as it grows.
    runs: Vec<(Str, Vec<Encoded>)>,
    headers: Vec<(Range<usize>, Option<Range<usize>>)>,
}

impl Records {
    pub(super) fn new<'a>(results: Results, records: impl Iterator<Item = NewRecord<'a>>) -> Self {
        let (mut bytes, mut headers) = (Vec::new(), Vec::new());
        let mut runs: Vec<(Str, Vec<Encoded>)> = Vec::new();
        let mut store = |part: &[u8]| {
            bytes.extend_from_slice(part);
            bytes.len() - part.len()..bytes.len()
        };
        for record in records {
            let first = headers.len();
            for (name, value) in record.headers {
                headers.push((store(name), value.map(&mut store)));
            }
            let encoded = Encoded {
                partition: record.partition,
                timestamp: record.timestamp,
                key: record.key.map(&mut store),
                value: record.value.map(&mut store),
                headers: first..headers.len(),
            };
            match runs.last_mut().filter(|(topic, _)| topic == record.topic) {
                Some((_, run)) if run.len() < WRITE_CHUNK => run.push(encoded),
                full => {
                    let mut run = Vec::with_capacity(full.map_or(1, |_| WRITE_CHUNK));
                    run.push(encoded);
                    runs.push((record.topic.clone(), run));
                }
            }
        }
        let pieces = results.pieces.iter();
        let same_topic = pieces.flat_map(|it| it.chunk_by(|left, right| left.topic == right.topic));
        let topics = same_topic.map(|run| &run[0].topic);
        let mut topics = Vec::from_iter(topics.chain(runs.iter().map(|run| &run.0)).cloned());
        topics.dedup();
        Self {
            topics,
            size: results.bytes + bytes.len(),
            results: results.pieces,
            shared: Vec::new(),
            bytes: bytes.into(),
            runs,
            headers,
        }
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &Str> {
        self.topics.iter()
    }

    pub(super) fn bytes(&self) -> usize {
        self.size
    }

    /// Takes the results, and chooses their partitions as a producer does. Returns them as a consumer gets them, but without offsets.
    ///
    /// Records without a key go to the partition that `turn` picks. `None` if one is for another topic, or names a partition beyond `count`.
    pub(super) fn route(&mut self, topic: &Str, count: u32, turn: u64) -> Option<Vec<Vec<Record>>> {
        let sticky = u32::try_from(turn.checked_rem(count.into())?).ok()?;
        let mut counts = vec![0; count as usize];
        for record in self.results.iter_mut().flatten() {
            let key = record.key.as_ref();
            let hashed = || key.map_or(sticky, |key| partition_of_key(key, count));
            let partition = record.partition.unwrap_or_else(|| hashed().cast_signed());
            *counts
                .get_mut(partition.cast_unsigned() as usize)
                .filter(|_| record.topic == *topic)? += 1;
            record.partition = Some(partition);
        }
        let mut routed = Vec::from_iter(counts.into_iter().map(Vec::with_capacity));
        for record in std::mem::take(&mut self.results).into_iter().flatten() {
            let partition = record.partition.expect("it was just chosen");
            routed[partition.cast_unsigned() as usize].push(Record {
                topic: record.topic,
                partition,
                offset: 0,
                timestamp: record.timestamp,
                key: record.key,
                value: record.value,
                headers: Vec::new(),
            });
        }
        Some(routed)
    }

    /// Takes back the routed results of a partition.
    pub(super) fn share(&mut self, results: Arc<Vec<Record>>) {
        self.shared.push(results);
    }

    /// The argument of [`Self::iter`].
    pub(super) fn headers(&self) -> Vec<Header<'_>> {
        let headers = self.headers.iter();
        Vec::from_iter(
            headers.map(|(name, value)| (self.part(name), value.as_ref().map(|it| self.part(it)))),
        )
    }

    /// All records, in the order of each partition.
    pub(super) fn iter<'a>(
        &'a self,
        headers: &'a [Header<'a>],
    ) -> impl Iterator<Item = NewRecord<'a>> {
        let shared = self.shared.iter().flat_map(|it| it.iter());
        let shared = shared.map(|record| NewRecord {
            topic: &record.topic,
            partition: Some(record.partition),
            timestamp: record.timestamp,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &[],
        });
        let others = self.runs.iter().flat_map(move |(topic, run)| {
            run.iter().map(move |record| NewRecord {
                topic,
                partition: record.partition,
                timestamp: record.timestamp,
                key: record.key.as_ref().map(|it| self.part(it)),
                value: record.value.as_ref().map(|it| self.part(it)),
                headers: &headers[record.headers.clone()],
            })
        });
        let results = self.results.iter().flatten().map(NewRecord::from);
        results.chain(shared).chain(others)
    }

    fn part(&self, range: &Range<usize>) -> &[u8] {
        &self.bytes[range.clone()]
    }
}
