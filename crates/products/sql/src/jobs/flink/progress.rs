//! Reports a view on Flink like any other: its counters, its dead letters, and the offsets of its consumer group.
//!
//! Flink commits the offsets of each input to a group of its own. It leaves out empty partitions, and stops before transaction markers.
//! The view's own group has the slowest of them, moved past markers. A user confirms a loss by moving it to the log start.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_client::when::now_ms;
use mainstem_client::{
    ClientError, Cluster, Consumer, ConsumerOptions, Isolation, OffsetSpec, StartOffset,
};
use mainstem_exec::topics::places;
use mainstem_jobs::{Job, JobStatus, PositionOverride, TopicPartition};
use mainstem_protocol::dead_letter;

use super::course::InputGap;
use super::error::FlinkError;
use super::script::Reader;
use crate::jobs::view::View;
use crate::limits::FLINK_CAUSES_MAX;

/// How long one report waits for dead letters.
const LETTERS: Duration = Duration::from_millis(10);

pub(super) struct Progress {
    cluster: Cluster,
    job: Job,
    result: String,
    inputs: Vec<Reader>,
    /// Older dead letters belong to an earlier view of this name.
    created_ms: i64,
    letters: Consumer,
    causes: BTreeMap<String, u64>,
    /// The offsets of the view's group. `None` before the first report.
    positions: Option<BTreeMap<TopicPartition, i64>>,
    /// Their sum when the last checkpoint was noticed.
    checkpointed: i64,
    /// The end of the result, and the timestamp of the oldest unread record, at the last report.
    written: Option<i64>,
    oldest: Option<i64>,
}

/// Where one input is in one partition.
struct Reading {
    place: TopicPartition,
    log_start: i64,
    /// The offset in Flink's last checkpoint.
    checkpointed: i64,
    /// The next offset that the view needs. It can be later.
    next: i64,
}

impl Progress {
    /// `number` is that of the view's definition, which is its time of creation in microseconds.
    pub(super) fn new(cluster: &Cluster, view: &View, inputs: Vec<Reader>, number: u64) -> Self {
        let options = ConsumerOptions {
            isolation: Isolation::ReadCommitted,
            reset: Some(StartOffset::Earliest),
            ..ConsumerOptions::default()
        };
        Self {
            cluster: cluster.clone(),
            job: Job {
                dead_letters: (&view.dead_letters).into(),
                ..Job::new(&view.name, &[])
            },
            result: view.topic.clone(),
            inputs,
            created_ms: (number / 1000).cast_signed(),
            letters: Consumer::new(cluster, options),
            causes: BTreeMap::new(),
            positions: None,
            checkpointed: 0,
            written: None,
            oldest: None,
        }
    }

    /// The sum of the result's end offsets, with uncommitted records.
    pub(super) async fn result_end(&self) -> Result<i64, ClientError> {
        let places = places(&self.cluster, &self.result).await?;
        Ok(self
            .cluster
            .offsets(&places, OffsetSpec::Latest)
            .await?
            .values()
            .sum())
    }

    /// `has_committed` is true if Flink has a new checkpoint.
    pub(super) async fn report(
        &mut self,
        status: &JobStatus,
        has_committed: bool,
    ) -> Result<(), FlinkError> {
        let (mut positions, mut overtaken) = (BTreeMap::new(), Vec::new());
        // If two inputs read one topic, the slower one counts.
        for reading in self.readings().await? {
            overtaken.extend(
                (reading.next < reading.log_start)
                    .then(|| (reading.place.clone(), reading.log_start)),
            );
            let least = positions.entry(reading.place).or_insert(reading.next);
            *least = reading.next.min(*least);
        }
        let overtaken = BTreeMap::from_iter(overtaken);
        let places: Vec<TopicPartition> = positions.keys().cloned().collect();
        let (mut lag, mut oldest) = (0, None::<i64>);
        for (place, end) in self
            .cluster
            .offsets(&places, OffsetSpec::LastStable)
            .await?
        {
            let Some(next) = positions.get_mut(&place).filter(|next| **next < end) else {
                continue;
            };
            let first = overtaken.get(&place).unwrap_or(next);
            let unread = self.cluster.unread(&place.0, place.1, *first..end).await?;
            if unread.records == 0 && !overtaken.contains_key(&place) {
                *next = end;
            }
            lag += unread.records;
            oldest = oldest.into_iter().chain(unread.oldest).min();
        }
        status.set_lag(lag);
        self.count_letters(status).await?;
        let total = |positions: &BTreeMap<TopicPartition, i64>| positions.values().sum::<i64>();
        let growth = |before: Option<i64>, now: i64| {
            before
                .and_then(|before| usize::try_from(now - before).ok())
                .unwrap_or(0)
        };
        let before = self.positions.as_ref().map(total);
        // An offset that stays isn't stored again, or it could overwrite a user's confirmation.
        let mut moved = positions.clone();
        let published = self.cluster.committed(&self.job.id()).await?;
        moved.retain(|place, next| published.get(place) < Some(next));
        if !moved.is_empty() {
            self.cluster.set_committed(&self.job.id(), &moved).await?;
        }
        let (end, read, now) = (
            self.result_end().await?,
            growth(before, total(&positions)),
            now_ms(),
        );
        status.note_read(read);
        let written = growth(Some(*self.written.get_or_insert(end)), end);
        if read > 0 || (has_committed && written > 0) {
            status.note_committed(written, self.oldest.unwrap_or(now), now);
            self.written = Some(end);
        }
        if has_committed {
            // Watermarks follow their records on a timer, so what they close can be in the next checkpoint.
            status.set_processed(
                std::mem::replace(&mut self.checkpointed, total(&positions)).unsigned_abs(),
            );
        }
        (self.positions, self.oldest) = (Some(positions), oldest);
        Ok(())
    }

