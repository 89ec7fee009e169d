//! ApiVersions (key 18): the supported versions of each API, and the levels of features (KIP-35, KIP-511, KIP-584, KIP-1242).

use mainstem_metadata::control::supported_features;
use mainstem_protocol::messages::api_versions_response::{
    ApiVersion, FinalizedFeatureKey, SupportedFeatureKey,
};
use mainstem_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use mainstem_protocol::{ApiKey, ErrorCode, Str};

use super::dispatch::api_ranges;
use crate::handlers::context::{RequestContext, Staged};

/// The response to an unsupported version. It contains only the versions of this API.
pub(crate) fn unsupported() -> ApiVersionsResponse {
    ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion.code(),
        api_keys: vec![ApiVersion {
            api_key: ApiKey::ApiVersions.code(),
            min_version: ApiKey::ApiVersions.min_version(),
            max_version: ApiKey::ApiVersions.max_version(),
        }],
        ..ApiVersionsResponse::default()
    }
}

/// Whether this is a valid name or version of client software: letters, digits, dots and dashes, with a letter or digit at both ends (KIP-511).
fn is_software(text: &str) -> bool {
    let bytes = text.as_bytes();
    let plain = |byte: &u8| byte.is_ascii_alphanumeric();
    bytes.first().is_some_and(plain)
        && bytes.last().is_some_and(plain)
        && bytes
            .iter()
            .all(|byte| plain(byte) || matches!(byte, b'.' | b'-'))
}

fn refusal(cx: &RequestContext, request: &ApiVersionsRequest) -> Option<ErrorCode> {
    if cx.version >= 3
        && !(is_software(&request.client_software_name)
            && is_software(&request.client_software_version))
    {
        return Some(ErrorCode::InvalidRequest);
    }
    // A client has both or neither.
    if request.cluster_id.is_some() != (request.node_id >= 0) {
        return Some(ErrorCode::InvalidRequest);
    }
    let other_cluster = request
        .cluster_id
        .as_ref()
        .is_some_and(|id| *id != cx.node.cluster_id);
    let other_node = request.node_id >= 0 && request.node_id != cx.node.node_id;
    (other_cluster || other_node).then_some(ErrorCode::RebootstrapRequired)
}

pub(crate) async fn handle(
    cx: RequestContext,
    request: ApiVersionsRequest,
) -> Staged<ApiVersionsResponse> {
    if let Some(code) = refusal(&cx, &request) {
        return Staged::Ready(ApiVersionsResponse {
            error_code: code.code(),
            ..ApiVersionsResponse::default()
        });
    }
    let image = cx.node.metadata.load();
    // Clients ask for subscriptions only if these APIs are listed. Apache Kafka hides them too while nothing collects reports.
    let has_telemetry = image.subscriptions().next().is_some();
    let telemetry = [ApiKey::GetTelemetrySubscriptions, ApiKey::PushTelemetry];
    let listed = api_ranges().filter(|range| has_telemetry || !telemetry.contains(&range.api));
    let api_keys = listed.map(|range| ApiVersion {
        api_key: range.api.code(),
        min_version: range.advertised_min,
        max_version: range.max,
    });
    let mut response = ApiVersionsResponse {
        api_keys: api_keys.collect(),
        ..ApiVersionsResponse::default()
    };
    if cx.version >= 3 {
        cx.origin.set_software(
            &request.client_software_name,
            &request.client_software_version,
        );
        let is_member = cx.node.deployment.is_member();
        // Old clients can't read a lowest level of 0, so versions below 4 omit such features (KAFKA-17492).
        let supported = supported_features(is_member)
            .filter(|feature| cx.version >= 4 || feature.min > 0)
            .map(|feature| SupportedFeatureKey {
                name: Str::from_static(feature.name),
                min_version: feature.min,
                max_version: feature.max,
            });
        response.supported_features = supported.collect();
        response.finalized_features_epoch = image.at.offset;
        // The log may contain features that another system has set and this node doesn't support. They stay in the log, but clients must not rely on
        // them.
        let served = |name: &str| supported_features(is_member).any(|row| row.name == name);
        let finalized = image
            .features()
            .filter(|(name, _)| served(name))
            .map(|(name, level)| FinalizedFeatureKey {
                name: name.clone(),
                max_version_level: level,
                min_version_level: level,
            });
        response.finalized_features = finalized.collect();
    }
    Staged::Ready(response)
}
