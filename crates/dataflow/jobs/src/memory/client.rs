//! A worker's client of the log in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use mainstem_client::cut::{CutFinder, TransactionCut, UncutTopics};
use mainstem_client::{NewRecord, NewTopic, ReadError, Record, RecordList};
use mainstem_protocol::Str;
use mainstem_stdx::lock;
use tokio::sync::watch;

use super::alarm::pass;
use super::faults::{Fate, Planner};
use super::{Contents, Faults, Marker, MemoryLog};
use crate::clock::ms;
use crate::limits::{IDLE_WAIT, STARTS_MAX, TRANSACTION_TIME, TRANSACTION_WAIT};
use crate::log::{JobLog, LogError, LogTopic, PartitionOffsets, ReopenableLog, TopicPartition};
use crate::points::{CommitPointEntry, PointIndex};

/// How long a call takes.
pub(super) const CALL: Duration = Duration::from_millis(1);
/// Records of a poll, and of one that gets a small piece.
const POLL_MAX: usize = 10_000;
const PIECE_MAX: u64 = 5;
/// With faults, a marker is written up to so many milliseconds after its commit.
const MARKER_DELAY: u64 = 20;

/// A worker's client of the log in memory.
#[derive(Debug)]
pub struct MemoryClient {
    log: MemoryLog,
    planner: Arc<Mutex<Planner>>,
    /// The transactional id, and the number of the claim.
    claimed: Option<(Str, u64)>,
    /// Claims since the last commit.
    starts: u64,
    ids: BTreeMap<Str, Str>,
    positions: BTreeMap<TopicPartition, i64>,
    gaps: PartitionOffsets,
    transactional_ends: PartitionOffsets,
    cuts: CutFinder,
    paused: BTreeSet<TopicPartition>,
}

impl MemoryClient {
    pub(super) fn new(log: MemoryLog, faults: Faults) -> Self {
        Self {
            log,
            planner: Arc::new(Mutex::new(Planner::new(faults))),
            claimed: None,
            starts: 0,
            ids: BTreeMap::new(),
            positions: BTreeMap::new(),
            gaps: PartitionOffsets::new(),
            transactional_ends: PartitionOffsets::new(),
            cuts: CutFinder::default(),
            paused: BTreeSet::new(),
        }
    }

    /// The number of calls so far.
    pub fn calls(&self) -> u64 {
        lock(&self.planner).calls()
    }

    /// Makes a call, unless it fails. `call` learns whether it should take effect.
    fn call<T>(
        &mut self,
        call: impl FnOnce(&mut Self, &mut Contents) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        let number = lock(&self.planner).calls();
        let fate = lock(&self.planner).next();
        let log = self.log.clone();
        let mut contents = log.contents();
        contents.advance(CALL);
        let failure = LogError::Planned { call: number };
        match fate {
            Fate::Works => call(self, &mut contents),
            Fate::FailsBefore => Err(failure),
            Fate::FailsAfter => call(self, &mut contents).and(Err(failure)),
        }
    }

    /// Reads the next piece of one partition that has something to read.
    fn read(&mut self, contents: &mut Contents) -> Result<Option<Vec<Record>>, LogError> {
        let mut waiting = Vec::new();
        for (place, position) in &self.positions {
            check(contents, &self.ids, &place.0)?;
            let Some(partition) = contents.partition(place) else {
                continue;
            };
            if !(partition.start()..=partition.end()).contains(position) {
                return Err(LogError::Read(ReadError::OutOfRange {
                    topic: place.0.clone(),
                    partition: place.1,
                    offset: *position,
                }));
            }
            let stable = contents.stable_end(place).unwrap_or(0);
            if *position < stable && !self.paused.contains(place) {
                waiting.push((place.clone(), stable));
            }
        }
        let count = u64::try_from(waiting.len()).unwrap_or(0);
        let mut planner = lock(&self.planner);
        let (next, max) = match planner.is_shuffled() {
            true => (planner.below(count), 1 + planner.below(PIECE_MAX)),
            false => (0, u64::MAX),
        };
        let next = usize::try_from(next).unwrap_or(0);
        let Some((place, stable)) = waiting.into_iter().nth(next) else {
            return Ok(None);
        };
        let max = usize::try_from(max).unwrap_or(POLL_MAX).min(POLL_MAX);
        let position = self.positions.entry(place.clone()).or_default();
        let Some(partition) = contents.partition(&place) else {
            return Ok(None);
        };
        let (records, after) = partition.read(*position..stable, max);
        let gap = partition.gap_in(*position..after);
        let last = partition.transactional(*position..after).last();
        (self.transactional_ends).extend(last.map(|it| (place.clone(), it.offsets.end)));
        *position = after;
        self.gaps.extend(gap.map(|gap| (place, gap)));
        Ok(Some(records))
    }
}

