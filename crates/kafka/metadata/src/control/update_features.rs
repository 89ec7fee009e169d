//! UpdateFeatures (key 57): raises and lowers the levels of features (KIP-584).

use std::collections::BTreeMap;

use mainstem_protocol::messages::update_features_response::UpdatableFeatureResult;
use mainstem_protocol::messages::{
    FeatureLevelRecord, MetadataRecord, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use mainstem_protocol::{ErrorCode, Str};

use super::Decision;
use super::errors::{FeatureError, LevelError, Supporter};
use super::features::{
    ELR_FEATURE, Feature, KRAFT_FEATURE, METADATA_FEATURE, METADATA_VERSION_MIN, RELEASE_FEATURE,
    cluster_level, is_cluster, supported_features,
};
use super::min_isr::prepare_elr_level;
use crate::MetadataImage;

/// Levels of metadata.version that added records or fields. A downgrade below one of them would lose data.
const CHANGED_METADATA: &[i16] = &[8, 11, 13, 14, 15, 17, 23, 30, 32, 33];

/// The upgrade types of the request.
const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const UNSAFE_DOWNGRADE: i8 = 3;

#[derive(Clone, Copy, Debug)]
struct Wanted {
    level: i16,
    upgrade_type: i8,
}

/// Checks that the controller and every registered broker support the level.
fn check_support(
    image: &MetadataImage,
    node_id: i32,
    feature: &str,
    level: i16,
) -> Result<(), LevelError> {
    let check = |by: Supporter, range: Option<(i16, i16)>| match range {
        Some((min, max)) if (min..=max).contains(&level) => Ok(()),
        Some((min, max)) => Err(LevelError::Unsupported { by, min, max }),
        None => Err(LevelError::UnknownFeature { by }),
    };
    // The other brokers in the image of a standalone node are those of an Apache Kafka cluster that it came from.
    if feature == RELEASE_FEATURE.name && !is_cluster(image) {
        return Ok(());
    }
    let mut known = supported_features(is_cluster(image)).chain([RELEASE_FEATURE]);
    let ours = known.find(|row| row.name == feature);
    if ours.is_none() && level == 0 && image.feature(feature) == 0 {
        return Err(LevelError::NoSuchFeature {
            feature: Str::from(feature),
        });
    }
    // The quorum can't stop listing its voters.
    let range = |row: Feature| match row.name {
        KRAFT_FEATURE => (row.max, row.max),
        _ => (row.min, row.max),
    };
    check(Supporter::Controller(node_id), ours.map(range))?;
    // A broker that doesn't know the feature supports level 0.
    image.brokers().try_for_each(|broker| {
        let known = broker.features.iter().find(|row| row.0 == feature);
        let range = known.map(|(_, min, max)| (*min, *max));
        let off = (level == 0).then_some((0, 0));
        check(Supporter::Broker(broker.id), range.or(off))
    })
}

/// Checks one feature. `metadata_version` is its level after the whole request.
fn check(
    image: &MetadataImage,
    node_id: i32,
    metadata_version: i16,
    (feature, wanted): (&str, Wanted),
) -> Result<(), FeatureError> {
    let Wanted {
        level,
        upgrade_type,
    } = wanted;
    let invalid = |why: LevelError| FeatureError::Level {
        feature: Str::from(feature),
        level,
        why,
    };
    if !(UPGRADE..=UNSAFE_DOWNGRADE).contains(&upgrade_type) {
        return Err(invalid(LevelError::UpgradeType));
    }
    if level < 0 {
        return Err(invalid(LevelError::Negative));
    }
    check_support(image, node_id, feature, level).map_err(invalid)?;
    let current = cluster_level(image, feature);
    if level < current && upgrade_type == UPGRADE {
        return Err(invalid(LevelError::Lower));
    }
    if level > current && upgrade_type != UPGRADE {
        return Err(invalid(LevelError::Higher));
    }
    if feature == METADATA_FEATURE {
        return check_metadata_loss(current, wanted);
    }
    if level > 0 && metadata_version < METADATA_VERSION_MIN {
        return Err(invalid(LevelError::MetadataVersion {
            feature: Str::from(feature),
            level,
        }));
    }
    Ok(())
}

fn check_metadata_loss(current: i16, wanted: Wanted) -> Result<(), FeatureError> {
    let level = wanted.level;
    let is_lost = |changed: &i16| level < *changed && *changed <= current;
    if !CHANGED_METADATA.iter().any(is_lost) {
        return Ok(());
    }
    Err(match wanted.upgrade_type {
        SAFE_DOWNGRADE => FeatureError::SafeDowngrade { current, level },
        _ => FeatureError::UnsafeDowngrade { current, level },
    })
}

/// Sets the levels of all features together. If one can't be set, the whole request fails.
pub fn update_features(
    image: &MetadataImage,
    node_id: i32,
    version: i16,
    request: &UpdateFeaturesRequest,
) -> Decision<UpdateFeaturesResponse> {
    // If a feature is in the request twice, the last entry counts. Like Apache Kafka, this ignores `allow_downgrade` of version 0.
    let wanted: BTreeMap<&str, Wanted> = request
        .feature_updates
        .iter()
        .map(|update| {
            let wanted = Wanted {
                level: update.max_version_level,
                upgrade_type: update.upgrade_type,
            };
            (update.feature.as_str(), wanted)
        })
        .collect();
    let metadata_version = wanted.get(METADATA_FEATURE).map(|wanted| wanted.level);
    let metadata_version = metadata_version.unwrap_or_else(|| image.feature(METADATA_FEATURE));
    let checked = wanted.iter().try_for_each(|(feature, wanted)| {
        check(image, node_id, metadata_version, (feature, *wanted))
    });
    if let Err(error) = checked {
        return Decision {
            records: Vec::new(),
            response: failure(&error),
        };
    }
    let mut records = Vec::new();
    for (feature, wanted) in wanted.iter().filter(|_| !request.validate_only) {
        records.extend(level_records(image, feature, wanted.level));
    }
    Decision {
        records,
        response: success(version, request),
    }
}

fn level_records(image: &MetadataImage, feature: &str, level: i16) -> Vec<MetadataRecord> {
    let mut records = match feature {
        // A control record has this level, and it can't change.
        KRAFT_FEATURE => return Vec::new(),
        _ if feature == RELEASE_FEATURE.name => return Vec::new(),
        ELR_FEATURE => prepare_elr_level(image, level),
        _ => Vec::new(),
    };
    let record = FeatureLevelRecord {
        name: Str::from(feature),
        feature_level: level,
    };
    records.push(record.into());
    records
}

fn failure(error: &FeatureError) -> UpdateFeaturesResponse {
    let message = format!(
        "The update failed for all features since the following feature had an error: {error}"
    );
    UpdateFeaturesResponse {
        error_code: ErrorCode::InvalidUpdateVersion.code(),
        error_message: Some(Str::from(message)),
        ..UpdateFeaturesResponse::default()
    }
}

/// Only versions 0 and 1 have a result for each feature.
fn success(version: i16, request: &UpdateFeaturesRequest) -> UpdateFeaturesResponse {
    let updates = request.feature_updates.iter().filter(|_| version <= 1);
    let results = updates.map(|update| UpdatableFeatureResult {
        feature: update.feature.detached(),
        error_code: 0,
        error_message: Some(Str::from_static("NONE")),
    });
    UpdateFeaturesResponse {
        error_message: None,
        results: results.collect(),
        ..UpdateFeaturesResponse::default()
    }
}
