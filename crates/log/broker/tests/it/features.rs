//! Tests the levels of features. The expected responses were observed on Apache Kafka 4.4.

use mainstem_protocol::messages::{
    ApiVersionsRequest, UpdateFeaturesRequest, update_features_request,
};
use mainstem_protocol::{ErrorCode, Str};

use crate::wire::{Wire, node};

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
    let metadata = ("metadata.version".to_owned(), 33);
    let dir = tempfile::tempdir().unwrap();
    let first = node(dir.path());
    let mut wire = Wire::to(&first);
    let (epoch, new, supported) = levels(&mut wire, 4);
    assert_eq!(new, [metadata.clone(), (TRANSACTIONS.to_owned(), 2)]);
    assert_eq!(supported, ["metadata.version", TRANSACTIONS]);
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
    assert_eq!(lowered, std::slice::from_ref(&metadata));
    assert!(later > epoch, "{later} > {epoch}");
    first.stop().unwrap();

    let second = node(dir.path());
    let mut wire = Wire::to(&second);
    assert_eq!(levels(&mut wire, 4).1, std::slice::from_ref(&metadata));
    assert_eq!(features(&mut wire, 2, TRANSACTIONS, 1, 1), done);
    let raised = levels(&mut wire, 4).1;
    assert_eq!(raised, [metadata, (TRANSACTIONS.to_owned(), 1)]);
    second.stop().unwrap();
}
