//! Watches the cluster for a moment, and applies the alert rules to what it sees.

use mainstem_client::{Cluster, ClusterOptions};
use mainstem_monitor::alerts::RuleSet;
use mainstem_monitor::model::Part;
use mainstem_monitor::{Collector, MonitorOptions, Snapshot};

use super::failed;
use crate::cli::{DoctorOptions, Global};
use crate::commands::findings::{Finding, alerts};
use crate::failure::Failure;
use crate::profile::http::Service;

pub(super) async fn check(
    global: &Global,
    options: &DoctorOptions,
    cluster: &Cluster,
    rules: RuleSet,
) -> Result<Vec<Finding>, Failure> {
    let (snapshot, skipped) = watch(global, options).await?;
    let alerts = alerts(cluster, rules, &snapshot).await.map_err(failed)?;
    let failures = snapshot
        .failures
        .iter()
        .map(|(part, cause)| Finding::unchecked(part.name(), Failure::no(cause.clone())));
    Ok(alerts
        .into_iter()
        .map(Finding::from)
        .chain(failures)
        .chain(skipped)
        .collect())
}

/// Rates and trends need two snapshots. Also returns the parts whose address is unknown.
async fn watch(
    global: &Global,
    options: &DoctorOptions,
) -> Result<(Snapshot, Vec<Finding>), Failure> {
    // A node at the default address probably has its other services at theirs.
    let is_default = global.bootstrap == ClusterOptions::default().bootstrap;
    let is_default = is_default && global.profile.security.is_plaintext();
    let need = (Service::Connect, options.connect_url.as_deref());
    let global = &crate::commands::discovery::learn_urls(global, &[need]).await;
    let mut http = global.profile.http();
    let connect_url = http.chosen(Service::Connect, options.connect_url.as_deref());
    let metrics_url = http.chosen(Service::Metrics, options.metrics_url.as_deref());
    let or_guess = |url: &Option<String>, service: Service| {
        url.clone()
            .or(is_default.then(|| service.default_url().to_owned()))
    };
    let sources = MonitorOptions {
        cluster: global.cluster_options()?,
        connect_url: or_guess(&connect_url, Service::Connect),
        metrics_url: or_guess(&metrics_url, Service::Metrics),
        http: http.security,
        ..MonitorOptions::default()
    };
    let mut collector = Collector::connect(&sources).await?;
    collector.collect().await?;
    tokio::time::sleep(options.watch).await;
    let mut snapshot = collector.collect().await?;
    let mut skipped = Vec::new();
    for (part, url, flag) in [
        (Part::Connectors, connect_url, "--connect-url"),
        (Part::Health, metrics_url, "--metrics-url"),
    ] {
        // A wrong guess isn't a problem of the cluster.
        if url.is_none() && (!is_default || snapshot.failure(part).is_some()) {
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
