//! Connectors: their state, and the actions on them.

mod config;
mod error;
mod form;

use std::sync::Arc;

use axum::http::Method;
use mainstem_access::Operation::Describe;
use mainstem_monitor::model::{Connector, Part, Snapshot};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::console::UserConsole;
use crate::http::{ApiError, Json, Need, Path, Query, Routes};

pub(super) fn routes(routes: Routes) -> Routes {
    plugin_routes(connector_routes(routes))
}

fn connector_routes(routes: Routes) -> Routes {
    routes
        .get(
            "/api/connectors",
            Need::Cluster(Describe),
            "List the connectors.",
            list,
        )
        .post(
            "/api/connectors",
            Need::Delegated,
            "Create a connector.",
            config::create,
        )
        .get(
            "/api/connectors/{name}",
            Need::Cluster(Describe),
            "Show a connector and its tasks.",
            show,
        )
        .delete(
            "/api/connectors/{name}",
            Need::Delegated,
            "Delete a connector. Its offsets and its data stay, but an MQTT source ends its session.",
            delete,
        )
        .get(
            "/api/connectors/{name}/config",
            Need::Delegated,
            "Show a configuration without its secrets.",
            config::show,
        )
        .put(
            "/api/connectors/{name}/config",
            Need::Delegated,
            "Replace a configuration. Unchanged secrets stay.",
            config::replace,
        )
        .post(
            "/api/connectors/{name}/restart",
            Need::Delegated,
            "Restart a connector and its tasks.",
            restart,
        )
        .post(
            "/api/connectors/{name}/pause",
            Need::Delegated,
            "Pause the tasks.",
            pause,
        )
        .post(
            "/api/connectors/{name}/resume",
            Need::Delegated,
            "Continue after a pause or a stop.",
            resume,
        )
}

fn plugin_routes(routes: Routes) -> Routes {
    routes
        .get(
            "/api/connector-plugins",
            Need::Cluster(Describe),
            "List the classes of connectors.",
            form::plugins,
        )
        .post(
            "/api/connector-plugins/validate",
            Need::Delegated,
            "List the options of a configuration with their problems. Stores nothing.",
            form::validate,
        )
        .post(
            "/api/connector-plugins/try",
            Need::Delegated,
            "Try a configuration on a few records. Stores nothing.",
            form::try_out,
        )
}

#[derive(Serialize, JsonSchema)]
struct ConnectorList {
    connectors: Vec<Connector>,
}

/// Connect has accepted the change. The tasks follow a moment later.
#[derive(Serialize, JsonSchema)]
struct ChangedConnector {
    name: String,
}

type Changed = Result<Json<ChangedConnector>, ApiError>;

#[derive(Deserialize, JsonSchema)]
struct ConnectorRestart {
    /// Restart only what has failed.
    #[serde(default)]
    failed: bool,
}

async fn list(console: UserConsole) -> Result<Json<ConnectorList>, ApiError> {
    let connectors = snapshot(&console).await?.connectors.clone();
    Ok(Json(ConnectorList { connectors }))
}

async fn show(console: UserConsole, Path(name): Path<String>) -> Result<Json<Connector>, ApiError> {
    let snapshot = snapshot(&console).await?;
    if let Some(found) = snapshot
        .connectors
        .iter()
        .find(|connector| connector.name == name)
    {
        return Ok(Json(found.clone()));
    }
    // This fails with a similar name, unless the connector is newer than the snapshot.
    console.connect()?.ask(Method::GET, &name, "config").await?;
    Err(
        ApiError::unavailable(format!("The connector {name} has no status yet."))
            .remedy("Try again in a moment."),
    )
}

/// Fails if Connect is off or didn't respond. An empty list would look healthy.
async fn snapshot(console: &UserConsole) -> Result<Arc<Snapshot>, ApiError> {
    console.connect()?;
    let snapshot = console.snapshot().await?;
    match snapshot.failure(Part::Connectors) {
        Some(cause) => Err(error::unavailable(cause)),
        None => Ok(snapshot),
    }
}

async fn restart(
    console: UserConsole,
    Path(name): Path<String>,
    Query(restart): Query<ConnectorRestart>,
) -> Changed {
    let (config, query) = (
        config::stored(&console, &name).await?,
        format!("includeTasks=true&onlyFailed={}", restart.failed),
    );
    let sent = console
        .connect()?
        .call(
            Method::POST,
            &["connectors", &name, "restart"],
            &query,
            None,
        )
        .await;
    sent.map_err(|error| error::without_secrets(error, &config))?;
    changed(&console, name).await
}

async fn pause(console: UserConsole, Path(name): Path<String>) -> Changed {
    console.connect()?.ask(Method::PUT, &name, "pause").await?;
    changed(&console, name).await
}

async fn resume(console: UserConsole, Path(name): Path<String>) -> Changed {
    console.connect()?.ask(Method::PUT, &name, "resume").await?;
    changed(&console, name).await
}

async fn delete(console: UserConsole, Path(name): Path<String>) -> Changed {
    console
        .connect()?
        .call(Method::DELETE, &["connectors", &name], "", None)
        .await?;
    changed(&console, name).await
}

async fn changed(console: &UserConsole, name: String) -> Changed {
    console.refresh().await;
    Ok(Json(ChangedConnector { name }))
}
