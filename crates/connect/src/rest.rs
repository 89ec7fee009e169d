//! Kafka Connect's REST API: the routes, and what their handlers share. Each resource has a file.

mod admin;
mod body;
mod connectors;
mod offsets;
mod plugins;
mod redrive;
mod status;

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post, put};
use mainstem_plugin::Properties;
use mainstem_web::{ApiError, Json};

use crate::error::RequestError;
use crate::plan::{Plan, check, classes};
use crate::service::Service;
use crate::topics::Topics;
use crate::topics::configs::{Configs, Definition};

/// The release whose API this is. Tools choose their requests by it.
const VERSION: &str = "4.4.0";

type Shared = State<Arc<Service>>;
type Reply<T = Json<serde_json::Value>> = Result<T, RequestError>;

pub(crate) fn router(service: Arc<Service>) -> Router {
    Router::new()
        .route("/", get(admin::root))
        .route("/health", get(admin::health))
        .route("/admin/loggers", get(admin::loggers))
        .route(
            "/admin/loggers/{name}",
            get(admin::logger).put(admin::set_logger),
        )
        .route("/connector-plugins", get(plugins::list))
        .route("/connector-plugins/{class}/config", get(plugins::options))
        .route(
            "/connector-plugins/{class}/config/validate",
            put(plugins::validate),
        )
        .route(
            "/connectors",
            get(connectors::list).post(connectors::create),
        )
        .route(
            "/connectors/{name}",
            get(connectors::get).delete(connectors::delete),
        )
        .route(
            "/connectors/{name}/config",
            get(connectors::config)
                .put(connectors::put)
                .patch(connectors::patch),
        )
        .route("/connectors/{name}/tasks", get(connectors::tasks))
        .route("/connectors/{name}/pause", put(connectors::pause))
        .route("/connectors/{name}/resume", put(connectors::resume))
        .route("/connectors/{name}/stop", put(connectors::stop))
        .route("/connectors/{name}/status", get(status::connector))
        .route("/connectors/{name}/restart", post(status::restart))
        .route("/connectors/{name}/tasks/{task}/status", get(status::task))
        .route(
            "/connectors/{name}/tasks/{task}/restart",
            post(status::restart_task),
        )
        .route("/connectors/{name}/topics", get(status::topics))
        .route("/connectors/{name}/topics/reset", put(status::reset_topics))
        .route(
            "/connectors/{name}/offsets",
            get(offsets::get)
                .patch(offsets::patch)
                .delete(offsets::reset),
        )
        // Kafka Connect doesn't have these.
        .route("/connectors/{name}/summary", get(status::summary))
        .route(
            "/connectors/{name}/redrive",
            get(redrive::progress).post(redrive::run),
        )
        .with_state(service)
}

impl IntoResponse for RequestError {
    fn into_response(self) -> Response {
        ApiError::with_status(self.status(), self.to_string()).into_response()
    }
}

/// An existing connector.
async fn find(service: &Service, name: &str) -> Reply<(Arc<Topics>, Definition)> {
    let topics = service.current_topics().await?;
    let topics = topics.ok_or_else(|| RequestError::NoConnector(name.to_owned()))?;
    let definition = topics
        .configs
        .read(|configs| existing(configs, name).cloned())?;
    Ok((topics, definition))
}

/// Like [`find`], for the routes where Kafka Connect has another text for a missing connector.
async fn find_or(
    service: &Service,
    name: &str,
    missing: fn(String) -> RequestError,
) -> Reply<(Arc<Topics>, Definition)> {
    find(service, name).await.map_err(|error| match error {
        RequestError::NoConnector(name) => missing(name),
        other => other,
    })
}

fn existing<'a>(configs: &'a Configs, name: &str) -> Reply<&'a Definition> {
    configs
        .get(name)
        .ok_or_else(|| RequestError::NoConnector(name.to_owned()))
}

fn plan(service: &Service, properties: &Properties) -> Reply<Plan> {
    check(&service.environment, properties)
        .plan
        .map_err(RequestError::Invalid)
}

/// `source`, `sink` or `unknown`.
fn kind(service: &Service, properties: &Properties) -> &'static str {
    let class = properties.get("connector.class");
    class
        .and_then(|class| classes::connector(service.environment.connectors, class))
        .map_or("unknown", classes::kind)
}
