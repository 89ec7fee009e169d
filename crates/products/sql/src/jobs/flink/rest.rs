//! The REST APIs of Flink's SQL Gateway, which only submits jobs, and of its job manager.
//!
//! Invariant: no error contains a URL or a secret of the client properties.

use std::collections::BTreeMap;
use std::time::Instant;

use mainstem_security::http::{self, HttpPeer, Trust};
use reqwest::{Client, Method};
use serde_json::{Value, json};

use super::FlinkOptions;
use super::course::{Checkpoint, Seen};
use super::error::FlinkError;
use crate::limits::{
    FLINK_CAUSE_CHARS, FLINK_OPERATION, FLINK_POLL, FLINK_REQUEST, FLINK_RESPONSE_BYTES,
};

struct Api {
    service: &'static str,
    url: String,
    client: Client,
    secrets: Vec<String>,
}

pub(super) struct Gateway(Api);
pub(super) struct Manager(Api);

/// The path of a session of the gateway.
pub(super) struct Handle(String);

pub(super) fn connect(options: &FlinkOptions) -> Result<(Gateway, Manager), FlinkError> {
    let is_secret = |name: &str| {
        ["password", "secret", "jaas", ".key", "user.info"]
            .iter()
            .any(|word| name.contains(word))
    };
    let secrets = options
        .client
        .iter()
        .filter(|(name, value)| is_secret(name) && !value.is_empty());
    let secrets: Vec<String> = secrets
        .flat_map(|(_, value)| [value.replace('\'', "''"), value.clone()])
        .collect();
    let api = |service, url: &str| {
        let client = http::client(HttpPeer::Flink, url.parse().ok().as_slice(), Trust::System)
            .timeout(FLINK_REQUEST);
        Ok::<_, FlinkError>(Api {
            service,
            url: url.trim_end_matches('/').to_owned(),
            client: client
                .build()
                .map_err(|error| unreachable(service, error))?,
            secrets: secrets.clone(),
        })
    };
    Ok((
        Gateway(api("SQL Gateway", &options.gateway)?),
        Manager(api("job manager", &options.manager)?),
    ))
}

fn unreachable(service: &'static str, error: reqwest::Error) -> FlinkError {
    FlinkError::Unreachable {
        service,
        cause: http::root_cause(&error.without_url()),
    }
}

impl Api {
    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<Value, FlinkError> {
        let service = self.service;
        let mut request = self
            .client
            .request(method, format!("{}/v1{path}", self.url));
        if let Some(body) = body {
            request = request.json(&body);
        }
        let failed = |error| unreachable(service, error);
        let (mut response, mut bytes) = (request.send().await.map_err(failed)?, Vec::new());
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            bytes.extend_from_slice(&chunk);
            if bytes.len() > FLINK_RESPONSE_BYTES {
                return Err(FlinkError::Response {
                    service,
                    field: "an end",
                });
            }
        }
        let body: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        if response.status().is_success() {
            return Ok(body);
        }
        let trace = body["errors"]
            .as_array()
            .and_then(|all| all.last()?.as_str());
        let cause = self.root_cause(trace.unwrap_or("check its URL"));
        Err(FlinkError::Status {
            service,
            status: response.status().as_u16(),
            cause,
        })
    }

    async fn get(&self, path: &str) -> Result<Value, FlinkError> {
        self.send(Method::GET, path, None).await
    }

    /// Returns one field of the response.
    async fn post(
        &self,
        path: &str,
        body: Value,
        field: &'static str,
    ) -> Result<String, FlinkError> {
        self.text(&self.send(Method::POST, path, Some(body)).await?, field)
    }

    fn text(&self, body: &Value, field: &'static str) -> Result<String, FlinkError> {
        body[field]
            .as_str()
            .map(str::to_owned)
            .ok_or(FlinkError::Response {
                service: self.service,
                field,
            })
    }

    /// The first line of the innermost exception of a Java stack trace.
    fn root_cause(&self, trace: &str) -> String {
        let trace = self
            .secrets
            .iter()
            .fold(trace.to_owned(), |text, secret| text.replace(secret, "***"));
        let line = trace
            .rsplit("\nCaused by: ")
            .next()
            .and_then(|last| last.lines().find(|line| !line.starts_with('<')));
        let line = line.unwrap_or_default();
        let package = line
            .split([':', ' '])
            .next()
            .and_then(|class| class.rfind('.'));
        line[package.map_or(0, |point| point + 1)..]
            .chars()
            .take(FLINK_CAUSE_CHARS)
            .collect()
    }

    /// Polls an operation until the field at `pointer` shows its end.
    async fn await_end(&self, path: &str, pointer: &str) -> Result<Value, FlinkError> {
        let began = Instant::now();
        while began.elapsed() < FLINK_OPERATION {
            let body = self.get(path).await?;
            match body.pointer(pointer).and_then(Value::as_str) {
                Some("INITIALIZED" | "PENDING" | "RUNNING" | "IN_PROGRESS") => {}
                _ => return Ok(body),
            }
            tokio::time::sleep(began.elapsed().min(FLINK_POLL)).await;
        }
        let cause = format!(
            "an operation took more than {} seconds",
            FLINK_OPERATION.as_secs()
        );
        Err(FlinkError::Unreachable {
            service: self.service,
            cause,
        })
    }
}

