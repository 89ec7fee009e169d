//! Tests the administration of transactions against a scripted broker.

use std::sync::{Arc, Mutex};

use mainstem_client::{ProducerDetail, TransactionFilter};
use mainstem_protocol::messages::{
    DescribeProducersRequest, DescribeProducersResponse, DescribeTransactionsRequest,
    DescribeTransactionsResponse, FindCoordinatorRequest, InitProducerIdRequest,
    InitProducerIdResponse, ListTransactionsRequest, ListTransactionsResponse,
    WriteTxnMarkersRequest, WriteTxnMarkersResponse, describe_producers_response as producers,
    describe_transactions_response as described, list_transactions_response as listed,
    write_txn_markers_response as markers,
};
use mainstem_protocol::{ApiKey, ErrorCode, Str};

use crate::broker::{Broker, Reply};

#[tokio::test]
async fn a_filter_reaches_the_broker() {
    let broker = Broker::start(|asked| {
        if !asked.is(ApiKey::ListTransactions) {
            return Reply::AsUsual;
        }
        let request = asked.request::<ListTransactionsRequest>();
        assert_eq!(request.state_filters, ["Ongoing"]);
        assert_eq!(request.duration_filter, 5_000);
        assert_eq!(request.transactional_id_pattern, Some(Str::from("bill.*")));
        asked.answer::<ListTransactionsRequest>(&ListTransactionsResponse {
            transaction_states: vec![listed::TransactionState {
                transactional_id: Str::from("billing"),
                producer_id: 7,
                transaction_state: Str::from("Ongoing"),
            }],
            ..Default::default()
        })
    })
    .await;
    let filter = TransactionFilter {
        states: vec!["Ongoing".to_owned()],
        longer_than_ms: Some(5_000),
        pattern: Some("bill.*".to_owned()),
        ..TransactionFilter::default()
    };
    let found = broker.connect().await.transactions(&filter).await.unwrap();
    let found: Vec<_> = found
        .iter()
        .map(|row| (row.id.as_str(), row.producer_id, row.coordinator.as_str()))
        .collect();
    assert_eq!(found, [("billing", 7, broker.address.as_str())]);
}

#[tokio::test]
async fn an_unknown_transactional_id_is_not_an_error() {
    let broker = Broker::start(|asked| {
        if !asked.is(ApiKey::DescribeTransactions) {
            return Reply::AsUsual;
        }
        let mut ids = asked
            .request::<DescribeTransactionsRequest>()
            .transactional_ids;
        let id = ids.remove(0);
        let code = if id == "billing" {
            ErrorCode::None
        } else {
            ErrorCode::TransactionalIdNotFound
        };
        asked.answer::<DescribeTransactionsRequest>(&DescribeTransactionsResponse {
            transaction_states: vec![described::TransactionState {
                error_code: code.code(),
                transactional_id: id,
                transaction_state: Str::from("Ongoing"),
                transaction_start_time_ms: 3,
                topics: vec![described::TopicData {
                    topic: Str::from("t"),
                    partitions: vec![0, 1],
                }],
                ..Default::default()
            }],
            ..Default::default()
        })
    })
    .await;
    let cluster = broker.connect().await;
    assert_eq!(cluster.describe_transaction("other").await.unwrap(), None);
    let found = cluster
        .describe_transaction("billing")
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        (found.start_ms, found.coordinator),
        (Some(3), broker.address)
    );
    assert_eq!(found.partitions, [("t".to_owned(), 0), ("t".to_owned(), 1)]);
}

#[tokio::test]
async fn fencing_waits_until_the_transaction_is_aborted() {
    let answers = [
        ErrorCode::ConcurrentTransactions,
        ErrorCode::ConcurrentTransactions,
        ErrorCode::None,
    ];
    let left = Arc::new(Mutex::new(answers.to_vec()));
    let script = left.clone();
    let broker = Broker::start(move |asked| {
        if asked.is(ApiKey::FindCoordinator) {
            assert_eq!(asked.request::<FindCoordinatorRequest>().key_type, 1);
        }
        if !asked.is(ApiKey::InitProducerId) {
            return Reply::AsUsual;
        }
        let request = asked.request::<InitProducerIdRequest>();
        assert_eq!(request.transactional_id, Some(Str::from("billing")));
        assert_eq!((request.producer_id, request.producer_epoch), (-1, -1));
        asked.answer::<InitProducerIdRequest>(&InitProducerIdResponse {
            error_code: script.lock().unwrap().remove(0).code(),
            ..Default::default()
        })
    })
    .await;
    broker
        .connect()
        .await
        .fence_producer("billing")
        .await
        .unwrap();
    assert!(left.lock().unwrap().is_empty());
}

#[tokio::test]
async fn an_abort_marker_names_the_producer_of_the_open_transaction() {
    let broker = Broker::start(|asked| {
        if asked.is(ApiKey::DescribeProducers) {
            let producer = |producer_id, coordinator_epoch, open| producers::ProducerState {
                producer_id,
                producer_epoch: 5,
                coordinator_epoch,
                current_txn_start_offset: open,
                ..Default::default()
            };
            return asked.answer::<DescribeProducersRequest>(&DescribeProducersResponse {
                topics: vec![producers::TopicResponse {
                    name: Str::from("t"),
                    partitions: vec![producers::PartitionResponse {
                        partition_index: 1,
                        active_producers: vec![producer(7, 3, -1), producer(8, -1, 40)],
                        ..Default::default()
                    }],
                }],
                ..Default::default()
            });
        }
        if !asked.is(ApiKey::WriteTxnMarkers) {
            return Reply::AsUsual;
        }
        let marker = asked.request::<WriteTxnMarkersRequest>().markers.remove(0);
        assert_eq!((marker.producer_id, marker.producer_epoch), (8, 5));
        assert_eq!(
            (marker.coordinator_epoch, marker.transaction_result),
            (0, false)
        );
        asked.answer::<WriteTxnMarkersRequest>(&WriteTxnMarkersResponse {
            markers: vec![markers::WritableTxnMarkerResult {
                producer_id: 8,
                topics: vec![markers::WritableTxnMarkerTopicResult {
                    name: Str::from("t"),
                    partitions: vec![markers::WritableTxnMarkerPartitionResult {
                        partition_index: 1,
                        error_code: ErrorCode::InvalidProducerEpoch.code(),
                    }],
                }],
            }],
        })
    })
    .await;
    let cluster = broker.connect().await;
    let place = (Str::from("t"), 1);
    let found = cluster
        .producers(std::slice::from_ref(&place))
        .await
        .unwrap();
    let open: Vec<&ProducerDetail> = found[&place]
        .iter()
        .filter(|row| row.open_since.is_some())
        .collect();
    assert_eq!((open.len(), open[0].open_since), (1, Some(40)));
    let error = cluster
        .write_abort_marker(&place, open[0])
        .await
        .unwrap_err();
    assert!(
        error.to_string().contains("INVALID_PRODUCER_EPOCH"),
        "{error}"
    );
}
