//! States that a single healthy node can't have.

use mainstem_monitor::model::TopicSettings;

use super::*;

#[test]
fn a_lost_node_puts_partitions_at_risk() {
    let partition = |index, replicas: &[i32], isr: &[i32]| Partition {
        index,
        leader: isr.first().copied(),
        replicas: replicas.to_vec(),
        isr: isr.to_vec(),
        ..Partition::default()
    };
    let partitions = vec![
        partition(0, &[1, 2], &[1, 2]),
        partition(1, &[2, 3], &[2]),
        partition(2, &[3], &[]),
    ];
    let report = report(
        &Snapshot {
            nodes: [1, 2]
                .map(|id| Node {
                    id,
                    ..Node::default()
                })
                .into(),
            topics: vec![Topic {
                partitions,
                config: Some(TopicSettings {
                    min_isr: Some(2),
                    ..TopicSettings::default()
                }),
                ..Topic::default()
            }],
            ..Snapshot::default()
        },
        false,
    );
    assert_eq!(report.under_min_isr, 1);
    let counts = report.partitions;
    assert_eq!(
        (counts.total, counts.offline, counts.under_replicated),
        (3, 1, 1)
    );
    assert!(
        report
            .at_risk
            .iter()
            .map(|it| it.partition.index)
            .eq([2, 1])
    );
    let duties = report.nodes.iter().map(|it| &it.duties);
    let duties: Vec<_> = duties
        .map(|it| (it.leaders, it.replicas, it.sole_copies))
        .collect();
    assert_eq!(duties, [(1, 1, 0), (1, 2, 1)]);
}

#[test]
fn each_node_has_the_verdict_of_may_stop() {
    let check = |isr: &[i32], down: i32, hides_topics: bool, expected: [&str; 3]| {
        let node = |id| Node {
            id,
            state: match id == down {
                true => NodeState::Fenced,
                false => NodeState::Running,
            },
            ..Node::default()
        };
        let snapshot = Snapshot {
            nodes: [1, 2, 3].map(node).into(),
            quorum: Some(Quorum {
                leader: Some(1),
                epoch: Some(1),
                voters: vec![1, 2, 3],
            }),
            topics: vec![Topic {
                name: "t".to_owned(),
                partitions: vec![Partition {
                    leader: Some(1),
                    replicas: vec![1, 2, 3],
                    isr: isr.to_vec(),
                    ..Partition::default()
                }],
                config: Some(TopicSettings {
                    min_isr: Some(2),
                    ..TopicSettings::default()
                }),
                ..Topic::default()
            }],
            ..Snapshot::default()
        };
        for (node, expected) in nodes(&snapshot, hides_topics).iter().zip(expected) {
            assert_eq!(node.stop_obstacles.join("; "), expected);
            assert_eq!(node.may_stop, expected.is_empty());
        }
    };
    let short = "1 partition of topic t would refuse acks=all";
    let majority = "the quorum would lose its majority";
    let hidden = "you may not see all topics; ask as an administrator";
    check(&[1, 2, 3], 0, false, ["", "", ""]);
    check(&[1, 2], 0, false, [short, short, ""]);
    check(&[1, 2, 3], 3, false, [majority, majority, ""]);
    check(&[1, 2, 3], 0, true, [hidden; 3]);
}
