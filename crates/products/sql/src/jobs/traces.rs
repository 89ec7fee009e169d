//! What a job has in the cluster besides its report: its offsets and its topics.

use std::collections::BTreeMap;

use mainstem_client::{ClientError, Cluster, OffsetSpec};
use mainstem_exec::topics::places;
use mainstem_jobs::redrive::{self, DeadLetterOwner, Mailbox};
use mainstem_jobs::{Job, TopicPartition, fence_group_of};
use mainstem_protocol::ErrorCode;
use mainstem_syntax::error::SqlError;

/// The offsets up to which queries see these topics now. A topic that doesn't exist has none.
pub(crate) async fn ends(
    cluster: &Cluster,
    topics: &[&str],
) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
    let mut all = Vec::new();
    for topic in topics {
        all.extend(places(cluster, topic).await?);
    }
    cluster.offsets(&all, OffsetSpec::LastStable).await
}

/// How many offsets a job is before these ends.
pub(crate) async fn lag(
    cluster: &Cluster,
    job: &str,
    ends: &BTreeMap<TopicPartition, i64>,
) -> Result<i64, ClientError> {
    let positions = cluster.committed(&Job::new(job, &[]).id()).await?;
    let lags = ends
        .iter()
        .map(|(place, end)| end - positions.get(place).unwrap_or(&0));
    Ok(lags.map(|lag| lag.max(0)).sum())
}

/// Moves a group's offsets past deleted records. Its job takes that as the permission to skip them.
pub(crate) async fn confirm_gaps(
    cluster: &Cluster,
    group: &str,
    topics: &[&str],
) -> Result<(), ClientError> {
    let mut all = Vec::new();
    for topic in topics {
        all.extend(places(cluster, topic).await?);
    }
    let (mut starts, published) = (
        cluster.offsets(&all, OffsetSpec::Earliest).await?,
        cluster.committed(group).await?,
    );
    starts.retain(|place, start| published.get(place).unwrap_or(&0) < start);
    match starts.is_empty() {
        true => Ok(()),
        false => cluster.set_committed(group, &starts).await,
    }
}

/// Deletes the offsets of a job that has stopped. One that hasn't processed anything has no group.
pub(crate) async fn delete_offsets(cluster: &Cluster, job: &Job) -> Result<(), ClientError> {
    match cluster.delete_group(&job.id()).await {
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => Ok(()),
        deleted => deleted,
    }
}

/// Deletes the offsets and the state of a job that has stopped.
pub(crate) async fn delete_state(cluster: &Cluster, name: &str) -> Result<(), ClientError> {
    let job = Job::new(name, &[]);
    // Only the state names the group that may still write for it.
    fence_group_of(cluster, &job).await?;
    // Its offsets say that the job has a state, so they go first.
    delete_offsets(cluster, &job).await?;
    delete_topic(cluster, &job.state_topic()).await
}

/// Copies the rows of a topic to the trash. Returns the way back, if it had any.
pub(crate) async fn save_rows(cluster: &Cluster, topic: &str) -> Result<Option<String>, SqlError> {
    match Box::pin(mainstem_client::load::trash::save(cluster, topic)).await {
        Ok(copy) => Ok(copy.map(|_| format!("for a week, this brings its rows back: mainstem topic undelete {topic}"))),
        Err(error) => Err(SqlError::new(format!("the rows of topic {topic} stay, because no copy of them can be kept: {error}"))
            .hint(format!("to delete them for good, run mainstem topic delete {topic}, and then the statement again"))),
    }
}

pub(crate) async fn delete_topic(cluster: &Cluster, topic: &str) -> Result<(), ClientError> {
    if cluster.find_topic(topic).await?.is_none() {
        return Ok(());
    }
    match cluster.delete_topic(topic).await {
        Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => Ok(()),
        deleted => deleted,
    }
}

/// The dead letters of a job that are neither redriven nor dismissed.
pub(crate) async fn waiting_letters(
    cluster: &Cluster,
    job: &str,
    topic: &str,
) -> Result<u64, SqlError> {
    let waiting = redrive::waiting(cluster, DeadLetterOwner::Job(job), topic).await;
    waiting.map_err(|error| SqlError::new(error.to_string()))
}

/// Dismisses the dead letters of a view that has ended. Its next version reads their records again, so a redrive would count them twice.
pub(crate) async fn dismiss_letters(
    cluster: &Cluster,
    view: &str,
    topic: &str,
) -> Result<(), SqlError> {
    if cluster.find_topic(topic).await?.is_some()
        && waiting_letters(cluster, view, topic).await? > 0
        && let Some(mailbox) = Mailbox::open(cluster, topic).await?
    {
        let dismissed = redrive::settle(&mailbox, DeadLetterOwner::Job(view), true).await;
        dismissed.map_err(|error| SqlError::new(error.to_string()))?;
    }
    Ok(())
}
