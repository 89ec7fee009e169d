//! The config of a topic or a node.

use mainstem_access::Operation::DescribeConfigs;
use mainstem_client::ConfigTarget;
use schemars::JsonSchema;
use serde::Serialize;

use crate::console::UserConsole;
use crate::http::{ApiError, Json, Need, Path, Routes};

pub(super) fn routes(routes: Routes) -> Routes {
    routes
        .get(
            "/api/topics/{topic}/config",
            Need::Topic(DescribeConfigs),
            "The config of a topic, changed values first.",
            of_topic,
        )
        .get(
            "/api/nodes/{node}/config",
            Need::Cluster(DescribeConfigs),
            "The config of a node without its secrets, changed values first.",
            of_node,
        )
}

type Settings = Result<Json<Vec<TopicSetting>>, ApiError>;

#[derive(Serialize, JsonSchema)]
struct TopicSetting {
    name: String,
    /// Null if it is unset or secret.
    value: Option<String>,
    /// The built-in default, if the broker names it.
    default: Option<String>,
    /// Where the value comes from.
    source: &'static str,
    is_default: bool,
    is_secret: bool,
}

async fn of_topic(console: UserConsole, Path(topic): Path<String>) -> Settings {
    settings(&console, &ConfigTarget::Topic(topic)).await
}

async fn of_node(console: UserConsole, Path(id): Path<i32>) -> Settings {
    if console
        .snapshot()
        .await?
        .nodes
        .iter()
        .all(|node| node.id != id)
    {
        return Err(ApiError::not_found(format!("There is no node {id}.")));
    }
    settings(&console, &ConfigTarget::Broker(id)).await
}

async fn settings(console: &UserConsole, target: &ConfigTarget) -> Settings {
    let mut entries = console.cluster().await?.configs(target, None).await?;
    entries.sort_by(|a, b| (a.is_default, &a.name).cmp(&(b.is_default, &b.name)));
    let settings = entries.into_iter().map(|entry| TopicSetting {
        name: entry.name,
        value: entry.value,
        default: entry.default,
        source: entry.source,
        is_default: entry.is_default,
        is_secret: entry.is_sensitive,
    });
    Ok(Json(settings.collect()))
}
