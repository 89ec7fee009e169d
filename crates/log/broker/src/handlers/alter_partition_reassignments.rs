//! AlterPartitionReassignments (key 45).

use mainstem_metadata::control::alter_partition_reassignments;
use mainstem_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
};

use crate::handlers::context::{RequestContext, Staged};

pub(crate) async fn handle(
    cx: RequestContext,
    request: AlterPartitionReassignmentsRequest,
) -> Staged<AlterPartitionReassignmentsResponse> {
    Staged::pending(async move {
        cx.budget.pause();
        let decided = cx.change(move |image| alter_partition_reassignments(image, &request));
        decided
            .await
            .unwrap_or_else(|code| AlterPartitionReassignmentsResponse {
                error_code: code.code(),
                ..AlterPartitionReassignmentsResponse::default()
            })
    })
}
