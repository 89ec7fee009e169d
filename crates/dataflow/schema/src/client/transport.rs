//! JSON over HTTP to the first registry that responds. Redirects aren't followed, so a password goes only to the configured hosts.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use mainstem_security::http::root_cause;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use reqwest::{Method, StatusCode, Url, redirect};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::ClientError;
use super::limits::{IDLE_TIMEOUT, RESPONSE_BYTES_MAX};
use super::security::{HttpSecurity, basic};

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

#[derive(Clone, Debug)]
pub(super) struct Transport {
    http: reqwest::Client,
    /// Without user, password and trailing slash.
    urls: Arc<[String]>,
    authorization: Option<HeaderValue>,
    pub(super) timeout: Duration,
}

impl Transport {
    pub(super) fn new(
        list: &str,
        timeout: Duration,
        security: &HttpSecurity,
    ) -> Result<Self, ClientError> {
        let (mut servers, mut urls, mut authorization) = (Vec::new(), Vec::new(), None);
        for text in list.split(',') {
            let url = Url::parse(text.trim()).map_err(|_| ClientError::Url)?;
            if !matches!(url.scheme(), "http" | "https") {
                return Err(ClientError::Url);
            }
            if !url.username().is_empty() {
                let user_info =
                    format!("{}:{}", url.username(), url.password().unwrap_or_default());
                authorization = Some(basic(&percent_decode_str(&user_info).decode_utf8_lossy()));
            }
            urls.push(url.origin().ascii_serialization() + url.path().trim_end_matches('/'));
            servers.push(url);
        }
        let http = security
            .client(&servers)
            .redirect(redirect::Policy::none())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .build()
            .map_err(|error| unreachable(&urls.join(","), &error))?;
        Ok(Self {
            http,
            urls: urls.into(),
            authorization,
            timeout,
        })
    }

    pub(super) fn log_in(&mut self, user_info: &str) {
        self.authorization = Some(basic(user_info));
    }

    pub(super) async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, ClientError> {
        // `/config/` and `/config/.` would address the whole registry instead of a subject.
        if path
            .split(['/', '?'])
            .skip(1)
            .any(|segment| matches!(segment, "" | "." | ".."))
        {
            return Err(ClientError::Subject);
        }
        let mut last = ClientError::Url;
        for url in self.urls.iter() {
            match self.send_to(url, method.clone(), path, body).await {
                Ok(body) => {
                    return serde_json::from_slice(&body).map_err(|cause| ClientError::Malformed {
                        url: url.clone(),
                        cause: cause.to_string(),
                    });
                }
                Err(error) if error.is_retriable() => last = error,
                Err(error) => return Err(error),
            }
        }
        Err(last)
    }

    fn send_to<'a>(
        &'a self,
        url: &'a str,
        method: Method,
        path: &'a str,
        body: Option<&'a Value>,
    ) -> BoxFuture<'a, Result<Vec<u8>, ClientError>> {
        Box::pin(async move {
            let mut request = self.http.request(method, format!("{url}{path}"));
            if let Some(authorization) = &self.authorization {
                request = request.header(AUTHORIZATION, authorization);
            }
            if let Some(body) = body {
                request = request.header(CONTENT_TYPE, MEDIA_TYPE).json(body);
            }
            let failed = |error| unreachable(url, &error);
            let mut response = request.timeout(self.timeout).send().await.map_err(failed)?;
            let mut body = Vec::new();
            while let Some(chunk) = response.chunk().await.map_err(failed)? {
                if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
                    return Err(ClientError::TooLarge {
                        url: url.to_owned(),
                    });
                }
                body.extend_from_slice(&chunk);
            }
            match response.status() {
                status if status.is_success() => Ok(body),
                status => Err(refusal(status, &body)),
            }
        })
    }
}

/// A subject as one segment of a path. Subjects of Protobuf imports contain slashes.
pub(super) fn escape(subject: &str) -> impl std::fmt::Display {
    utf8_percent_encode(subject, ESCAPED)
}

fn unreachable(url: &str, error: &reqwest::Error) -> ClientError {
    ClientError::Unreachable {
        url: url.to_owned(),
        cause: root_cause(error),
    }
}

fn refusal(status: StatusCode, body: &[u8]) -> ClientError {
    #[derive(Deserialize)]
    struct Body {
        error_code: i32,
        message: String,
    }
    // A proxy in front of the registry responds with HTML.
    let body = serde_json::from_slice(body).unwrap_or_else(|_| Body {
        error_code: status.as_u16().into(),
        message: format!("HTTP {status}"),
    });
    ClientError::Refused {
        status: status.as_u16(),
        error_code: body.error_code,
        message: body.message,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_moves_from_the_url_into_a_hidden_header() {
        let urls = "http://ann:s%40cret@one:8081/api/, http://two";
        let transport = Transport::new(urls, Duration::ZERO, &HttpSecurity::default()).unwrap();
        assert_eq!(*transport.urls, ["http://one:8081/api", "http://two"]);
        assert!(!format!("{transport:?}").contains("Basic"));
        assert_eq!(transport.authorization.unwrap(), "Basic YW5uOnNAY3JldA==");
    }

    #[tokio::test]
    async fn a_subject_never_vanishes_from_the_path() {
        let transport = Transport::new(
            "http://127.0.0.1:0",
            Duration::ZERO,
            &HttpSecurity::default(),
        )
        .unwrap();
        for path in ["/config/", "/config/.", "/subjects/..?permanent=true"] {
            let sent = transport.send::<Value>(Method::DELETE, path, None).await;
            assert!(matches!(sent, Err(ClientError::Subject)), "{path}");
        }
    }

    #[test]
    fn only_http_urls_are_accepted() {
        for url in ["", "localhost:8081", "ftp://host", "http://one,"] {
            assert!(
                Transport::new(url, Duration::ZERO, &HttpSecurity::default()).is_err(),
                "{url}"
            );
        }
    }
}
