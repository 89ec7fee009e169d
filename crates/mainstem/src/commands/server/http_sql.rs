//! SQL over HTTP: `POST /sql` runs statements, and sends their rows as they come, one JSON object per line.
//!
//! A web page can send requests to this machine, too. So only JSON is accepted, which browsers don't send to other sites without asking, and
//! only under a local name.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::header::{CONTENT_TYPE, HOST};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use futures::StreamExt;
use mainstem_client::ClusterOptions;
use mainstem_sql::{Cells, Outcome, Rows, Session, SqlError, background};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::sync::mpsc;

use crate::output::counted;

/// The line for the list of pages.
pub(super) const INDEX: &str = "/sql      POST {\"sql\": \"SELECT ...\"} as application/json: rows, one JSON object per line\n";

/// Parts of the response that may wait for a slow client.
const PARTS_AHEAD: usize = 4;
/// A part of the response is at least this long, unless it is the last one of a batch.
const PART_BYTES: usize = 64 * 1024;
/// An empty line shows that a long query still runs. Without it, the server would close the connection.
const SIGN_OF_LIFE: Duration = Duration::from_secs(5);

type Address = Arc<OnceLock<ClusterOptions>>;
type Parts = mpsc::Sender<Result<Bytes, SqlError>>;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Question {
    sql: String,
    /// Whether queries wait until their views have processed everything.
    #[serde(default)]
    wait: bool,
}

pub(super) fn router(cluster: Address) -> Router {
    Router::new()
        .route("/sql", post(answer))
        .with_state(cluster)
}

fn failure(error: &SqlError) -> Value {
    match &error.hint {
        Some(hint) => json!({ "error": error.message, "hint": hint }),
        None => json!({ "error": error.message }),
    }
}

fn refuse(status: StatusCode, cause: &str) -> Response {
    respond(status, &json!({ "error": cause }))
}

fn respond(status: StatusCode, body: &Value) -> Response {
    let kind = [(CONTENT_TYPE, "application/json")];
    (status, kind, line(body)).into_response()
}

fn is_local(headers: &HeaderMap) -> bool {
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = host.unwrap_or_default();
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.parse::<u16>().is_ok() => name,
        _ => host,
    };
    ["127.0.0.1", "localhost", "[::1]"].contains(&name)
}

async fn answer(State(cluster): State<Address>, headers: HeaderMap, body: Bytes) -> Response {
    if !is_local(&headers) {
        return refuse(StatusCode::FORBIDDEN, "use a local name, such as 127.0.0.1");
    }
    let kind = headers
        .get(CONTENT_TYPE)
        .and_then(|kind| kind.to_str().ok());
    if kind.is_none_or(|kind| !kind.starts_with("application/json")) {
        let cause = "the content type must be application/json";
        return refuse(StatusCode::UNSUPPORTED_MEDIA_TYPE, cause);
    }
    let question = match serde_json::from_slice::<Question>(&body) {
        Ok(question) => question,
        Err(error) => return refuse(StatusCode::BAD_REQUEST, &error.to_string()),
    };
    let Some(cluster) = cluster.get().cloned() else {
        return refuse(StatusCode::SERVICE_UNAVAILABLE, "the node is starting");
    };
    let (sender, mut parts) = mpsc::channel(PARTS_AHEAD);
    // Planning takes a while, and this thread also serves groups.
    let started = background::spawn_low("http-sql", move || run(cluster, &question, &sender));
    if let Err(error) = started {
        return refuse(StatusCode::SERVICE_UNAVAILABLE, &error.to_string());
    }
    // An error before the first row has a status code of its own.
    let first = match tokio::time::timeout(SIGN_OF_LIFE, parts.recv()).await {
        Ok(Some(Err(error))) => return respond(StatusCode::BAD_REQUEST, &failure(&error)),
        Ok(Some(Ok(first))) => first,
        Ok(None) => Bytes::new(),
        Err(_) => Bytes::from_static(b"\n"),
    };
    let rest = futures::stream::unfold(parts, |mut parts| async {
        let part = match tokio::time::timeout(SIGN_OF_LIFE, parts.recv()).await {
            Ok(Some(Ok(part))) => part,
            Ok(Some(Err(error))) => line(&failure(&error)),
            Ok(None) => return None,
            Err(_) => Bytes::from_static(b"\n"),
        };
        Some((part, parts))
    });
    let first = futures::stream::once(async { first });
    let parts = first.chain(rest).map(Ok::<Bytes, std::convert::Infallible>);
    let kind = [(CONTENT_TYPE, "application/x-ndjson")];
    (kind, Body::from_stream(parts)).into_response()
}

