//! The three protocols. Each reads its bodies, and words its responses and errors as its clients expect.

pub(crate) mod json;
pub(crate) mod otlp;
mod proxy;

use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::Response;
use serde::Serialize;

use crate::clients::Clients;
use crate::records::Records;
use crate::refusal::Refusal;
use crate::store::Report;
use otlp::Encoding;
use proxy::{Embedded, SchemaIds};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Format {
    Json,
    /// `None` for a version or an embedded format that isn't supported.
    Proxy(Option<Embedded>),
    Logs(Encoding),
}

impl Format {
    /// Any other content type means JSON: `curl -d` declares a form, and `sendBeacon` plain text.
    pub(crate) fn of(is_logs: bool, headers: &HeaderMap) -> Self {
        let declared = headers
            .get(CONTENT_TYPE)
            .and_then(|value| value.to_str().ok()?.split(';').next());
        let declared = declared.unwrap_or_default().trim().to_ascii_lowercase();
        match declared.strip_prefix("application/vnd.kafka") {
            _ if is_logs && declared.ends_with("protobuf") => Self::Logs(Encoding::Protobuf),
            _ if is_logs => Self::Logs(Encoding::Json),
            Some(suffix) => Self::Proxy(Embedded::of(suffix)),
            None => Self::Json,
        }
    }

    pub(crate) async fn read(
        self,
        body: Vec<u8>,
        keys: &json::Keys,
        topic: &str,
        clients: &Clients,
    ) -> Result<(Records, SchemaIds), Refusal> {
        let records = match self {
            Self::Json => json::read(body, keys)?,
            Self::Logs(encoding) => otlp::read(&body, encoding)?,
            Self::Proxy(embedded) => {
                return Box::pin(proxy::read(&body, embedded, topic, clients)).await;
            }
        };
        Ok((records, SchemaIds::default()))
    }

    pub(crate) fn respond(self, topic: &str, report: &Report, schemas: SchemaIds) -> Response {
        let mut response = match (self, report.failure(), report.rejections.first()) {
            (Self::Proxy(_), ..) => proxy::respond(report, schemas),
            (_, Some(refusal), _) => self.fail(refusal, &report.stored()),
            (_, None, Some(refusal)) if report.runs.is_empty() => self.refuse(refusal),
            (Self::Json, None, Some(refusal)) => json::respond_partly(refusal, report),
            (Self::Json, None, None) => json::respond(topic, report),
            (Self::Logs(encoding), None, _) => otlp::respond(encoding, &report.rejections),
        };
        if report.is_duplicate {
            response
                .headers_mut()
                .insert("idempotent-replayed", HeaderValue::from_static("true"));
        }
        response
    }

    pub(crate) fn refuse(self, refusal: &Refusal) -> Response {
        self.fail(refusal, &[])
    }

    fn fail(self, refusal: &Refusal, stored: &[usize]) -> Response {
        let partly = (!stored.is_empty())
            .then(|| format!("Records in other batches are stored: {}.", stored.len()));
        let sentences = [Some(refusal.to_string()), partly.clone(), refusal.remedy()];
        let message = sentences
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
            .join(" ");
        let mut response = match self {
            Self::Json => json::fail(refusal, partly.as_deref(), stored),
            Self::Proxy(_) => proxy::fail(refusal, &message),
            Self::Logs(encoding) => otlp::fail(encoding, message),
        };
        *response.status_mut() = refusal.status();
        let headers = response.headers_mut();
        if let Some(seconds) = refusal.retry_after() {
            headers.insert(RETRY_AFTER, seconds.into());
        }
        if refusal.status() == StatusCode::UNAUTHORIZED {
            headers.insert(
                WWW_AUTHENTICATE,
                HeaderValue::from_static(mainstem_web::CHALLENGE),
            );
        }
        response
    }
}

fn response(content_type: &'static str, body: Vec<u8>) -> Response {
    let mut response = Response::new(body.into());
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// The line ends, so that a shell's prompt doesn't follow it.
fn json_line(value: &impl Serialize) -> Vec<u8> {
    let mut line = Vec::with_capacity(128);
    write_json(value, &mut line);
    line.push(b'\n');
    line
}

fn write_json(value: &impl Serialize, out: &mut Vec<u8>) {
    serde_json::to_writer(out, value).expect("all names are strings");
}
