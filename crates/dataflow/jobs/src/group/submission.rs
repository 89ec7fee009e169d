//! The records of one commit of a member, on their way to the driver's transaction.

use mainstem_client::{NewRecord, RecordList};
use mainstem_protocol::Str;

use super::schedule::Outcome;
use crate::body::write_buffer::WriteBuffer;
use crate::log::PartitionOffsets;

/// A header as the writer takes it.
pub(super) type Header<'a> = (&'a [u8], Option<&'a [u8]>);
type OwnedHeader = (Vec<u8>, Option<Vec<u8>>);

/// What a member wants committed.
#[derive(Debug)]
pub(super) struct Submission {
    pub(super) job: Str,
    pub(super) ticket: u64,
    pub(super) records: Records,
    /// Where the partitions of its output must end, because dependents have counted on that.
    pub(super) expected: PartitionOffsets,
    /// True if some of the records are for its output.
    pub(super) has_output: bool,
    /// Set if the commit ends its turn.
    pub(super) outcome: Option<Outcome>,
}

#[derive(Debug)]
pub(super) struct Records {
    /// The results of the step, unless dependents read them.
    pub(super) results: WriteBuffer,
    /// The results that dependents read from the cache.
    pub(super) shared: RecordList,
    /// Dead letters, late records and the changes of the state.
    others: WriteBuffer,
    /// Those of `others`, up to the last record that has some.
    headers: Vec<Vec<OwnedHeader>>,
    /// The topics of all records, without neighbouring repetitions.
    topics: Vec<Str>,
    memory: usize,
}

impl Records {
    pub(super) fn new<'a>(
        results: WriteBuffer,
        records: impl Iterator<Item = NewRecord<'a>>,
    ) -> Self {
        let (mut others, mut headers, mut memory) = (WriteBuffer::default(), Vec::new(), 0);
        for (at, record) in records.enumerate() {
            others.push(&record);
            for (name, value) in record.headers {
                headers.resize_with(at + 1, Vec::new);
                headers[at].push((name.to_vec(), value.map(<[u8]>::to_vec)));
                memory += name.len() + value.map_or(0, <[u8]>::len);
            }
        }
        let mut topics = Vec::from_iter(results.topics().chain(others.topics()).cloned());
        topics.dedup();
        Self {
            memory: memory + results.memory() + others.memory(),
            results,
            shared: RecordList::default(),
            others,
            headers,
            topics,
        }
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &Str> {
        self.topics.iter()
    }

    pub(super) fn bytes(&self) -> usize {
        self.memory
    }

    /// The argument of [`Self::iter`].
    pub(super) fn headers(&self) -> Vec<Vec<Header<'_>>> {
        let of_records = self.headers.iter().map(|all| {
            let all = all.iter();
            Vec::from_iter(all.map(|(name, value)| (&name[..], value.as_deref())))
        });
        of_records.collect()
    }

    /// All records, in the order of each partition.
    pub(super) fn iter<'a>(
        &'a self,
        headers: &'a [Vec<Header<'a>>],
    ) -> impl Iterator<Item = NewRecord<'a>> {
        let shared = self.shared.iter().map(|record| NewRecord {
            topic: record.topic,
            partition: Some(record.partition),
            timestamp: record.timestamp,
            key: record.key,
            value: record.value,
            headers: self.results.headers,
        });
        let others = self
            .others
            .iter()
            .enumerate()
            .map(|(at, record)| NewRecord {
                headers: headers.get(at).map_or(&[], |it| it),
                ..record
            });
        self.results.iter().chain(shared).chain(others)
    }
}
