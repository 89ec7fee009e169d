//! AlterConfigs (key 33).

use mainstem_access::Operation::AlterConfigs;
use mainstem_metadata::MetadataImage;
use mainstem_metadata::control::alter_configs;
use mainstem_protocol::messages::alter_configs_response::AlterConfigsResourceResponse;
use mainstem_protocol::messages::{AlterConfigsRequest, AlterConfigsResponse};

use crate::authorization::denial_message;
use crate::context::{RequestContext, Staged};

/// Memory for one resource of the response.
const ENTRY_BYTES: usize = 384;

pub(crate) async fn handle(
    cx: RequestContext,
    mut request: AlterConfigsRequest,
) -> Staged<AlterConfigsResponse> {
    Staged::pending(async move {
        let denied =
            cx.access
                .to(AlterConfigs)
                .take_denied(&mut request.resources, |may, resource| {
                    let (kind, name) = (resource.resource_type, &resource.resource_name);
                    may.configuration(kind, name)?;
                    cx.access.may_set(
                        kind,
                        name,
                        resource
                            .configs
                            .iter()
                            .map(|it| (&it.name, it.value.as_deref())),
                    )
                });
        let mut response = change(&cx, request, denied.len()).await;
        response
            .responses
            .extend(
                denied
                    .into_iter()
                    .map(|(resource, code)| AlterConfigsResourceResponse {
                        error_code: code.code(),
                        error_message: denial_message(code),
                        resource_type: resource.resource_type,
                        resource_name: resource.resource_name,
                    }),
            );
        response
    })
}

/// Carries out the allowed entries. The `denials` need memory in the response, too.
async fn change(
    cx: &RequestContext,
    request: AlterConfigsRequest,
    denials: usize,
) -> AlterConfigsResponse {
    let entries = request.resources.len() + denials;
    if !cx.budget.take_each(entries, ENTRY_BYTES).await {
        return AlterConfigsResponse::default();
    }
    let asked = request
        .resources
        .iter()
        .map(|resource| (resource.resource_type, resource.resource_name.detached()));
    let asked: Vec<_> = asked.collect();
    let node = cx.node.clone();
    let decide = move |image: &MetadataImage| {
        alter_configs(image, &request, &|image, resource, after| {
            node.check_change(image, resource, after)
        })
    };
    cx.budget.pause();
    let decided = cx.change(decide).await;
    decided.unwrap_or_else(|code| {
        let responses =
            asked.into_iter().map(
                |(resource_type, resource_name)| AlterConfigsResourceResponse {
                    error_code: code.code(),
                    error_message: None,
                    resource_type,
                    resource_name,
                },
            );
        AlterConfigsResponse {
            responses: responses.collect(),
            ..AlterConfigsResponse::default()
        }
    })
}
