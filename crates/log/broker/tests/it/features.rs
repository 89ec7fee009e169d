//! Tests the levels of features. The expected responses were observed on Apache Kafka 4.4.

use mainstem_protocol::messages::{
    ApiVersionsRequest, ConsumerGroupHeartbeatRequest, ShareGroupHeartbeatRequest,
    StreamsGroupHeartbeatRequest, UpdateFeaturesRequest, update_features_request,
};
use mainstem_protocol::{ErrorCode, Str};

use crate::wire::{Wire, config, node};

/// Changes the level of a feature. Returns the error.
pub(crate) fn features(
    wire: &mut Wire,
    version: i16,
    name: &str,
    level: i16,
    kind: i8,
) -> (i16, String) {
    let request = UpdateFeaturesRequest {
        feature_updates: vec![update_features_request::FeatureUpdateKey {
            feature: Str::from(name),
            max_version_level: level,
            upgrade_type: kind,
            ..Default::default()
        }],
        timeout_ms: 1_000,
        validate_only: false,
    };
    let response = wire.ask(version, &request);
    let message = response.error_message.map(|message| message.to_string());
    (response.error_code, message.unwrap_or_default())
}

/// The epoch and the finalized levels in the response to ApiVersions, and the names of the supported features.
fn levels(wire: &mut Wire, version: i16) -> (i64, Vec<(String, i16)>, Vec<String>) {
    let response = wire.ask(
        version,
        &ApiVersionsRequest {
            client_software_name: Str::from("test"),
            client_software_version: Str::from("1"),
            ..ApiVersionsRequest::default()
        },
    );
    let finalized = response.finalized_features.iter();
    let finalized = finalized.map(|row| (row.name.to_string(), row.max_version_level));
    let supported = response.supported_features.iter();
    (
        response.finalized_features_epoch,
        finalized.collect(),
        supported.map(|row| row.name.to_string()).collect(),
    )
}

#[test]
fn feature_levels_change_and_stay_after_a_restart() {
    const TRANSACTIONS: &str = "transaction.version";
    let others = [
        ("group.version", 1),
        ("metadata.version", 33),
        ("share.version", 2),
        ("streams.version", 1),
    ];
    let others = others.map(|(name, level)| (name.to_owned(), level));
    let with = |level| [&others[..], &[(TRANSACTIONS.to_owned(), level)]].concat();
    let dir = tempfile::tempdir().unwrap();
    let first = node(dir.path());
    let mut wire = Wire::to(&first);
    let (epoch, new, supported) = levels(&mut wire, 4);
    assert_eq!(new, with(2));
    assert_eq!(
        supported,
        [
            "metadata.version",
            TRANSACTIONS,
            "group.version",
            "share.version",
            "streams.version"
        ]
    );
    let (_, _, to_old_clients) = levels(&mut wire, 3);
    assert_eq!(to_old_clients, ["metadata.version"]);

    let (code, message) = features(&mut wire, 2, TRANSACTIONS, 0, 1);
    assert_eq!(code, ErrorCode::InvalidUpdateVersion.code());
    assert!(message.contains("Can't downgrade"), "{message}");
    // Like Apache Kafka, version 0 can't lower a level.
    assert_ne!(features(&mut wire, 0, TRANSACTIONS, 0, 1).0, 0);
    let done = (0, String::new());
    assert_eq!(features(&mut wire, 2, TRANSACTIONS, 0, 2), done);
    let (later, lowered, _) = levels(&mut wire, 4);
    assert_eq!(lowered, others);
    assert!(later > epoch, "{later} > {epoch}");
    first.stop().unwrap();

    let second = node(dir.path());
    let mut wire = Wire::to(&second);
    assert_eq!(levels(&mut wire, 4).1, others);
    assert_eq!(features(&mut wire, 2, TRANSACTIONS, 1, 1), done);
    let raised = levels(&mut wire, 4).1;
    assert_eq!(raised, with(1));
    second.stop().unwrap();
}

#[test]
fn the_refusal_of_a_group_protocol_says_how_to_turn_it_on() {
    let dir = tempfile::tempdir().unwrap();
    let only_classic = ["group.coordinator.rebalance.protocols=classic"];
    let node = mainstem_broker::start(config(dir.path(), &only_classic)).unwrap();
    let mut wire = Wire::to(&node);
    let refused = |wire: &mut Wire, words: &str| {
        let consumer = wire.ask(1, &ConsumerGroupHeartbeatRequest::default());
        let share = wire.ask(1, &ShareGroupHeartbeatRequest::default());
        let streams = wire.ask(0, &StreamsGroupHeartbeatRequest::default());
        [
            (consumer.error_code, consumer.error_message),
            (share.error_code, share.error_message),
            (streams.error_code, streams.error_message),
        ]
        .map(|(code, message)| {
            code == ErrorCode::UnsupportedVersion.code()
                && message.is_some_and(|it| it.contains(words))
        })
    };
    assert_eq!(
        refused(&mut wire, "rebalance.protocols"),
        [true, false, true]
    );
    for name in ["group.version", "share.version", "streams.version"] {
        assert_eq!(features(&mut wire, 2, name, 0, 2).0, 0);
    }
    assert_eq!(refused(&mut wire, "mainstem cluster upgrade"), [true; 3]);
    node.stop().unwrap();
}
