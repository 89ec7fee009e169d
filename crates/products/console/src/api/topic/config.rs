//! The config of a topic.

use mainstem_client::ConfigTarget;
use schemars::JsonSchema;
use serde::Serialize;

use crate::console::UserConsole;
use crate::http::{ApiError, Json, Path};

#[derive(Serialize, JsonSchema)]
pub(super) struct TopicSetting {
    name: String,
    /// Null if it is unset or secret.
    value: Option<String>,
    /// The built-in default, if the broker names it.
    default: Option<String>,
    /// Where the value comes from.
    source: &'static str,
    is_default: bool,
}

pub(super) async fn get(
    console: UserConsole,
    Path(topic): Path<String>,
) -> Result<Json<Vec<TopicSetting>>, ApiError> {
    let mut entries = console
        .cluster()
        .await?
        .configs(&ConfigTarget::Topic(topic), None)
        .await?;
    entries.sort_by(|a, b| (a.is_default, &a.name).cmp(&(b.is_default, &b.name)));
    let settings = entries.into_iter().map(|entry| TopicSetting {
        name: entry.name,
        value: entry.value,
        default: entry.default,
        source: entry.source,
        is_default: entry.is_default,
    });
    Ok(Json(settings.collect()))
}
