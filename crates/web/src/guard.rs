//! Keeps web pages out. There is no login yet, and any page in the user's browser can send requests to 127.0.0.1.
//!
//! - A page can make its own name resolve to 127.0.0.1 (DNS rebinding). So `Host` must be local.
//! - A page can post a form or plain text without a CORS preflight. So a body must be declared as JSON.
//! - A page can post without a body. The browser then sends `Origin`, which must be this server.

use std::net::IpAddr;

use axum::http::header::{CONTENT_TYPE, HOST, ORIGIN};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode};

use crate::ApiError;

pub(crate) fn check(headers: &HeaderMap, has_body: bool) -> Result<(), ApiError> {
    let header = |name| Some(headers.get(name)?.to_str().unwrap_or_default());
    let host = header(HOST).unwrap_or_default();
    if !is_local(host) {
        let message = "The Host header is not local. Use localhost or 127.0.0.1 in the URL.";
        return Err(ApiError::with_status(StatusCode::FORBIDDEN, message));
    }
    if header(ORIGIN).is_some_and(|origin| origin.strip_prefix("http://") != Some(host)) {
        let message = "Requests from web pages are not allowed.";
        return Err(ApiError::with_status(StatusCode::FORBIDDEN, message));
    }
    if has_body && !header(CONTENT_TYPE).is_some_and(is_json) {
        let message = "The request body must be JSON. Send Content-Type: application/json.";
        return Err(ApiError::with_status(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            message,
        ));
    }
    Ok(())
}

fn is_local(host: &str) -> bool {
    host.parse::<Authority>().is_ok_and(|authority| {
        let name = authority.host().trim_matches(['[', ']']);
        name.eq_ignore_ascii_case("localhost")
            || name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    })
}

/// Registry clients may also declare their JSON as `application/octet-stream`, which needs a preflight too.
fn is_json(content_type: &str) -> bool {
    let media_type = content_type.split(';').next().unwrap_or_default();
    let media_type = media_type.trim().to_ascii_lowercase();
    let subtype = media_type.strip_prefix("application/").unwrap_or_default();
    matches!(subtype, "json" | "octet-stream") || subtype.ends_with("+json")
}
