//! The responses to callers who lack an API's permission on the cluster. Every `cluster` row of the table of APIs needs one.

use mainstem_protocol::messages::*;
use mainstem_protocol::{ErrorCode, Request, Str};

use crate::guard::authorization::denial_message;

const DENIED: ErrorCode = ErrorCode::ClusterAuthorizationFailed;
const CODE: i16 = DENIED.code();

pub(super) trait ClusterRequest: Request {
    fn denied(self, version: i16) -> Self::Response;
}

fn message() -> Option<Str> {
    denial_message(DENIED)
}

impl ClusterRequest for DescribeAclsRequest {
    fn denied(self, _: i16) -> DescribeAclsResponse {
        DescribeAclsResponse {
            error_code: CODE,
            error_message: message(),
            ..Default::default()
        }
    }
}

impl ClusterRequest for CreateAclsRequest {
    fn denied(self, _: i16) -> CreateAclsResponse {
        super::create_acls::refusal(self.creations.len(), DENIED, message())
    }
}

impl ClusterRequest for DeleteAclsRequest {
    fn denied(self, _: i16) -> DeleteAclsResponse {
        super::delete_acls::refusal(self.filters.len(), DENIED, message())
    }
}

impl ClusterRequest for AlterReplicaLogDirsRequest {
    fn denied(self, _: i16) -> AlterReplicaLogDirsResponse {
        use alter_replica_log_dirs_response::*;
        let partition = |partition_index| AlterReplicaLogDirPartitionResult {
            partition_index,
            error_code: CODE,
        };
        let topics = self.dirs.into_iter().flat_map(|dir| dir.topics);
        let results = topics.map(|topic| AlterReplicaLogDirTopicResult {
            topic_name: topic.name,
            partitions: topic.partitions.into_iter().map(partition).collect(),
        });
        AlterReplicaLogDirsResponse {
            results: results.collect(),
            ..Default::default()
        }
    }
}

impl ClusterRequest for DescribeLogDirsRequest {
    fn denied(self, version: i16) -> DescribeLogDirsResponse {
        // Older versions have no error code. Their clients take an empty response for a denial.
        let error_code = if version >= 3 { CODE } else { 0 };
        DescribeLogDirsResponse {
            error_code,
            ..Default::default()
        }
    }
}

impl ClusterRequest for ElectLeadersRequest {
    fn denied(self, version: i16) -> ElectLeadersResponse {
        use elect_leaders_response::*;
        let partition = |partition_id| PartitionResult {
            partition_id,
            error_code: CODE,
            error_message: message(),
        };
        let results =
            self.topic_partitions
                .into_iter()
                .flatten()
                .map(|topic| ReplicaElectionResult {
                    topic: topic.topic,
                    partition_result: topic.partitions.into_iter().map(partition).collect(),
                });
        ElectLeadersResponse {
            error_code: if version >= 1 { CODE } else { 0 },
            replica_election_results: results.collect(),
            ..Default::default()
        }
    }
}

impl ClusterRequest for AlterPartitionReassignmentsRequest {
    fn denied(self, _: i16) -> AlterPartitionReassignmentsResponse {
        use alter_partition_reassignments_response::*;
        let responses = self.topics.into_iter().map(|topic| {
            let partitions =
                topic
                    .partitions
                    .iter()
                    .map(|partition| ReassignablePartitionResponse {
                        partition_index: partition.partition_index,
                        error_code: CODE,
                        error_message: message(),
                    });
            ReassignableTopicResponse {
                partitions: partitions.collect(),
                name: topic.name,
            }
        });
        AlterPartitionReassignmentsResponse {
            error_code: CODE,
            error_message: message(),
            responses: responses.collect(),
            ..Default::default()
        }
    }
}

impl ClusterRequest for ListPartitionReassignmentsRequest {
    fn denied(self, _: i16) -> ListPartitionReassignmentsResponse {
        use list_partition_reassignments_response::*;
        let partition = |partition_index| OngoingPartitionReassignment {
            partition_index,
            ..Default::default()
        };
        let topics = self
            .topics
            .into_iter()
            .flatten()
            .map(|topic| OngoingTopicReassignment {
                name: topic.name,
                partitions: topic.partition_indexes.into_iter().map(partition).collect(),
            });
        ListPartitionReassignmentsResponse {
            error_code: CODE,
            error_message: message(),
            topics: topics.collect(),
            ..Default::default()
        }
    }
}

impl ClusterRequest for DescribeClientQuotasRequest {
    fn denied(self, _: i16) -> DescribeClientQuotasResponse {
        DescribeClientQuotasResponse {
            error_code: CODE,
            error_message: message(),
            entries: None,
            ..Default::default()
        }
    }
}

impl ClusterRequest for AlterClientQuotasRequest {
    fn denied(self, _: i16) -> AlterClientQuotasResponse {
        use alter_client_quotas_response::*;
        let entries = self.entries.into_iter().map(|entry| {
            let entity = entry.entity.into_iter().map(|part| EntityData {
                entity_type: part.entity_type,
                entity_name: part.entity_name,
            });
            EntryData {
                error_code: CODE,
                error_message: message(),
                entity: entity.collect(),
            }
        });
        AlterClientQuotasResponse {
            entries: entries.collect(),
            ..Default::default()
        }
    }
}

impl ClusterRequest for DescribeUserScramCredentialsRequest {
    fn denied(self, _: i16) -> DescribeUserScramCredentialsResponse {
        // Apache Kafka leaves the names out.
        let result = describe_user_scram_credentials_response::DescribeUserScramCredentialsResult {
            error_code: CODE,
            error_message: message(),
            ..Default::default()
        };
        DescribeUserScramCredentialsResponse {
            error_code: CODE,
            error_message: message(),
            results: vec![result; self.users.map_or(0, |users| users.len())],
            ..Default::default()
        }
    }
}

impl ClusterRequest for AlterUserScramCredentialsRequest {
    fn denied(self, _: i16) -> AlterUserScramCredentialsResponse {
        let deleted = self.deletions.into_iter().map(|deletion| deletion.name);
        let users = deleted.chain(self.upsertions.into_iter().map(|upsertion| upsertion.name));
        let users: std::collections::BTreeSet<_> = users.collect();
        let results = users.into_iter().map(|user| {
            alter_user_scram_credentials_response::AlterUserScramCredentialsResult {
                user,
                error_code: CODE,
                error_message: message(),
            }
        });
        AlterUserScramCredentialsResponse {
            results: results.collect(),
            ..Default::default()
        }
    }
}

impl ClusterRequest for DescribeQuorumRequest {
    fn denied(self, version: i16) -> DescribeQuorumResponse {
        let mut response = DescribeQuorumResponse {
            error_code: CODE,
            ..Default::default()
        };
        if version >= 2 {
            response.error_message = message();
        }
        response
    }
}

impl ClusterRequest for UpdateFeaturesRequest {
    fn denied(self, _: i16) -> UpdateFeaturesResponse {
        UpdateFeaturesResponse {
            error_code: CODE,
            error_message: message(),
            ..Default::default()
        }
    }
}

impl ClusterRequest for ListConfigResourcesRequest {
    fn denied(self, _: i16) -> ListConfigResourcesResponse {
        ListConfigResourcesResponse {
            error_code: CODE,
            ..Default::default()
        }
    }
}
