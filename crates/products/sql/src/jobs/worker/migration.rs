//! Migrates the definitions of an earlier release as soon as the upgrade of the cluster is complete.

use std::convert::Infallible;

use futures::future::LocalBoxFuture;
use mainstem_client::{Cluster, ClusterOptions};
use mainstem_jobs::TopicWatch;
use mainstem_security::Files;
use mainstem_syntax::error::SqlError;

use crate::catalog::definitions::{Catalog, DEFINITIONS, Definitions, OWN_RESTART};
use crate::jobs::stored_sink::stored_sink;
use crate::limits::{CERTIFICATE_LOOK, MIGRATION_LOOK};

/// Rebuilds the views that need it. That is the work of a session.
pub(crate) type Upgrade = fn(ClusterOptions) -> LocalBoxFuture<'static, Result<(), SqlError>>;

pub(super) async fn run(
    options: ClusterOptions,
    files: Files,
    topics: TopicWatch,
    upgrade: Upgrade,
) -> Infallible {
    topics.until_it_may_exist(DEFINITIONS).await;
    while let Err(error) = migrate(&options).await {
        tracing::debug!(%error, "the SQL definitions can't be migrated now");
        tokio::time::sleep(MIGRATION_LOOK).await;
    }
    let upgrading = async {
        while let Err(error) = upgrade(options.clone()).await {
            tracing::debug!(%error, "the views of earlier releases can't be rebuilt now");
            tokio::time::sleep(MIGRATION_LOOK).await;
        }
    };
    tokio::join!(watch_certificates(&options, &files), upgrading);
    std::future::pending().await
}

/// Ends once no sink is left to check.
async fn watch_certificates(options: &ClusterOptions, files: &Files) {
    loop {
        match demand_certificates(options, files).await {
            Ok(0) => return,
            Ok(_) => {}
            Err(error) => {
                tracing::debug!(%error, "the certificates of databases can't be checked now");
            }
        }
        tokio::time::sleep(CERTIFICATE_LOOK).await;
    }
}

/// Lets each older sink demand a verified certificate, if its database has one. Returns how many sinks it has checked.
async fn demand_certificates(options: &ClusterOptions, files: &Files) -> Result<usize, SqlError> {
    let mut definitions = Definitions::new(Cluster::connect(options.clone()).await?);
    let (catalog, mut checked) = (definitions.catalog().await?, 0);
    for (name, old) in catalog.jobs() {
        let is_lenient = old.sink().is_some_and(|it| !it.verifies_tls) && !old.is_held;
        let Some(server) = is_lenient
            .then(|| stored_sink(old, &catalog).ok()?.database_server(files))
            .flatten()
        else {
            continue;
        };
        checked += 1;
        if server.has_trusted_certificate().await {
            let decide = async |now: &Catalog| {
                let mut same = now
                    .get(name)
                    .filter(|it| it.statement == old.statement)
                    .cloned();
                if let Some(it) = &mut same {
                    it.restarts += OWN_RESTART;
                    it.sink_mut()
                        .into_iter()
                        .for_each(|sink| sink.verifies_tls = true);
                }
                Ok(Vec::from_iter(same.map(|it| (name.to_owned(), Some(it)))))
            };
            definitions.change(decide).await?;
            tracing::info!(
                sink = name,
                "its database has a trusted certificate, so it demands one from now on"
            );
        }
    }
    Ok(checked)
}

async fn migrate(options: &ClusterOptions) -> Result<(), SqlError> {
    let cluster = Cluster::connect(options.clone()).await?;
    let (mut definitions, mut logged) = (Definitions::new(cluster.clone()), None);
    loop {
        // A standby has the definitions of its source, until it takes over.
        let is_standby = cluster.recovery().await?.is_some_and(|it| it.is_standby);
        if !is_standby && cluster.find_topic(DEFINITIONS).await?.is_some() {
            let Some(blocker) = definitions.migrate().await? else {
                return Ok(());
            };
            if logged.replace(blocker.to_string()) != logged {
                tracing::info!(%blocker, "the SQL definitions keep the format of release 0.5 for now");
            }
        }
        tokio::time::sleep(MIGRATION_LOOK).await;
    }
}
