//! Tells error codes that are steps of the protocol from those that mean trouble.

use mainstem_protocol::{ApiKey, ErrorCode};

/// Whether healthy clients get this code from this API. For example, the first JoinGroup of every member fails with MEMBER_ID_REQUIRED (KIP-394).
pub(crate) fn is_routine(api: ApiKey, code: ErrorCode) -> bool {
    match code {
        ErrorCode::MemberIdRequired
        | ErrorCode::RebalanceInProgress
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::ConcurrentTransactions
        | ErrorCode::UnstableOffsetCommit
        | ErrorCode::FetchSessionIdNotFound
        | ErrorCode::TopicAlreadyExists
        | ErrorCode::UnknownSubscriptionId
        | ErrorCode::GroupIdNotFound => true,
        // The client checks whether a topic exists, or the node is still creating it.
        ErrorCode::UnknownTopicOrPartition | ErrorCode::LeaderNotAvailable => matches!(
            api,
            ApiKey::Metadata | ApiKey::DescribeTopicPartitions | ApiKey::DescribeConfigs
        ),
        ErrorCode::CoordinatorNotAvailable => api == ApiKey::FindCoordinator,
        _ => false,
    }
}
