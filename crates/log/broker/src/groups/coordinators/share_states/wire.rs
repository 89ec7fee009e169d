//! The messages of the share coordinator (keys 83 to 87), for both ends. A response lists its partitions in the order of the request.

use mainstem_coordinator::share::state::{Operation, StateReply};
use mainstem_coordinator::share::{
    NO_EPOCH, SharePartition, ShareState, StateBatch, StateSummary, StateWrite,
};
use mainstem_protocol::messages::*;
use mainstem_protocol::{ErrorCode, Request};

use super::StateResult;

pub(crate) trait StateRequest:
    Request<Response: Default + Send> + Default + Send + Sync + 'static
{
    /// All operations of a request have its type, and one group.
    fn add(&mut self, key: &SharePartition, operation: &Operation);

    fn partition_count(&self) -> usize;

    fn operations(&self) -> Vec<(SharePartition, Result<Operation, ErrorCode>)>;

    fn response(&self, results: impl Iterator<Item = StateResult>) -> Self::Response;

    fn results(response: &Self::Response) -> Vec<StateResult>;
}

/// For the request and for the response: how a value sets the fields of a partition, and how it is read from them.
macro_rules! state_request {
    (
        $name:ident,
        $request:ident::$asked:ident { $operation:pat => { $($field:ident: $value:expr),* }, |$data:pat_param| $to_operation:expr },
        $response:ident::$answered:ident { $reply:pat => { $($result_field:ident: $result_value:expr),* }, |$result:pat_param| $to_reply:expr }
    ) => {
        impl StateRequest for $name {
            fn add(&mut self, key: &SharePartition, operation: &Operation) {
                let $operation = operation else {
                    unreachable!("the operation selects the request");
                };
                let partitions = vec![$request::PartitionData { partition: key.partition, $($field: $value),* }];
                self.group_id.clone_from(&key.group);
                self.topics.push($request::$asked { topic_id: key.topic_id, partitions });
            }

            fn partition_count(&self) -> usize {
                self.topics.iter().map(|topic| topic.partitions.len()).sum()
            }

            fn operations(&self) -> Vec<(SharePartition, Result<Operation, ErrorCode>)> {
                let read = |$data: &$request::PartitionData| Ok($to_operation);
                let mut operations = Vec::new();
                for topic in &self.topics {
                    for data in &topic.partitions {
                        let (group, topic_id, partition) = (self.group_id.clone(), topic.topic_id, data.partition);
                        operations.push((SharePartition { group, topic_id, partition }, read(data)));
                    }
                }
                operations
            }

            fn response(&self, mut results: impl Iterator<Item = StateResult>) -> Self::Response {
                let mut response = Self::Response::default();
                for topic in &self.topics {
                    let partitions = topic.partitions.iter().zip(&mut results).map(|(data, result)| {
                        let partition = data.partition;
                        match result {
                            Ok($reply) => $response::PartitionResult { partition, $($result_field: $result_value,)* ..Default::default() },
                            other => {
                                let error_code = other.err().unwrap_or(ErrorCode::UnknownServerError).code();
                                $response::PartitionResult { partition, error_code, ..Default::default() }
                            }
                        }
                    });
                    response.results.push($response::$answered { topic_id: topic.topic_id, partitions: partitions.collect() });
                }
                response
            }

            fn results(response: &Self::Response) -> Vec<StateResult> {
                let partitions = response.results.iter().flat_map(|topic| &topic.partitions);
                let results = partitions.map(|result| match (ErrorCode::from_code(result.error_code), result) {
                    (ErrorCode::None, $result) => Ok($to_reply),
                    (code, _) => Err(code),
                });
                results.collect()
            }
        }
    };
}

state_request! {
    InitializeShareGroupStateRequest,
    initialize_share_group_state_request::InitializeStateData {
        Operation::Initialize { state_epoch, start_offset } => { state_epoch: *state_epoch, start_offset: *start_offset },
        |data| Operation::Initialize { state_epoch: data.state_epoch, start_offset: data.start_offset }
    },
    initialize_share_group_state_response::InitializeStateResult { StateReply::Done => {}, |_| StateReply::Done }
}

state_request! {
    ReadShareGroupStateRequest,
    read_share_group_state_request::ReadStateData {
        Operation::Read { leader_epoch } => { leader_epoch: *leader_epoch },
        |data| Operation::Read { leader_epoch: data.leader_epoch }
    },
    read_share_group_state_response::ReadStateResult {
        StateReply::State(state) => {
            state_epoch: state.state_epoch,
            start_offset: state.start_offset,
            state_batches: state.batches.iter().map(Into::into).collect()
        },
        |result| StateReply::State(ShareState {
            state_epoch: result.state_epoch,
            start_offset: result.start_offset,
            batches: batches(&result.state_batches)?,
        })
    }
}

state_request! {
    WriteShareGroupStateRequest,
    write_share_group_state_request::WriteStateData {
        Operation::Write(write) => {
            state_epoch: write.state_epoch,
            leader_epoch: write.leader_epoch,
            start_offset: write.start_offset,
            delivery_complete_count: -1, // the coordinator counts
            state_batches: write.batches.iter().map(Into::into).collect()
        },
        |data| Operation::Write(StateWrite {
            state_epoch: data.state_epoch,
            leader_epoch: data.leader_epoch,
            start_offset: data.start_offset,
            batches: batches(&data.state_batches)?,
        })
    },
    write_share_group_state_response::WriteStateResult { StateReply::Done => {}, |_| StateReply::Done }
}

state_request! {
    DeleteShareGroupStateRequest,
    delete_share_group_state_request::DeleteStateData { Operation::Delete => {}, |_| Operation::Delete },
    delete_share_group_state_response::DeleteStateResult { StateReply::Done => {}, |_| StateReply::Done }
}

state_request! {
    ReadShareGroupStateSummaryRequest,
    read_share_group_state_summary_request::ReadStateSummaryData {
        Operation::Summarize => { leader_epoch: NO_EPOCH },
        |_| Operation::Summarize
    },
    read_share_group_state_summary_response::ReadStateSummaryResult {
        StateReply::Summary(summary) => {
            state_epoch: summary.state_epoch,
            leader_epoch: summary.leader_epoch,
            start_offset: summary.start_offset,
            delivery_complete_count: summary.delivery_complete_count
        },
        |result| StateReply::Summary(StateSummary {
            state_epoch: result.state_epoch,
            leader_epoch: result.leader_epoch,
            start_offset: result.start_offset,
            delivery_complete_count: result.delivery_complete_count,
        })
    }
}

fn batches(
    received: impl IntoIterator<Item: TryInto<StateBatch>>,
) -> Result<Vec<StateBatch>, ErrorCode> {
    received
        .into_iter()
        .map(|batch| batch.try_into().map_err(|_| ErrorCode::InvalidRequest))
        .collect()
}
