//! The requests of other nodes to the share coordinator (keys 83 to 87).

use futures::stream::{self, StreamExt};
use mainstem_coordinator::share::state::StateReply;
use mainstem_protocol::ErrorCode;

use super::cluster_denials::ClusterRequest;
use crate::groups::coordinators::StateRequest;
use crate::handlers::context::{RequestContext, Staged};
use crate::limits::SHARE_STATE_OPERATIONS;

/// Memory for one partition of the response, and for one of its batches.
const ENTRY_BYTES: usize = 384;
const BATCH_BYTES: usize = 72;

pub(crate) async fn handle<Q: StateRequest>(cx: RequestContext, request: Q) -> Staged<Q::Response> {
    Staged::pending(async move {
        if !cx
            .budget
            .take_each(request.partition_count(), ENTRY_BYTES)
            .await
        {
            return Q::Response::default();
        }
        let states = &cx.node.share_states;
        let asked = stream::iter(request.operations())
            .map(|(key, operation)| async move { states.ask_here(key, operation?).await });
        let mut asked = asked.buffered(SHARE_STATE_OPERATIONS);
        let mut results = Vec::new();
        cx.budget.pause();
        while let Some(result) = asked.next().await {
            if let Ok(StateReply::State(state)) = &result {
                if !cx.budget.take_each(state.batches.len(), BATCH_BYTES).await {
                    return Q::Response::default();
                }
                cx.budget.pause();
            }
            results.push(result);
        }
        request.response(results.into_iter())
    })
}

impl<Q: StateRequest> ClusterRequest for Q {
    fn denied(self, _: i16) -> Q::Response {
        self.response(std::iter::repeat(Err(
            ErrorCode::ClusterAuthorizationFailed,
        )))
    }
}
