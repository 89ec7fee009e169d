//! An entry as JSON, in the structured mode of CloudEvents 1.0.

use jiff::Timestamp;
use mainstem_access::{AuditAction, AuditEvent, Surface};
use mainstem_stdx::HIDDEN;
use serde_json::{Value, json};

use super::backlog::Entry;

/// The header that Kafka's binding of CloudEvents demands.
pub(super) const CONTENT_TYPE: (&[u8], Option<&[u8]>) =
    (b"content-type", Some(b"application/cloudevents+json"));

/// `source` identifies the node, and `id` the entry.
pub(super) fn cloud_event(source: &str, id: &str, entry: &Entry) -> Value {
    let (kind, subject, mut data) = match &entry.event {
        Some(event) => describe(event),
        None => ("audit.lost", "", json!({})),
    };
    data["count"] = entry.count.into();
    let time = Timestamp::from_millisecond(entry.at_ms).unwrap_or_default();
    let mut event = json!({
        "specversion": "1.0",
        "id": id,
        "source": source,
        "type": format!("mainstem.{kind}"),
        "time": format!("{time:.3}"),
        "datacontenttype": "application/json",
        "data": data,
    });
    // CloudEvents forbids an empty subject.
    if !subject.is_empty() {
        event["subject"] = subject.into();
    }
    event
}

/// The type, the subject and the data.
fn describe(event: &AuditEvent) -> (&'static str, &str, Value) {
    let principal = event.caller.principal.as_str();
    let (kind, subject, mut data) = match &event.action {
        AuditAction::LoggedIn { mechanism } => {
            ("login", principal, json!({ "mechanism": mechanism }))
        }
        AuditAction::LoginFailed { mechanism } => {
            ("login.failed", principal, json!({ "mechanism": mechanism }))
        }
        AuditAction::Denied {
            operation,
            kind,
            name,
        } => {
            let data = json!({ "operation": operation.name(), "resource_type": kind.name() });
            ("denied", name.as_str(), data)
        }
        AuditAction::Changed {
            what,
            name,
            before,
            after,
        } => (
            *what,
            name.as_str(),
            json!({ "before": before.as_deref().map(hide_url_paths), "after": after.as_deref().map(hide_url_paths) }),
        ),
        AuditAction::Viewed { topic } => ("records.view", topic.as_str(), json!({})),
    };
    data["principal"] = principal.into();
    data["address"] = event.caller.address.to_string().into();
    data["surface"] = Value::from(match event.surface {
        Surface::Kafka => "kafka",
        Surface::Console => "console",
        Surface::Psql => "psql",
        Surface::Registry => "registry",
        Surface::Connect => "connect",
        Surface::Catalog => "catalog",
        Surface::Ingest => "ingest",
    });
    (kind, subject, data)
}

/// Any segment of an HTTP URL's path can be a token, so only the server is shown.
fn hide_url_paths(text: &str) -> String {
    let is_end = |it: char| it.is_whitespace() || "'\"".contains(it);
    let hide = |word: &str| {
        let (url, end) = word.split_at(word.trim_end_matches(is_end).len());
        let (scheme, rest) = url.split_once("://")?;
        let (server, path) = rest.split_once('/')?;
        let lower = scheme.to_ascii_lowercase();
        (lower.trim_end_matches('s').ends_with("http") && !path.is_empty())
            .then(|| format!("{scheme}://{server}/{HIDDEN}{end}"))
    };
    let words = text.split_inclusive(is_end);
    words
        .map(|it| hide(it).unwrap_or_else(|| it.to_owned()))
        .collect()
}
