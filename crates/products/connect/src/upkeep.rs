//! Secures the connectors that release 0.5 or Apache's workers have stored, and prepares the way back to those workers.
//!
//! Their passwords are encrypted as soon as the upgrade is complete. A connection to a database demands a verified certificate from the
//! first time that its server shows one.

use std::convert::Infallible;
use std::time::Instant;

use mainstem_client::Cluster;
use mainstem_plugin::Context;

use crate::error::RequestError;
use crate::limits::{CERTIFICATE_CHECK, UNUSED_ROWS_AGE, UPGRADE_CHECK};
use crate::service::Service;
use crate::topics::configs::{self, Configs, Definition, StoredSecrets};
use crate::topics::secrets::has_secrets;
use crate::topics::{Entry, Names, SecretForm, Topics};
use crate::update::plan;

pub(crate) const MISSING_KEY: &str = "its passwords are encrypted with a key that this cluster lacks; send its configuration again with the passwords, or append the original secret.keys to that file in a node's data directory, and restart the nodes";

pub(crate) async fn run(service: &Service) -> Infallible {
    loop {
        service
            .options
            .topics
            .until_it_may_exist(&service.names.configs)
            .await;
        if let Err(error) = follow(service).await {
            tracing::debug!(%error, "the stored connectors can't be secured now");
        }
        tokio::time::sleep(UPGRADE_CHECK).await;
    }
}

async fn follow(service: &Service) -> Result<(), RequestError> {
    let Some(topics) = service.topics().await? else {
        return Ok(());
    };
    let (mut changes, mut checked) = (topics.configs.changes(), None::<Instant>);
    let is_exposed =
        |it: &Definition| it.secrets == StoredSecrets::Plain && has_secrets(&it.properties);
    loop {
        if let Some(states) = &service.options.states {
            states.sweep(|_, unused| unused >= UNUSED_ROWS_AGE);
        }
        let any = |test: &dyn Fn(&Definition) -> bool| {
            topics
                .configs
                .read(|it| it.are_ours() && it.all().any(|it| test(it.1)))
        };
        let checks = any(&|it| !it.verifies_tls)
            && checked.is_none_or(|it| it.elapsed() >= CERTIFICATE_CHECK);
        if any(&is_exposed) || checks {
            if topics
                .cluster
                .recovery()
                .await?
                .is_some_and(|it| it.is_standby)
                || service.options.is_drill
            {
                return Ok(());
            }
            if any(&is_exposed) && !topics.sealing_keys().await?.is_empty() {
                topics.cluster.compact_soon(&topics.names.configs).await?;
                topics
                    .change(|configs| Ok(restate(configs, is_exposed)))
                    .await?;
            }
        }
        if checks {
            checked = Some(Instant::now());
            demand_certificates(service, &topics).await?;
        }
        // Only a Mainstem broker gets keys by an upgrade.
        let awaits_upgrade = any(&is_exposed) && topics.cluster.is_mainstem().await?;
        let pause = if awaits_upgrade {
            UPGRADE_CHECK
        } else {
            CERTIFICATE_CHECK
        };
        let position = topics.configs.read(last_change);
        let changed = async {
            changes
                .wait_for(|it| last_change(it.fold()) != position)
                .await
                .is_ok()
        };
        tokio::select! {
            is_open = changed => if !is_open { return Ok(()) },
            () = topics.lost() => return Ok(()),
            () = tokio::time::sleep(pause) => {}
        }
    }
}

fn last_change(configs: &Configs) -> (bool, Option<i64>) {
    (
        configs.are_ours(),
        configs.all().map(|it| it.1.generation).max(),
    )
}

fn restate(configs: &Configs, is_chosen: impl Fn(&Definition) -> bool) -> Vec<Entry> {
    let chosen = configs
        .all()
        .filter(|(_, it)| is_chosen(it) && it.check_readable().is_ok());
    chosen
        .flat_map(|(name, it)| configs::restated(name, it))
        .collect()
}

async fn demand_certificates(service: &Service, topics: &Topics) -> Result<(), RequestError> {
    let lenient = topics.configs.read(|configs| {
        let all = configs
            .all()
            .filter(|(_, it)| !it.verifies_tls && it.secrets != StoredSecrets::Unavailable);
        Vec::from_iter(all.map(|(name, it)| (name.clone(), it.properties.clone())))
    });
    for (name, properties) in lenient {
        let Ok(plan) = plan(service, &properties) else {
            continue;
        };
        let check = (service.options.extras)(plan.connector).has_trusted_certificate;
        let context = Context {
            files: service.options.files.clone(),
            ..Context::single(&name, plan.config)
        };
        if check(context).await {
            let change = topics.change(|configs| {
                let same = configs
                    .get(&name)
                    .filter(|it| it.properties == properties && !it.verifies_tls);
                let mut entries = same
                    .map(|it| configs::restated(&name, it))
                    .unwrap_or_default();
                entries.iter_mut().take(1).for_each(configs::mark_verified);
                Ok(entries)
            });
            change.await?;
            tracing::info!(
                connector = name,
                "its database has a trusted certificate, so it demands one from now on"
            );
        }
    }
    Ok(())
}

/// Stores the passwords of all connectors as text, for Apache's workers. Returns the connectors that have changed.
pub async fn decrypt_all(cluster: &Cluster, topic_prefix: &str) -> Result<Vec<String>, String> {
    let opened = Topics::open(cluster, &Names::new(topic_prefix))
        .await
        .map_err(|it| it.to_string())?;
    let topics = opened.ok_or_else(|| format!("topic {topic_prefix}-configs doesn't exist"))?;
    let names = |form| {
        topics.configs.read(|configs| {
            Vec::from_iter(
                configs
                    .all()
                    .filter(|it| it.1.secrets == form)
                    .map(|it| it.0.clone()),
            )
        })
    };
    if let Some(name) = names(StoredSecrets::Unavailable).first() {
        return Err(format!("{name}: {MISSING_KEY}"));
    }
    let workers = cluster
        .describe_group(&topics.names.group)
        .await
        .map_err(|it| it.to_string())?;
    if workers.is_some_and(|it| !it.members.is_empty()) {
        return Err("Mainstem's workers would encrypt the passwords again; stop them, and start the nodes with --connect off".to_owned());
    }
    let changed = names(StoredSecrets::Encrypted);
    let change = topics.change_as(SecretForm::Text, |configs| {
        Ok(restate(configs, |it| {
            it.secrets == StoredSecrets::Encrypted
        }))
    });
    change.await.map_err(|it| it.to_string())?;
    Ok(changed)
}
