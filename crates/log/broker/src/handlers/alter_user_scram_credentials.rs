//! AlterUserScramCredentials (key 51): creates, replaces and deletes the credentials of users (KIP-554).

use std::collections::BTreeSet;

use mainstem_metadata::control::alter_users;
use mainstem_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use mainstem_protocol::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
};
use mainstem_protocol::{ErrorCode, Str};

use crate::handlers::context::{RequestContext, Staged};

/// Memory for one user of the response, besides the name.
const ENTRY_BYTES: usize = 384;

pub(crate) async fn handle(
    cx: RequestContext,
    request: AlterUserScramCredentialsRequest,
) -> Staged<AlterUserScramCredentialsResponse> {
    Staged::pending(async move {
        let bytes = names(&request).map(|name| ENTRY_BYTES + name.len());
        if !cx.budget.take(bytes.sum()).await {
            return AlterUserScramCredentialsResponse::default();
        }
        let users: BTreeSet<Str> = names(&request).cloned().collect();
        cx.budget.pause();
        let decided = cx.change(move |image| alter_users(image, &request));
        let outcomes = match decided.await {
            Ok(outcomes) => outcomes,
            Err(code) => return response(users.into_iter().map(|user| result(user, code, None))),
        };
        let response = response(outcomes.into_iter().map(|(user, outcome)| match outcome {
            Ok(()) => result(user, ErrorCode::None, None),
            Err(error) => result(user, error.code(), Some(error.to_string())),
        }));
        keep_connection(&cx, &response);
        response
    })
}

/// A connection that has changed its own password stays open.
pub(super) fn keep_connection(cx: &RequestContext, response: &AlterUserScramCredentialsResponse) {
    let Some(used) = &cx.credential else {
        return;
    };
    for changed in response.results.iter().filter(|it| it.error_code == 0) {
        used.follow_change(&changed.user, cx.node.metadata.load().users());
    }
}

fn names(request: &AlterUserScramCredentialsRequest) -> impl Iterator<Item = &Str> {
    let deleted = request.deletions.iter().map(|deletion| &deletion.name);
    deleted.chain(request.upsertions.iter().map(|upsertion| &upsertion.name))
}

fn result(user: Str, code: ErrorCode, message: Option<String>) -> AlterUserScramCredentialsResult {
    AlterUserScramCredentialsResult {
        user,
        error_code: code.code(),
        error_message: message.map(Str::from),
    }
}

fn response(
    results: impl Iterator<Item = AlterUserScramCredentialsResult>,
) -> AlterUserScramCredentialsResponse {
    AlterUserScramCredentialsResponse {
        results: results.collect(),
        throttle_time_ms: 0,
    }
}
