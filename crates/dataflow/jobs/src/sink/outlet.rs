//! Passes records to a connector's sink, and traces its refusals back to them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use mainstem_client::Record;
use mainstem_plugin::{self as plugin, BadRecord, Commit, Error, Origin, Partition};
use mainstem_protocol::Str;

use super::Refused;
use super::partitions::Partitions;
use crate::clock::progress::InputPosition;
use crate::limits::PENDING_BYTES;
use crate::log::LogTopic;
use crate::task::intake::size;

/// The sink of a connector, for one start.
pub struct Outlet {
    sink: Box<dyn plugin::Sink>,
    partitions: Partitions,
    /// That of the previous record.
    last: Option<Arc<Partition>>,
    /// The records since the last commit as they were read, if a refusal needs them.
    originals: Option<Vec<Record>>,
    bytes: usize,
    held: Vec<InputPosition>,
}

impl Outlet {
    /// Without `has_letters`, a refused record comes back with only its place.
    pub fn new(sink: Box<dyn plugin::Sink>, has_letters: bool) -> Self {
        Self {
            sink,
            partitions: Partitions::default(),
            last: None,
            originals: has_letters.then(Vec::new),
            bytes: 0,
            held: Vec::new(),
        }
    }

    /// Takes over all partitions of these topics, then returns the positions that the sink has for them.
    pub async fn claim(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
    ) -> Result<Vec<InputPosition>, Error> {
        self.partitions = Partitions::of(topics);
        let kept = self.sink.claim(&self.partitions.list()).await?;
        Ok(self.partitions.to_job(&kept))
    }

    /// The claimed partition that a record is from.
    pub fn partition_of(&mut self, record: &Record) -> &Arc<Partition> {
        self.last
            .take_if(|last| last.index != record.partition || record.topic != *last.topic);
        self.last
            .get_or_insert_with(|| self.partitions.get(&record.topic, record.partition))
    }

    /// Buffers what a record was decoded to.
    pub fn put(&mut self, record: &Record, decoded: plugin::Record) -> Result<(), BadRecord> {
        let origin = Origin {
            partition: self.partition_of(record).clone(),
            offset: record.offset,
        };
        self.sink.put(origin, decoded)?;
        self.bytes += size(record);
        if let Some(originals) = &mut self.originals {
            originals.push(record.clone());
        }
        Ok(())
    }

    /// See [`plugin::Sink::keeps_positions`].
    pub fn keeps_positions(&self) -> bool {
        self.sink.keeps_positions()
    }

    /// See [`plugin::Sink::has_stored_positions`].
    pub fn has_stored_positions(&self) -> bool {
        self.sink.has_stored_positions()
    }

    /// True if the sink must commit, whatever the time is.
    pub fn is_full(&self) -> bool {
        self.bytes >= PENDING_BYTES
    }

    /// See [`plugin::Sink::is_congested`].
    pub fn is_congested(&self) -> bool {
        self.sink.is_congested()
    }

    /// See [`plugin::Sink::repeats_commits`].
    pub fn repeats_commits(&self) -> bool {
        self.sink.repeats_commits()
    }

    /// See [`plugin::Sink::stamp_commit`].
    pub fn stamp_commit(&mut self, stamp: i64) {
        self.sink.stamp_commit(stamp);
    }

    pub fn is_due(&self, since: Duration) -> bool {
        self.is_full() || self.sink.is_due(since)
    }

    /// See [`super::JobSink::commit`]. The positions are those of claimed partitions.
    pub async fn commit(
        &mut self,
        positions: &[InputPosition],
    ) -> Result<Vec<Refused<BadRecord>>, Error> {
        let positions = self.partitions.to_sink(positions);
        self.store(Some(&positions)).await
    }

    /// See [`plugin::Sink::takes_parts`].
    pub fn takes_parts(&self) -> bool {
        self.sink.takes_parts()
    }

    /// See [`plugin::Sink::upserts`].
    pub fn upserts(&self) -> bool {
        self.sink.upserts()
    }

