//! A client of Kafka Connect's REST API. With several workers, it stays with one until that fails.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use mainstem_schema::client::HttpSecurity;
use mainstem_security::http::root_cause;
use mainstem_stdx::nearest;
use reqwest::{Method, StatusCode, Url};
use serde_json::Value;

use super::limits::RESPONSE_BYTES_MAX;
use crate::split_urls;

/// `server` is the URL without a password.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ConnectError {
    #[error("the URL of Connect is invalid; write it like http://127.0.0.1:8083")]
    Url,
    #[error("the HTTP client can't start: {cause}")]
    Setup { cause: String },
    #[error("a name can't be empty, \".\" or \"..\", or contain control characters")]
    Name,
    #[error("cannot reach Connect at {server}: {cause}")]
    Unreachable { server: String, cause: String },
    #[error("Connect at {server} didn't respond in time")]
    Timeout { server: String },
    #[error("a response of {server} has more than {RESPONSE_BYTES_MAX} bytes")]
    TooLarge { server: String },
    /// The message may quote a configuration.
    #[error("{message}")]
    Refused { status: StatusCode, message: String },
    #[error("connector \"{name}\" does not exist on {server}")]
    NoConnector {
        server: String,
        name: String,
        near: Option<String>,
    },
    #[error("{server} doesn't serve /{path}")]
    NoPath { server: String, path: String },
}

/// Clones share their connections.
#[derive(Clone)]
pub struct ConnectClient {
    /// At least one.
    workers: Arc<[Worker]>,
    /// The index of the worker that responded last.
    current: Arc<AtomicUsize>,
}

/// Each has its own client, because each has its own login.
struct Worker {
    http: reqwest::Client,
    url: Url,
}

impl ConnectClient {
    /// `url` may be a list with commas.
    pub fn new(url: &str, timeout: Duration) -> Result<Self, ConnectError> {
        Self::secured(url, timeout, &HttpSecurity::default())
    }

    /// Like [`Self::new`], with certificate authorities and a login.
    pub fn secured(
        url: &str,
        timeout: Duration,
        security: &HttpSecurity,
    ) -> Result<Self, ConnectError> {
        let workers = split_urls(url).into_iter();
        let workers = workers.map(|url| Worker::new(url, timeout, security));
        Ok(Self {
            workers: workers.collect::<Result<_, _>>()?,
            current: Arc::default(),
        })
    }

    /// Sends a request. `None` if the server doesn't find the path.
    pub async fn send(
        &self,
        method: Method,
        path: &[&str],
        query: &str,
        body: Option<&Value>,
    ) -> Result<Option<Value>, ConnectError> {
        // A URL drops these, so the request would reach another resource.
        if path
            .iter()
            .any(|part| ["", ".", ".."].contains(part) || part.contains(char::is_control))
        {
            return Err(ConnectError::Name);
        }
        let (first, count) = (self.current.load(Ordering::Relaxed), self.workers.len());
        let mut last = ConnectError::Url;
        for at in (first..first + count).map(|at| at % count) {
            let worker = &self.workers[at];
            let mut request = worker.http.request(method.clone(), worker.url(path, query));
            if let Some(body) = body {
                request = request.json(body);
            }
            last = match request.send().await {
                // The worker may have got the request, and a second one could repeat its effect.
                Err(error) if method == Method::POST && !error.is_connect() => {
                    return Err(worker.unreachable(&error));
                }
                Err(error) => worker.unreachable(&error),
                Ok(response) => {
                    let is_serving = response.status() != StatusCode::SERVICE_UNAVAILABLE;
                    match worker.read(response).await {
                        Err(error) if !is_serving => error,
                        read => {
                            self.current.store(at, Ordering::Relaxed);
                            return read;
                        }
                    }
                }
            };
        }
        Err(last)
    }