    pub(super) async fn gap(&self) -> Result<InputGap, FlinkError> {
        let (mut worst, mut unread) = (InputGap::None, BTreeMap::new());
        for Reading {
            place,
            log_start,
            checkpointed,
            next,
        } in self.readings().await?
        {
            let jump = PositionOverride::of(&place, &(log_start..i64::MAX), next, None);
            if let Some(description) = jump.and_then(|it| it.unconfirmed_gap(&BTreeMap::new())) {
                let most: &mut u64 = unread.entry(place).or_default();
                *most = log_start.abs_diff(next).max(*most);
                let offsets = unread.values().sum();
                worst = InputGap::Unconfirmed {
                    offsets,
                    description,
                };
            } else if checkpointed < log_start {
                worst = worst.max(InputGap::Accepted);
            }
        }
        Ok(worst)
    }

    /// Gives Flink's groups the offsets that they lack, because a strict job starts there.
    async fn readings(&self) -> Result<Vec<Reading>, FlinkError> {
        let (published, mut all) = (self.cluster.committed(&self.job.id()).await?, Vec::new());
        for Reader { topic, group } in &self.inputs {
            let places = places(&self.cluster, topic).await?;
            if places.is_empty() {
                return Err(FlinkError::MissingTopic {
                    topic: topic.clone(),
                });
            }
            let starts = self.cluster.offsets(&places, OffsetSpec::Earliest).await?;
            let (committed, mut missing) = (self.cluster.committed(group).await?, BTreeMap::new());
            for (place, log_start) in starts {
                let known = published.get(&place).copied();
                let checkpointed = committed.get(&place).copied().unwrap_or_else(|| {
                    *missing
                        .entry(place.clone())
                        .or_insert(known.unwrap_or(log_start))
                });
                let next = checkpointed.max(known.unwrap_or(0));
                all.push(Reading {
                    place,
                    log_start,
                    checkpointed,
                    next,
                });
            }
            if !missing.is_empty() {
                self.cluster.set_committed(group, &missing).await?;
            }
        }
        Ok(all)
    }

    async fn count_letters(&mut self, status: &JobStatus) -> Result<(), ClientError> {
        if self.letters.positions().is_empty() {
            let places = places(&self.cluster, &self.job.dead_letters).await?;
            self.letters
                .assign_all(&places, StartOffset::Earliest)
                .await?;
        }
        for letter in self.letters.poll(LETTERS).await? {
            let header = |name: &str| {
                std::str::from_utf8(
                    letter
                        .headers
                        .iter()
                        .rfind(|(key, _)| key == name.as_bytes())?
                        .1
                        .as_deref()?,
                )
                .ok()
            };
            if let Some(cause) = header(dead_letter::MESSAGE)
                && header(dead_letter::JOB) == Some(&*self.job.name)
                && letter.timestamp >= self.created_ms
            {
                let has_room =
                    self.causes.len() < FLINK_CAUSES_MAX || self.causes.contains_key(cause);
                *self
                    .causes
                    .entry(if has_room { cause } else { "other causes" }.to_owned())
                    .or_default() += 1;
            }
        }
        status.set_dead_letters(self.causes.clone());
        Ok(())
    }
}
