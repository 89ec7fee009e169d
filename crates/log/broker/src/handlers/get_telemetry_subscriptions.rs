//! GetTelemetrySubscriptions (key 71): which metrics a client should push, and how often (KIP-714).

use mainstem_protocol::Str;
use mainstem_protocol::compress::Codec;
use mainstem_protocol::messages::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};

use crate::handlers::context::{RequestContext, Staged};
use crate::observe::telemetry::ClientInstance;
use crate::runtime::clock::random_uuid;

/// A client takes the first one that it has.
const CODECS: [Codec; 4] = [Codec::Zstd, Codec::Lz4, Codec::Gzip, Codec::Snappy];

pub(crate) async fn handle(
    cx: RequestContext,
    request: GetTelemetrySubscriptionsRequest,
) -> Staged<GetTelemetrySubscriptionsResponse> {
    Staged::pending(async move {
        let id = Some(request.client_instance_id).filter(|id| !id.is_zero());
        let id = id.unwrap_or_else(random_uuid);
        let client = ClientInstance::new(id, cx.client_id(), &cx.caller, &cx.origin);
        let (telemetry, image) = (cx.node.telemetry.clone(), cx.node.metadata.load_full());
        let find = move || telemetry.subscriptions.terms(&image, &client);
        let terms = match cx.node.telemetry.work.run(find).await {
            Ok(terms) => terms,
            Err(code) => {
                return GetTelemetrySubscriptionsResponse {
                    error_code: code.code(),
                    ..Default::default()
                };
            }
        };
        let bytes = terms
            .metrics
            .iter()
            .map(|it| size_of::<Str>() + it.len())
            .sum();
        if !cx.budget.take(bytes).await {
            return GetTelemetrySubscriptionsResponse::default();
        }
        let bytes_max = cx.node.config.properties.number("telemetry.max.bytes");
        GetTelemetrySubscriptionsResponse {
            client_instance_id: id,
            subscription_id: terms.id,
            accepted_compression_types: CODECS.map(|it| it.bits().cast_signed()).to_vec(),
            push_interval_ms: terms.interval_ms,
            telemetry_max_bytes: i32::try_from(bytes_max).unwrap_or(i32::MAX),
            delta_temporality: true,
            requested_metrics: terms.metrics,
            ..Default::default()
        }
    })
}
