//! Keeps a job that was told to stop from committing again. Its own transactional id isn't enough, because its group commits for it.
//!
//! Fencing a group makes all of its views start again. So a view that stops releases its topics, and the caller waits a moment for that.

use std::time::Instant;

use mainstem_client::{ClientError, Cluster, Consumer, ConsumerOptions, Isolation, OffsetSpec};
use mainstem_protocol::Str;

use crate::job::Job;
use crate::limits::{IDLE_WAIT, MEMBER_WAIT, RELEASE_TIME, STATE_TAIL};
use crate::task::state_store::progress_in;

/// Fences a job and its group.
pub async fn fence_job(cluster: &Cluster, job: &Job) -> Result<(), ClientError> {
    let began = Instant::now();
    while began.elapsed() < RELEASE_TIME && group_of(cluster, job).await?.is_some() {
        tokio::time::sleep(MEMBER_WAIT).await;
    }
    cluster.fence_producer(&job.id()).await?;
    fence_group_of(cluster, job).await
}

/// Fences the group of a job, unless the job has left it. Claim the job's own id first, so that it can't join another.
pub async fn fence_group_of(cluster: &Cluster, job: &Job) -> Result<(), ClientError> {
    match group_of(cluster, job).await? {
        Some(group) => cluster.fence_producer(&group).await,
        None => Ok(()),
    }
}

/// Searches the state topic backwards. A job joins a group before the group writes for it, so an open transaction hides no membership.
async fn group_of(cluster: &Cluster, job: &Job) -> Result<Option<Str>, ClientError> {
    let (topic, mut size) = (job.state_topic(), STATE_TAIL);
    if cluster.find_topic(&topic).await?.is_none() {
        return Ok(None);
    }
    let offset = async |spec| {
        Ok::<_, ClientError>(cluster.offset(&topic, 0, spec).await?.map_or(0, |it| it.0))
    };
    let (start, mut end) = (
        offset(OffsetSpec::Earliest).await?,
        offset(OffsetSpec::LastStable).await?,
    );
    let options = ConsumerOptions {
        isolation: Isolation::ReadCommitted,
        max_wait: MEMBER_WAIT,
        ..ConsumerOptions::default()
    };
    let mut consumer = Consumer::new(cluster, options);
    while start < end {
        let (first, mut last) = (start.max(end - size), None);
        consumer.seek(&topic, 0, first);
        while consumer.positions().values().any(|next| *next < end) {
            let records = consumer.poll(IDLE_WAIT).await?;
            last = records.iter().rev().find_map(progress_in).or(last);
        }
        if let Some(progress) = last {
            return Ok(progress.group);
        }
        (end, size) = (first, size * 4);
    }
    Ok(None)
}
