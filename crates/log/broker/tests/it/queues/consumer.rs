//! A share consumer of the group `workers` for partition 0 of `orders`, and the administration around it.

use std::collections::BTreeMap;

use mainstem_protocol::batch::{BatchBuilder, BatchOptions, batches, records};
use mainstem_protocol::messages::*;
use mainstem_protocol::{ErrorCode, Str, Uuid};

use crate::cluster::until;
use crate::power_failure::listed;
use crate::wire::{Wire, now_ms, produce};

pub(crate) const GAP: i8 = 0;
pub(crate) const ACCEPT: i8 = 1;
pub(crate) const RELEASE: i8 = 2;
pub(crate) const REJECT: i8 = 3;
pub(crate) const RENEW: i8 = 4;
pub(crate) const FEW_SHARDS: [&str; 2] = [
    "offsets.topic.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
];
const GROUP: &str = "workers";

/// The first offset, the last offset and the delivery count of each acquired range.
pub(crate) type Ranges = Vec<(i64, i64, i16)>;

pub(crate) struct Consumer {
    pub(crate) wire: Wire,
    pub(crate) epoch: i32,
    pub(crate) max_records: i32,
    member: Str,
    topic_id: Uuid,
}

impl Consumer {
    pub(crate) fn new(mut wire: Wire, member: &str) -> Self {
        let mut topics = listed(&mut wire).into_iter();
        Self {
            topic_id: topics.find(|(name, _)| name == "orders").unwrap().1,
            wire,
            epoch: 0,
            max_records: 500,
            member: Str::from(member),
        }
    }

    pub(crate) fn request(&mut self, max_wait_ms: i32) -> ShareFetchRequest {
        self.epoch += 1;
        ShareFetchRequest {
            group_id: Some(Str::from(GROUP)),
            member_id: Some(self.member.clone()),
            share_session_epoch: self.epoch - 1,
            max_wait_ms,
            max_bytes: 50 << 20,
            max_records: self.max_records,
            share_acquire_mode: 1,
            topics: vec![share_fetch_request::FetchTopic {
                topic_id: self.topic_id,
                partitions: vec![Default::default()],
            }],
            ..Default::default()
        }
    }

    pub(crate) fn ask(&mut self, max_wait_ms: i32) -> ShareFetchResponse {
        let request = self.request(max_wait_ms);
        self.wire.ask(2, &request)
    }

    /// Waits longer than the wire does, so a missed wake-up fails the test.
    pub(crate) fn fetch(&mut self) -> Ranges {
        ranges(&self.ask(60_000))
    }

    pub(crate) fn acknowledge(
        &mut self,
        first_offset: i64,
        last_offset: i64,
        types: &[i8],
    ) -> ErrorCode {
        use share_acknowledge_request::{
            AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
        };
        self.epoch += 1;
        let batch = AcknowledgementBatch {
            first_offset,
            last_offset,
            acknowledge_types: types.to_vec(),
        };
        let partitions = vec![AcknowledgePartition {
            partition_index: 0,
            acknowledgement_batches: vec![batch],
        }];
        let request = ShareAcknowledgeRequest {
            group_id: Some(Str::from(GROUP)),
            member_id: Some(self.member.clone()),
            share_session_epoch: self.epoch - 1,
            is_renew_ack: types.contains(&RENEW),
            topics: vec![AcknowledgeTopic {
                topic_id: self.topic_id,
                partitions,
            }],
        };
        let response = self.wire.ask(2, &request);
        let topic = response.responses.first();
        ErrorCode::from_code(topic.map_or(response.error_code, |it| it.partitions[0].error_code))
    }

    #[track_caller]
    pub(crate) fn settle(&mut self, first: i64, last: i64, types: &[i8]) {
        assert_eq!(self.acknowledge(first, last, types), ErrorCode::None);
    }
}

/// Also checks that the batches are intact, and that the first and the last one have acquired records.
pub(crate) fn ranges(response: &ShareFetchResponse) -> Ranges {
    assert_eq!(response.error_code, 0);
    let data = &response.responses[0].partitions[0];
    assert_eq!((data.error_code, data.acknowledge_error_code), (0, 0));
    let bytes = data.records.clone().unwrap().into_memory().unwrap();
    let sent = batches(&bytes).map(|batch| {
        let (header, batch) = batch.unwrap();
        header.check_crc(&batch).unwrap();
        header.base_offset..header.next_offset()
    });
    let (sent, acquired): (Vec<_>, _) = (sent.collect(), &data.acquired_records);
    assert_eq!(sent.is_empty(), acquired.is_empty());
    if let Some(last) = acquired.last() {
        assert!(sent[0].contains(&acquired[0].first_offset));
        assert!(sent.last().unwrap().contains(&last.last_offset));
    }
    acquired
        .iter()
        .map(|it| (it.first_offset, it.last_offset, it.delivery_count))
        .collect()
}

