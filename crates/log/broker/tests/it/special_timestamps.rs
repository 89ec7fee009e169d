//! Tests the negative timestamps of ListOffsets. The expected responses were observed on Apache Kafka 4.4.

use mainstem_protocol::messages::{ListOffsetsRequest, list_offsets_request};
use mainstem_protocol::{ErrorCode, Str};

use crate::administration::topics;
use crate::wire::{Wire, node};

#[test]
fn special_timestamps_need_their_version() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    topics(&mut wire, &[("orders", 1)]);
    let mut ask = |version: i16, timestamps: &[i64]| {
        let partitions =
            timestamps
                .iter()
                .map(|timestamp| list_offsets_request::ListOffsetsPartition {
                    timestamp: *timestamp,
                    current_leader_epoch: -1,
                    ..Default::default()
                });
        let request = ListOffsetsRequest {
            replica_id: -1,
            topics: vec![list_offsets_request::ListOffsetsTopic {
                name: Str::from("orders"),
                partitions: partitions.collect(),
            }],
            ..ListOffsetsRequest::default()
        };
        let answers = wire.ask(version, &request).topics.remove(0).partitions;
        answers
            .iter()
            .map(|answer| ErrorCode::from_code(answer.error_code))
            .collect::<Vec<_>>()
    };
    for (timestamp, first) in [(-3, 7), (-4, 8), (-5, 9), (-6, 11)] {
        let before = ask(first - 1, &[timestamp]);
        assert_eq!(before, [ErrorCode::UnsupportedVersion], "{timestamp}");
        assert_eq!(ask(first, &[timestamp]), [ErrorCode::None], "{timestamp}");
    }
    assert_eq!(ask(11, &[-7]), [ErrorCode::UnsupportedVersion]);
    // A partition that is requested twice gets one response, which is an error.
    assert_eq!(ask(7, &[-1, -2]), [ErrorCode::InvalidRequest]);
    node.stop().unwrap();
}
