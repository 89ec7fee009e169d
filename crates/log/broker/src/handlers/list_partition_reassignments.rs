//! ListPartitionReassignments (key 46).

use mainstem_metadata::control::list_partition_reassignments;
use mainstem_protocol::messages::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};

use crate::handlers::context::{RequestContext, Staged};

pub(crate) async fn handle(
    cx: RequestContext,
    request: ListPartitionReassignmentsRequest,
) -> Staged<ListPartitionReassignmentsResponse> {
    Staged::Ready(list_partition_reassignments(
        &cx.node.metadata.load(),
        &request,
    ))
}
