//! Tests of decisions, and an image with one broker for them.

mod balance;
mod cluster;
mod configs;
mod features;
mod health;
mod placement;
mod random;
mod sessions;
mod topics;
mod transcripts;

use mainstem_protocol::messages::create_topics_request::CreatableTopic;
use mainstem_protocol::messages::{CreateTopicsRequest, MetadataRecord, PartitionChangeRecord};
use mainstem_protocol::{ErrorCode, Str, Uuid};

use super::*;
use crate::{Changed, MetadataImage};

fn apply_all(image: &mut MetadataImage, records: &[MetadataRecord]) -> Changed {
    let mut changed = Changed::default();
    for record in records {
        image.apply(record, &mut changed).unwrap();
    }
    changed
}

fn one_broker() -> MetadataImage {
    let mut image = MetadataImage::default();
    let registration = Registration {
        node_id: 1,
        incarnation: Uuid([9; 16]),
        endpoints: vec![],
        directory: Uuid([8; 16]),
        rack: None,
    };
    let mut records = bootstrap(&image, Vec::new());
    records.push(register_broker(&registration, 5));
    records.push(unfence_broker(1, 5));
    apply_all(&mut image, &records);
    image
}

fn topic(name: &str, partitions: i32) -> CreatableTopic {
    CreatableTopic {
        name: Str::from(name),
        num_partitions: partitions,
        replication_factor: 1,
        ..CreatableTopic::default()
    }
}

fn create(image: &mut MetadataImage, topics: Vec<CreatableTopic>) -> Vec<(ErrorCode, Option<Str>)> {
    let defaults = TopicDefaults {
        has_bucket: false,
        ignores_case: false,
        partitions: 3,
        replication_factor: 1,
    };
    let mut next = u8::try_from(image.topics().count() * 10).unwrap();
    let mut new_id = || {
        next += 1;
        Uuid([next; 16])
    };
    let request = CreateTopicsRequest {
        topics,
        ..CreateTopicsRequest::default()
    };
    let decision = create_topics(image, &request, defaults, &mut new_id, &|_| true);
    apply_all(image, &decision.records);
    let results = decision.response.topics.into_iter();
    results
        .map(|topic| (ErrorCode::from_code(topic.error_code), topic.error_message))
        .collect()
}

#[test]
fn producer_id_blocks_do_not_overlap() {
    let mut image = one_broker();
    let first = allocate_producer_ids(&image, 1, 5);
    apply_all(&mut image, &first.records);
    let second = allocate_producer_ids(&image, 1, 5);
    assert_eq!(
        (first.response, second.response),
        ((0, 1_000), (1_000, 2_000))
    );
}

#[test]
fn the_records_of_an_image_restore_it() {
    let mut image = one_broker();
    create(&mut image, vec![topic("orders", 6), topic("payments", 2)]);
    configs::alter(&mut image, "retention.ms", 0, Some("5"));
    let ids = allocate_producer_ids(&image, 1, 5);
    apply_all(&mut image, &ids.records);
    let mut copy = MetadataImage::default();
    apply_all(&mut copy, &image.records());
    assert_eq!(copy, image);
    for record in image.records() {
        let bytes = record.encode_value(written_version(&record)).unwrap();
        assert_eq!(MetadataRecord::decode_value(bytes).unwrap(), record);
    }
}

#[test]
fn a_started_node_leads_its_partitions_in_a_new_epoch() {
    let mut image = one_broker();
    create(&mut image, vec![topic("orders", 2)]);
    let id = image.topic("orders").unwrap().id;
    // Partition 0 has no leader, as after a shutdown that gives up leadership. Partition 1 is on another node.
    let left = |partition_id, leader, replicas| PartitionChangeRecord {
        partition_id,
        topic_id: id,
        leader,
        isr: Some(Vec::new()),
        replicas,
        ..PartitionChangeRecord::default()
    };
    apply_all(
        &mut image,
        &[left(0, -1, None).into(), left(1, 2, Some(vec![2])).into()],
    );
    let records = lead_partitions(&image, 1);
    assert_eq!(records.len(), 1);
    apply_all(&mut image, &records);
    let states = &image.topic("orders").unwrap().partitions;
    let short = |at: usize| {
        let state = &states[at];
        (state.leader, state.leader_epoch, state.isr.clone())
    };
    assert_eq!(short(0), (1, 2, vec![1]));
    assert_eq!(short(1), (2, 1, vec![]));
    let records = fence_and_resign(&image, 1, 5);
    apply_all(&mut image, &records);
    assert!(image.broker(1).unwrap().fenced);
    let states = &image.topic("orders").unwrap().partitions;
    let leaders = states
        .iter()
        .map(|state| (state.leader, state.leader_epoch));
    assert_eq!(leaders.collect::<Vec<_>>(), [(-1, 3), (2, 1)]);
}
