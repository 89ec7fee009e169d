//! The table of APIs, and the path of a request from its frame to its handler.
//!
//! The table is the only list of APIs. Dispatch, ApiVersions and the page of supported APIs are based on it. It contains every API of the schema,
//! with its handler or with the reason why it has none.

use std::future::Future;
use std::pin::{Pin, pin};
use std::time::Instant;

use mainstem_protocol::frame::{RequestHeader, encode_response};
use mainstem_protocol::{ApiKey, Chunks, DecodeError, Decoder, EncodeError, Request};

use crate::context::{RequestContext, Staged};
use crate::limits::RESPONSE_MEMORY_MAX;
use crate::memory::Charge;
use crate::quota::{HasThrottleTime, measure};

/// Why a request gets no response. Its connection is closed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error("API key {key} isn't supported")]
    Api { key: i16 },
    #[error("{api} version {version} isn't supported")]
    Version { api: ApiKey, version: i16 },
    /// The bytes aren't a valid request.
    #[error("{api} version {version}: {cause}")]
    Decode {
        api: ApiKey,
        version: i16,
        cause: DecodeError,
    },
    /// The response would use too much memory.
    #[error(
        "the response to {api} version {version} would be larger than {RESPONSE_MEMORY_MAX} bytes"
    )]
    Budget { api: ApiKey, version: i16 },
    /// The response can't be encoded in this version. This is a bug in the node.
    #[error("the response to {api} version {version}: {cause}")]
    Encode {
        api: ApiKey,
        version: i16,
        cause: EncodeError,
    },
}

/// An API and its versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApiRange {
    pub api: ApiKey,
    /// Lowest version that clients are told.
    pub advertised_min: i16,
    /// Lowest supported version.
    pub min: i16,
    /// Highest supported version.
    pub max: i16,
}

/// The versions of an API: those of the schema, with Apache Kafka's exceptions.
fn range(api: ApiKey) -> ApiRange {
    let mut range = ApiRange {
        api,
        advertised_min: api.min_version(),
        min: api.min_version(),
        max: api.max_version(),
    };
    if api == ApiKey::Produce {
        // librdkafka treats a minimum above 0 as "not supported" (KAFKA-18659).
        range.advertised_min = 0;
    }
    if api.latest_version_unstable() {
        range.max -= 1;
    }
    range
}

/// A response as bytes, or why there is none.
type EncodedResponse = Result<Chunks, RequestError>;

macro_rules! apis {
    (served { $($api:ident $handler:ident,)* } not_served { $($reason:literal: $($other:ident)*;)* }) => {
        const SERVED: &[ApiKey] = &[$(ApiKey::$api,)*];

        async fn route(cx: RequestContext, api: ApiKey, correlation_id: i32, decoder: Decoder, charge: &mut Charge) -> Result<Staged<EncodedResponse>, RequestError> {
            match api {
                $(ApiKey::$api => run(cx, correlation_id, decoder, charge, super::$handler::handle).await,)*
                $($(ApiKey::$other)|* => Err(RequestError::Api { key: api.code() }),)*
            }
        }

        /// Why an API of the schema isn't supported. `None` if it is.
        pub fn not_served(api: ApiKey) -> Option<&'static str> {
            match api {
                $(ApiKey::$api => None,)*
                $($(ApiKey::$other)|* => Some($reason),)*
            }
        }
    };
}

// Every API of the schema must be listed exactly once. The compiler rejects missing and duplicate ones.
apis! {
    served {
        Produce                      produce,
        Fetch                        fetch,
        ListOffsets                  list_offsets,
        Metadata                     metadata,
        OffsetCommit                 offset_commit,
        OffsetFetch                  offset_fetch,
        FindCoordinator              find_coordinator,
        JoinGroup                    join_group,
        Heartbeat                    heartbeat,
        LeaveGroup                   leave_group,
        SyncGroup                    sync_group,
        DescribeGroups               describe_groups,
        ListGroups                   list_groups,
        SaslHandshake                sasl_handshake,
        ApiVersions                  api_versions,
        CreateTopics                 create_topics,
        DeleteTopics                 delete_topics,
        DeleteRecords                delete_records,
        InitProducerId               init_producer_id,
        OffsetForLeaderEpoch         offset_for_leader_epoch,
        AddPartitionsToTxn           add_partitions_to_txn,
        AddOffsetsToTxn              add_offsets_to_txn,
        EndTxn                       end_txn,
        WriteTxnMarkers              write_txn_markers,
        TxnOffsetCommit              txn_offset_commit,
        DescribeAcls                 describe_acls,
        CreateAcls                   create_acls,
        DeleteAcls                   delete_acls,
        DescribeConfigs              describe_configs,
        AlterConfigs                 alter_configs,
        AlterReplicaLogDirs          alter_replica_log_dirs,
        DescribeLogDirs              describe_log_dirs,
        SaslAuthenticate             sasl_authenticate,
        CreatePartitions             create_partitions,
        DeleteGroups                 delete_groups,
        ElectLeaders                 elect_leaders,
        IncrementalAlterConfigs      incremental_alter_configs,
        AlterPartitionReassignments  alter_partition_reassignments,
        ListPartitionReassignments   list_partition_reassignments,
        OffsetDelete                 offset_delete,
        DescribeClientQuotas         describe_client_quotas,
        AlterClientQuotas            alter_client_quotas,
        DescribeUserScramCredentials describe_user_scram_credentials,
        AlterUserScramCredentials    alter_user_scram_credentials,
        DescribeQuorum               describe_quorum,
        UpdateFeatures               update_features,
        DescribeCluster              describe_cluster,
        DescribeProducers            describe_producers,
        DescribeTransactions         describe_transactions,
        ListTransactions             list_transactions,
        ListConfigResources          list_config_resources,
        DescribeTopicPartitions      describe_topic_partitions,
    }
    not_served {
        "Apache Kafka no longer has them": LeaderAndIsr StopReplica UpdateMetadata ControlledShutdown;
        "client metrics are not collected": GetTelemetrySubscriptions PushTelemetry;
        "delegation tokens are not supported yet": CreateDelegationToken RenewDelegationToken ExpireDelegationToken
            DescribeDelegationToken;
        "the new consumer group protocol (KIP-848) is not supported yet": ConsumerGroupHeartbeat ConsumerGroupDescribe;
        "share groups are not supported yet": ShareGroupHeartbeat ShareGroupDescribe ShareFetch ShareAcknowledge
            DescribeShareGroupOffsets AlterShareGroupOffsets DeleteShareGroupOffsets InitializeShareGroupState
            ReadShareGroupState WriteShareGroupState DeleteShareGroupState ReadShareGroupStateSummary;
        "streams groups are not supported yet": StreamsGroupHeartbeat StreamsGroupDescribe
            StreamsGroupTopologyDescriptionUpdate;
        "a cluster has only one node so far": Vote BeginQuorumEpoch EndQuorumEpoch AlterPartition Envelope FetchSnapshot
            BrokerRegistration BrokerHeartbeat UnregisterBroker AllocateProducerIds ControllerRegistration
            AssignReplicasToDirs AddRaftVoter RemoveRaftVoter UpdateRaftVoter UnregisterController;
    }
}

