//! `mainstem status`: what runs, and what is wrong now. It looks once, and only reads. `doctor` measures and probes to find causes.
//!
//! Invariant: whatever it can't see becomes a finding, so an empty list never hides a refusal.

mod parts;
mod services;

use std::cmp::Reverse;

use mainstem_client::Cluster;
use mainstem_monitor::alerts::{Alert, AlertState, Observation, RuleSet, Severity};
use mainstem_monitor::model::Part;
use mainstem_monitor::{Collector, Metric, MonitorOptions, Snapshot, Unit};
use mainstem_pipeline::deploy::{PIPELINES, PipelineHealth, PipelineStatus};
use mainstem_sql::{Session, Unavailable};
use serde_json::json;

use super::findings::{self, Finding};
use super::{connect, discovery, pipeline};
use crate::cli::{Global, StatusOptions};
use crate::failure::Failure;
use crate::limits::STATUS_FINDINGS_SHOWN;
use crate::output::{print, say};
use crate::profile::http::Service;
use mainstem_terminal::streams::stdout_is_terminal;
use mainstem_terminal::words::quoted;
use services::Services;

/// The findings so far.
struct Report {
    findings: Vec<Finding>,
    /// True if the user isn't an admin. Then a refusal is no problem of the cluster.
    is_restricted: bool,
}

pub(crate) async fn run(global: &Global, options: &StatusOptions) -> Result<(), Failure> {
    let [registry, connectors] = pipeline::target::needs(&options.target);
    let console = (Service::Console, options.console_url.as_deref());
    let global = &discovery::learn(global, &[registry, connectors, console]).await;
    let cluster = connect(global).await?;
    let detail = cluster.describe_with_quorum(None).await?;
    // Without a quorum, a read may wait for a leader that can't be elected.
    let (id, can_read) = (
        detail.id,
        detail.quorum.is_none_or(|it| it.leader.is_some()),
    );
    let mut report = Report {
        findings: Vec::new(),
        is_restricted: can_read && is_restricted(global).await?,
    };
    let mut services = Services::find(global, options, &id, &mut report).await;
    let sources = MonitorOptions {
        cluster: global.cluster_options()?,
        connect_url: services.connect_url.take(),
        http: services.security,
        ..MonitorOptions::default()
    };
    let snapshot = Collector::connect(&sources).await?.collect().await?;
    let alerts = match services.alerts {
        Some(mut alerts) => {
            alerts.retain(|alert| {
                !is_spike(alert)
                    && !has_come_up(alert, &snapshot)
                    && !is_of_past_mirror(alert, &snapshot)
            });
            with_outages(alerts, &snapshot)
        }
        None => report.apply_rules(&cluster, &snapshot).await,
    };
    let pipelines = report.pipelines(global, options, &snapshot).await;
    let mut parts = parts::of(&snapshot, &pipelines, &alerts);
    parts.extend(services.parts);
    report.add_gaps(&snapshot);
    report
        .findings
        .extend(findings::of_alerts(&alerts, &snapshot));
    report.add_pipelines(&pipelines);

    let findings = report.findings.into_iter();
    let mut findings: Vec<_> = findings.map(|one| one.for_user(global)).collect();
    findings.sort_by_key(|finding| Reverse(finding.severity));
    let printed = if global.json {
        let object = json!({"cluster": id, "parts": parts, "findings": findings});
        print(&format!("{object}\n"))
    } else {
        say(global, &parts::headline(&id, &parts));
        parts::show(global, &parts).and_then(|()| show(&findings))
    };
    findings::verdict(global, &findings).and(printed)
}

/// Only admins may read the definitions of SQL.
pub(super) async fn is_restricted(global: &Global) -> Result<bool, Failure> {
    let options = global.cluster_options()?;
    if options.security.is_plaintext() {
        return Ok(false);
    }
    let defined = Session::new(options, ".".into()).defined().await;
    Ok(defined.is_err_and(|error| error.cluster == Some(Unavailable::Denied)))
}

