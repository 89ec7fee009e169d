//! PushTelemetry (key 72): a client reports its metrics (KIP-714).

use mainstem_protocol::messages::{PushTelemetryRequest, PushTelemetryResponse};
use mainstem_protocol::{ErrorCode, Uuid};

use crate::handlers::context::{RequestContext, Staged};
use crate::node::Node;
use crate::observe::telemetry::{ClientInstance, Figures};
use crate::runtime::clock::uptime_ms;

pub(crate) async fn handle(
    cx: RequestContext,
    request: PushTelemetryRequest,
) -> Staged<PushTelemetryResponse> {
    Staged::pending(async move {
        let client = ClientInstance::new(
            request.client_instance_id,
            cx.client_id(),
            &cx.caller,
            &cx.origin,
        );
        let node = cx.node.clone();
        let accepted = cx
            .node
            .telemetry
            .work
            .run(move || accept(&node, client, &request));
        PushTelemetryResponse {
            error_code: accepted
                .await
                .flatten()
                .err()
                .unwrap_or(ErrorCode::None)
                .code(),
            ..PushTelemetryResponse::default()
        }
    })
}

fn accept(
    node: &Node,
    client: ClientInstance,
    request: &PushTelemetryRequest,
) -> Result<(), ErrorCode> {
    if [Uuid::ZERO, Uuid::METADATA_TOPIC].contains(&request.client_instance_id) {
        return Err(ErrorCode::InvalidRequest);
    }
    let telemetry = &node.telemetry;
    let terms = telemetry
        .subscriptions
        .terms(&node.metadata.load(), &client);
    let is_over = request.terminating || terms.metrics.is_empty();
    if is_over {
        telemetry.reports.remove(&client);
    }
    if request.subscription_id != terms.id {
        return Err(ErrorCode::UnknownSubscriptionId);
    }
    if is_over {
        return Ok(());
    }
    let bytes_max = node.config.properties.number("telemetry.max.bytes");
    let bytes_max = usize::try_from(bytes_max).unwrap_or(0);
    let decode = || Figures::decode(request.compression_type, &request.metrics, bytes_max);
    telemetry
        .reports
        .store(client, terms.interval_ms, uptime_ms(), decode)
}
