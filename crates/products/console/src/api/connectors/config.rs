//! Reads and writes configurations. Secrets travel only from the browser to Connect.

use axum::http::Method;
use mainstem_monitor::connect::secrets::{Properties, SecretConfig};
use mainstem_monitor::connect::{ConnectError, text};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::error::without_secrets;
use super::{Changed, changed};
use crate::console::UserConsole;
use crate::http::{ApiError, Json, Path};

#[derive(Serialize, Deserialize, JsonSchema)]
pub(super) struct ConnectorConfig {
    /// All options, with `name` and `connector.class`. `[hidden]` stands for a stored secret.
    config: Properties,
}

pub(super) async fn show(
    console: UserConsole,
    Path(name): Path<String>,
) -> Result<Json<ConnectorConfig>, ApiError> {
    let config = stored(&console, &name).await?.shown().clone();
    Ok(Json(ConnectorConfig { config }))
}

pub(super) async fn create(console: UserConsole, Json(new): Json<ConnectorConfig>) -> Changed {
    // A copy of another connector's configuration lacks its secrets.
    let config = json!(
        SecretConfig::default()
            .keep(&new.config)
            .map_err(ApiError::bad_request)?
    );
    let secrets = secrets_of(&console, &config).await?;
    let name = text(&config["name"]).trim();
    if [".", ".."].contains(&name) {
        return Err(ConnectError::Name.into());
    }
    let body = json!({ "name": name, "config": config });
    let sent = console
        .connect()?
        .call(Method::POST, &["connectors"], "", Some(&body))
        .await;
    sent.map_err(|error| without_secrets(error, &secrets))?;
    changed(&console, name.to_owned()).await
}

pub(super) async fn replace(
    console: UserConsole,
    Path(name): Path<String>,
    Json(edited): Json<ConnectorConfig>,
) -> Changed {
    let kept = stored(&console, &name).await?.keep(&edited.config);
    let config = json!(kept.map_err(ApiError::bad_request)?);
    let secrets = secrets_of(&console, &config).await?;
    let sent = console
        .connect()?
        .call(
            Method::PUT,
            &["connectors", &name, "config"],
            "",
            Some(&config),
        )
        .await;
    sent.map_err(|error| without_secrets(error, &secrets))?;
    changed(&console, name).await
}

pub(super) async fn stored(console: &UserConsole, name: &str) -> Result<SecretConfig, ApiError> {
    let config = console.connect()?.ask(Method::GET, name, "config").await?;
    secrets_of(console, &config).await
}

pub(super) async fn secrets_of(
    console: &UserConsole,
    config: &Value,
) -> Result<SecretConfig, ApiError> {
    let passwords = console
        .connect()?
        .passwords(text(&config["connector.class"]))
        .await?;
    Ok(SecretConfig::new(config, &passwords))
}
