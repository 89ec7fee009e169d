//! A client of Kafka Connect's REST API.

use mainstem_stdx::nearest;
use reqwest::{Method, StatusCode, Url};
use serde_json::Value;

use crate::cli::Global;
use crate::failure::Failure;

pub(super) struct Api {
    http: reqwest::Client,
    url: Url,
}

impl Api {
    pub(super) fn new(global: &Global, url: &str) -> Result<Self, Failure> {
        let parsed = Url::parse(url)
            .ok()
            .filter(|url| ["http", "https"].contains(&url.scheme()));
        let url = parsed.ok_or_else(|| {
            Failure::usage(
                format!("--connect-url: {url:?} is not a URL"),
                "write it like http://127.0.0.1:8083",
            )
        })?;
        // Loading certificates takes longer than most requests.
        let http = reqwest::Client::builder()
            .timeout(global.timeout)
            .no_proxy()
            .tls_built_in_root_certs(url.scheme() == "https");
        Ok(Self {
            http: http
                .build()
                .map_err(|error| Failure::no(error.to_string()))?,
            url,
        })
    }

    /// Sends a request. `None` if the server doesn't find the path.
    pub(super) async fn send(
        &self,
        method: Method,
        path: &[&str],
        query: &str,
        body: Option<&Value>,
    ) -> Result<Option<Value>, Failure> {
        let mut url = self.url.clone();
        url.path_segments_mut()
            .expect("an HTTP URL has a path")
            .pop_if_empty()
            .extend(path);
        url.set_query(Some(query).filter(|query| !query.is_empty()));
        let request = body
            .iter()
            .fold(self.http.request(method, url), |request, body| {
                request.json(body)
            });
        let response = request
            .send()
            .await
            .map_err(|error| self.unreachable(&error))?;
        let status = response.status();
        let body = response
            .bytes()
            .await
            .map_err(|error| self.unreachable(&error))?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        match status {
            StatusCode::NOT_FOUND => Ok(None),
            _ if status.is_success() => Ok(Some(body)),
            _ => Err(Failure::no(body["message"].as_str().map_or_else(
                || format!("{} responded with {status}", self.server()),
                str::to_owned,
            ))),
        }
    }

    /// Sends a request for a path that must exist.
    pub(super) async fn call(
        &self,
        method: Method,
        path: &[&str],
        query: &str,
        body: Option<&Value>,
    ) -> Result<Value, Failure> {
        if let Some(found) = self.send(method, path, query, body).await? {
            return Ok(found);
        }
        let all = self.send(Method::GET, &["connectors"], "", None).await?;
        Err(match (path, all.as_ref().and_then(Value::as_array)) {
            (["connectors", name, ..], Some(all)) if all.iter().all(|other| other != name) => {
                let near = nearest(name, all.iter().filter_map(Value::as_str));
                let hint = near.map_or("list them: mainstem connector list".to_owned(), |near| {
                    format!("did you mean \"{near}\"?")
                });
                Failure::with_hint(
                    format!("connector \"{name}\" does not exist on {}", self.server()),
                    hint,
                )
            }
            _ => Failure::with_hint(
                format!("{} doesn't serve /{}", self.server(), path.join("/")),
                "check the address: --connect-url URL",
            ),
        })
    }

    /// Sends a request without a body for a resource of a connector.
    pub(super) async fn ask(
        &self,
        method: Method,
        connector: &str,
        resource: &str,
    ) -> Result<Value, Failure> {
        self.call(method, &["connectors", connector, resource], "", None)
            .await
    }

    /// The URL without a password.
    fn server(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    fn unreachable(&self, error: &reqwest::Error) -> Failure {
        let (problem, hint) = match error.is_timeout() {
            true => ("didn't respond in time", "wait longer: --timeout 2m"),
            false => (
                "can't be reached",
                "start a node, or use another address: --connect-url URL",
            ),
        };
        Failure::Unreachable {
            message: format!("Connect at {} {problem}", self.server()),
            hint: hint.to_owned(),
        }
    }
}
