//! The API, one module per resource.

mod access;
mod actions;
mod alerts;
mod cluster;
mod config;
mod connectors;
mod counts;
mod dead_letters;
mod groups;
mod list;
mod live;
mod login;
mod me;
mod overview;
mod pipelines;
mod schemas;
mod search;
mod series;
mod sql;
mod topic;
mod topics;

use axum::Router;
use axum::http::{Method, StatusCode, Uri};
use axum::routing::{any, get};
use serde_json::Value;

pub use self::sql::attend_sql;
use crate::assets;
use crate::http::{ApiError, Json, Routes};
pub(crate) use login::LOGIN_PATHS;

const RESOURCES: &[fn(Routes) -> Routes] = &[
    access::routes,
    actions::routes,
    alerts::routes,
    cluster::routes,
    config::routes,
    connectors::routes,
    counts::routes,
    dead_letters::routes,
    groups::routes,
    login::routes,
    me::routes,
    overview::routes,
    pipelines::routes,
    schemas::routes,
    search::routes,
    series::routes,
    sql::routes,
    topics::routes,
    topic::routes,
];

fn resources() -> Routes {
    RESOURCES
        .iter()
        .map(|add| add(Routes::default()))
        .fold(Routes::default(), Routes::merge)
}

/// The description of the API in OpenAPI 3.1.
pub fn openapi() -> Value {
    resources().merge(live::routes(Router::new())).openapi()
}

pub(crate) fn router() -> Router {
    let resources = resources()
        .router()
        .route("/api/{*rest}", any(no_such_call));
    let live = live::routes(resources.clone());
    resources
        .merge(live.router())
        .route("/api", any(no_such_call))
        .route("/api/openapi.json", get(async || Json(openapi())))
        .route("/sql", get(assets::serve).post(sql::objects::run))
        .method_not_allowed_fallback(no_such_method)
        .fallback_service(get(assets::serve).fallback(no_such_call))
        // The gateway has applied the limits.
        .layer(axum::extract::DefaultBodyLimit::disable())
}

async fn no_such_call(method: Method, uri: Uri) -> ApiError {
    ApiError::not_found(format!("There is no call {method} {}.", uri.path()))
        .remedy("/api/openapi.json lists all calls.")
}

async fn no_such_method(method: Method, uri: Uri) -> ApiError {
    ApiError::new(
        StatusCode::METHOD_NOT_ALLOWED,
        format!("{} doesn't support {method}.", uri.path()),
    )
    .remedy("/api/openapi.json lists all calls.")
}
