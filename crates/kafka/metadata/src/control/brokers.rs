//! BrokerRegistration (key 62): the request, its checks and its records (KIP-631).
//!
//! The record that registers comes last. If the controller dies before it, the broker's retry finds the old registration, and so
//! repeats the clean-up.

use mainstem_protocol::messages::broker_registration_request::{Feature, Listener};
use mainstem_protocol::messages::register_broker_record::{BrokerEndpoint, BrokerFeature};
use mainstem_protocol::messages::{
    BrokerRegistrationRequest, MetadataRecord, RegisterBrokerRecord,
};
use mainstem_protocol::{ErrorCode, Str, Uuid};

use super::bootstrap::Registration;
use super::features::{RELEASE_FEATURE, cluster_level, is_recent_release, supported_features};
use super::partition_change::{Candidates, ReplicaLog, change_partitions};
use crate::{Broker, MetadataImage};

/// The directory of a replica that its broker has yet to choose (KIP-858).
const UNASSIGNED: Uuid = Uuid(1u128.to_be_bytes());

/// The request of a cluster's member. `previous_epoch` is its last broker epoch, if its logs have lost nothing since.
///
/// A broker that dies before it has stored its new epoch presents the one before. The same controller accepts that as clean. Another one
/// takes the broker out of the ELRs.
pub fn registration_request(
    registration: &Registration,
    cluster_id: &Str,
    previous_epoch: Option<i64>,
) -> BrokerRegistrationRequest {
    let listeners = registration.endpoints.iter().map(|endpoint| Listener {
        name: endpoint.name.clone(),
        host: endpoint.host.clone(),
        port: endpoint.port,
        security_protocol: endpoint.security_protocol,
    });
    let features = supported_features(true)
        .chain([RELEASE_FEATURE])
        .map(|feature| Feature {
            name: Str::from_static(feature.name),
            min_supported_version: feature.min,
            max_supported_version: feature.max,
        });
    BrokerRegistrationRequest {
        broker_id: registration.node_id,
        cluster_id: cluster_id.clone(),
        incarnation_id: registration.incarnation,
        listeners: listeners.collect(),
        features: features.collect(),
        rack: registration.rack.clone(),
        is_migrating_zk_broker: false,
        log_dirs: vec![registration.directory],
        previous_broker_epoch: previous_epoch.unwrap_or(-1),
    }
}

/// Checks everything that doesn't depend on sessions.
pub(super) fn check_registration(
    image: &MetadataImage,
    cluster_id: &str,
    request: &BrokerRegistrationRequest,
) -> Result<(), ErrorCode> {
    if request.cluster_id.as_str() != cluster_id {
        return Err(ErrorCode::InconsistentClusterId);
    }
    if request.is_migrating_zk_broker {
        return Err(ErrorCode::BrokerIdNotRegistered);
    }
    if request.broker_id < 0 || !has_valid_directories(image, request) {
        return Err(ErrorCode::InvalidRegistration);
    }
    match supports_levels(image, request) {
        true => Ok(()),
        false => Err(ErrorCode::UnsupportedVersion),
    }
}

fn has_valid_directories(image: &MetadataImage, request: &BrokerRegistrationRequest) -> bool {
    let mut sorted = request.log_dirs.clone();
    sorted.sort_unstable();
    sorted.dedup();
    let others = image
        .brokers()
        .filter(|other| other.id != request.broker_id);
    let mut taken = others.flat_map(|other| &other.directories);
    !sorted.is_empty()
        && sorted.len() == request.log_dirs.len()
        && !sorted.iter().copied().any(is_reserved)
        && !taken.any(|directory| sorted.binary_search(directory).is_ok())
}

fn is_reserved(directory: Uuid) -> bool {
    u128::from_be_bytes(directory.0) < 100
}

fn supports_levels(image: &MetadataImage, request: &BrokerRegistrationRequest) -> bool {
    let is_listed = |name: &str| request.features.iter().any(|row| row.name == name);
    let is_in_range = |row: &Feature| {
        let level = cluster_level(image, &row.name);
        level == 0 || (row.min_supported_version..=row.max_supported_version).contains(&level)
    };
    is_recent_release(request.features.iter().map(|row| &*row.name))
        && supported_features(true)
            .all(|row| cluster_level(image, row.name) == 0 || is_listed(row.name))
        && request.features.iter().all(is_in_range)
}

/// True if the broker has none of the directories that it last registered.
pub(super) fn is_wiped(old: &Broker, request: &BrokerRegistrationRequest) -> bool {
    let is_kept = |directory: &Uuid| request.log_dirs.contains(directory);
    !old.directories.is_empty() && !old.directories.iter().any(is_kept)
}

/// Ends the leaderships and ISR memberships of earlier incarnations. `log` is the state of the replicas whose directory still exists.
pub(super) fn retire_incarnation(
    image: &MetadataImage,
    request: &BrokerRegistrationRequest,
    log: ReplicaLog,
    mut candidates: Candidates,
) -> Vec<MetadataRecord> {
    let id = request.broker_id;
    let old = image.broker(id);
    let is_wiped = old.is_some_and(|old| is_wiped(old, request));
    let new_directory = match request.log_dirs[..] {
        [only] => only,
        _ => UNASSIGNED,
    };
    candidates.active.remove(&id);
    change_partitions(image, |change| {
        let state = change.state();
        let Some(position) = state.replicas.iter().position(|replica| *replica == id) else {
            return;
        };
        let directory = state.directories.get(position).copied();
        let missing = directory.filter(|dir| !is_reserved(*dir) && !request.log_dirs.contains(dir));
        // A directory that the old registration lacks too proves no loss: an interrupted registration may have assigned it.
        let was_registered = |dir: Uuid| old.is_none_or(|old| old.directories.contains(&dir));
        let is_lost = is_wiped || missing.is_some_and(was_registered);
        if is_lost || missing.is_some() {
            change.set_directory(position, new_directory);
        }
        change.remove(id, if is_lost { ReplicaLog::Lost } else { log });
        change.elect(&candidates);
    })
}

/// The record of a new incarnation, which starts fenced.
pub(super) fn registration_record(
    request: &BrokerRegistrationRequest,
    broker_epoch: i64,
) -> RegisterBrokerRecord {
    let end_points = request.listeners.iter().map(|listener| BrokerEndpoint {
        name: listener.name.detached(),
        host: listener.host.detached(),
        port: listener.port,
        security_protocol: listener.security_protocol,
    });
    let features = request.features.iter().map(|feature| BrokerFeature {
        name: feature.name.detached(),
        min_supported_version: feature.min_supported_version,
        max_supported_version: feature.max_supported_version,
    });
    RegisterBrokerRecord {
        broker_id: request.broker_id,
        incarnation_id: request.incarnation_id,
        broker_epoch,
        end_points: end_points.collect(),
        features: features.collect(),
        rack: request.rack.as_ref().map(Str::detached),
        fenced: true,
        log_dirs: request.log_dirs.clone(),
        ..RegisterBrokerRecord::default()
    }
}