/// Fails if a topic isn't the one that the client began to read.
fn check(contents: &Contents, ids: &BTreeMap<Str, Str>, topic: &Str) -> Result<(), LogError> {
    let found = contents.topics.get(topic).map(|found| found.id.to_string());
    let topic = topic.clone();
    match found {
        None => Err(LogError::Missing { topic }),
        Some(found) if ids.get(&topic).is_none_or(|id| *id != found.as_str()) => {
            Err(LogError::Replaced { topic })
        }
        Some(_) => Ok(()),
    }
}

impl ReopenableLog for MemoryClient {
    /// Both count their calls together.
    fn reopen(&self) -> Self {
        Self {
            planner: self.planner.clone(),
            ..Self::new(self.log.clone(), Faults::None)
        }
    }
}

impl JobLog for MemoryClient {
    fn now(&self) -> i64 {
        self.log.contents().now
    }

    async fn sleep(&mut self, time: Duration) {
        self.log.wait(time, false).await;
    }

    async fn wait_for_quota(&mut self) {
        while self.log.contents().is_throttled {
            pass().await;
        }
    }

    async fn claim(&mut self, id: &Str) -> Result<(), LogError> {
        self.connect().await?;
        self.starts += 1;
        if self.starts > STARTS_MAX {
            let starts = self.starts;
            return Err(LogError::Stuck { starts });
        }
        self.call(|client, contents| {
            client.claimed = Some((id.clone(), contents.claim(id)));
            Ok(())
        })
    }

    async fn connect(&mut self) -> Result<(), LogError> {
        self.assign(&BTreeMap::new(), &PartitionOffsets::new());
        (self.claimed, self.cuts) = (None, CutFinder::default());
        Ok(())
    }

    async fn fence(&mut self, id: &Str) -> Result<(), LogError> {
        self.call(|_, contents| {
            contents.claim(id);
            Ok(())
        })
    }

    async fn topics(&mut self) -> Result<Vec<Str>, LogError> {
        self.call(|_, contents| Ok(contents.topics.keys().cloned().collect()))
    }

    async fn find_all(&mut self, topics: &[Str]) -> Result<BTreeMap<Str, LogTopic>, LogError> {
        self.call(|_, contents| {
            let found = topics.iter().filter_map(|name| {
                let found = contents.topics.get(name)?;
                let partitions = (0..).zip(&found.partitions);
                let topic = LogTopic {
                    name: name.clone(),
                    id: Str::from(found.id.to_string()),
                    growths: found.growths,
                    partitions: partitions
                        .map(|(index, partition)| (index, partition.start()..partition.end()))
                        .collect(),
                };
                Some((name.clone(), topic))
            });
            Ok(found.collect())
        })
    }

    async fn stable_ends(
        &mut self,
        places: &[TopicPartition],
    ) -> Result<PartitionOffsets, LogError> {
        self.call(|_, contents| {
            let end = |place: &TopicPartition| Some((place.clone(), contents.stable_end(place)?));
            Ok(places.iter().filter_map(end).collect())
        })
    }

    async fn cut(
        &mut self,
        places: &[TopicPartition],
    ) -> Result<Result<TransactionCut, UncutTopics>, LogError> {
        let stable = self.stable_ends(places).await?;
        let Ok(cut) = self
            .cuts
            .find(&mut self.log, &stable, TRANSACTION_WAIT)
            .await;
        let mut contents = self.log.contents();
        let nexts = places
            .iter()
            .map(|(topic, index)| (topic.clone(), index + 1));
        let new = nexts.filter(|it| !stable.contains_key(it) && contents.partition(it).is_some());
        let grown = BTreeSet::from_iter(new.map(|it| it.0));
        Ok(if grown.is_empty() {
            cut
        } else {
            Err(UncutTopics(grown))
        })
    }

    fn transactional_ends(&self) -> &PartitionOffsets {
        &self.transactional_ends
    }

    async fn unwritable(&mut self, topics: &[Str]) -> Result<Vec<Str>, LogError> {
        let refusing = &self.log.contents().refusing;
        Ok(Vec::from_iter(
            topics.iter().filter(|it| refusing.contains(*it)).cloned(),
        ))
    }

    async fn create(&mut self, topic: &NewTopic) -> Result<bool, LogError> {
        self.call(|_, contents| {
            let name = Str::from(&topic.name);
            let is_new = !contents.topics.contains_key(&name);
            if is_new {
                let partitions = topic.partitions.unwrap_or(1);
                contents.create(&name, usize::try_from(partitions).unwrap_or(1));
            }
            Ok(is_new)
        })
    }

    async fn grow(&mut self, topic: &Str, partitions: usize) -> Result<(), LogError> {
        self.call(|_, contents| {
            if !contents.topics.contains_key(topic) {
                return Err(LogError::NoOutput {
                    topic: topic.clone(),
                });
            }
            contents.create(topic, partitions);
            Ok(())
        })
    }

