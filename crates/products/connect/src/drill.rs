//! Pauses every connector of a restored copy, before a worker sees it.

use mainstem_client::Cluster;

use crate::error::RequestError;
use crate::topics::configs::{self, Target};
use crate::topics::{Names, Topics};

/// Returns their names. It finds the topics of every prefix.
pub async fn pause_all(cluster: &Cluster) -> Result<Vec<String>, String> {
    let (mut paused, all) = (
        Vec::new(),
        cluster.topics().await.map_err(|it| it.to_string())?,
    );
    for prefix in all.iter().filter_map(|it| it.name.strip_suffix("-configs")) {
        paused.extend(
            pause(cluster, &Names::new(prefix))
                .await
                .map_err(|it| it.to_string())?,
        );
    }
    Ok(paused)
}

async fn pause(cluster: &Cluster, names: &Names) -> Result<Vec<String>, RequestError> {
    let mut started = Vec::new();
    // An application's topic may have such a name by chance.
    if cluster.find_topic(&names.offsets).await?.is_none()
        && cluster.find_topic(&names.statuses).await?.is_none()
    {
        return Ok(started);
    }
    if let Some(topics) = Topics::open(cluster, names).await? {
        let change = topics.change(|configs| {
            started = configs
                .all()
                .filter(|it| it.1.target == Target::Started)
                .map(|it| it.0.clone())
                .collect();
            Ok(started
                .iter()
                .map(|name| configs::target(name, Target::Paused))
                .collect())
        });
        change.await?;
    }
    Ok(started)
}
