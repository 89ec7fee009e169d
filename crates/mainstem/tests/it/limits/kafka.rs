//! Requests to the Kafka port.

use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::compress::Codec;
use mainstem_protocol::frame::{decode_response_header, encode_request};
use mainstem_protocol::messages::describe_topic_partitions_request::TopicRequest;
use mainstem_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use mainstem_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use mainstem_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use mainstem_protocol::messages::streams_group_heartbeat_request::{Subtopology, Topology};
use mainstem_protocol::messages::{ApiVersionsRequest, ProduceRequest};
use mainstem_protocol::messages::{
    DescribeTopicPartitionsRequest, FindCoordinatorRequest, GetTelemetrySubscriptionsRequest,
    InitProducerIdRequest, JoinGroupRequest, JoinGroupResponse, OffsetCommitRequest,
    PushTelemetryRequest, ShareFetchRequest, ShareGroupHeartbeatRequest,
    StreamsGroupHeartbeatRequest,
};
use mainstem_protocol::{Decoder, ErrorCode, Message, Request, Str, Uuid};
use mainstem_security::tls::{TlsConnector, TlsSettings};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::files::varint;
use super::http::gzip;
use super::{Outcome, Site};
use crate::connect::until;
use crate::wire::{Wire, batch, produce_request, request_bytes};

/// `name` may have a second word.
pub(super) fn call(site: &Site, name: &str, n: usize) -> Option<Outcome> {
    let (kind, detail) = name.split_once(' ').unwrap_or((name, ""));
    let attempt = match kind {
        "produce" => produce,
        "classic" => classic,
        "share" => share,
        "streams" => streams,
        "telemetry" => telemetry,
        "describe" => describe,
        "stranger" => return Some(stranger(site, n)),
        _ => return None,
    };
    let (mut wire, mut outcome) = (Wire::to(&site.node), Ok(String::new()));
    until("a coordinator", || {
        outcome = attempt(&mut wire, detail, n);
        let is_loading = outcome.as_ref().is_err_and(|it| it.contains("Coordinator"));
        for key_type in (0..2).filter(|_| is_loading) {
            wire.ask(
                2,
                &FindCoordinatorRequest {
                    key: "g".into(),
                    key_type,
                    ..Default::default()
                },
            );
        }
        !is_loading
    });
    Some(outcome)
}

fn outcome(code: i16, message: Option<Str>) -> Outcome {
    match ErrorCode::from_code(code) {
        ErrorCode::None | ErrorCode::MemberIdRequired => Ok(String::new()),
        code => Err(format!("{code:?} {}", &*message.unwrap_or_default())),
    }
}

fn text(text: impl AsRef<str>) -> Str {
    Str::from(text.as_ref())
}

fn stored(wire: &mut Wire, request: &ProduceRequest) -> Outcome {
    let response = wire
        .ask(9, request)
        .responses
        .remove(0)
        .partition_responses
        .remove(0);
    outcome(response.error_code, response.error_message)
}

fn produce(wire: &mut Wire, detail: &str, n: usize) -> Outcome {
    let request = |bytes: usize| produce_request("one", batch(&vec![0; bytes]));
    match detail {
        "batch" => {
            let frame = batch(&vec![0; n - 100]).len() - (n - 100);
            stored(wire, &request(n - frame))
        }
        "invalid" => {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            for _ in 0..n {
                builder.append(-1, None, Some(b"x"), &[]);
            }
            stored(wire, &produce_request("strict", builder.build().unwrap()))
        }
        "protobuf" => {
            let nest = |inner: Vec<u8>, _| [vec![0x0a], varint(inner.len()), inner].concat();
            // The schema has the id 1.
            let value = [vec![0, 0, 0, 0, 1, 0], (1..n).fold(Vec::new(), nest)].concat();
            stored(wire, &produce_request("chain", batch(&value)))
        }
        "zstd" => {
            let codec = Codec::Zstd;
            let mut builder = BatchBuilder::new(BatchOptions {
                codec,
                ..Default::default()
            });
            // The record takes 13 bytes beside its value.
            builder.append(-1, None, Some(&noisy(n - 13)), &[]);
            stored(
                wire,
                &produce_request(&format!("packed{n}"), builder.build().unwrap()),
            )
        }
        // Any response counts, although the topic refuses the batch. The length of a frame isn't part of it.
        "frame" => {
            let frame = request_bytes(8, &request(n - 200)).len() - 4 - (n - 200);
            let is_served =
                wire.send(&request_bytes(8, &request(n - frame))) && wire.frame().is_some();
            is_served.then(String::new).ok_or("closed".to_owned())
        }
        _ => {
            let (clients, length) = if detail == "clients" {
                (n, 0)
            } else {
                (1, n - 1)
            };
            for at in 0..clients {
                let id = text(format!("{}{at}", "c".repeat(length)));
                let request = ProduceRequest {
                    acks: 1,
                    ..request(1)
                };
                assert!(wire.send(&encode_request(9, 7, Some(id), &request).unwrap().to_bytes()));
                wire.frame().unwrap();
            }
            Ok(String::new())
        }
    }
}

