//! The body of a notification: version 4 of Alertmanager's webhook format, grouped by `alertname`.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::Alert;

/// Go's zero time. Alertmanager sends it as the end of a firing alert.
const NO_TIME: &str = "0001-01-01T00:00:00Z";

type Pairs<'a> = BTreeMap<&'a str, &'a str>;

/// Describes alerts of one rule. Those about one node's health get its id as a label and form their own group, so that one node's recovery
/// doesn't close another's incident.
pub(super) fn of(alerts: &[Alert], node: Option<i32>, console_url: Option<&str>) -> Value {
    let (node, mut alerts) = (node.map(|id| id.to_string()), alerts.to_vec());
    for alert in &mut alerts {
        alert
            .labels
            .extend(node.clone().map(|id| ("node".to_owned(), id)));
    }
    let alerts = alerts.as_slice();
    let rule = alerts.first().map_or("", |alert| &alert.rule);
    let mut group = Pairs::from([("alertname", rule)]);
    group.extend(node.as_deref().map(|id| ("node", id)));
    let key: Vec<_> = group
        .iter()
        .map(|(name, value)| format!("{name}={value:?}"))
        .collect();
    let link = console_url
        .map(|url| format!("{}/alerts", url.trim_end_matches('/')))
        .unwrap_or_default();
    let entries = alerts.iter().map(|alert| {
        json!({
            "status": status(std::slice::from_ref(alert)),
            "labels": labels(alert),
            "annotations": annotations(alert),
            "startsAt": time(alert.fired_ms),
            "endsAt": time(alert.resolved_ms),
            "generatorURL": link,
            "fingerprint": fingerprint(&labels(alert)),
        })
    });
    json!({
        "receiver": "mainstem",
        "status": status(alerts),
        "alerts": entries.collect::<Vec<_>>(),
        "groupLabels": group,
        "commonLabels": shared(alerts.iter().map(labels)),
        "commonAnnotations": shared(alerts.iter().map(annotations)),
        "externalURL": console_url.unwrap_or_default(),
        "version": "4",
        "groupKey": format!("{{}}:{{{}}}", key.join(", ")),
        "truncatedAlerts": 0,
    })
}

fn status(alerts: &[Alert]) -> &'static str {
    match alerts.iter().all(|alert| alert.resolved_ms.is_some()) {
        true => "resolved",
        false => "firing",
    }
}

fn labels(alert: &Alert) -> Pairs<'_> {
    let own = alert
        .labels
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    let fixed = [
        ("alertname", alert.rule.as_str()),
        ("severity", alert.severity.name()),
        ("kind", alert.kind.name()),
        ("subject", &alert.subject),
    ];
    own.chain(fixed)
        .filter(|(_, value)| !value.is_empty())
        .collect()
}

fn annotations(alert: &Alert) -> Pairs<'_> {
    Pairs::from([
        ("summary", alert.summary.as_str()),
        ("description", &alert.remedy),
    ])
}

fn shared<'a>(sets: impl Iterator<Item = Pairs<'a>>) -> Pairs<'a> {
    let shared = sets.reduce(|mut shared, next| {
        shared.retain(|name, value| next.get(name) == Some(value));
        shared
    });
    shared.unwrap_or_default()
}

fn time(at_ms: Option<i64>) -> String {
    let time = at_ms.and_then(|at_ms| Timestamp::from_millisecond(at_ms).ok());
    time.map_or_else(|| NO_TIME.to_owned(), |time| time.to_string())
}

/// As in Prometheus: 64-bit FNV-1a over the sorted names and values, each followed by 0xff.
fn fingerprint(labels: &Pairs<'_>) -> String {
    let texts = labels.iter().flat_map(|(name, value)| [name, value]);
    let bytes = texts.flat_map(|text| text.bytes().chain([0xff]));
    let hash = bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
    });
    format!("{hash:016x}")
}
