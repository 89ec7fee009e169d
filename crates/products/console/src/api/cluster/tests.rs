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
    let report = report(&Snapshot {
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
    });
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