    /// See [`super::JobSink::write_part`].
    pub async fn write_part(&mut self) -> Result<Vec<Refused<BadRecord>>, Error> {
        self.store(None).await
    }

    async fn store(
        &mut self,
        positions: Option<&[plugin::Position]>,
    ) -> Result<Vec<Refused<BadRecord>>, Error> {
        let held = loop {
            let stored = match positions {
                Some(positions) => self.sink.commit(positions),
                None => self.sink.write_part(),
            };
            match stored.await? {
                Commit::Stored => break Vec::new(),
                Commit::Holding(held) => break held,
                // To the caller, an empty list would mean that everything is stored.
                Commit::Refused(refused) if refused.is_empty() => {}
                Commit::Refused(refused) => return self.trace(refused),
            }
        };
        self.held = self.partitions.to_job(&held);
        self.originals = self.originals.is_some().then(Vec::new);
        self.bytes = 0;
        Ok(Vec::new())
    }

    /// See [`super::JobSink::held`].
    pub fn held(&self) -> &[InputPosition] {
        &self.held
    }

    /// See [`plugin::Sink::take_dropped`].
    pub fn take_dropped(&mut self) -> usize {
        self.sink.take_dropped()
    }

    /// See [`plugin::Sink::warning`].
    pub fn warning(&self) -> Option<String> {
        self.sink.warning()
    }

    /// See [`plugin::Sink::existing_rows`].
    pub async fn existing_rows(&mut self, topic: &str) -> Result<Option<String>, Error> {
        self.sink.existing_rows(topic).await
    }

    /// See [`plugin::Sink::replace_rows`].
    pub async fn replace_rows(&mut self, replacement: plugin::RowReplacement) -> Result<(), Error> {
        self.sink.replace_rows(replacement).await
    }

    pub fn partitions(&self) -> Vec<Arc<Partition>> {
        self.partitions.list()
    }

    /// Buffers the deletion of a row that an earlier topic had. It has no record, so `number` gives it an offset before the topic's start.
    pub fn put_removal(&mut self, number: i64, removal: plugin::Record) -> Result<(), Error> {
        let first = self.partitions.list().into_iter().next();
        let origin = Origin {
            partition: first.ok_or_else(|| Error::retry("the topic has no partition"))?,
            offset: -1 - number,
        };
        let put = self.sink.put(origin, removal);
        put.map_err(|cause| Error::fatal(format!("an old row can't be deleted: {cause}")))
    }

    /// Commits the positions at the start of each partition.
    pub async fn commit_start(&mut self) -> Result<(), Error> {
        let starts = self.partitions.list().into_iter();
        let starts = starts.map(|partition| plugin::Position { partition, next: 0 });
        // Without records, a refusal is an error.
        self.store(Some(&Vec::from_iter(starts))).await.map(drop)
    }

    fn trace(
        &mut self,
        refused: Vec<(Origin, BadRecord)>,
    ) -> Result<Vec<Refused<BadRecord>>, Error> {
        fn place(record: &Record) -> (&str, i32, i64) {
            (record.topic.as_str(), record.partition, record.offset)
        }
        if let Some(originals) = &mut self.originals {
            originals.sort_by(|left, right| place(left).cmp(&place(right)));
        }
        let trace = |(Origin { partition, offset }, cause): (Origin, BadRecord)| {
            let wanted = Record {
                topic: Str::from(&*partition.topic),
                partition: partition.index,
                offset,
                growths: 0,
                timestamp: -1,
                key: None,
                value: None,
                headers: Vec::new(),
            };
            let Some(originals) = &self.originals else {
                return Ok((wanted, cause));
            };
            match originals.binary_search_by_key(&place(&wanted), place) {
                Ok(at) => Ok((originals[at].clone(), cause)),
                Err(_) if offset < 0 => Err(Error::fatal(format!(
                    "an old row can't be deleted: {cause}"
                ))),
                Err(_) => Err(Error::fatal(format!(
                    "the sink refuses offset {offset} of {}-{}, which it got before its last commit: {cause}",
                    partition.topic, partition.index
                ))),
            }
        };
        refused.into_iter().map(trace).collect()
    }
}
