//! The features of this build, with their levels (KIP-584).
//!
//! A feature is off at level 0, and then the log needn't mention it.

use mainstem_access::own_names;
use std::collections::BTreeMap;

use mainstem_protocol::Str;
use mainstem_protocol::messages::{FeatureLevelRecord, MetadataRecord};

use crate::MetadataImage;

/// The metadata.version of a new cluster: 4.4-IV2.
pub const METADATA_VERSION: i16 = 33;
/// The lowest metadata.version that Apache Kafka 4.4 still supports: 3.3-IV3.
pub(super) const METADATA_VERSION_MIN: i16 = 7;

/// The feature that determines which records the metadata log may have.
pub const METADATA_FEATURE: &str = "metadata.version";
/// The feature that determines how clients and coordinators handle transactions (KIP-890). At level 2, each transaction has its own producer epoch.
pub const TRANSACTION_FEATURE: &str = "transaction.version";
/// The feature that turns on the consumer group protocol (KIP-848).
pub const GROUP_FEATURE: &str = "group.version";
/// The feature that turns on share groups (KIP-932). Level 2 adds dead-letter queues (KIP-1191).
pub const SHARE_FEATURE: &str = "share.version";
/// The feature that turns on streams groups (KIP-1071).
pub const STREAMS_FEATURE: &str = "streams.version";

/// A feature that this build supports. A new cluster starts at the highest level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Feature {
    pub name: &'static str,
    pub min: i16,
    pub max: i16,
}

pub const SUPPORTED_FEATURES: &[Feature] = &[
    Feature {
        name: METADATA_FEATURE,
        min: METADATA_VERSION_MIN,
        max: METADATA_VERSION,
    },
    Feature {
        name: TRANSACTION_FEATURE,
        min: 0,
        max: 2,
    },
    Feature {
        name: GROUP_FEATURE,
        min: 0,
        max: 1,
    },
    Feature {
        name: SHARE_FEATURE,
        min: 0,
        max: 2,
    },
    Feature {
        name: STREAMS_FEATURE,
        min: 0,
        max: 1,
    },
];

/// The feature that determines whether the log lists its voters. A control record has its level.
pub const KRAFT_FEATURE: &str = "kraft.version";

/// The feature that turns on eligible leader replicas (KIP-966).
pub const ELR_FEATURE: &str = "eligible.leader.replicas.version";

/// The feature that says that some records may be only in the bucket. It makes other systems and older releases refuse the directory: they
/// would take its first local offsets for the log starts. No client sees or sets it.
pub const TIER_FEATURE: &str = "mainstem.tiered.storage";

/// The feature that is on while a mirror exists. It makes other systems and older releases refuse the directory: they would let
/// producers write to mirrored topics. It has level 2 while a standby mirror exists. No client sees or sets it.
pub const MIRROR_FEATURE: &str = "mainstem.mirror";

/// Members list this feature when they register, with the number of their release: 6 for 0.6. So UpdateFeatures can check whether every node
/// runs that release, also those that are down. It never has a level, because Apache Kafka would then refuse the directory. No client sees it.
pub const RELEASE_FEATURE: Feature = Feature {
    name: own_names::RELEASE_FEATURE,
    min: 0,
    max: own_names::RELEASE,
};

/// What a node of release 0.5 lists instead.
const RELEASE_5_FEATURE: &str = "mainstem.view.groups";

/// True if a node that registers with these features can share a cluster with this release. A rolling upgrade starts only at the previous one.
pub fn is_recent_release<'a>(mut features: impl Iterator<Item = &'a str>) -> bool {
    features.any(|name| [RELEASE_FEATURE.name, RELEASE_5_FEATURE].contains(&name))
}

/// The features that only the members of a cluster support.
const MEMBER_FEATURES: &[Feature] = &[
    Feature {
        name: ELR_FEATURE,
        min: 0,
        max: 1,
    },
    Feature {
        name: KRAFT_FEATURE,
        min: 0,
        max: 1,
    },
];

/// The features of a standalone node, or of a cluster's member.
pub fn supported_features(is_member: bool) -> impl Iterator<Item = Feature> {
    let added = if is_member { MEMBER_FEATURES } else { &[] };
    SUPPORTED_FEATURES.iter().chain(added).copied()
}

/// False for the image of a standalone node. Its directory may come from Apache Kafka, with other brokers and with ELR on. But the node's own
/// registration is always the newest, and doesn't list that feature.
pub(super) fn is_cluster(image: &MetadataImage) -> bool {
    let newest = image.brokers().max_by_key(|broker| broker.epoch);
    newest.is_some_and(|broker| broker.features.iter().any(|row| row.0 == ELR_FEATURE))
}

/// The level of a feature in a cluster. The quorum always lists its voters, which the image doesn't show.
pub(super) fn cluster_level(image: &MetadataImage, feature: &str) -> i16 {
    match feature {
        KRAFT_FEATURE => 1,
        _ => image.feature(feature),
    }
}

/// A stored level is newer than this build.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{feature} is at level {level}, and this release reads levels up to {max}; use the release that set it"
)]
pub struct StoredLevelError {
    pub feature: String,
    pub level: i16,
    pub max: i16,
}

/// Checks that this build can read the data of a cluster with this level. An unknown feature must be off.
pub fn check_stored_level(feature: &str, level: i16) -> Result<(), StoredLevelError> {
    // A standalone node keeps the levels of a member's features, so a directory can move here from Apache Kafka and back.
    let known = supported_features(true).find(|row| row.name == feature);
    let own = match feature {
        TIER_FEATURE => 1,
        MIRROR_FEATURE => 2,
        _ => 0,
    };
    let max = known.map_or(own, |row| row.max);
    if level <= max {
        return Ok(());
    }
    Err(StoredLevelError {
        feature: feature.to_owned(),
        level,
        max,
    })
}

/// A new cluster can't have this level.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{feature}={level} isn't supported for a new cluster")]
pub struct FirstLevelError {
    pub feature: String,
    pub level: i16,
}

/// Checks the levels that were chosen for a new cluster. This build writes only one metadata format, and features that it doesn't support
/// must be off.
pub fn check_first_levels(chosen: &BTreeMap<String, i16>) -> Result<(), FirstLevelError> {
    let is_possible = |name: &str, level: i16| {
        let known = SUPPORTED_FEATURES.iter().find(|row| row.name == name);
        match known {
            Some(feature) if name == METADATA_FEATURE => level == feature.max,
            Some(feature) => (feature.min..=feature.max).contains(&level),
            None => level == 0,
        }
    };
    match chosen.iter().find(|row| !is_possible(row.0, *row.1)) {
        Some((feature, level)) => Err(FirstLevelError {
            feature: feature.clone(),
            level: *level,
        }),
        None => Ok(()),
    }
}

/// The records with the levels of a new cluster. `chosen` replaces the defaults.
pub fn first_levels(chosen: &BTreeMap<String, i16>) -> Vec<MetadataRecord> {
    let levels = SUPPORTED_FEATURES.iter().map(|feature| {
        let level = chosen.get(feature.name).copied();
        (feature.name, level.unwrap_or(feature.max))
    });
    let records = levels.filter(|(_, level)| *level > 0).map(|(name, level)| {
        let record = FeatureLevelRecord {
            name: Str::from_static(name),
            feature_level: level,
        };
        record.into()
    });
    records.collect()
}
