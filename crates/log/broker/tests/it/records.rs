//! Tests batches with invalid records. Errors must have the same text as those of Apache Kafka 4.4.0.

use bytes::Bytes;
use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::{
    BatchBuilder, BatchHeader, BatchOptions, HEADER_BYTES, LOG_OVERHEAD_BYTES,
};
use mainstem_protocol::compress::Codec;
use mainstem_protocol::messages::produce_response::PartitionProduceResponse;

use super::power_failure::set_config;
use super::serving::{fetch_request, fetched};
use super::slow_work::forged;
use super::wire::{Wire, code, config, node, produce, topic};

/// A batch of records with these timestamps and keys.
fn records(codec: Codec, records: &[(i64, Option<&[u8]>)]) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions {
        codec,
        ..BatchOptions::default()
    });
    for (timestamp, key) in records {
        builder.append(*timestamp, *key, Some(b"v"), &[]);
    }
    builder.build().unwrap()
}

fn errors(refused: &PartitionProduceResponse) -> Vec<(i32, &str)> {
    let errors = refused.record_errors.iter();
    let text = errors.map(|error| {
        (
            error.batch_index,
            error.batch_index_error_message.as_deref(),
        )
    });
    text.map(|(index, text)| (index, text.unwrap())).collect()
}

#[test]
fn an_error_lists_records_without_a_key() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    topic(&mut wire, "orders");
    set_config(&mut wire, "orders", "cleanup.policy", "compact");
    let key = Some(&b"k"[..]);
    for codec in [Codec::None, Codec::Lz4] {
        let keys = [key, None, key, None, None, None];
        let refused = produce(
            &mut wire,
            "orders",
            records(codec, &keys.map(|key| (5, key))),
        );
        assert_eq!(code(&refused), ErrorCode::InvalidRecord);
        let why = "Compacted topic cannot accept message without key in topic partition orders-0";
        assert_eq!(errors(&refused), [(1, why), (3, why), (4, why), (5, why)]);
        let first = [1, 3, 4].map(|at| format!("RecordError(batchIndex={at}, message='{why}')"));
        let message = format!(
            "One or more records have been rejected due to 4 record errors in total, and only showing the first three errors at most: [{}]",
            first.join(", ")
        );
        assert_eq!(refused.error_message.as_deref(), Some(&*message));
        assert_eq!((refused.base_offset, refused.log_start_offset), (-1, 0));
    }
    node.stop().unwrap();
}

#[test]
fn an_error_lists_records_with_invalid_timestamps() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    topic(&mut wire, "orders");
    let future = 1_i64 << 60;
    let sent = records(Codec::None, &[(5, None), (future, None), (-1, None)]);
    // Kafka checks the records, whatever the header says.
    for sent in [sent.clone(), forged(&sent, &[(35, 0), (39, 5)])] {
        let refused = produce(&mut wire, "orders", sent);
        assert_eq!(code(&refused), ErrorCode::InvalidTimestamp);
        let message = "One or more records have been rejected due to invalid timestamp";
        assert_eq!(refused.error_message.as_deref(), Some(message));
        let [(1, why)] = errors(&refused)[..] else {
            panic!("{refused:?}");
        };
        let begin = format!(
            "Timestamp {future} of message with offset 1 is out of range. The timestamp should be within ["
        );
        assert!(why.starts_with(&begin), "{why}");
    }
    // If no record has the header's max timestamp, the node corrects it.
    let sent = forged(
        &records(Codec::None, &[(5, None)]),
        &[(35, 1 << 28), (39, 0)],
    );
    assert_eq!(code(&produce(&mut wire, "orders", sent)), ErrorCode::None);
    let (_, _, stored) = fetched(&wire.ask(12, &fetch_request(0, 0)));
    let header = BatchHeader::parse(&stored).unwrap();
    assert_eq!(
        (header.max_timestamp, header.check_crc(&stored)),
        (5, Ok(()))
    );
    node.stop().unwrap();
}

#[test]
fn only_the_broker_sets_the_append_time() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    topic(&mut wire, "orders");
    set_config(
        &mut wire,
        "orders",
        "message.timestamp.type",
        "LogAppendTime",
    );
    for (codec, record) in [
        (
            Codec::None,
            "DefaultRecord(offset=0, timestamp=5, key=0 bytes, value=1 bytes)",
        ),
        (
            Codec::Gzip,
            "PartialDefaultRecord(offset=0, timestamp=5, key=-1 bytes, value=1 bytes)",
        ),
    ] {
        let sent = records(codec, &[(5, None)]);
        // The attributes, and the upper half of the last offset delta.
        let sent = forged(&sent, &[(21, i32::from(codec.bits() | 8) << 16)]);
        let refused = produce(&mut wire, "orders", sent);
        assert_eq!(code(&refused), ErrorCode::InvalidTimestamp);
        let why = format!(
            "Invalid timestamp type in message {record}. Producer should not set timestamp type to LogAppendTime."
        );
        assert_eq!(errors(&refused), [(0, &*why)]);
    }
    node.stop().unwrap();
}

#[test]
fn unreadable_batches_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    topic(&mut wire, "orders");
    for (stored, codec) in (0..).zip(Codec::ALL) {
        let whole = records(codec, &[(5, None)]);
        let truncated = (HEADER_BYTES..whole.len()).map(|end| {
            let length = i32::try_from(end - LOG_OVERHEAD_BYTES).unwrap();
            forged(&whole.slice(..end), &[(8, length)])
        });
        // Two records according to the header, but one in the payload.
        let miscounted = forged(&whole, &[(23, 1), (57, 2)]);
        for broken in truncated.chain([miscounted]) {
            let length = broken.len();
            let response = produce(&mut wire, "orders", broken);
            assert_eq!(
                code(&response),
                ErrorCode::InvalidRecord,
                "{codec} {length}"
            );
            assert!(response.record_errors.is_empty());
        }
        let response = produce(&mut wire, "orders", whole);
        assert_eq!(
            (code(&response), response.base_offset),
            (ErrorCode::None, stored)
        );
    }
    node.stop().unwrap();
}

#[test]
fn the_validation_of_records_has_no_switch() {
    let dir = tempfile::tempdir().unwrap();
    let properties = config(dir.path(), &["record.validation=header"]).properties;
    let refused = properties.check_together();
    assert!(refused.unwrap_err().to_string().contains("was removed"));
}

#[test]
fn a_payload_of_another_codec_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    topic(&mut wire, "orders");
    for claimed in [Codec::Gzip, Codec::Lz4, Codec::Zstd] {
        for actual in Codec::ALL {
            // The attributes, and the upper half of the last offset delta.
            let attributes = (21, i32::from(claimed.bits()) << 16);
            let sent = forged(&records(actual, &[(5, None)]), &[attributes]);
            let expected = match claimed == actual {
                true => ErrorCode::None,
                false => ErrorCode::InvalidRecord,
            };
            let response = produce(&mut wire, "orders", sent);
            assert_eq!(code(&response), expected, "{actual} as {claimed}");
        }
    }
    node.stop().unwrap();
}
