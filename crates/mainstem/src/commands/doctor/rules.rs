//! Watches the cluster for a moment, and applies the alert rules to what it sees.

use mainstem_client::{Cluster, ClusterOptions};
use mainstem_monitor::alerts::RuleSet;
use mainstem_monitor::model::Part;
use mainstem_monitor::{Collector, MonitorOptions, Snapshot};

use super::failed;
use crate::cli::{DoctorOptions, Global};
use crate::commands::discovery::{console_metrics, learn_urls};
use crate::commands::findings::{Finding, alerts, of_alerts};
use crate::failure::Failure;
use crate::profile::http::Service;

pub(super) async fn check(
    global: &Global,
    options: &DoctorOptions,
    cluster: &Cluster,
    cluster_id: &str,
    rules: RuleSet,
) -> Result<Vec<Finding>, Failure> {
    let (snapshot, skipped) = watch(global, options, cluster_id).await?;
    let alerts = alerts(cluster, rules, &snapshot).await.map_err(failed)?;
    let failures = snapshot
        .failures
        .iter()
        .map(|(part, cause)| Finding::unchecked(part.name(), Failure::no(cause.clone())));
    Ok(of_alerts(&alerts, &snapshot)
        .chain(failures)
        .chain(skipped)
        .collect())
}

/// Rates and trends need two snapshots. Also returns the parts whose address is unknown.
async fn watch(
    global: &Global,
    options: &DoctorOptions,
    cluster_id: &str,
) -> Result<(Snapshot, Vec<Finding>), Failure> {
    // A node at the default address probably has its other services at theirs.
    let is_default = global.bootstrap == ClusterOptions::default().bootstrap;
    let is_default = is_default && global.profile.security.is_plaintext();
    let needs = [
        (Service::Connect, options.connect_url.as_deref()),
        (Service::Console, options.console_url.as_deref()),
    ];
    // A console that the cluster names would be that of any one of its nodes.
    let needs = &needs[..=usize::from(options.console_url.is_some())];
    let global = &learn_urls(global, needs).await;
    let mut http = global.profile.http();
    let connect_url = http.chosen(Service::Connect, options.connect_url.as_deref());
    let metrics_url = http.chosen(Service::Metrics, options.metrics_url.as_deref());
    let of_console = match metrics_url {
        None => Box::pin(console_metrics(global, needs, cluster_id)).await,
        Some(_) => None,
    };
    if let Some(url) = &of_console {
        http.log_in(url);
    }
    let or_guess = |url: &Option<String>, service: Service| {
        url.clone()
            .or(is_default.then(|| service.default_url().to_owned()))
    };
    let sources = MonitorOptions {
        cluster: global.cluster_options()?,
        connect_url: or_guess(&connect_url, Service::Connect),
        metrics_url: or_guess(&metrics_url.clone().or(of_console), Service::Metrics),
        http: http.security,
        ..MonitorOptions::default()
    };
    let mut collector = Collector::connect(&sources).await?;
    collector.collect().await?;
    tokio::time::sleep(options.watch).await;
    let mut snapshot = collector.collect().await?;
    let mut skipped = Vec::new();
    for (part, url, tried, flag) in [
        (
            Part::Connectors,
            connect_url,
            &sources.connect_url,
            "--connect-url",
        ),
        (
            Part::Health,
            metrics_url,
            &sources.metrics_url,
            "--metrics-url",
        ),
    ] {
        // A wrong guess isn't a problem of the cluster.
        if url.is_none() && (tried.is_none() || snapshot.failure(part).is_some()) {
            snapshot.failures.retain(|(failed, _)| *failed != part);
            let failure = Failure::with_hint(
                "their address is unknown",
                format!("Add {flag} to check them."),
            );
            skipped.push(Finding::skipped(part.name(), failure));
        }
    }
    Ok((snapshot, skipped))
}
