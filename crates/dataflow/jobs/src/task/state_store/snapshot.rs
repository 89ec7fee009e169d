//! Snapshots of a small state. Compaction keeps the marker of each commit for a day, so a start would replay a million of them.
//!
//! A snapshot is one transaction that writes every entry again. The progress names its offset, and a start replays the topic from there.

use std::collections::BTreeMap;

use super::{PROGRESS, StateStore, progress_in};
use crate::job::JobError;
use crate::limits::{IDLE_WAIT, SNAPSHOT_BYTES_MAX, SNAPSHOT_OFFSETS, STATE_TAIL};
use crate::log::{JobLog, LogError, LogTopic};

impl StateStore {
    /// The larger the state, the rarer its snapshots, so they are a small part of its topic. Call it between steps.
    pub(super) async fn write_snapshot_if_due(
        &mut self,
        log: &mut impl JobLog,
    ) -> Result<(), JobError> {
        let bytes = self.state.memory() + self.runtime.memory();
        let is_small = bytes <= SNAPSHOT_BYTES_MAX && !self.state.committed.is_on_disk();
        if !is_small
            || self.progress.group.is_none()
            || self.offsets < SNAPSHOT_OFFSETS + bytes as u64 / 8
        {
            return Ok(());
        }
        let found = log.find(&self.topic).await?;
        let end = found.and_then(|it| Some(it.partitions.get(&0)?.end));
        self.progress.snapshot = end.ok_or_else(|| LogError::Missing {
            topic: self.topic.clone(),
        })?;
        PROGRESS.put(
            &mut self.runtime,
            &self.progress.encode(),
            self.progress.is_split(),
        );
        self.state.change_all();
        self.runtime.change_all();
        let now = log.now();
        log.commit(self.records(&mut Vec::new(), now)).await?;
        self.commit();
        self.offsets = 0;
        Ok(())
    }
}

/// Where a replay must start. That is the start of the topic, unless its last records name a snapshot.
pub(super) async fn find(log: &mut impl JobLog, topic: &LogTopic) -> Result<i64, LogError> {
    let (place, range) = ((topic.name.clone(), 0), &topic.partitions[&0]);
    if range.end.abs_diff(range.start) < SNAPSHOT_OFFSETS {
        return Ok(range.start);
    }
    let topics = BTreeMap::from([(topic.name.clone(), topic.clone())]);
    log.assign(&topics, &[(place.clone(), range.end - STATE_TAIL)].into());
    let mut last = None;
    while log.positions()[&place] < range.end {
        last = log
            .poll(IDLE_WAIT)
            .await?
            .iter()
            .rev()
            .find_map(progress_in)
            .or(last);
    }
    // The reader's next request waits at the end of the topic.
    log.assign(&BTreeMap::new(), &BTreeMap::new());
    Ok(last.map_or(0, |it| it.snapshot).max(range.start))
}