/// All supported APIs with their versions, in the order of their keys.
pub fn api_ranges() -> impl Iterator<Item = ApiRange> {
    SERVED.iter().map(|api| range(*api))
}

/// Passes a request to its handler, and charges the memory of the decoded request. An error closes the connection.
pub(crate) async fn dispatch(
    mut cx: RequestContext,
    header: &RequestHeader,
    decoder: Decoder,
    charge: &mut Charge,
) -> Result<Staged<EncodedResponse>, RequestError> {
    let api = header
        .api()
        .filter(|api| SERVED.contains(api))
        .ok_or(RequestError::Api {
            key: header.api_key,
        })?;
    let versions = range(api);
    let version = header.api_version;
    if !(versions.min..=versions.max).contains(&version) {
        if api == ApiKey::ApiVersions {
            // The client is newer than this node. Tell it the supported versions in a version 0 response (KIP-511).
            cx.version = 0;
            let response = super::api_versions::unsupported();
            return Ok(Staged::Ready(encode(
                api,
                0,
                header.correlation_id,
                &response,
            )));
        }
        return Err(RequestError::Version { api, version });
    }
    route(cx, api, header.correlation_id, decoder, charge).await
}

fn encode<M: mainstem_protocol::Message>(
    api: ApiKey,
    version: i16,
    correlation_id: i32,
    response: &M,
) -> EncodedResponse {
    encode_response(api, version, correlation_id, response).map_err(|cause| {
        tracing::error!(%api, version, %cause, "can't encode a response");
        RequestError::Encode {
            api,
            version,
            cause,
        }
    })
}

async fn run<Q, F>(
    cx: RequestContext,
    correlation_id: i32,
    mut decoder: Decoder,
    charge: &mut Charge,
    handler: impl FnOnce(RequestContext, Q) -> F,
) -> Result<Staged<EncodedResponse>, RequestError>
where
    Q: Request,
    Q::Response: HasThrottleTime + Send + 'static,
    F: Future<Output = Staged<Q::Response>>,
{
    let began = Instant::now();
    let (api, version) = (Q::KEY, cx.version);
    let (node, counted, account) = (cx.node.clone(), cx.node.clone(), cx.account());
    let budget_bytes = decoder.budget_bytes();
    let request = Q::decode(&mut decoder, version).map_err(|cause| RequestError::Decode {
        api,
        version,
        cause,
    })?;
    charge.add(budget_bytes - decoder.budget_bytes());
    let (budget, usage, throttled) = (cx.budget.clone(), cx.usage.clone(), cx.usage.clone());
    if let Some(usage) = &usage {
        usage.charge_time_since(began);
    }
    let finish = move |mut response: Q::Response| {
        if budget.is_exceeded() {
            return Err(RequestError::Budget { api, version });
        }
        let counters = node.metrics.counters(account);
        if let Some(usage) = throttled {
            usage.check_time();
            response.set_throttle_time(usage.finish());
        }
        let encoded = encode(api, version, correlation_id, &response);
        counters.errors_of(api, &response);
        counters.handled(api, began.elapsed());
        encoded
    };
    let staged = measure(usage.as_deref(), pin!(handler(cx, request))).await;
    Ok(match staged {
        Staged::Ready(response) => Staged::Ready(finish(response)),
        Staged::Pending(mut future) => Staged::pending(async move {
            finish(measure(usage.as_deref(), Pin::new(&mut future)).await)
        }),
        Staged::Silent => {
            if let Some(usage) = usage {
                usage.finish();
            }
            counted
                .metrics
                .counters(account)
                .handled(api, began.elapsed());
            Staged::Silent
        }
        Staged::Close => Staged::Close,
    })
}

#[cfg(test)]
mod tests {
    //! Checks the table against the schema.

    use super::*;

    #[test]
    fn supported_apis_are_sorted_and_have_kafkas_versions() {
        assert!(SERVED.is_sorted());
        let produce = range(ApiKey::Produce);
        assert_eq!(
            (produce.advertised_min, produce.min, produce.max),
            (0, 3, 13)
        );
        assert_eq!(range(ApiKey::InitProducerId).max, 5);
    }
}