/// A rate that hasn't lasted yet. For example, a few requests fail whenever a client waits for a new coordinator.
fn is_spike(alert: &Alert) -> bool {
    alert.state == AlertState::Pending && alert.metric.unit() == Unit::PerSecond
}

/// The console has seen a job or a connector during its start, and the newer snapshot shows that it runs.
fn has_come_up(alert: &Alert, snapshot: &Snapshot) -> bool {
    let up = (alert.metric, alert.subject.as_str(), 1.0);
    alert.state == AlertState::Pending
        && matches!(alert.metric, Metric::JobUp | Metric::ConnectorUp)
        && snapshot.samples().any(|sample| sample == up)
}

/// An alert ends only minutes after its figure has gone.
fn is_of_past_mirror(alert: &Alert, snapshot: &Snapshot) -> bool {
    let is_standby = snapshot.mirrors.iter().any(|it| it.is_standby);
    match alert.metric {
        Metric::MirrorStopped | Metric::MirrorSplit | Metric::MirrorFailing | Metric::MirrorLag => {
            snapshot.mirrors.is_empty() && snapshot.failures.is_empty()
        }
        Metric::JobUp | Metric::ConnectorUp => is_standby,
        _ => false,
    }
}

/// Adds whatever is down, lacks replicas or records, or refuses writes. The console's snapshot may be older, or lack the connectors.
fn with_outages(mut alerts: Vec<Alert>, snapshot: &Snapshot) -> Vec<Alert> {
    let mut outages = by_default_rules(snapshot);
    outages.retain(|outage| {
        let is_same = |old: &Alert| old.metric == outage.metric && old.subject == outage.subject;
        matches!(
            outage.metric,
            Metric::JobUp
                | Metric::ConnectorUp
                | Metric::ContractLettersWaiting
                | Metric::JobLettersWaiting
                | Metric::JobProblem
                | Metric::JobUnchecked
                | Metric::JobDifferences
                | Metric::ConnectorLettersWaiting
                | Metric::ConnectorProblem
                | Metric::ConnectorUnchecked
                | Metric::ConnectorDifferences
                | Metric::DiskFreeBytes
                | Metric::NodeUp
                | Metric::NodeSick
                | Metric::BackupLate
                | Metric::BackupFailing
                | Metric::BackupDamaged
                | Metric::MirrorStopped
                | Metric::MirrorSplit
                | Metric::MirrorFailing
                | Metric::QuorumUp
                | Metric::OfflinePartitions
                | Metric::UnderMinIsr
                | Metric::UnderReplicated
        ) && !alerts.iter().any(is_same)
    });
    alerts.extend(outages);
    alerts
}

fn by_default_rules(snapshot: &Snapshot) -> Vec<Alert> {
    RuleSet::default().check(&Observation::new(snapshot.at_ms, snapshot.samples()), &[])
}

impl Report {
    /// Notes what can't be seen. It counts as a problem unless it `is_expected`.
    fn unseen(&mut self, what: &str, failure: Failure, is_expected: bool) {
        self.findings.push(match is_expected {
            true => Finding::skipped(what, failure),
            false => Finding::unchecked(what, failure),
        });
    }

    /// Stands in for the console. Without the stored rules, the default ones still apply.
    async fn apply_rules(&mut self, cluster: &Cluster, snapshot: &Snapshot) -> Vec<Alert> {
        let alerts = findings::alerts(cluster, RuleSet::default(), snapshot).await;
        alerts.unwrap_or_else(|error| {
            let failure = Failure::no(error.to_string());
            self.unseen("stored alert rules", failure, self.is_restricted);
            by_default_rules(snapshot)
        })
    }

