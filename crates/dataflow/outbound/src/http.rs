//! The HTTP client of the connectors.
//!
//! Invariants: it follows no redirect, so data goes only to the configured host. Errors show only the origin of a URL, because the rest may hold a
//! password or a signature.

use std::time::Duration;

use mainstem_plugin::{Error, InvalidOption};
use mainstem_security::http::{self, HttpPeer, Trust};
use reqwest::header::HeaderMap;
use reqwest::{Client, RequestBuilder, Url};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 32 << 20;

#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    #[error(
        "no response from {origin}: {cause}; check the address, and that the service is running"
    )]
    NoResponse { origin: String, cause: String },
    #[error("no response from {origin}: the request has timed out")]
    TimedOut { origin: String },
    #[error("a response is larger than {RESPONSE_BYTES_MAX} bytes; check the address")]
    TooLarge,
}

impl From<reqwest::Error> for HttpError {
    fn from(error: reqwest::Error) -> Self {
        let origin = error.url().map_or("the target".to_owned(), |url| {
            url.origin().ascii_serialization()
        });
        if error.is_timeout() && !error.is_connect() {
            return Self::TimedOut { origin };
        }
        let cause = http::root_cause(&error.without_url());
        Self::NoResponse { origin, cause }
    }
}

pub struct Response {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

pub fn client(timeout: Duration) -> Result<Client, Error> {
    http::client(HttpPeer::SinkApi, &[], Trust::System)
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(timeout)
        .build()
        .map_err(Error::fatal)
}

pub async fn send(request: RequestBuilder) -> Result<Response, HttpError> {
    let mut response = request.send().await?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
            return Err(HttpError::TooLarge);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(Response {
        status: response.status().as_u16(),
        headers: std::mem::take(response.headers_mut()),
        body,
    })
}

/// The path of the result ends with a slash.
pub fn base_url(option: &str, text: &str) -> Result<Url, InvalidOption> {
    let url = Url::parse(&format!("{}/", text.trim_end_matches('/'))).ok();
    url.filter(|url| matches!(url.scheme(), "http" | "https"))
        .ok_or_else(|| {
            InvalidOption::new(
                option,
                "expected a URL that starts with http:// or https://",
            )
        })
}

/// True if the same request may succeed later.
pub fn is_transient(status: u16) -> bool {
    matches!(status, 408 | 409 | 429 | 500 | 502..)
}
