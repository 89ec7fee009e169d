//! The handler that AlterConfigs and IncrementalAlterConfigs share. Their messages have the same fields, but different types.

use mainstem_access::Operation;
use mainstem_metadata::config::group::{DEAD_LETTER_COPY, DEAD_LETTER_TOPIC};
use mainstem_metadata::control::{CheckBroker, Decision};
use mainstem_metadata::{ConfigResource, MetadataImage};
use mainstem_protocol::{ErrorCode, Str};

use crate::handlers::context::RequestContext;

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

/// Checks what properties need besides the right to configure their resource.
///
/// The node writes a group's dead letters with its own rights. So choosing their topic, or their content, needs WRITE on that topic.
pub(super) fn may_set<'a>(
    cx: &RequestContext,
    kind: i8,
    name: &str,
    values: impl Iterator<Item = (&'a Str, Option<&'a str>)>,
) -> Result<(), ErrorCode> {
    if kind != ConfigResource::GROUP {
        return cx.access.may_set(kind, name, values);
    }
    let image = cx.node.metadata.load();
    let mut topic = None;
    for (property, value) in values {
        let value = value.unwrap_or_default().trim();
        match property.as_str() {
            DEAD_LETTER_TOPIC => topic = Some(value),
            DEAD_LETTER_COPY if topic.is_none() && value.eq_ignore_ascii_case("true") => {
                topic = Some(cx.node.group_config(&image, name).text(DEAD_LETTER_TOPIC));
            }
            _ => {}
        }
    }
    let topic = topic.filter(|topic| !topic.is_empty());
    topic.map_or(Ok(()), |topic| cx.access.to(Operation::Write).topic(topic))
}

/// Defines a handler for a request, its response, the response's entry, and the controller's decision.
macro_rules! handler {
    ($name:ident, $request:ty, $response:ty, $entry:ident, $decide:path) => {
        pub(crate) async fn $name(
            cx: $crate::handlers::context::RequestContext,
            mut request: $request,
        ) -> $crate::handlers::context::Staged<$response> {
            $crate::handlers::context::Staged::pending(async move {
                let may_alter = cx.access.to(mainstem_access::Operation::AlterConfigs);
                let denied = may_alter.take_denied(&mut request.resources, |may, resource| {
                    let (kind, name) = (resource.resource_type, &resource.resource_name);
                    may.configuration(kind, name)?;
                    let values = resource.configs.iter();
                    let values = values.map(|it| (&it.name, it.value.as_deref()));
                    super::config_changes::may_set(&cx, kind, name, values)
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
                        error_message: $crate::guard::authorization::denial_message(code),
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
