//! The local copy of a state: when it is written, trusted and deleted.
//!
//! A state gets a copy if it must leave memory, or if it is so large that replaying its topic would take long. The topic stays the truth, so
//! the remedy for any doubt is to delete the copy.

use std::sync::Arc;

use mainstem_problem::{Problem, ProblemKind};

use super::marker::LocalCopyMarker;
use super::{STAMP, StateStore};
use crate::clock::ms;
use crate::job::JobError;
use crate::limits::{COPIED_STATE_BYTES, COPY_AGE, LOAD_BYTES, LOAD_MARGIN, RESTART, TAIL_BYTES};
use crate::log::{JobLog, LogError, LogTopic};
use crate::state::JobState;
use crate::state::committed::Committed;
use crate::state::disk::{Disk, DiskError, StateSpace, list};
use crate::status::JobStatus;

/// What decides the next write of the copy.
#[derive(Debug, Default)]
pub(super) struct Local {
    /// About the bytes of the topic after the stamp of the copy.
    pub(super) tail: usize,
    /// `None` if the copy has no stamp.
    stamped_at: Option<i64>,
    /// When a write last failed that the job could do without.
    failed_at: Option<i64>,
    /// Each one doubles the memory that must be free before the state returns, so that it doesn't move back and forth.
    evictions: u32,
}

impl StateStore {
    /// Opens the local copy, and replays the rest of the topic. If it returns false, there is no copy, and the state store is still empty.
    pub(super) async fn resume(
        &mut self,
        log: &mut impl JobLog,
        topic: &LogTopic,
        status: &JobStatus,
    ) -> Result<bool, JobError> {
        let Some(space) = status.space().filter(|it| it.path(&self.topic).exists()) else {
            return Ok(false);
        };
        let disk = match space.lock(&self.topic).and_then(Disk::open) {
            Ok(disk) => disk,
            // The previous run of the job may still be closing it.
            Err(cause @ DiskError::Locked) => return Err(self.disk_error(status, cause)),
            Err(cause) => {
                tracing::warn!(
                    "{}; the state is rebuilt from its topic",
                    self.disk_error(status, cause)
                );
                return Ok(false);
            }
        };
        for (key, value) in list::decode(&disk.label().unwrap_or_default()) {
            self.runtime.load(key, Some(value));
        }
        self.state.committed = Committed::on_disk(disk);
        let retention = log.tombstone_retention(&self.topic).await?;
        if let Some(stamp) = self.runtime.get(STAMP).and_then(LocalCopyMarker::decode)
            && stamp.fits(topic, None, log.now(), retention)
        {
            self.local.stamped_at = Some(stamp.time);
            let found_at = self.replay(log, topic, Some(&stamp), status).await?;
            if found_at.is_some() && stamp.fits(topic, found_at, log.now(), retention) {
                return Ok(true);
            }
        }
        tracing::warn!(topic = %self.topic, "the local copy of a state is stale; the state is rebuilt from its topic");
        self.state.committed.delete_files();
        (self.runtime, self.local) = (JobState::default(), Local::default());
        Ok(false)
    }

    /// Keeps a state within its memory while its topic is replayed. What this writes has no stamp.
    pub(super) async fn tend_replay(
        &mut self,
        log: &mut impl JobLog,
        status: &JobStatus,
    ) -> Result<(), JobError> {
        while let Some(space) = status.space()
            && self.must_shrink(space, status)
        {
            self.write(log, space, false, status).await?;
        }
        self.report(status);
        Ok(())
    }

    /// Moves the state between memory and disk, and keeps the tail short. Call it between steps.
    pub(crate) async fn tend(
        &mut self,
        log: &mut impl JobLog,
        status: &JobStatus,
    ) -> Result<(), JobError> {
        self.write_snapshot_if_due(log).await?;
        let Some(space) = status.space() else {
            return Ok(());
        };
        while self.must_shrink(space, status) || self.is_copy_due(log.now()) {
            self.write(log, space, true, status).await?;
        }
        let entries = &mut self.state.committed;
        let wanted = entries
            .measure()
            .saturating_mul(LOAD_MARGIN << self.local.evictions.min(16));
        if !entries.is_in_memory() && wanted < space.free_memory() + entries.loaded() as u64 {
            let loaded = entries.load(LOAD_BYTES);
            loaded.map_err(|cause| self.disk_error(status, cause))?;
        } else if entries.is_in_memory() && entries.loaded() < COPIED_STATE_BYTES / 2 {
            entries.delete_files();
        }
        self.report(status);
        Ok(())
    }

