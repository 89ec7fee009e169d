//! What a member does while its driver doesn't respond. The driver is inside a call then, so it can neither report lags nor find the cause.
//!
//! Example: the topic of one view has too few in-sync replicas, so the group's commit can't end. A waiting member finds that in the metadata, and
//! ends the commit. All members restart, and the one with that topic stays out until it takes records again.

use std::collections::BTreeSet;

use mainstem_protocol::Str;

use super::Member;
use crate::group::{Board, JobGroup};
use crate::job::Job;
use crate::limits::STALL_LOOK;
use crate::log::{JobLog, LogError, LogTopic};
use crate::status::Gauges;

impl<L: JobLog> Member<'_, L> {
    /// Waits for the driver's claim or commit, and does its looks meanwhile.
    pub(super) async fn await_group(
        &mut self,
        is_ready: &dyn Fn(&Board) -> bool,
    ) -> Result<(), LogError> {
        let Self {
            own,
            group,
            job,
            gauges,
            wake,
            ticket,
            commits_with_group,
            ..
        } = self;
        let ready = async {
            while !group.change_for((job, *ticket), |board| is_ready(board))? {
                wake.notified().await;
            }
            Ok(())
        };
        let is_starting = !*commits_with_group;
        let looks = async {
            loop {
                own.sleep(STALL_LOOK).await;
                // The driver reports a cluster that is down, and the next look tries again.
                let _ = Box::pin(find_refusal(*own, group, &job.name)).await;
                let _ = Box::pin(measure_lag(*own, (job, gauges), is_starting)).await;
            }
        };
        tokio::select! {
            biased;
            ready = ready => ready,
            never = looks => never,
        }
    }

    /// Fails if a topic of this job would hold back the transaction of the whole group.
    pub(super) async fn check_writable(&mut self) -> Result<(), LogError> {
        if self.group_id().is_none() {
            return Ok(());
        }
        let mut topics = self.written.clone();
        topics.extend(self.output.iter().cloned().chain([self.job.state_topic()]));
        let Some(topic) = self.own.unwritable(&Vec::from_iter(topics)).await?.pop() else {
            return Ok(());
        };
        // The refusal says more than a failure of this look.
        let _ = Box::pin(measure_lag(self.own, (self.job, &self.gauges), true)).await;
        Err(LogError::Unwritable { topic })
    }
}

/// Ends the driver's commit if a topic refuses it, and some member could go on without that topic. Only the commit's first member looks.
async fn find_refusal(log: &mut impl JobLog, group: &JobGroup, job: &Str) -> Result<(), LogError> {
    let written = {
        let board = group.board();
        if board.committing.first() != Some(job) || board.own_memberships.len() < 2 {
            return Ok(());
        }
        let all = board.own_memberships.values().flat_map(|it| &it.written);
        Vec::from_iter(all.cloned().collect::<BTreeSet<_>>())
    };
    let mut refusing = log.unwritable(&written).await?;
    let mut board = group.board();
    let mut members = board.own_memberships.values();
    if members.any(|it| !refusing.iter().any(|topic| it.written.contains(topic)))
        && let Some(topic) = refusing.pop()
    {
        board.refusal = Some(LogError::Unwritable { topic });
        group.0.refused.notify_one();
    }
    Ok(())
}

/// The offsets of the job's consumer group can be a few seconds old, so the lag is never too small.
async fn measure_lag(
    log: &mut impl JobLog,
    (job, gauges): (&Job, &Gauges),
    is_starting: bool,
) -> Result<(), LogError> {
    if is_starting {
        log.connect().await?;
    }
    let inputs = Vec::from_iter(job.tables.iter().chain(&job.streams).cloned());
    let (next, topics) = (
        log.committed(&job.id()).await?,
        log.find_all(&inputs).await?,
    );
    let lag_of = |topic: &LogTopic| {
        let ranges = topic.places().zip(topic.partitions.values());
        let lags = ranges.map(|(place, range)| {
            range.end - range.start.max(next.get(&place).copied().unwrap_or(0))
        });
        lags.map(|it| it.max(0).unsigned_abs()).sum::<u64>()
    };
    gauges.set_lag(topics.values().map(lag_of).sum());
    Ok(())
}
