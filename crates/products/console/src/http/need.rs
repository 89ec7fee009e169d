//! What a route demands of its caller. Every route must name one, and it is checked before the handler runs.

use axum::extract::{FromRequestParts, RawPathParams, Request, State};
use axum::middleware::Next;
use axum::response::Response;
use mainstem_access::{Operation, Resource};
use mainstem_sql::require_topic;

use super::ApiError;
use crate::console::UserConsole;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Need {
    /// The route works before a login. Its handler can't get a [`UserConsole`] then.
    Nothing,
    /// Any user. The response has only what [`crate::visible`] lets through.
    Login,
    /// Any user. The node, SQL, the registry or Connect gets the request in the caller's name, and decides.
    Delegated,
    Cluster(Operation),
    /// On the topic in the path.
    Topic(Operation),
    /// On the group in the path.
    Group(Operation),
    /// WRITE on this topic.
    Write(&'static str),
    /// WRITE on this transactional id, and DESCRIBE on the cluster. Applications often have the first on `*`.
    Transaction(&'static str),
}

/// Checks the permission before the existence, so that a forbidden name and a missing one get the same response.
pub(super) async fn check(
    State(need): State<Need>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    if matches!(need, Need::Nothing) {
        return Ok(next.run(request).await);
    }
    let (mut parts, body) = request.into_parts();
    let console = UserConsole::from_request_parts(&mut parts, &()).await?;
    let parameters = RawPathParams::from_request_parts(&mut parts, &()).await;
    let parameters = parameters.map_err(|error| ApiError::bad_request(error.body_text()))?;
    let named = |key| {
        let found = parameters.iter().find(|(name, _)| *name == key);
        let missing = || ApiError::bad_request(format!("The path names no {key}."));
        found.map(|(_, value)| value).ok_or_else(missing)
    };
    let rights = console.rights();
    match need {
        Need::Nothing | Need::Login | Need::Delegated => {}
        Need::Cluster(operation) => rights.require(operation, Resource::CLUSTER)?,
        Need::Topic(operation) => require_topic(rights, operation, named("topic")?)?,
        Need::Group(operation) => rights.require(operation, Resource::group(named("group")?))?,
        Need::Write(topic) => require_topic(rights, Operation::Write, topic)?,
        Need::Transaction(id) => {
            rights.require(Operation::Write, Resource::transactional_id(id))?;
            rights.require(Operation::Describe, Resource::CLUSTER)?;
        }
    }
    Ok(next.run(Request::from_parts(parts, body)).await)
}