    pub(crate) fn disk_error(&self, status: &JobStatus, cause: DiskError) -> JobError {
        let path = status
            .space()
            .map(|it| it.path(&self.topic))
            .unwrap_or_default();
        JobError::Disk { path, cause }
    }

    fn report(&mut self, status: &JobStatus) {
        status.set_state_bytes(self.state.memory());
        status.set_disk_bytes(self.state.committed.measure());
    }

    fn must_shrink(&self, space: &StateSpace, status: &JobStatus) -> bool {
        let memory = self.state.memory() as u64;
        if memory == 0 {
            status.set_crowded(false);
        }
        memory > space.memory() || status.is_crowded()
    }

    fn is_copy_due(&self, now: i64) -> bool {
        let Local {
            tail,
            stamped_at,
            failed_at,
            ..
        } = self.local;
        let is_old = |at: Option<i64>| at.is_none_or(|at| (now - at).abs() >= ms(COPY_AGE));
        is_old(failed_at)
            && match self.state.committed.is_on_disk() {
                true => tail >= TAIL_BYTES || (tail > 0 && is_old(stamped_at)),
                false => self.state.memory() >= COPIED_STATE_BYTES,
            }
    }

    /// Tries once to write the copy, and frees memory if that is needed. Fails only if entries are lost, or if the log fails.
    async fn write(
        &mut self,
        log: &mut impl JobLog,
        space: &Arc<StateSpace>,
        is_stamped: bool,
        status: &JobStatus,
    ) -> Result<(), JobError> {
        self.report(status);
        if let Err(cause) = space.check_room(self.state.committed.unwritten() as u64) {
            return self.postpone(log, space, cause, status).await;
        }
        let label = match is_stamped {
            true => self.stamp(log).await?,
            false => Vec::new(),
        };
        let must_shrink = self.must_shrink(space, status);
        let entries = &mut self.state.committed;
        match entries.write(space, &self.topic, &label) {
            Ok(()) => {}
            Err(cause) if entries.is_in_memory() => {
                return self.postpone(log, space, cause, status).await;
            }
            Err(cause) => return Err(self.disk_error(status, cause)),
        }
        if must_shrink {
            self.local.evictions += u32::from(entries.loaded() > 0);
            entries.evict();
        }
        (self.local.tail, self.local.stamped_at) = (0, is_stamped.then(|| log.now()));
        self.report(status);
        Ok(())
    }

    /// The disk takes nothing now. The job waits if it needs the memory, and otherwise goes on.
    async fn postpone(
        &mut self,
        log: &mut impl JobLog,
        space: &StateSpace,
        cause: DiskError,
        status: &JobStatus,
    ) -> Result<(), JobError> {
        if self.state.committed.is_in_memory() {
            self.state.committed.delete_files();
        }
        let problem = self.disk_error(status, cause);
        if self.must_shrink(space, status) {
            let cause = format!("{problem}; nothing is lost, and the job waits");
            status.report(Problem::new(ProblemKind::StateDisk, cause));
            return status
                .unless_stopped(log.sleep(RESTART.1))
                .await
                .ok_or(JobError::Stopped);
        }
        tracing::warn!("{problem}; the next start of the job takes longer");
        self.local.failed_at = Some(log.now());
        Ok(())
    }

    /// Commits a new stamp. Returns the label for the copy: all entries of the runtime, including the stamp.
    async fn stamp(&mut self, log: &mut impl JobLog) -> Result<Vec<u8>, JobError> {
        let (topic, now) = (log.find(&self.topic).await?, log.now());
        let stamp = topic.and_then(|topic| LocalCopyMarker::new(&topic, now));
        let stamp = stamp.ok_or_else(|| LogError::Missing {
            topic: self.topic.clone(),
        })?;
        assert!(self.changed().next().is_none(), "no step is open");
        self.runtime.set(STAMP, Some(stamp.encode().as_bytes()));
        log.commit(self.records(&mut Vec::new(), now)).await?;
        self.runtime.commit();
        Ok(list::encode(self.runtime.scan(b"")))
    }
}
