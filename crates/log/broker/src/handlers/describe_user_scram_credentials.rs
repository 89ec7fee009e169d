//! DescribeUserScramCredentials (key 50): the users with their mechanisms and iterations, but never a salt or a key (KIP-554).

use std::collections::BTreeMap;

use mainstem_metadata::Users;
use mainstem_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use mainstem_protocol::messages::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use mainstem_protocol::{ErrorCode, Str};

use crate::handlers::context::{RequestContext, Staged};

/// Memory for one user of the response, besides the name.
const ENTRY_BYTES: usize = 384;

pub(crate) async fn handle(
    cx: RequestContext,
    request: DescribeUserScramCredentialsRequest,
) -> Staged<DescribeUserScramCredentialsResponse> {
    Staged::pending(async move {
        let users = cx.node.metadata.load().users().clone();
        let asked = request.users.unwrap_or_default();
        let wants_all = asked.is_empty();
        let names: Vec<&Str> = match wants_all {
            true => users.names().collect(),
            false => asked.iter().map(|user| &user.name).collect(),
        };
        let bytes = names.iter().map(|name| ENTRY_BYTES + 2 * name.len());
        if !cx.budget.take(bytes.sum()).await {
            return DescribeUserScramCredentialsResponse::default();
        }
        let mut counts = BTreeMap::<&Str, usize>::new();
        for name in names {
            *counts.entry(name).or_default() += 1;
        }
        let describe = |(name, count)| described(&users, name, !wants_all && count > 1);
        DescribeUserScramCredentialsResponse {
            results: counts.into_iter().map(describe).collect(),
            ..DescribeUserScramCredentialsResponse::default()
        }
    })
}

fn described(users: &Users, name: &Str, is_repeated: bool) -> DescribeUserScramCredentialsResult {
    let mut result = DescribeUserScramCredentialsResult {
        user: name.clone(),
        ..DescribeUserScramCredentialsResult::default()
    };
    let (code, what) = if is_repeated {
        let what = "Cannot describe SCRAM credentials for the same user twice in a single request";
        (ErrorCode::DuplicateResource, what)
    } else if users.credentials(name).next().is_none() {
        let what = "Attempt to describe a user credential that does not exist";
        (ErrorCode::ResourceNotFound, what)
    } else {
        let infos = users.credentials(name).map(|credential| CredentialInfo {
            mechanism: credential.hash.code(),
            iterations: credential.iterations.cast_signed(),
        });
        result.credential_infos = infos.collect();
        return result;
    };
    result.error_code = code.code();
    result.error_message = Some(Str::from(format!("{what}: {name}")));
    result
}
