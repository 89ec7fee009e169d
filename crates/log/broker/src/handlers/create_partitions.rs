//! CreatePartitions (key 37).

use mainstem_access::Operation::Alter;
use mainstem_metadata::control::create_partitions;
use mainstem_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use mainstem_protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse};

use crate::guard::authorization::denial_message;
use crate::handlers::context::{RequestContext, Staged};

/// Memory for one topic of the response.
const ENTRY_BYTES: usize = 384;

pub(crate) async fn handle(
    cx: RequestContext,
    mut request: CreatePartitionsRequest,
) -> Staged<CreatePartitionsResponse> {
    Staged::pending(async move {
        let denied = cx
            .access
            .to(Alter)
            .take_denied(&mut request.topics, |may, topic| may.topic(&topic.name));
        let mut response = change(&cx, request, denied.len()).await;
        response
            .results
            .extend(
                denied
                    .into_iter()
                    .map(|(topic, code)| CreatePartitionsTopicResult {
                        name: topic.name,
                        error_code: code.code(),
                        error_message: denial_message(code),
                    }),
            );
        response
    })
}

/// Carries out the allowed entries. The `denials` need memory in the response, too.
async fn change(
    cx: &RequestContext,
    request: CreatePartitionsRequest,
    denials: usize,
) -> CreatePartitionsResponse {
    let entries = request.topics.len() + denials;
    if !cx.budget.take_each(entries, ENTRY_BYTES).await {
        return CreatePartitionsResponse::default();
    }
    let names: Vec<_> = request
        .topics
        .iter()
        .map(|topic| topic.name.detached())
        .collect();
    cx.budget.pause();
    let quota = cx.mutation_quota(cx.version >= 3);
    let decided = cx
        .change(move |image| create_partitions(image, &request, &quota))
        .await;
    decided.unwrap_or_else(|code| {
        let results = names.into_iter().map(|name| CreatePartitionsTopicResult {
            name,
            error_code: code.code(),
            error_message: None,
        });
        CreatePartitionsResponse {
            results: results.collect(),
            ..CreatePartitionsResponse::default()
        }
    })
}
