//! `mainstem doctor`: says what is wrong with a cluster, and what to do. It only reads.

mod rules;
mod settings;

use std::cmp::Reverse;
use std::time::Duration;

use mainstem_client::{Cluster, ClusterDetail, ClusterOptions};
use mainstem_monitor::alerts::{RuleSet, Severity};
use serde_json::json;

use super::{connect, txn};
use crate::cli::{DoctorOptions, Global, HangingOptions};
use crate::failure::Failure;
use crate::output::{counted, print, say};

/// How long an advertised address may take to respond.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(5);
/// The default of `transaction.max.timeout.ms`.
const TRANSACTION_IDLE: Duration = Duration::from_secs(15 * 60);

struct Finding {
    severity: Severity,
    /// The name of the check or alert rule.
    check: String,
    subject: String,
    summary: String,
    /// Commands are in backticks.
    remedy: String,
}

pub(crate) async fn run(global: &Global, options: &DoctorOptions) -> Result<(), Failure> {
    let rules = RuleSet::load(options.alerts.as_deref()).map_err(failed)?;
    let cluster = connect(global).await?;
    let detail = cluster.describe().await?;
    let mut findings = addresses(global, &detail).await;
    if findings.is_empty() {
        for (check, result) in [
            (
                "alert rules",
                rules::check(global, options, &cluster, rules).await,
            ),
            ("settings", settings::check(&cluster, &detail).await),
            ("transactions", transactions(&cluster).await),
        ] {
            findings.extend(result.unwrap_or_else(|failure| vec![unchecked(check, failure)]));
        }
    } else {
        say(
            global,
            "skipped the other checks, because they need every node",
        );
    }
    findings.sort_by_key(|finding| Reverse(finding.severity));
    for finding in &findings {
        print(&finding.text(global))?;
    }
    match findings
        .iter()
        .filter(|finding| finding.severity > Severity::Info)
        .count()
    {
        0 => {
            say(global, "found no problems");
            Ok(())
        }
        count => Err(Failure::no(format!(
            "found {}",
            counted(i64::try_from(count).unwrap_or(i64::MAX), "problem")
        ))),
    }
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
        });
    }
    findings
}

async fn transactions(cluster: &Cluster) -> Result<Vec<Finding>, Failure> {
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
        }
    });
    Ok(findings.collect())
}

/// A check that fails must not hide the findings of the others.
fn unchecked(check: &str, failure: Failure) -> Finding {
    let (message, hint, _) = failure.parts();
    Finding {
        severity: Severity::Warning,
        check: "unchecked".to_owned(),
        subject: check.to_owned(),
        summary: format!(
            "The {check} can't be checked: {}.",
            message.unwrap_or_default()
        ),
        remedy: hint.unwrap_or_default(),
    }
}

fn failed(error: impl std::error::Error) -> Failure {
    Failure::no(error.to_string())
}

impl Finding {
    fn text(&self, global: &Global) -> String {
        let Self {
            check,
            subject,
            summary,
            ..
        } = self;
        let severity = self.severity.name();
        let parts: Vec<_> = self
            .remedy
            .split('`')
            .map(|part| crate::paste::for_user(global, part))
            .collect();
        let remedy = parts.join("`");
        if global.json {
            let object = json!({"severity": severity, "check": check, "subject": subject, "summary": summary, "remedy": remedy});
            return format!("{object}\n");
        }
        // A group's name may contain escape sequences.
        let [summary, remedy] =
            [summary, &remedy].map(|text| text.replace(char::is_control, "\u{fffd}"));
        let lines = format!("{severity:<9} {summary} [{check}]\n{:<9} {remedy}", "");
        format!("{}\n", lines.trim_end())
    }
}