fn describe(wire: &mut Wire, topic: &str, _: usize) -> Outcome {
    let request = DescribeTopicPartitionsRequest {
        topics: vec![TopicRequest { name: text(topic) }],
        response_partition_limit: i32::MAX,
        cursor: None,
    };
    Ok(format!("{:?}", wire.ask(0, &request).next_cursor))
}

fn classic(wire: &mut Wire, detail: &str, n: usize) -> Outcome {
    let number = i32::try_from(n).unwrap();
    let mut join = JoinGroupRequest {
        group_id: text(format!("{detail}{n}")),
        session_timeout_ms: 10_000,
        protocol_type: "any".into(),
        protocols: vec![JoinGroupRequestProtocol {
            name: "any".into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    match detail {
        "transaction" => {
            let request = InitProducerIdRequest {
                transactional_id: Some("t".into()),
                transaction_timeout_ms: number,
                ..Default::default()
            };
            return outcome(wire.ask(4, &request).error_code, None);
        }
        "metadata" => {
            let partitions = vec![OffsetCommitRequestPartition {
                committed_metadata: Some(text("m".repeat(n))),
                ..Default::default()
            }];
            let topics = vec![OffsetCommitRequestTopic {
                name: "one".into(),
                partitions,
                ..Default::default()
            }];
            let request = OffsetCommitRequest {
                group_id: "c".into(),
                topics,
                ..Default::default()
            };
            return outcome(
                wire.ask(8, &request).topics[0].partitions[0].error_code,
                None,
            );
        }
        "session" => join.session_timeout_ms = number,
        // The protocol has no longer string, but a byte that isn't UTF-8 becomes three.
        _ => join.protocol_type = text("~".repeat(10_000) + &"a".repeat(n - 30_000)),
    }
    let mut bytes = request_bytes(3, &join);
    if let Some(at) = bytes.windows(9).position(|it| it == [b'~'; 9]) {
        bytes[at..at + 10_000].fill(0xff);
    }
    assert!(wire.send(&bytes));
    let frame = Decoder::new(wire.frame().unwrap());
    let (_, mut body) = decode_response_header(JoinGroupRequest::KEY, 3, frame).unwrap();
    outcome(
        JoinGroupResponse::decode(&mut body, 3).unwrap().error_code,
        None,
    )
}

fn share(wire: &mut Wire, detail: &str, n: usize) -> Outcome {
    let (members, size) = if matches!(detail, "members" | "sessions") {
        (n, 1)
    } else {
        (1, n)
    };
    let group = text(format!("share-{detail}"));
    for member in (0..members).map(|at| text(format!("m{at}"))) {
        if matches!(detail, "members" | "topics") {
            let request = ShareGroupHeartbeatRequest {
                group_id: group.clone(),
                member_id: member,
                subscribed_topic_names: Some(Vec::from_iter(
                    (0..size).map(|at| text(format!("t{at}"))),
                )),
                ..Default::default()
            };
            let response = wire.ask(1, &request);
            outcome(response.error_code, response.error_message)?;
        } else {
            let partitions = (0..size.try_into().unwrap()).map(|partition_index| FetchPartition {
                partition_index,
                ..Default::default()
            });
            let request = ShareFetchRequest {
                group_id: Some(group.clone()),
                member_id: Some(member),
                max_records: 1,
                batch_size: 1,
                topics: vec![FetchTopic {
                    topic_id: Uuid::from_random([7; 16]),
                    partitions: partitions.collect(),
                }],
                ..Default::default()
            };
            let response = wire.ask(1, &request);
            outcome(response.error_code, response.error_message)?;
        }
    }
    Ok(String::new())
}

fn streams(wire: &mut Wire, detail: &str, n: usize) -> Outcome {
    let reading = |at: usize, source_topics: Vec<Str>| Subtopology {
        subtopology_id: text(at.to_string()),
        source_topics,
        ..Default::default()
    };
    let each = |count: usize, topic: &str| {
        Vec::from_iter((0..count).map(|at| reading(at, vec![text(topic)])))
    };
    let missing = |count: usize, length: usize| {
        vec![reading(
            0,
            Vec::from_iter((0..count).map(|at| text(format!("{at:0length$}")))),
        )]
    };
    let subtopologies = match detail {
        "subtopologies" => each(n, "one"),
        "references" => missing(n, 5),
        // A name takes 200 bytes with its length, so the unit is 1,000 bytes.
        "kilobytes" => missing(5 * n, 198),
        "partitions" => {
            let mut all = each(n / 50, "fifty");
            all[0].source_topics.extend(vec![text("one"); n % 50]);
            all
        }
        _ => each(1, "one"),
    };
    let id = |field| text("i".repeat(if detail == field { n } else { 1 }));
    let request = StreamsGroupHeartbeatRequest {
        group_id: text(format!("{detail}{n}")),
        member_id: id("member"),
        instance_id: Some(id("instance")),
        process_id: Some(id("process")),
        rebalance_timeout_ms: 10_000,
        topology: Some(Topology {
            epoch: 0,
            subtopologies,
        }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    };
    let response = wire.ask(0, &request);
    outcome(response.error_code, response.error_message).map(|_| format!("{:?}", response.status))
}

fn telemetry(wire: &mut Wire, detail: &str, n: usize) -> Outcome {
    let (clients, mut metrics) = match detail {
        "clients" => (n, Vec::new()),
        // One unknown field of Protobuf.
        _ => (1, [vec![0x7a], varint(n - 4), vec![0; n - 4]].concat()),
    };
    if detail == "gzip" {
        metrics = gzip(&metrics);
    }
    let mut pushes = Vec::new();
    for _ in 0..clients {
        let terms = wire.ask(0, &GetTelemetrySubscriptionsRequest::default());
        let push = PushTelemetryRequest {
            client_instance_id: terms.client_instance_id,
            subscription_id: terms.subscription_id,
            terminating: false,
            compression_type: (detail == "gzip").into(),
            metrics: metrics.clone().into(),
        };
        outcome(wire.ask(0, &push).error_code, None)?;
        pushes.push(push);
    }
    // That frees their slots.
    for push in pushes {
        wire.ask(
            0,
            &PushTelemetryRequest {
                terminating: true,
                ..push
            },
        );
    }
    Ok(String::new())
}

/// A request before the login. Here, its length counts.
#[tokio::main(flavor = "current_thread")]
async fn stranger(site: &Site, n: usize) -> Outcome {
    let authority = site.path("data/ca.pem");
    let settings = TlsSettings::of(&[("ssl.ca.location", authority.to_str().unwrap())]);
    let plain = tokio::net::TcpStream::connect(&site.node.address)
        .await
        .unwrap();
    let connector = TlsConnector::new(&settings).unwrap();
    let mut stream = connector.connect("127.0.0.1", plain).await.unwrap();
    let client = Some(text("c".repeat(n - 14)));
    let request = encode_request(0, 7, client, &ApiVersionsRequest::default()).unwrap();
    stream.write_all(&request.to_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    let length = stream.read_i32().await;
    length
        .map(|it| it.to_string())
        .map_err(|_| "closed".to_owned())
}

/// Bytes that compress to a fiftieth. The node rejects a large batch that grows to more than 64 times its size.
fn noisy(length: usize) -> Vec<u8> {
    let (mut bytes, mut random) = (vec![b'a'; length], 1_u64);
    for byte in &mut bytes[..length / 50] {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        *byte = random.to_be_bytes()[0];
    }
    bytes
}
