//! Allocates blocks of producer ids.

use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, ProducerIdsRecord,
};

use super::Decision;
use crate::MetadataImage;
use crate::limits::PRODUCER_ID_BLOCK;

/// Reserves the next block for a broker. The response is the first id of the block, and the first id after it.
pub fn allocate_producer_ids(
    image: &MetadataImage,
    broker_id: i32,
    broker_epoch: i64,
) -> Decision<(i64, i64)> {
    let first = image.next_producer_id();
    let next_producer_id = first + PRODUCER_ID_BLOCK;
    let record = ProducerIdsRecord {
        broker_id,
        broker_epoch,
        next_producer_id,
    };
    Decision {
        records: vec![record.into()],
        response: (first, next_producer_id),
    }
}

/// AllocateProducerIds (key 67). Only the current incarnation of a broker gets a block.
pub fn grant_producer_ids(
    image: &MetadataImage,
    request: &AllocateProducerIdsRequest,
) -> Decision<AllocateProducerIdsResponse> {
    let mut response = AllocateProducerIdsResponse::default();
    let Some(broker) = image.broker_in_epoch(request.broker_id, request.broker_epoch) else {
        response.error_code = ErrorCode::StaleBrokerEpoch.code();
        let records = Vec::new();
        return Decision { records, response };
    };
    let Decision {
        records,
        response: (first, next),
    } = allocate_producer_ids(image, broker.id, broker.epoch);
    response.producer_id_start = first;
    response.producer_id_len = i32::try_from(next - first).expect("a block is small");
    Decision { records, response }
}
