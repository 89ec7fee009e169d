//! The consumer group of a job. The job doesn't read its offsets, but lag and `sql --wait` depend on them.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_protocol::Str;

use crate::clock::ms;
use crate::limits::{LOOK, OFFSETS_AGE, OFFSETS_BURST, OFFSETS_PAUSE};
use crate::log::{JobLog, TopicPartition};
use crate::status::JobStatus;

#[derive(Debug)]
pub(crate) struct ConsumerGroup {
    id: Str,
    /// The time between two commits while the job stays busy.
    pub(crate) interval: Duration,
    /// Each commit adds the interval to this debt, and time pays it off. It is in milliseconds, as of the last commit.
    debt: i64,
    offsets: BTreeMap<TopicPartition, i64>,
    committed_at: i64,
    /// When the last commit failed.
    failed_at: Option<i64>,
}

impl ConsumerGroup {
    pub(crate) fn new(id: Str) -> Self {
        Self {
            id,
            interval: OFFSETS_PAUSE,
            debt: 0,
            offsets: BTreeMap::new(),
            committed_at: 0,
            failed_at: None,
        }
    }

    /// Lets the next commits come as quickly as after a rest.
    pub(crate) fn clear_debt(&mut self) {
        self.debt = 0;
    }

    /// The shortest time from the last commit to the next one.
    fn pause(&self) -> Duration {
        let excess = self.debt - (OFFSETS_BURST - 1) * ms(self.interval);
        OFFSETS_PAUSE.max(Duration::from_millis(u64::try_from(excess).unwrap_or(0)))
    }

    /// The time until the next commit is due. `None` if the group has these positions.
    pub(crate) fn due_in(
        &self,
        positions: &BTreeMap<TopicPartition, i64>,
        now: i64,
    ) -> Option<Duration> {
        let (last, pause) = self
            .failed_at
            .map_or((self.committed_at, self.pause()), |at| (at, LOOK));
        let age = Duration::from_millis(now.abs_diff(last));
        (self.offsets != *positions).then(|| pause.saturating_sub(age))
    }

    /// Commits positions as its offsets, unless that was done a moment ago. True if it has them now.
    pub(crate) async fn publish(
        &mut self,
        log: &mut impl JobLog,
        positions: &BTreeMap<TopicPartition, i64>,
        is_awaited: bool,
        status: &JobStatus,
    ) -> bool {
        let (is_same, age) = (
            self.offsets == *positions,
            (log.now() - self.committed_at).abs(),
        );
        let is_due = match is_same {
            true => age >= ms(OFFSETS_AGE),
            false => is_awaited || age >= ms(self.pause()),
        };
        let has_just_failed = |at: i64| (log.now() - at).abs() < ms(LOOK);
        if !is_due || (!is_awaited && self.failed_at.is_some_and(has_just_failed)) {
            return is_same;
        }
        // After a failure, the job goes on and retries.
        let id = &self.id;
        let result = log.publish(id, positions).await;
        if result.is_ok() {
            let most = OFFSETS_BURST * ms(self.interval);
            self.debt = most.min((self.debt - age).max(0) + ms(self.interval));
            (self.offsets, self.committed_at) = (positions.clone(), log.now());
        }
        self.failed_at = result.is_err().then(|| log.now());
        let problem =
            |error| format!("can't commit the offsets of group {id}, so its lag is stale: {error}");
        status.set_unpublished(result.err().map(problem));
        is_same || self.failed_at.is_none()
    }
}
