//! Checks and creates the topic and the schemas for the result of a job.

use mainstem_client::{ClientError, Cluster, OffsetSpec};
use mainstem_exec::topics::{self, create_topic};
use mainstem_jobs::{Body, grow_topic};
use mainstem_protocol::ErrorCode;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;

use super::{Session, places};
use crate::catalog::permission::{Refusal, is_admin};
use crate::define::Query;

impl Session {
    /// Checks the result of a query, and creates its schemas and its topic.
    pub(super) async fn prepare(&self, cluster: &Cluster, query: Query) -> Result<(), SqlError> {
        let Query { view, body, result } = &query;
        let job = view.job(body);
        let has_state = cluster.find_topic(&job.state_topic()).await?.is_some();
        // The new job would go on with the rows in that state, whoever may read them.
        if !is_admin(&self.rights) && has_state {
            return Err(Refusal::Taken {
                name: view.name.clone(),
            }
            .into());
        }
        if view.into.is_none() && !has_state {
            check_empty(cluster, &result.topic).await?;
        }
        self.create_result(cluster, query).await
    }

    pub(super) async fn create_result(
        &self,
        cluster: &Cluster,
        query: Query,
    ) -> Result<(), SqlError> {
        let Query { view, body, result } = query;
        let same = body.same_partitions();
        view.register(body, self.registry()).await?;
        let user = Cluster::connect(self.options.with_rights(&self.rights)).await?;
        create_output(&user, &result).await?;
        // The job does this too, but a reader that starts before it must wait for all partitions.
        if let Some(same) = same {
            let partitions = match topics::find(cluster, &same.input).await {
                Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => 1,
                found => found?.partitions.len(),
            };
            grow_topic(
                cluster,
                &topics::find(cluster, &same.output).await?,
                partitions,
            )
            .await?;
        }
        Ok(())
    }
}

/// Creates the topic for a result, because a reader may start before the first row.
pub(super) async fn create_output(
    cluster: &Cluster,
    rows: &TopicSchema,
) -> Result<(), ClientError> {
    let policy = topics::policy(rows);
    create_topic(cluster, &rows.topic, &[("cleanup.policy", policy)]).await
}

/// Fails if a new view would write to a topic that has records already.
pub(super) async fn check_empty(cluster: &Cluster, topic: &str) -> Result<(), SqlError> {
    if !has_records(cluster, topic).await? {
        return Ok(());
    }
    let message = format!("topic {topic} has records already, perhaps of an earlier view");
    let hint = format!(
        "delete it: mainstem topic delete {topic}   ·   or write to another one: WITH (topic = '...')"
    );
    Err(SqlError::new(message).hint(hint))
}

pub(super) async fn has_records(cluster: &Cluster, topic: &str) -> Result<bool, ClientError> {
    let places = places(cluster, topic).await?;
    let start = cluster.offsets(&places, OffsetSpec::Earliest).await?;
    let end = cluster.offsets(&places, OffsetSpec::Latest).await?;
    Ok(start != end)
}