impl Gateway {
    pub(super) async fn open(
        &self,
        settings: &BTreeMap<String, String>,
    ) -> Result<Handle, FlinkError> {
        let handle = self.0.post(
            "/sessions",
            json!({"properties": settings}),
            "sessionHandle",
        );
        Ok(Handle(format!("/sessions/{}", handle.await?)))
    }

    /// The session's own settings, and those from the gateway's configuration.
    pub(super) async fn settings(
        &self,
        session: &Handle,
    ) -> Result<BTreeMap<String, String>, FlinkError> {
        let (found, field) = (self.0.get(&session.0).await?, "properties");
        serde_json::from_value(found[field].clone()).map_err(|_| FlinkError::Response {
            service: self.0.service,
            field,
        })
    }

    pub(super) async fn run(
        &self,
        Handle(session): &Handle,
        statement: &str,
    ) -> Result<(), FlinkError> {
        let path = format!("{session}/statements");
        let operation = self
            .0
            .post(&path, json!({"statement": statement}), "operationHandle")
            .await?;
        let path = format!("{session}/operations/{operation}");
        if self
            .0
            .await_end(&format!("{path}/status"), "/status")
            .await?["status"]
            == "FINISHED"
        {
            return Ok(());
        }
        Err(match self.0.get(&format!("{path}/result/0")).await {
            Err(FlinkError::Status {
                status: 500, cause, ..
            }) => FlinkError::Refused { cause },
            Err(error) => error,
            Ok(_) => FlinkError::Response {
                service: self.0.service,
                field: "errors",
            },
        })
    }

    pub(super) async fn close(&self, session: Handle) {
        let _ = self.0.send(Method::DELETE, &session.0, None).await; // an idle session expires
    }
}

