//! Runs a router as a REST API.
//!
//! Invariant: a handler starts only after its whole request has arrived and passed the [`guard`]. From then on no deadline applies, so
//! handlers limit their own waits.

use std::io;

use axum::Router;
use axum::body::Body;
use axum::extract::{ConnectInfo, DefaultBodyLimit, Request};
use axum::http::{StatusCode, Uri};
use axum::middleware::map_request;
use futures::StreamExt;
use tokio::net::TcpListener;

use crate::listener::Activity;
use crate::{ApiError, LimitedListener, Limits, guard};

/// Serves a router until the runtime ends. If a peer disconnects, its handler is dropped.
pub async fn serve(listener: TcpListener, router: Router, limits: Limits) -> io::Result<()> {
    let refuse = |status| async move || ApiError::with_status(status, format!("HTTP {status}"));
    let routes = router
        .fallback(refuse(StatusCode::NOT_FOUND))
        .method_not_allowed_fallback(refuse(StatusCode::METHOD_NOT_ALLOWED));
    // A router's layers run after its routing. The outer router lets `admit` change the path first.
    let service = Router::new()
        .fallback_service(routes)
        .layer(DefaultBodyLimit::disable())
        .layer(map_request(move |request| {
            admit(request, limits.body_bytes_max)
        }));
    LimitedListener::new(listener, limits.connections_max, limits.timeout)
        .serve(service)
        .await
}

/// Reads a whole request and checks that no other web site sent it. From then on, its connection waits for the response without a deadline.
pub async fn admit(request: Request, body_bytes_max: usize) -> Result<Request, ApiError> {
    let (mut parts, body) = request.into_parts();
    let body = read(body, body_bytes_max).await?;
    guard::check(&parts.headers, !body.is_empty())?;
    if let Some(uri) = without_outer_slashes(&parts.uri) {
        parts.uri = uri;
    }
    if let Some(ConnectInfo(activity)) = parts.extensions.get::<ConnectInfo<Activity>>() {
        activity.work();
    }
    Ok(Request::from_parts(parts, body.into()))
}

/// Reads even an oversized body to its end. Otherwise the peer would see a reset connection instead of the error.
async fn read(body: Body, bytes_max: usize) -> Result<Vec<u8>, ApiError> {
    let (mut chunks, mut body, mut bytes) = (body.into_data_stream(), Vec::new(), 0_usize);
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|error| {
            let message = format!("The request body is incomplete: {error}");
            ApiError::with_status(StatusCode::BAD_REQUEST, message)
        })?;
        bytes = bytes.saturating_add(chunk.len());
        if bytes <= bytes_max {
            body.extend_from_slice(&chunk);
        }
    }
    if bytes > bytes_max {
        let message = format!("The request body has {bytes} bytes. The limit is {bytes_max}.");
        return Err(ApiError::with_status(
            StatusCode::PAYLOAD_TOO_LARGE,
            message,
        ));
    }
    Ok(body)
}

/// Turns `/connectors/` and `//connectors` into `/connectors`.
fn without_outer_slashes(uri: &Uri) -> Option<Uri> {
    let path = uri.path().trim_matches('/');
    let text = match uri.query() {
        Some(query) => format!("/{path}?{query}"),
        None => format!("/{path}"),
    };
    text.parse().ok()
}

#[cfg(test)]
mod tests;
