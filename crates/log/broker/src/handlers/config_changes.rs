//! The handler that AlterConfigs and IncrementalAlterConfigs share. Their messages have the same fields, but different types.

use mainstem_metadata::MetadataImage;
use mainstem_metadata::control::{CheckBroker, Decision};
use mainstem_protocol::{ErrorCode, Str};

use crate::context::RequestContext;

/// Memory for one resource of the response.
const ENTRY_BYTES: usize = 384;

/// The type and the name of a resource.
pub(super) type Resource = (i8, Str);

/// The resources that the controller didn't decide on, each with its error.
type Failed = Vec<(Resource, ErrorCode)>;

/// Has the controller decide on the `allowed` resources, which are those in the request. Returns its response, and the entries to add.
pub(super) async fn change<Q: Send + 'static, R: Default + Send + 'static>(
    cx: &RequestContext,
    request: Q,
    (allowed, denied): (Vec<Resource>, Failed),
    decide: fn(&MetadataImage, &Q, CheckBroker<'_>) -> Decision<R>,
) -> (R, Failed) {
    if !cx
        .budget
        .take_each(allowed.len() + denied.len(), ENTRY_BYTES)
        .await
    {
        return (R::default(), Vec::new());
    }
    let node = cx.node.clone();
    let decide = move |image: &MetadataImage| {
        decide(image, &request, &|image, resource, after| {
            node.check_change(image, resource, after)
        })
    };
    cx.budget.pause();
    match cx.change(decide).await {
        Ok(response) => (response, denied),
        Err(code) => {
            let undecided = allowed.into_iter().map(|resource| (resource, code));
            (R::default(), undecided.chain(denied).collect())
        }
    }
}

/// Defines `handle` for a request, its response, the response's entry, and the controller's decision.
macro_rules! handler {
    ($request:ty, $response:ty, $entry:ident, $decide:path) => {
        pub(crate) async fn handle(
            cx: $crate::context::RequestContext,
            mut request: $request,
        ) -> $crate::context::Staged<$response> {
            $crate::context::Staged::pending(async move {
                let may_alter = cx.access.to(mainstem_access::Operation::AlterConfigs);
                let denied = may_alter.take_denied(&mut request.resources, |may, resource| {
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
                let denied = denied
                    .into_iter()
                    .map(|(it, code)| ((it.resource_type, it.resource_name), code));
                let allowed = request
                    .resources
                    .iter()
                    .map(|it| (it.resource_type, it.resource_name.detached()));
                let resources = (allowed.collect(), denied.collect());
                let (mut response, failed) =
                    super::config_changes::change(&cx, request, resources, $decide).await;
                response.responses.extend(failed.into_iter().map(
                    |((resource_type, resource_name), code)| $entry {
                        error_code: code.code(),
                        error_message: $crate::authorization::denial_message(code),
                        resource_type,
                        resource_name,
                    },
                ));
                response
            })
        }
    };
}

pub(super) use handler;