    async fn pipelines(
        &mut self,
        global: &Global,
        options: &StatusOptions,
        snapshot: &Snapshot,
    ) -> Vec<PipelineStatus> {
        if self.is_restricted || snapshot.topic(PIPELINES).is_none() {
            return Vec::new();
        }
        if snapshot.is_stalled() {
            self.unseen("pipelines", Failure::no("there is no quorum"), false);
            return Vec::new();
        }
        let read = async {
            let target = pipeline::target::connect(global, &options.target).await?;
            Ok::<_, Failure>(target.status(None).await?)
        };
        Box::pin(read).await.unwrap_or_else(|failure| {
            self.unseen("pipelines", failure, false);
            Vec::new()
        })
    }

    fn add_gaps(&mut self, snapshot: &Snapshot) {
        for (part, cause) in &snapshot.failures {
            if !self.is_restricted {
                let failure = Failure::with_hint(cause, "Find the cause: `mainstem doctor`");
                self.unseen(part.name(), failure, false);
            } else if *part != Part::Jobs {
                self.unseen(part.name(), Failure::no(cause), true);
            }
        }
        if self.is_restricted {
            let failure = Failure::with_hint(
                "only admins may read them. Topics and groups appear only if you may describe them",
                "See the jobs that you may see: `mainstem sql -e 'SHOW JOBS'`",
            );
            self.unseen("views, sinks and pipelines", failure, true);
        }
    }

    fn add_pipelines(&mut self, pipelines: &[PipelineStatus]) {
        for status in pipelines {
            let severity = match status.health {
                PipelineHealth::Healthy => continue,
                PipelineHealth::Degraded => Severity::Warning,
                PipelineHealth::Broken => Severity::Critical,
            };
            let (name, health) = (&status.pipeline, status.health.name());
            self.findings.push(Finding {
                severity,
                check: format!("pipeline-{health}"),
                subject: name.clone(),
                summary: format!("Pipeline {name} is {health}."),
                remedy: format!("See its parts: `mainstem pipeline status {}`", quoted(name)),
                effects: Vec::new(),
            });
        }
    }
}

/// A terminal gets the worst problems, and everything that wasn't seen.
fn show(findings: &[Finding]) -> Result<(), Failure> {
    let is_terminal = stdout_is_terminal();
    if is_terminal && !findings.is_empty() {
        print("\n")?;
    }
    let mut omitted = 0;
    for (at, finding) in findings.iter().enumerate() {
        if is_terminal && at >= STATUS_FINDINGS_SHOWN && finding.check != "unchecked" {
            omitted += 1;
        } else {
            print(&finding.text())?;
        }
    }
    match omitted {
        0 => Ok(()),
        _ => print(&format!(
            "and {omitted} more   ·   a pipe gets all: mainstem status | less\n"
        )),
    }
}

#[cfg(test)]
mod tests {
    use mainstem_monitor::model::{Connector, ConnectorState};

    use super::*;

    fn snapshot(name: &str, state: ConnectorState) -> Snapshot {
        let connector = Connector {
            name: name.to_owned(),
            state,
            ..Connector::default()
        };
        Snapshot {
            connectors: vec![connector],
            ..Snapshot::default()
        }
    }

    #[test]
    fn only_a_pending_alert_yields_to_its_running_connector() {
        let alerts = by_default_rules(&snapshot("a", ConnectorState::Unassigned));
        let is_down = |alert: &Alert| alert.metric == Metric::ConnectorUp;
        let mut alert = alerts.into_iter().find(is_down).unwrap();
        for (state, name, now, expected) in [
            (AlertState::Pending, "a", ConnectorState::Running, true),
            (AlertState::Pending, "a", ConnectorState::Failed, false),
            (AlertState::Pending, "b", ConnectorState::Running, false),
            (AlertState::Firing, "a", ConnectorState::Running, false),
        ] {
            alert.state = state;
            let found = has_come_up(&alert, &snapshot(name, now));
            assert_eq!(found, expected, "{state:?} {name} {now:?}");
        }
    }
}
