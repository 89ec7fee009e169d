//! Serves the embedded pages. Every address outside `/api` and `/assets` gets `index.html`, and the browser routes it.

use axum::http::header::{CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, VARY};
use axum::http::{HeaderMap, Uri};
use axum::response::{IntoResponse, Response};

use crate::error::ApiError;

static FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/assets.rs"));

fn file(name: &str) -> Option<&'static [u8]> {
    FILES
        .iter()
        .find_map(|&(other, bytes)| (other == name).then_some(bytes))
}

pub(crate) async fn serve(uri: Uri, request: HeaderMap) -> Result<Response, ApiError> {
    let (name, caching) = match uri.path().strip_prefix("/assets/") {
        // The name contains a hash of the content.
        Some(name) => (name, "max-age=31536000, immutable"),
        None => ("index.html", "no-cache"),
    };
    let plain = file(name).ok_or_else(|| {
        ApiError::not_found("This version of the console has no such file.")
            .remedy("Reload the page.")
    })?;
    let headers = [
        (CONTENT_TYPE, media_type(name)),
        (CACHE_CONTROL, caching),
        (VARY, "accept-encoding"),
    ];
    Ok(
        match file(&format!("{name}.br")).filter(|_| mainstem_web::accepts(&request, "br")) {
            Some(compressed) => (headers, [(CONTENT_ENCODING, "br")], compressed).into_response(),
            None => (headers, plain).into_response(),
        },
    )
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "application/octet-stream",
    }
}