    fn assign(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
        positions: &BTreeMap<TopicPartition, i64>,
    ) {
        let ids = topics.iter();
        self.ids = ids
            .map(|(name, topic)| (name.clone(), topic.id.clone()))
            .collect();
        self.positions.clone_from(positions);
        self.paused.retain(|place| positions.contains_key(place));
        self.transactional_ends
            .retain(|place, _| positions.contains_key(place));
        self.gaps.retain(|place, _| topics.contains_key(&place.0));
    }

    fn set_paused(&mut self, place: &TopicPartition, is_paused: bool) {
        match is_paused {
            true => self.paused.insert(place.clone()),
            false => self.paused.remove(place),
        };
    }

    async fn poll_list(&mut self, wait: Duration) -> Result<RecordList, LogError> {
        pass().await;
        let found = self.call(Self::read)?;
        if found.is_none() {
            self.log.wait(wait, true).await;
        }
        Ok(RecordList::copy_from(&found.unwrap_or_default()))
    }

    fn positions(&self) -> &BTreeMap<TopicPartition, i64> {
        &self.positions
    }

    fn gaps(&self) -> &PartitionOffsets {
        &self.gaps
    }

    async fn commit_at<'a>(
        &mut self,
        records: impl Iterator<Item = NewRecord<'a>>,
        expected: &PartitionOffsets,
    ) -> Result<PartitionOffsets, LogError> {
        // A view computes its next step meanwhile.
        pass().await;
        let records = Vec::from_iter(records);
        let is_refused = |it: &NewRecord<'_>| self.log.contents().refusing.contains(it.topic);
        while records.iter().any(is_refused) {
            self.log.wait(IDLE_WAIT, false).await;
        }
        let failure = LogError::Planned {
            call: lock(&self.planner).calls(),
        };
        let fate = lock(&self.planner).next();
        let log = self.log.clone();
        let mut contents = log.contents();
        contents.advance(CALL);
        let (id, claim) = self.claimed.clone().unwrap_or_default();
        if contents.claims.get(&id) != Some(&claim) {
            return Err(LogError::Fenced { id });
        }
        for topic in self.ids.keys() {
            check(&contents, &self.ids, topic)?;
        }
        let mut written = Vec::new();
        for record in records {
            let topic = record.topic.clone();
            let place = contents.place(&record);
            written.push((place.ok_or(LogError::NoOutput { topic })?, record));
        }
        // A transaction begins only once the previous one is complete.
        contents.write_markers(|it| it.id == id);
        let mut firsts = PartitionOffsets::new();
        for (place, _) in &written {
            let end = contents.partition(place).map_or(0, |it| it.end());
            firsts.insert(place.clone(), end);
        }
        let mut ends = firsts.clone();
        for (place, _) in &written {
            *ends.entry(place.clone()).or_default() += 1;
        }
        let checked = LogError::check_ends(&ends, expected);
        // An aborted transaction takes offsets, too.
        for (place, record) in written {
            contents.append(place, &record, fate != Fate::FailsBefore && checked.is_ok());
        }
        let mut planner = lock(&self.planner);
        for (place, first) in firsts {
            let delay = match (fate, planner.is_shuffled()) {
                (Fate::FailsBefore, _) => ms(TRANSACTION_TIME),
                (_, true) => planner.below(MARKER_DELAY).cast_signed(),
                (_, false) => 0,
            };
            let (id, due) = (id.clone(), contents.elapsed + delay);
            contents.markers.push(Marker {
                id,
                place,
                first,
                due,
                producer: None,
            });
        }
        drop(planner);
        contents.advance(Duration::ZERO);
        contents.transactions += 1;
        checked?;
        match fate {
            Fate::Works => {
                self.starts = 0;
                Ok(ends)
            }
            Fate::FailsBefore | Fate::FailsAfter => Err(failure),
        }
    }

    fn points(&self) -> watch::Receiver<PointIndex> {
        self.log.contents().points.subscribe()
    }

    async fn sync_points(&mut self) -> Result<(), LogError> {
        self.call(|_, _| Ok(()))
    }

    async fn publish_point(
        &mut self,
        writer: &Str,
        entries: &[(Str, CommitPointEntry)],
    ) -> Result<(), LogError> {
        // Readers may see the records of a commit before its point.
        pass().await;
        self.call(|_, contents| {
            contents.points.send_modify(|index| {
                for (topic, entry) in entries {
                    index.add(writer, topic, entry.clone(), contents.now);
                }
            });
            Ok(())
        })
    }

    async fn committed(&mut self, group: &Str) -> Result<BTreeMap<TopicPartition, i64>, LogError> {
        self.call(|_, contents| Ok(contents.groups.get(group).cloned().unwrap_or_default()))
    }

    async fn publish(
        &mut self,
        group: &Str,
        positions: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), LogError> {
        self.call(|_, contents| {
            let group = contents.groups.entry(group.clone()).or_default();
            group.extend(positions.iter().map(|(place, next)| (place.clone(), *next)));
            Ok(())
        })
    }
}
