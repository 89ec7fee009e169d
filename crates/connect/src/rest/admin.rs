//! The worker itself: version, health and loggers.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use mainstem_web::{Json, Path, Query};
use serde_json::{Value, json};

use super::{Reply, Shared, VERSION};
use crate::error::RequestError;
use crate::loggers::Logger;
use crate::task::lock;
use crate::topics::configs;

pub(super) async fn root(State(service): Shared) -> Reply {
    let cluster = service.cluster().await?.describe().await?;
    Ok(Json(
        json!({"version": VERSION, "commit": concat!("mainstem-", env!("CARGO_PKG_VERSION")), "kafka_cluster_id": cluster.id}),
    ))
}

/// KIP-1017.
pub(super) async fn health(State(service): Shared) -> (StatusCode, Json<Value>) {
    let (code, status, message) = match service.current_topics().await {
        Ok(_) => (
            StatusCode::OK,
            "healthy",
            "Worker has completed startup and is ready to handle requests.".to_owned(),
        ),
        Err(error) => (
            StatusCode::INTERNAL_SERVER_ERROR,
            "unhealthy",
            error.to_string(),
        ),
    };
    (code, Json(json!({"status": status, "message": message})))
}

pub(super) async fn loggers(State(service): Shared) -> Json<Value> {
    Json(json!(lock(&service.loggers).all))
}

pub(super) async fn logger(
    State(service): Shared,
    Path(name): Path<String>,
) -> Reply<Json<Logger>> {
    lock(&service.loggers)
        .all
        .get(&name)
        .copied()
        .map(Json)
        .ok_or(RequestError::NoLogger(name))
}

pub(super) async fn set_logger(
    State(service): Shared,
    Path(name): Path<String>,
    query: Query,
    Json(body): Json<Value>,
) -> Reply<Response> {
    let level = body["level"].as_str().ok_or(RequestError::Body(
        "Desired 'level' parameter was not specified in request.",
    ))?;
    let logger = Logger::parse(&name, level)?;
    let changed = lock(&service.loggers).set(&name, logger);
    if !query
        .get("scope")
        .is_some_and(|scope| scope.eq_ignore_ascii_case("cluster"))
    {
        return Ok(Json(changed).into_response());
    }
    service
        .create_topics()
        .await?
        .change(|_| Ok(vec![configs::logger(&name, logger.level)]))
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
