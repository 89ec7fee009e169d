//! ListPartitionReassignments (key 46): there are none, because replicas never move.

use mainstem_protocol::messages::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};

use crate::context::{RequestContext, Staged};

pub(crate) async fn handle(
    _cx: RequestContext,
    _request: ListPartitionReassignmentsRequest,
) -> Staged<ListPartitionReassignmentsResponse> {
    Staged::Ready(ListPartitionReassignmentsResponse {
        error_message: None,
        ..ListPartitionReassignmentsResponse::default()
    })
}
