//! Creates a topic.

use std::collections::BTreeMap;

use mainstem_client::NewTopic;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::console::UserConsole;
use crate::http::{ApiError, Json};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TopicRequest {
    name: String,
    /// Without it, the cluster's default.
    partitions: Option<i32>,
    /// Without it, the cluster's default.
    replication_factor: Option<i16>,
    /// Properties such as `retention.ms`.
    #[serde(default)]
    config: BTreeMap<String, String>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct TopicCreated {
    name: String,
}

pub(super) async fn create(
    console: UserConsole,
    Json(request): Json<TopicRequest>,
) -> Result<Json<TopicCreated>, ApiError> {
    let topic = NewTopic {
        name: request.name,
        partitions: request.partitions,
        replication_factor: request.replication_factor,
        configs: request.config.into_iter().collect(),
    };
    console.cluster().await?.create_topic(&topic, false).await?;
    console.refresh().await;
    Ok(Json(TopicCreated { name: topic.name }))
}
