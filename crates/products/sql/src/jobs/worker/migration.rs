//! Migrates the definitions of an earlier release as soon as the upgrade of the cluster is complete.

use std::convert::Infallible;

use mainstem_client::{Cluster, ClusterOptions};
use mainstem_jobs::TopicWatch;
use mainstem_syntax::error::SqlError;

use crate::catalog::definitions::{DEFINITIONS, Definitions};
use crate::limits::MIGRATION_LOOK;

pub(super) async fn run(options: ClusterOptions, topics: TopicWatch) -> Infallible {
    topics.until_it_may_exist(DEFINITIONS).await;
    while let Err(error) = migrate(&options).await {
        tracing::debug!(%error, "the SQL definitions can't be migrated now");
        tokio::time::sleep(MIGRATION_LOOK).await;
    }
    std::future::pending().await
}

async fn migrate(options: &ClusterOptions) -> Result<(), SqlError> {
    let cluster = Cluster::connect(options.clone()).await?;
    let (mut definitions, mut logged) = (Definitions::new(cluster.clone()), None);
    loop {
        // A standby has the definitions of its source, until it takes over.
        let is_standby = cluster.recovery().await?.is_some_and(|it| it.is_standby);
        if !is_standby && cluster.find_topic(DEFINITIONS).await?.is_some() {
            let Some(blocker) = definitions.migrate().await? else {
                return Ok(());
            };
            if logged.replace(blocker.to_string()) != logged {
                tracing::info!(%blocker, "the SQL definitions keep the format of release 0.5 for now");
            }
        }
        tokio::time::sleep(MIGRATION_LOOK).await;
    }
}