impl Manager {
    pub(super) async fn see(&self, job: &str) -> Result<Seen, FlinkError> {
        let found = match self.0.get(&format!("/jobs/{job}")).await {
            // Any other server returns 404 too, but not with this text.
            // Foreign text: Flink names its exception only in the message.
            Err(FlinkError::Status {
                status: 404, cause, ..
            }) if cause.contains("JobNotFound") => return Ok(Seen::Unknown),
            found => found?,
        };
        let state = self.0.text(&found, "state")?;
        // A part that the optimizer has found empty finishes at once.
        let runs = |vertex: &Value| {
            ["RUNNING", "FINISHED"]
                .iter()
                .map(|state| vertex["tasks"][state].as_u64())
                .sum::<Option<u64>>()
                == vertex["parallelism"].as_u64()
        };
        Ok(match state.as_str() {
            "RUNNING"
                if found["vertices"]
                    .as_array()
                    .is_some_and(|all| all.iter().all(runs)) =>
            {
                Seen::Running {
                    last: self.last_checkpoint(job).await?,
                }
            }
            "FINISHED" | "FAILED" | "CANCELED" if !self.is_settled(&found).await? => {
                Seen::Changing { failure: None }
            }
            "FINISHED" => Seen::Ended {
                last: self.last_checkpoint(job).await?.map(|last| Checkpoint {
                    open_since: None,
                    ..last
                }),
                failure: None,
            },
            "FAILED" => Seen::Ended {
                last: self.last_checkpoint(job).await?,
                failure: self.failure(job).await?.or(Some(state)),
            },
            "CANCELED" => Seen::Ended {
                last: self.last_checkpoint(job).await?,
                failure: Some("it was cancelled".to_owned()),
            },
            _ => Seen::Changing {
                failure: self.failure(job).await?,
            },
        })
    }

    /// Flink caches the list of checkpoints, so just after a job's end it can lack the last one.
    async fn is_settled(&self, job: &Value) -> Result<bool, FlinkError> {
        let cached = self.0.get("/config").await?["refresh-interval"]
            .as_i64()
            .unwrap_or(0);
        let [now, end] = ["now", "end-time"].map(|field| job[field].as_i64().unwrap_or(0));
        Ok(now.saturating_sub(end) > cached.saturating_mul(2))
    }

    async fn last_checkpoint(&self, job: &str) -> Result<Option<Checkpoint>, FlinkError> {
        let found = match self.0.get(&format!("/jobs/{job}/checkpoints")).await {
            // The job failed before it was set up.
            Err(FlinkError::Status { status: 404, .. }) => return Ok(None),
            found => found?,
        };
        let latest = &found["latest"];
        // Only the savepoint of a stop commits transactions.
        let savepoint =
            Some(&latest["savepoint"]).filter(|it| it["checkpoint_type"] == "SYNC_SAVEPOINT");
        let all = [&latest["restored"], &latest["completed"]]
            .into_iter()
            .chain(savepoint);
        let Some(last) = all
            .filter(|it| it.is_object())
            .max_by_key(|it| it["id"].as_i64())
        else {
            return Ok(None);
        };
        let open_since = last["trigger_timestamp"]
            .as_i64()
            .or(last["restore_timestamp"].as_i64());
        Ok(Some(Checkpoint {
            path: self.0.text(last, "external_path")?,
            open_since,
        }))
    }

    async fn failure(&self, job: &str) -> Result<Option<String>, FlinkError> {
        let found = self
            .0
            .get(&format!("/jobs/{job}/exceptions?maxExceptions=1"))
            .await?;
        let last = &found["exceptionHistory"]["entries"][0];
        Ok(last["stacktrace"]
            .as_str()
            .map(|trace| self.0.root_cause(trace)))
    }

    /// Stops a job with a savepoint. Returns false if that failed. It doesn't drain the job, because that would close all windows.
    pub(super) async fn stop(&self, job: &str, directory: &str) -> Result<bool, FlinkError> {
        let body = json!({"drain": false, "targetDirectory": directory, "formatType": "NATIVE"});
        let request = self
            .0
            .post(&format!("/jobs/{job}/stop"), body, "request-id")
            .await?;
        let done = self
            .0
            .await_end(&format!("/jobs/{job}/savepoints/{request}"), "/status/id")
            .await?;
        Ok(done["operation"]["location"].is_string())
    }

    pub(super) async fn cancel(&self, job: &str) -> Result<(), FlinkError> {
        match self
            .0
            .send(Method::PATCH, &format!("/jobs/{job}?mode=cancel"), None)
            .await
        {
            // It has ended already.
            Ok(_)
            | Err(FlinkError::Status {
                status: 404 | 409, ..
            }) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
