//! The field `throttle_time_ms` of responses. A handler whose response isn't listed here doesn't compile.

use mainstem_protocol::messages;

pub(crate) trait HasThrottleTime {
    /// Does nothing if the response lacks the field. Its connection is muted all the same.
    fn set_throttle_time(&mut self, _ms: i32) {}

    fn throttle_time(&self) -> i32 {
        0
    }
}

macro_rules! responses {
    (with { $($with:ident)* } without { $($without:ident)* }) => {
        $(impl HasThrottleTime for messages::$with {
            fn set_throttle_time(&mut self, ms: i32) {
                self.throttle_time_ms = ms;
            }

            fn throttle_time(&self) -> i32 {
                self.throttle_time_ms
            }
        })*
        $(impl HasThrottleTime for messages::$without {})*
    };
}

responses! {
    with {
        AddOffsetsToTxnResponse AddPartitionsToTxnResponse AlterClientQuotasResponse AlterConfigsResponse
        AlterPartitionReassignmentsResponse AlterReplicaLogDirsResponse AlterUserScramCredentialsResponse ApiVersionsResponse
        ConsumerGroupDescribeResponse ConsumerGroupHeartbeatResponse
        CreateAclsResponse CreatePartitionsResponse CreateTopicsResponse DeleteAclsResponse DeleteGroupsResponse
        DeleteRecordsResponse DeleteTopicsResponse DescribeAclsResponse DescribeClientQuotasResponse DescribeClusterResponse
        DescribeConfigsResponse DescribeGroupsResponse DescribeLogDirsResponse DescribeProducersResponse
        DescribeTopicPartitionsResponse DescribeTransactionsResponse DescribeUserScramCredentialsResponse ElectLeadersResponse
        EndTxnResponse FetchResponse FindCoordinatorResponse HeartbeatResponse IncrementalAlterConfigsResponse
        InitProducerIdResponse JoinGroupResponse LeaveGroupResponse ListConfigResourcesResponse ListGroupsResponse
        ListOffsetsResponse ListPartitionReassignmentsResponse ListTransactionsResponse MetadataResponse OffsetCommitResponse
        OffsetDeleteResponse OffsetFetchResponse OffsetForLeaderEpochResponse ProduceResponse SyncGroupResponse
        StreamsGroupDescribeResponse StreamsGroupHeartbeatResponse StreamsGroupTopologyDescriptionUpdateResponse
        ShareAcknowledgeResponse ShareFetchResponse TxnOffsetCommitResponse UpdateFeaturesResponse GetTelemetrySubscriptionsResponse PushTelemetryResponse
        ShareGroupHeartbeatResponse ShareGroupDescribeResponse
        DescribeShareGroupOffsetsResponse AlterShareGroupOffsetsResponse DeleteShareGroupOffsetsResponse
    }
    without {
        DescribeQuorumResponse SaslAuthenticateResponse SaslHandshakeResponse WriteTxnMarkersResponse
        InitializeShareGroupStateResponse ReadShareGroupStateResponse WriteShareGroupStateResponse
        DeleteShareGroupStateResponse ReadShareGroupStateSummaryResponse
    }
}