    /// Sends a request for a path that must exist.
    pub async fn call(
        &self,
        method: Method,
        path: &[&str],
        query: &str,
        body: Option<&Value>,
    ) -> Result<Value, ConnectError> {
        if let Some(found) = self.send(method, path, query, body).await? {
            return Ok(found);
        }
        let all = self.send(Method::GET, &["connectors"], "", None).await?;
        let server = self.server();
        Err(match (path, all.as_ref().and_then(Value::as_array)) {
            (["connectors", name, ..], Some(all)) if all.iter().all(|other| other != name) => {
                ConnectError::NoConnector {
                    server,
                    name: (*name).to_owned(),
                    near: nearest(name, all.iter().filter_map(Value::as_str)).map(str::to_owned),
                }
            }
            _ => ConnectError::NoPath {
                server,
                path: path.join("/"),
            },
        })
    }

    /// Sends a request without a body for a resource of a connector.
    pub async fn ask(
        &self,
        method: Method,
        connector: &str,
        resource: &str,
    ) -> Result<Value, ConnectError> {
        self.call(method, &["connectors", connector, resource], "", None)
            .await
    }

    /// Every option of the configuration's class, with its problems. Stores nothing.
    pub async fn validate(&self, config: &Value) -> Result<Value, ConnectError> {
        let path = [
            "connector-plugins",
            text(&config["connector.class"]),
            "config",
            "validate",
        ];
        self.call(Method::PUT, &path, "warnings=true", Some(config))
            .await
    }

    /// The options that a class declares as passwords. Connect lists them since 3.2.
    pub async fn passwords(&self, class: &str) -> Result<Vec<String>, ConnectError> {
        let options = match self
            .send(
                Method::GET,
                &["connector-plugins", class, "config"],
                "",
                None,
            )
            .await
        {
            Err(ConnectError::Name) => Value::Null,
            Err(ConnectError::Refused { status, .. }) if status.is_client_error() => Value::Null,
            other => other?.unwrap_or_default(),
        };
        Ok(items(&options)
            .filter(|option| option["type"] == "PASSWORD")
            .map(|option| text(&option["name"]).to_owned())
            .collect())
    }

    fn server(&self) -> String {
        self.workers[self.current.load(Ordering::Relaxed)].server()
    }
}

impl Worker {
    fn new(url: &str, timeout: Duration, security: &HttpSecurity) -> Result<Self, ConnectError> {
        let url = Url::parse(url)
            .ok()
            .filter(|url| ["http", "https"].contains(&url.scheme()))
            .ok_or(ConnectError::Url)?;
        let http = security.client(std::slice::from_ref(&url)).timeout(timeout);
        let http = http.build().map_err(|error| ConnectError::Setup {
            cause: error.to_string(),
        })?;
        Ok(Self { http, url })
    }

    fn url(&self, path: &[&str], query: &str) -> Url {
        let mut url = self.url.clone();
        url.path_segments_mut()
            .expect("an HTTP URL has a path")
            .pop_if_empty()
            .extend(path);
        url.set_query(Some(query).filter(|query| !query.is_empty()));
        url
    }

    async fn read(&self, mut response: reqwest::Response) -> Result<Option<Value>, ConnectError> {
        let mut bytes = Vec::new();
        while let Some(chunk) = response
            .chunk()
            .await
            .map_err(|error| self.unreachable(&error))?
        {
            if bytes.len() + chunk.len() > RESPONSE_BYTES_MAX {
                return Err(ConnectError::TooLarge {
                    server: self.server(),
                });
            }
            bytes.extend_from_slice(&chunk);
        }
        let body: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        match response.status() {
            StatusCode::NOT_FOUND => Ok(None),
            status if status.is_success() => Ok(Some(body)),
            status => Err(ConnectError::Refused {
                status,
                message: body["message"].as_str().map_or_else(
                    || format!("{} responded with {status}", self.server()),
                    str::to_owned,
                ),
            }),
        }
    }

    fn server(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    fn unreachable(&self, error: &reqwest::Error) -> ConnectError {
        let server = self.server();
        match error.is_timeout() {
            true => ConnectError::Timeout { server },
            false => ConnectError::Unreachable {
                server,
                cause: root_cause(error),
            },
        }
    }
}

/// The elements of an array in a response. A missing array has none.
pub fn items(value: &Value) -> impl Iterator<Item = &Value> + Clone {
    value.as_array().into_iter().flatten()
}

/// A string in a response. A missing string is empty.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