fn line(value: &Value) -> Bytes {
    Bytes::from(value.to_string() + "\n")
}

/// A line for each reason why the rows may be incomplete. Usually there is none.
fn warnings(rows: &Rows) -> Bytes {
    let broken = rows.broken.report().into_iter().map(|records| {
        let (count, topic) = (records.count.cast_signed(), records.topic);
        let cause = records.cause.map(|cause| cause.to_string());
        let cause = cause.unwrap_or_else(|| "other reasons".to_owned());
        format!("{} of {topic} left out: {cause}", counted(count, "record"))
    });
    let all = broken.chain(rows.warnings.iter().cloned());
    let lines = all.map(|warning| line(&json!({ "warning": warning })));
    Bytes::from(lines.collect::<Vec<_>>().concat())
}

fn run(cluster: ClusterOptions, question: &Question, parts: &Parts) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        // This is the only part, so there is room.
        Err(error) => return drop(parts.try_send(Err(SqlError::new(error.to_string())))),
    };
    runtime.block_on(async {
        let done = tokio::select! {
            done = execute(cluster, question, parts) => done,
            () = parts.closed() => Ok(()), // the client has gone
        };
        if let Err(error) = done {
            let _ = parts.send(Err(error)).await;
        }
    });
}

async fn execute(
    cluster: ClusterOptions,
    question: &Question,
    parts: &Parts,
) -> Result<(), SqlError> {
    let directory = std::env::current_dir().unwrap_or_default();
    let mut session = Session::new(cluster, directory);
    session.waits = question.wait;
    session.may_work = false; // the node has a worker
    for statement in mainstem_sql::parse(&question.sql)? {
        let sent = match session.run(statement).await? {
            Outcome::Done(done) => parts.send(Ok(line(&json!({ "done": done })))).await,
            Outcome::Listing(names, rows) => {
                let object = |row: Vec<Value>| {
                    let fields = names.iter().copied().map(str::to_owned);
                    line(&Value::Object(fields.zip(row).collect::<Map<_, _>>()))
                };
                let rows: Vec<Bytes> = rows.into_iter().map(object).collect();
                parts.send(Ok(Bytes::from(rows.concat()))).await
            }
            Outcome::Rows(mut rows) => {
                while let Some(batch) = rows.batches.next().await {
                    let batch = batch.map_err(|error| session.explain(&error))?;
                    let failed = |error: mainstem_sql::arrow::error::ArrowError| {
                        SqlError::new(error.to_string())
                    };
                    let cells = Cells::new(&batch).map_err(failed)?;
                    let mut text = String::new();
                    for row in 0..batch.num_rows() {
                        text += &cells.json(row).map_err(failed)?;
                        text.push('\n');
                        let is_last = row + 1 == batch.num_rows();
                        if (is_last || text.len() >= PART_BYTES)
                            && parts
                                .send(Ok(std::mem::take(&mut text).into()))
                                .await
                                .is_err()
                        {
                            return Ok(());
                        }
                    }
                }
                parts.send(Ok(warnings(&rows))).await
            }
        };
        if sent.is_err() {
            return Ok(()); // the client has gone
        }
    }
    Ok(())
}
