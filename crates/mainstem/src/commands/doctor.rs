//! `mainstem doctor`: measures and probes a cluster to find the causes of problems. It only reads. `status` shows what runs.

mod rules;
mod settings;

use std::cmp::Reverse;
use std::time::Duration;

use mainstem_client::{Cluster, ClusterDetail, ClusterOptions};
use mainstem_monitor::alerts::{RuleSet, Severity};
use serde_json::json;

use super::findings::{Finding, verdict};
use super::{connect, txn};
use crate::cli::{DoctorOptions, Global, HangingOptions};
use crate::failure::Failure;
use crate::output::{print, say};

/// How long an advertised address may take to respond.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(5);
/// The default of `transaction.max.timeout.ms`.
const TRANSACTION_IDLE: Duration = Duration::from_secs(15 * 60);

pub(crate) async fn run(global: &Global, options: &DoctorOptions) -> Result<(), Failure> {
    let rules = RuleSet::load(options.alerts.as_deref()).map_err(failed)?;
    let cluster = connect(global).await?;
    let mut detail = cluster.describe_with_quorum(None).await?;
    // The alert rules report the nodes that are down. Their addresses aren't at fault.
    let (down, up) =
        (detail.nodes.iter().cloned()).partition::<Vec<_>, _>(|it| detail.is_unreachable(it.id));
    let is_stalled = !down.is_empty();
    detail.nodes = up;
    detail.fenced.extend(down);
    let mut findings = addresses(global, &detail).await;
    if findings.is_empty() {
        for (check, result) in [
            (
                "alert rules",
                rules::check(global, options, &cluster, &detail.id, rules).await,
            ),
            ("settings", settings::check(&cluster, &detail).await),
            ("transactions", transactions(&cluster, is_stalled).await),
        ] {
            findings
                .extend(result.unwrap_or_else(|failure| vec![Finding::unchecked(check, failure)]));
        }
    } else {
        findings.push(Finding::skipped(
            "alert rules, settings and transactions",
            Failure::no("that needs every node"),
        ));
    }
    findings.sort_by_key(|finding| Reverse(finding.severity));
    let findings: Vec<_> = findings
        .into_iter()
        .map(|one| one.for_user(global))
        .collect();
    for finding in &findings {
        match global.json {
            // Programs take every line of the output for something that was found.
            _ if finding.is_skipped() => say(
                global,
                format!("{} {}", finding.summary, finding.remedy).trim_end(),
            ),
            true => print(&format!("{}\n", json!(finding)))?,
            false => print(&finding.text())?,
        }
    }
    verdict(global, &findings)
}

/// Clients use the bootstrap address only once. Then they connect to the addresses that the nodes advertise.
async fn addresses(global: &Global, detail: &ClusterDetail) -> Vec<Finding> {
    let mut findings = Vec::new();
    for node in &detail.nodes {
        let options = ClusterOptions {
            bootstrap: node.address.clone(),
            timeout: global.timeout.min(ADDRESS_TIMEOUT),
            security: global.profile.security.clone(),
            ..ClusterOptions::default()
        };
        let cause = match async { Cluster::connect(options).await?.describe().await }.await {
            Ok(found) if found.id == detail.id => continue,
            Ok(found) => format!("{} belongs to the cluster {}", node.address, found.id),
            Err(error) => error.to_string(),
        };
        findings.push(Finding {
            severity: Severity::Critical,
            check: "advertised-address".to_owned(),
            subject: node.id.to_string(),
            summary: format!(
                "Node {} advertises an address that doesn't work from here: {cause}.",
                node.id
            ),
            remedy:
                "Set its advertised.listeners to an address that clients can reach, and restart it."
                    .to_owned(),
            effects: Vec::new(),
        });
    }
    findings
}

async fn transactions(cluster: &Cluster, is_stalled: bool) -> Result<Vec<Finding>, Failure> {
    if is_stalled {
        return Err(Failure::no("there is no quorum"));
    }
    let options = HangingOptions {
        topic: None,
        partition: None,
        idle: TRANSACTION_IDLE,
    };
    let findings = txn::hanging::search(cluster, &options).await?.into_iter().map(|open| {
        let ((topic, partition), offset) = (open.place, open.since);
        Finding {
            severity: Severity::Critical,
            check: "hanging-transaction".to_owned(),
            subject: topic.to_string(),
            summary: format!("A transaction hangs in {topic}-{partition}. read_committed consumers stop at offset {offset}."),
            remedy: format!("Abort it: `mainstem txn abort {topic} {partition} {offset}`"),
            effects: Vec::new(),
        }
    });
    Ok(findings.collect())
}

fn failed(error: impl std::error::Error) -> Failure {
    Failure::no(error.to_string())
}
