//! The loop of a group: look at the topics, read, begin an epoch, wait for the members, commit, and publish the point.

mod commit;
mod look;
mod read;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;

use mainstem_protocol::Str;
use tokio::sync::watch;

use super::JobGroup;
use crate::log::{JobLog, LogError, LogTopic, TopicPartition};
use crate::points::{Gate, PointIndex, PointWriter};

/// The driver of a group, during one claim of its transactional id.
struct Driver<'a, L> {
    group: &'a JobGroup,
    log: &'a mut L,
    gate: Gate,
    points: watch::Receiver<PointIndex>,
    writer: PointWriter,
    /// The topics that it reads, and those of them that no member writes.
    read: BTreeMap<Str, LogTopic>,
    origins: BTreeMap<Str, LogTopic>,
    paused: BTreeSet<TopicPartition>,
    /// The memory of the input that it has read since the cut last moved.
    uncut_bytes: usize,
    /// True if members have records to read that are in no epoch.
    has_unread: bool,
    /// Since when the view of each output has been missing.
    absent_since: BTreeMap<Str, i64>,
    /// The members that were busy at the last look, each with its last complete epoch.
    busy: BTreeMap<Str, Option<u64>>,
    looked_at: i64,
    checkpoint_at: i64,
    committed_at: i64,
}

/// Releases the members if the driver is dropped, or panics.
struct Closing<'a>(&'a JobGroup);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        let mut board = self.0.board();
        board.is_closed = true;
        board.fail(&LogError::Closed);
    }
}

impl JobGroup {
    /// Serves the members until it is dropped. It claims the transactional id only for a member that starts, so that it never takes the
    /// id back from a worker that has taken over.
    pub async fn drive(&self, log: &mut impl JobLog) -> Infallible {
        let _closing = Closing(self);
        loop {
            while !self
                .board()
                .own_memberships
                .values()
                .any(|it| it.failure.is_none())
            {
                self.0.news.notified().await;
            }
            match self.serve(log).await {
                Ok(()) => self.board().reset(),
                Err(error) => self.board().fail(&error),
            }
        }
    }

    /// Returns `Ok` if a member needs a new claim.
    async fn serve(&self, log: &mut impl JobLog) -> Result<(), LogError> {
        self.board().wants_claim = false;
        log.claim(&self.0.id).await?;
        let writer = PointWriter::start(log, self.0.id.clone()).await?;
        let points = log.points();
        self.change(|board| {
            let index = points.borrow();
            board
                .schedule
                .recall_endings(&index.topics_of(&self.0.id).collect());
            (board.schedule).recall_partial(index.partial_topics().cloned().collect());
            board.is_claimed = true;
            board.wake_all();
        });
        let mut driver = Driver {
            group: self,
            gate: Gate::with_checkpoints(),
            points,
            writer,
            read: BTreeMap::new(),
            origins: BTreeMap::new(),
            paused: BTreeSet::new(),
            uncut_bytes: 0,
            has_unread: false,
            absent_since: BTreeMap::new(),
            busy: BTreeMap::new(),
            looked_at: log.now(),
            checkpoint_at: log.now(),
            committed_at: 0,
            log,
        };
        while !self.board().wants_claim {
            driver.look().await?;
            driver.read().await?;
            driver.begin_epoch().await?;
            driver.await_members().await;
            driver.commit().await?;
        }
        Ok(())
    }
}

impl<L: JobLog> Driver<'_, L> {
    /// The milliseconds since a reading of the clock, which can go back.
    fn since(&self, then: i64) -> i64 {
        (self.log.now() - then).abs()
    }
}
