//! Tests subscriptions to client metrics, and pushes (KIP-714). `interop/telemetry` has real clients.

use mainstem_broker::start;
use mainstem_metadata::limits::SUBSCRIPTIONS_MAX;
use mainstem_protocol::ErrorCode::{self, InvalidConfig, InvalidRequest};
use mainstem_protocol::messages::{
    ApiVersionsRequest, GetTelemetrySubscriptionsRequest, PushTelemetryRequest,
};
use mainstem_protocol::{ApiKey, Uuid};

use crate::configurations::{DELETE, SET, change, describe, done, request};
use crate::metrics::get;
use crate::wire::{Wire, config, node};

const METRICS: i8 = 16;

fn subscribe(wire: &mut Wire, name: &str, [metrics, interval, pattern]: [&str; 3]) {
    let values = [
        ("metrics", metrics),
        ("interval.ms", interval),
        ("match", pattern),
    ];
    let values = values.map(|(name, value)| (name, SET, Some(value)));
    assert_eq!(change(wire, (METRICS, name), &values), done());
}

fn is_advertised(wire: &mut Wire) -> bool {
    let request = ApiVersionsRequest {
        client_software_name: "rig".into(),
        client_software_version: "1.2".into(),
        ..Default::default()
    };
    let apis = wire.ask(4, &request).api_keys;
    apis.iter()
        .any(|it| it.api_key == ApiKey::PushTelemetry.code())
}

#[test]
fn subscriptions_are_checked_and_limited() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    for (subscription, name, value, code) in [
        ("", "metrics", "*", InvalidRequest),
        ("s", "other", "1", InvalidRequest),
        ("s", "interval.ms", "99", InvalidRequest),
        ("s", "interval.ms", "soon", InvalidConfig),
        ("s", "match", "user=ann", InvalidConfig),
        ("s", "match", "client_id=", InvalidConfig),
        ("s", "match", "client_id=a)|(b", InvalidConfig),
        ("s", "match", "client_id=a,client_id=b", InvalidConfig),
        ("s", "match", "client_id=(a{999}){999}", InvalidConfig),
    ] {
        let found = change(
            &mut wire,
            (METRICS, subscription),
            &[(name, SET, Some(value))],
        );
        assert_eq!(found.0, code, "{name}={value}");
    }
    assert!(!is_advertised(&mut wire));
    let one = |id: usize| request((METRICS, &id.to_string()), &[("metrics", SET, Some("*"))]);
    let mut many = one(0);
    many.resources
        .extend((1..=SUBSCRIPTIONS_MAX).flat_map(|id| one(id).resources));
    let responses = wire.ask(1, &many).responses;
    assert_eq!(
        responses.iter().position(|it| it.error_code != 0),
        Some(SUBSCRIPTIONS_MAX)
    );
    assert_eq!(describe(&mut wire, (METRICS, "0"), "metrics").1, 7);
    assert_eq!(
        change(&mut wire, (METRICS, "0"), &[("metrics", DELETE, None)]),
        done()
    );
    assert_eq!(
        wire.ask(1, &one(SUBSCRIPTIONS_MAX)).responses[0].error_code,
        0
    );
    node.stop().unwrap();
}

#[test]
fn a_client_pushes_under_the_subscriptions_that_match_it() {
    type Edit = fn(&mut PushTelemetryRequest);
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path(), &["telemetry.max.bytes=100"]);
    config.http = Some("127.0.0.1:0".parse().unwrap());
    let node = start(config).unwrap();
    let mut wire = Wire::to(&node);
    subscribe(&mut wire, "all", ["b,a", "3600000", ""]);
    let both = "client_software_name=r.g, client_source_address=127.*";
    subscribe(&mut wire, "rigs", ["c,a", "3000000", both]);
    subscribe(&mut wire, "prefix", ["*", "100", "client_software_name=ri"]);
    assert!(is_advertised(&mut wire));
    let terms = wire.ask(0, &GetTelemetrySubscriptionsRequest::default());
    assert_eq!(terms.requested_metrics, ["a", "b", "c"]);
    assert_eq!(terms.push_interval_ms, 3_000_000);
    let valid = PushTelemetryRequest {
        client_instance_id: terms.client_instance_id,
        subscription_id: terms.subscription_id,
        ..Default::default()
    };
    #[rustfmt::skip]
    let rows: [(Edit, ErrorCode, bool); 8] = [
        (|it| it.client_instance_id = Uuid::ZERO, InvalidRequest, false),
        (|it| it.subscription_id ^= 1, ErrorCode::UnknownSubscriptionId, false),
        (|it| it.compression_type = 9, ErrorCode::UnsupportedCompressionType, false),
        (|it| it.metrics = vec![0; 101].into(), ErrorCode::TelemetryTooLarge, false),
        (|it| it.metrics = vec![255; 9].into(), ErrorCode::InvalidRecord, false),
        (|_| {}, ErrorCode::None, true),
        (|_| {}, ErrorCode::ThrottlingQuotaExceeded, true),
        (|it| it.terminating = true, ErrorCode::None, false),
    ];
    for (edit, code, is_shown) in rows {
        let mut push = valid.clone();
        edit(&mut push);
        assert_eq!(ErrorCode::from_code(wire.ask(0, &push).error_code), code);
        let page = get(node.http_address.unwrap(), "/metrics");
        assert_eq!(page.contains("software=\"rig 1.2\""), is_shown, "{push:?}");
    }
    subscribe(&mut wire, "all", ["*", "3600000", ""]);
    assert_eq!(
        wire.ask(0, &valid).error_code,
        ErrorCode::UnknownSubscriptionId.code()
    );
    let terms = wire.ask(0, &GetTelemetrySubscriptionsRequest::default());
    assert_eq!(terms.requested_metrics, ["*"]);
    node.stop().unwrap();
}
