//! What a join makes of its topology and of the cluster's topics.

use mainstem_protocol::messages::streams_group_heartbeat_request::{CopartitionGroup, KeyValue};

use super::*;

type Edit = fn(&mut Request);

fn part(request: &mut Request, index: usize) -> &mut Subtopology {
    &mut request.topology.as_mut().unwrap().subtopologies[index]
}

fn fix(request: &mut Request, partitions: i32) {
    part(request, 1).repartition_source_topics[0].partitions = partitions;
}

/// Joins `keyed` with topics.
fn join(request: &mut Request, topics: &[&str], source_topics: Vec<i16>) {
    part(request, 1).source_topics = topics.iter().map(|it| Str::from(*it)).collect();
    part(request, 1).copartition_groups = vec![CopartitionGroup {
        source_topics,
        repartition_source_topics: vec![0],
        ..CopartitionGroup::default()
    }];
}

fn edited(edit: Edit) -> Request {
    let mut request = Thread::new("a", "p").request();
    edit(&mut request);
    request
}

#[test]
fn internal_topics_follow_their_sources() {
    let cases: [(Edit, i8, &str, &[i32]); 9] = [
        (|_| {}, 3, "missing: keyed, store", &[4, 4]),
        (|it| fix(it, 7), 3, "", &[7, 7]),
        (
            |it| part(it, 0).source_topics.push("wide".into()),
            3,
            "",
            &[6, 6],
        ),
        (|it| join(it, &["narrow"], vec![0]), 3, "", &[2, 2]),
        (|it| join(it, &["gone"], vec![0]), 1, "topics gone are", &[]),
        (
            |it| join(it, &["narrow", "wide"], vec![0, 1]),
            2,
            "[{narrow=2, wide=6}]",
            &[],
        ),
        (
            |it| {
                join(it, &["wide"], vec![0]);
                fix(it, 5);
            },
            2,
            "[5] of repartition topic [keyed]",
            &[],
        ),
        (
            |it| part(it, 1).state_changelog_topics.push(internal("wide")),
            2,
            "expected 4, found 6",
            &[],
        ),
        (|it| fix(it, i32::MAX), 2, "the limit is 50000", &[]),
    ];
    for (edit, status, text, counts) in cases {
        let mut rig = rig_with(&[("in", 4), ("narrow", 2), ("wide", 6)]);
        let Ok(StreamsReply::Heartbeat { response, missing }) =
            ask(&mut rig, heartbeat(edited(edit)))
        else {
            panic!("refused: {text}");
        };
        assert_eq!(statuses(&response), [status]);
        assert_eq!(response.active_tasks, Some(Vec::new()));
        let detail = &response.status.unwrap()[0].status_detail;
        assert!(detail.contains(text), "{detail}");
        assert!(missing.iter().map(|it| &it.num_partitions).eq(counts));
        assert_eq!(describe(&mut rig).group_state, "NotReady");
        for topic in missing.iter() {
            set_topics(&mut rig, &[(&topic.name, topic.num_partitions)]);
        }
        send(&mut rig, edited(edit)).unwrap();
        assert_eq!(describe(&mut rig).group_state == "Stable", status == 3);
    }
}

#[test]
fn a_bad_join_names_its_fault_and_changes_nothing() {
    let cases: [(Edit, i16, &str); 18] = [
        (|it| it.member_id = " ".into(), 42, "MemberId can't"),
        (|it| it.member_id = "m".repeat(300).into(), 42, "the limit"),
        (|it| it.member_epoch = -3, 42, "MemberEpoch is -3"),
        (|it| it.member_epoch = -2, 42, "InstanceId"),
        (|it| it.member_epoch = 1, 42, "Topology can only"),
        (|it| it.topology = None, 42, "Topology must"),
        (|it| it.standby_tasks = None, 42, "StandbyTasks"),
        (|it| it.rebalance_timeout_ms = -1, 42, "RebalanceTimeoutMs"),
        (
            |it| part(it, 0).source_topic_regex.push("i.*".into()),
            42,
            "Regular",
        ),
        (|it| fix(it, 2), 42, "Topology updates"),
        (|it| fix(it, -2), 130, "negative"),
        (|it| part(it, 1).subtopology_id = "0".into(), 130, "twice"),
        (|it| part(it, 0).source_topics.clear(), 130, "No source"),
        (
            |it| part(it, 0).source_topics = vec!["in".into(); 10_001],
            130,
            "the limit",
        ),
        (|it| join(it, &["in"], vec![-1]), 130, "copartition"),
        (
            |it| part(it, 1).state_changelog_topics[0].partitions = 3,
            130,
            "undefined",
        ),
        (
            |it| {
                part(it, 1).repartition_sink_topics =
                    std::mem::take(&mut part(it, 0).repartition_sink_topics);
            },
            130,
            "loops",
        ),
        (
            |it| {
                let tag = |key: i32| KeyValue {
                    key: key.to_string().into(),
                    value: "v".repeat(30_000).into(),
                };
                it.client_tags = Some((0..40).map(tag).collect());
            },
            -1,
            "the limit",
        ),
    ];
    let mut rig = rig_with(&all_topics(2));
    Thread::new("first", "p").beat(&mut rig).unwrap();
    let records = rig.log.records.len();
    for (edit, code, text) in cases {
        let refusal = send(&mut rig, edited(edit)).unwrap_err();
        assert_eq!(refusal.code.code(), code, "{refusal:?}");
        assert!(refusal.message.unwrap().contains(text), "{text}");
        assert_eq!(rig.log.records.len(), records);
    }
    let stale = edited(|it| it.topology = Some(Topology::default()));
    assert_eq!(statuses(&send(&mut rig, stale).unwrap()), [0]);
}

#[test]
fn one_member_at_a_time_creates_topics_and_all_see_its_failure() {
    let (mut rig, mut thread) = (rig_with(&[("in", 1)]), Thread::new("a", "p"));
    let group = || Str::from("app");
    let begin = |rig: &mut Rig| {
        ask(rig, StreamsRequest::BeginCreation { group: group() })
            == Ok(StreamsReply::MayCreate(true))
    };
    assert!(!begin(&mut rig), "there is no group");
    thread.beat(&mut rig).unwrap();
    assert!(begin(&mut rig));
    assert!(!begin(&mut rig));
    rig.tick(10_000);
    assert!(begin(&mut rig), "the first attempt was lost");
    ask(
        &mut rig,
        StreamsRequest::EndCreation {
            group: group(),
            failure: Some("no room".into()),
        },
    )
    .unwrap();
    assert!(!begin(&mut rig));
    let status = thread.beat(&mut rig).unwrap().status.unwrap();
    assert!(
        status[0]
            .status_detail
            .ends_with("; Creation failed: no room.")
    );
}

#[test]
fn the_widest_topology_fits_in_its_batches() {
    let mut rig = rig_with(&all_topics(25_000));
    rig.cluster.settings.streams.standby_replicas = 2;
    for id in ["a", "b", "c"] {
        Thread::new(id, id).beat(&mut rig).unwrap();
    }
    assert_eq!(describe(&mut rig).group_state, "Reconciling");
}
