//! Pauses everything in a restored copy that would reach the systems of the original.

use std::error::Error;

use mainstem_client::{Cluster, ClusterOptions};
use mainstem_sql::Session;

/// No worker may run yet. Returns the names of the sinks, views on Flink, `INSERT`s that call a service, and connectors.
pub async fn pause_for_drill(options: ClusterOptions) -> Result<Vec<String>, Box<dyn Error>> {
    let mut paused = Session::new(options.clone(), ".".into())
        .hold_outward_jobs()
        .await
        .map_err(|it| it.message)?;
    paused.extend(mainstem_connect::pause_all(&Cluster::connect(options).await?).await?);
    Ok(paused)
}
