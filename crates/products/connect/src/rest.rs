//! Kafka Connect's REST API: the routes, and what their handlers share. Each resource has a file.

mod access;
mod admin;
mod body;
mod connectors;
mod declared;
mod offsets;
mod plugins;
mod reconcile;
mod redrive;
mod status;
mod trial;

use std::sync::Arc;

use axum::Router;
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, patch, post, put};
use mainstem_plugin::Properties;
use mainstem_web::{ApiError, Json};

use crate::error::RequestError;
use crate::plan::classes;
use crate::service::Service;
use crate::topics::Topics;
use crate::topics::configs::{Configs, Definition};
use crate::update::plan;
use access::{Call, Need, Routes};

/// The release whose API this is. Tools choose their requests by it.
const VERSION: &str = "4.4.0";

type Reply<T = Json<serde_json::Value>> = Result<T, RequestError>;

// So the handlers are compiled in the caller's crate, which isn't optimised (ADR 51).
#[inline]
#[rustfmt::skip]
pub(crate) fn router(service: Arc<Service>) -> Router {
    use Need::{Login, Manage, Operate, View};
    Routes::new(service)
        .add(Login, "/", get(admin::root))
        .add(Login, "/health", get(admin::health))
        .add(View, "/admin/loggers", get(admin::loggers))
        .add(View, "/admin/loggers/{name}", get(admin::logger))
        .add(Manage, "/admin/loggers/{name}", put(admin::set_logger))
        .add(View, "/connector-plugins", get(plugins::list))
        .add(View, "/connector-plugins/{class}/config", get(plugins::options))
        // A validation resolves secrets, and its problems depend on them.
        .add(Manage, "/connector-plugins/{class}/config/validate", put(plugins::validate))
        .add(View, "/connectors", get(connectors::list))
        .add(Manage, "/connectors", post(connectors::create))
        .add(View, "/connectors/{name}", get(connectors::get))
        .add(Manage, "/connectors/{name}", delete(connectors::delete))
        .add(View, "/connectors/{name}/config", get(connectors::config))
        .add(Manage, "/connectors/{name}/config", put(connectors::put))
        .add(Manage, "/connectors/{name}/config", patch(connectors::patch))
        .add(View, "/connectors/{name}/tasks", get(connectors::tasks))
        .add(Operate, "/connectors/{name}/pause", put(connectors::pause))
        .add(Operate, "/connectors/{name}/resume", put(connectors::resume))
        .add(Operate, "/connectors/{name}/stop", put(connectors::stop))
        .add(View, "/connectors/{name}/status", get(status::connector))
        .add(Operate, "/connectors/{name}/restart", post(status::restart))
        .add(View, "/connectors/{name}/tasks/{task}/status", get(status::task))
        .add(Operate, "/connectors/{name}/tasks/{task}/restart", post(status::restart_task))
        .add(View, "/connectors/{name}/topics", get(status::topics))
        .add(Manage, "/connectors/{name}/topics/reset", put(status::reset_topics))
        .add(View, "/connectors/{name}/offsets", get(offsets::get))
        .add(Manage, "/connectors/{name}/offsets", patch(offsets::patch))
        .add(Manage, "/connectors/{name}/offsets", delete(offsets::reset))
        // Kafka Connect doesn't have these.
        .add(Manage, "/connector-trials", post(trial::run))
        .add(View, "/connectors/{name}/summary", get(status::summary))
        .add(View, "/connectors/{name}/redrive", get(redrive::progress))
        .add(Operate, "/connectors/{name}/redrive", post(redrive::run))
        .add(Manage, "/connectors/{name}/reconciliations", post(reconcile::start))
        .add(Manage, "/connectors/{name}/reconciliations/{id}", get(reconcile::poll))
        .finish()
}

impl IntoResponse for RequestError {
    fn into_response(self) -> Response {
        ApiError::with_status(self.status(), self.to_string()).into_response()
    }
}

/// An existing connector that the caller may use on this route.
async fn find(call: &Call, name: &str) -> Reply<(Arc<Topics>, Definition)> {
    let topics = call.service.current_topics().await?;
    let topics = topics.ok_or_else(|| RequestError::NoConnector(name.to_owned()))?;
    let definition = topics
        .configs
        .read(|configs| existing(configs, name).cloned())?;
    if !call.sees(&topics, name, &definition) {
        return Err(RequestError::NoConnector(name.to_owned()));
    }
    call.permit(&topics, name, &definition)?;
    Ok((topics, definition))
}

/// Like [`find`], for the routes where Kafka Connect has another text for a missing connector.
async fn find_or(
    call: &Call,
    name: &str,
    missing: fn(String) -> RequestError,
) -> Reply<(Arc<Topics>, Definition)> {
    find(call, name).await.map_err(|error| match error {
        RequestError::NoConnector(name) => missing(name),
        other => other,
    })
}

fn existing<'a>(configs: &'a Configs, name: &str) -> Reply<&'a Definition> {
    configs
        .get(name)
        .ok_or_else(|| RequestError::NoConnector(name.to_owned()))
}

/// `source`, `sink` or `unknown`.
fn kind(service: &Service, properties: &Properties) -> &'static str {
    let class = properties.get("connector.class");
    class
        .and_then(|class| classes::connector(service.environment.connectors, class))
        .map_or("unknown", classes::kind)
}