/// Sends one batch.
pub(crate) fn send(wire: &mut Wire, values: &[&str]) {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for value in values {
        builder.append(now_ms(), Some(b"key"), Some(value.as_bytes()), &[]);
    }
    assert_eq!(
        produce(wire, "orders", builder.build().unwrap()).error_code,
        0
    );
}

pub(crate) fn configure(wire: &mut Wire, name: &str, value: &str) {
    use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let config = AlterableConfig {
        name: Str::from(name),
        config_operation: 0,
        value: Some(Str::from(value)),
    };
    let resources = vec![AlterConfigsResource {
        resource_type: 32,
        resource_name: Str::from(GROUP),
        configs: vec![config],
    }];
    let response = wire.ask(
        1,
        &IncrementalAlterConfigsRequest {
            resources,
            validate_only: false,
        },
    );
    assert_eq!(response.responses[0].error_code, 0, "{response:?}");
}

/// The node id of the group's coordinator.
pub(crate) fn coordinator(wire: &mut Wire) -> i32 {
    let request = FindCoordinatorRequest {
        key: Str::from(GROUP),
        ..Default::default()
    };
    until("a coordinator", || {
        Some(wire.ask(3, &request)).filter(|it| it.error_code == 0)
    })
    .node_id
}

/// Sets the start offset, and creates the group if needed. -1 leaves it to `share.auto.offset.reset`.
pub(crate) fn reset(wire: &mut Wire, start_offset: i64) {
    use alter_share_group_offsets_request::*;
    let partitions = vec![AlterShareGroupOffsetsRequestPartition {
        partition_index: 0,
        start_offset,
    }];
    let topics = vec![AlterShareGroupOffsetsRequestTopic {
        topic_name: Str::from("orders"),
        partitions,
    }];
    let request = AlterShareGroupOffsetsRequest {
        group_id: Str::from(GROUP),
        topics,
    };
    until("the reset", || {
        let response = wire.ask(0, &request);
        (response.responses.first()?.partitions[0].error_code == 0).then_some(())
    });
}

/// The stored start offset, and the lag.
pub(crate) fn progress(wire: &mut Wire) -> (i64, i64) {
    let group = describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup {
        group_id: Str::from(GROUP),
        topics: None,
    };
    let request = DescribeShareGroupOffsetsRequest {
        groups: vec![group],
    };
    until("the offsets", || {
        let found = wire
            .ask(1, &request)
            .groups
            .pop()?
            .topics
            .pop()?
            .partitions
            .pop()?;
        (found.error_code == 0).then_some((found.start_offset, found.lag))
    })
}

/// Waits for letters in `dlq.orders`. Each has its headers without Kafka's prefix, and its `value`.
pub(crate) fn letters(wire: &mut Wire, count: usize) -> Vec<BTreeMap<String, String>> {
    let partitions = vec![fetch_request::FetchPartition {
        partition_max_bytes: 8 << 20,
        ..Default::default()
    }];
    let topics = vec![fetch_request::FetchTopic {
        topic: Str::from("dlq.orders"),
        partitions,
        ..Default::default()
    }];
    let request = FetchRequest {
        topics,
        min_bytes: 1,
        max_wait_ms: 100,
        ..Default::default()
    };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace("__dlq.errors.", "");
    until("dead letters", || {
        let data = wire.ask(12, &request).responses.pop()?.partitions.pop()?;
        let mut letters = Vec::new();
        for (header, batch) in batches(&data.records?.into_memory()?).map(Result::unwrap) {
            for record in records(&header, &batch, 8 << 20)
                .unwrap()
                .iter()
                .map(Result::unwrap)
            {
                let headers = record
                    .headers
                    .iter()
                    .map(|it| (text(it.key), text(it.value.unwrap())));
                letters.push(
                    headers
                        .chain(record.value.map(|it| ("value".to_owned(), text(it))))
                        .collect(),
                );
            }
        }
        (letters.len() >= count).then_some(letters)
    })
}
