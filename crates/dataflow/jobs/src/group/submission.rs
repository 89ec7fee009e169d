//! The records of one commit of a member, on their way to the driver's transaction. They share one buffer.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use mainstem_client::{NewRecord, Record};
use mainstem_protocol::Str;
use mainstem_protocol::hash::partition_of_key;

use super::schedule::Outcome;
use crate::log::Offsets;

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
    bytes: Bytes,
    /// Consecutive records of one topic.
    runs: Vec<(Str, Vec<Encoded>)>,
    headers: Vec<(Range<usize>, Option<Range<usize>>)>,
}

impl Records {
    pub(super) fn copy<'a>(records: impl Iterator<Item = NewRecord<'a>>) -> Self {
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
                Some((_, run)) => run.push(encoded),
                None => runs.push((record.topic.clone(), vec![encoded])),
            }
        }
        Self {
            bytes: bytes.into(),
            runs,
            headers,
        }
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &Str> {
        self.runs.iter().map(|(topic, _)| topic)
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Chooses the partitions of a topic's records as a producer does, and returns them as a consumer gets them, but without offsets.
    ///
    /// Records without a key go to the partition that `turn` picks. `None` if a record names a partition beyond `count`.
    pub(super) fn route(
        &mut self,
        topic: &Str,
        count: u32,
        turn: u64,
    ) -> Option<BTreeMap<i32, Vec<Record>>> {
        let sticky = u32::try_from(turn.checked_rem(count.into())?).ok()?;
        let (bytes, mut routed) = (&self.bytes, BTreeMap::<i32, Vec<Record>>::new());
        let part = |range: &Range<usize>| bytes.slice(range.clone());
        let own = self.runs.iter_mut().filter(|run| run.0 == *topic);
        for record in own.flat_map(|run| &mut run.1) {
            let key = record.key.as_ref().map(part);
            let hashed = || {
                key.as_ref()
                    .map_or(sticky, |key| partition_of_key(key, count))
            };
            let partition = *record
                .partition
                .get_or_insert_with(|| hashed().cast_signed());
            if partition.cast_unsigned() >= count {
                return None;
            }
            let headers = self.headers[record.headers.clone()].iter();
            routed.entry(partition).or_default().push(Record {
                topic: topic.clone(),
                partition,
                offset: 0,
                timestamp: record.timestamp,
                key,
                value: record.value.as_ref().map(part),
                headers: Vec::from_iter(
                    headers.map(|(name, value)| (part(name), value.as_ref().map(part))),
                ),
            });
        }
        Some(routed)
    }

    /// The argument of [`Self::iter`].
    pub(super) fn headers(&self) -> Vec<Header<'_>> {
        let headers = self.headers.iter();
        Vec::from_iter(
            headers.map(|(name, value)| (self.part(name), value.as_ref().map(|it| self.part(it)))),
        )
    }

    pub(super) fn iter<'a>(
        &'a self,
        headers: &'a [Header<'a>],
    ) -> impl Iterator<Item = NewRecord<'a>> {
        self.runs.iter().flat_map(move |(topic, run)| {
            run.iter().map(move |record| NewRecord {
                topic,
                partition: record.partition,
                timestamp: record.timestamp,
                key: record.key.as_ref().map(|it| self.part(it)),
                value: record.value.as_ref().map(|it| self.part(it)),
                headers: &headers[record.headers.clone()],
            })
        })
    }

    fn part(&self, range: &Range<usize>) -> &[u8] {
        &self.bytes[range.clone()]
    }
}
