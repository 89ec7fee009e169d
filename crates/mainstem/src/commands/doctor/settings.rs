//! Finds settings that risk data.

use mainstem_client::{Cluster, ClusterDetail, ConfigTarget};
use mainstem_monitor::alerts::Severity;

use super::Finding;
use crate::failure::Failure;

/// A node's property, its risky value, the risk, and a safe value.
const RISKS: [[&str; 4]; 2] = [
    [
        "unclean.leader.election.enable",
        "true",
        "An election can lose acknowledged records",
        "false",
    ],
    [
        "log.cleaner.enable",
        "false",
        "Compacted topics grow until the disk is full",
        "true",
    ],
];

pub(super) async fn check(
    cluster: &Cluster,
    detail: &ClusterDetail,
) -> Result<Vec<Finding>, Failure> {
    let mut findings = Vec::new();
    for node in &detail.nodes {
        let entries = cluster
            .configs(&ConfigTarget::Broker(node.id), None)
            .await?;
        for [name, risky, risk, safe] in RISKS {
            if entries
                .iter()
                .any(|entry| entry.name == name && entry.value.as_deref() == Some(risky))
            {
                let summary = format!("Node {} has {name}={risky}. {risk}.", node.id);
                findings.push(finding(
                    node.id.to_string(),
                    summary,
                    format!("Set it to {safe}."),
                ));
            }
        }
    }
    if let Some(quorum) = detail.quorum.as_ref().filter(|it| it.voters.len() == 2) {
        let (first, second) = (quorum.voters[0], quorum.voters[1]);
        let summary = format!(
            "The quorum has two voters, so it stops if node {first} or node {second} does."
        );
        findings.push(finding(
            String::new(),
            summary,
            "Run three nodes.".to_owned(),
        ));
    }
    // A standalone node can't have a second replica.
    if !detail.is_lone() {
        let replicas = detail.all_nodes().len().min(3);
        for topic in cluster.topics().await? {
            if topic
                .partitions
                .iter()
                .any(|partition| partition.replicas.len() == 1)
            {
                let summary = format!(
                    "Topic {} has one replica, so one failed disk loses its records.",
                    topic.name
                );
                findings.push(finding(
                    topic.name,
                    summary,
                    format!(
                        "Move to a topic with more replicas: `mainstem topic create NAME --replication-factor {replicas}`. On Apache Kafka, a partition reassignment adds replicas."
                    ),
                ));
            }
        }
    }
    Ok(findings)
}

fn finding(subject: String, summary: String, remedy: String) -> Finding {
    Finding {
        severity: Severity::Warning,
        check: "risky-setting".to_owned(),
        subject,
        summary,
        remedy,
        effects: Vec::new(),
    }
}
