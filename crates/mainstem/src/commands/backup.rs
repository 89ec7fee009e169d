//! `mainstem backup`: starts a backup, waits for it, and shows how far it reaches.

use std::time::{Duration, Instant};

use mainstem_client::when::{now_ms, rfc3339};
use mainstem_client::{ClientError, Cluster, ConfigChange, ConfigTarget};
use mainstem_metadata::PrivateResource;
use mainstem_metadata::backup::{BackupStatus, STATE};
use mainstem_metadata::config::cluster::{BACKUP_REQUEST, BACKUP_VERIFY};
use mainstem_protocol::ErrorCode;
use serde_json::json;

use super::bucket::Backups;
use super::connect;
use super::server::read_properties;
use crate::cli::Global;
use crate::cli::backup::{BackupCommand, BackupOptions, StoreOptions};
use crate::failure::Failure;
use crate::limits::BACKUP_LOOK;
use crate::output::{Column, rows, say, warn};

const RUNBOOK: &str = "the cluster keeps trying; read more: docs/runbook.md";

pub(crate) async fn run(global: &Global, options: BackupOptions) -> Result<(), Failure> {
    if let Some(BackupCommand::List { url, store }) = &options.command {
        return list(global, url, store).await;
    }
    let cluster = connect(global).await?;
    let mut status = status(&cluster).await?.ok_or_else(no_bucket)?;
    if let Some(BackupCommand::Status) = options.command {
        show(global, &status)?;
        return match status.state() {
            "complete" | "starting" | "drill" => Ok(()),
            state => Err(Failure::with_hint(
                format!("the backup is {state}"),
                RUNBOOK,
            )),
        };
    }
    if status.is_drill {
        return Err(Failure::no(
            "this cluster is a drill, which never writes the bucket",
        ));
    }
    if let Some(BackupCommand::Verify { within }) = options.command {
        return verify(global, &cluster, status, within).await;
    }
    let number = begin(&cluster, &status).await?;
    match options.wait {
        Some(max_wait) => status = wait(&cluster, number, max_wait).await?,
        None => say(
            global,
            "a backup has begun   ·   wait for it: mainstem backup --wait",
        ),
    }
    show(global, &status)?;
    match status.loss.filter(|_| options.wait.is_some()) {
        Some(_) => Err(Failure::with_hint(
            "the new records are in the bucket, but it has lost older ones",
            RUNBOOK,
        )),
        None => Ok(()),
    }
}

/// `None` if the node that answers has no bucket.
pub(super) async fn status(cluster: &Cluster) -> Result<Option<BackupStatus>, ClientError> {
    let entries = match cluster
        .private_configs(PrivateResource::ClusterState.id(), &[STATE])
        .await
    {
        Err(error) if error.code() == Some(ErrorCode::InvalidRequest) => return Ok(None),
        described => described?.concat(),
    };
    Ok(BackupStatus::read(&|name| {
        entries.iter().find(|it| it.name == name)?.value.clone()
    }))
}

fn no_bucket() -> Failure {
    Failure::with_hint(
        "this cluster has no backup",
        "start every node with the same bucket: mainstem server --bucket s3://BUCKET/PATH",
    )
}

/// Returns the number of the request.
pub(super) async fn begin(cluster: &Cluster, status: &BackupStatus) -> Result<i64, ClientError> {
    let number = now_ms().max(status.requested.max(status.served).saturating_add(1));
    request(cluster, BACKUP_REQUEST, number)
        .await
        .map(|()| number)
}

/// Takes a backup and reads it, until it is whole or a repair has had no effect.
async fn verify(
    global: &Global,
    cluster: &Cluster,
    mut last: BackupStatus,
    max_wait: Duration,
) -> Result<(), Failure> {
    let (began, mut found) = (Instant::now(), Vec::new());
    loop {
        let number = begin(cluster, &last).await?;
        last = wait(cluster, number, max_wait.saturating_sub(began.elapsed())).await?;
        let number = number.max(last.verified.saturating_add(1));
        request(cluster, BACKUP_VERIFY, number).await?;
        while last.verified < number {
            if began.elapsed() >= max_wait {
                let why = last
                    .trouble()
                    .unwrap_or_else(|| "the cluster is still reading it".to_owned());
                return Err(Failure::with_hint(
                    format!("the backup isn't verified after {max_wait:?}: {why}"),
                    "wait longer: --within TIME",
                ));
            }
            tokio::time::sleep(BACKUP_LOOK).await;
            match status(cluster).await {
                Err(error) if error.is_retriable() => {}
                now => last = now?.ok_or_else(no_bucket)?,
            }
        }
        let Some(loss) = last.found.clone() else {
            show(global, &last)?;
            let repaired = if found.is_empty() {
                ""
            } else {
                ", after a repair"
            };
            say(
                global,
                &format!("every object of the newest backup has the right checksum{repaired}"),
            );
            return Ok(());
        };
        if last.is_unread {
            return Err(Failure::with_hint(
                loss,
                "fix the cause, and run this again",
            ));
        }
        if found.contains(&loss) {
            show(global, &last)?;
            return Err(Failure::with_hint(
                format!("the backup is corrupt, and no node has those records: {loss}"),
                "put the object back   ·   or accept the loss of its records, as docs/runbook.md says",
            ));
        }
        warn(&format!("the cluster uploads this again: {loss}"));
        found.push(loss);
    }
}

async fn request(cluster: &Cluster, property: &str, number: i64) -> Result<(), ClientError> {
    let change = ConfigChange::Set(property.to_owned(), number.to_string());
    cluster
        .alter_configs(&ConfigTarget::AllBrokers, &[change], false)
        .await
}

async fn wait(cluster: &Cluster, number: i64, max_wait: Duration) -> Result<BackupStatus, Failure> {
    let (began, mut told) = (Instant::now(), None);
    loop {
        tokio::time::sleep(BACKUP_LOOK).await;
        let problem = match status(cluster).await {
            Err(error) if error.is_retriable() => Some(error.to_string()),
            found => {
                let status = found?.ok_or_else(no_bucket)?;
                if status.served >= number {
                    return Ok(status);
                }
                // Another caller may have replaced the number by a lower one.
                if status.requested < number {
                    request(cluster, BACKUP_REQUEST, number).await?;
                }
                status.problem
            }
        };
        if began.elapsed() >= max_wait {
            let hint = problem
                .as_ref()
                .map_or("wait longer: mainstem backup --wait 1h", |_| RUNBOOK);
            let why = problem.unwrap_or_else(|| "the upload is still running".to_owned());
            return Err(Failure::with_hint(
                format!("the backup isn't complete after {max_wait:?}: {why}"),
                hint,
            ));
        }
        if let Some(text) = problem.as_ref().filter(|_| problem != told) {
            warn(&format!(
                "the last attempt has failed, and the cluster tries again: {text}"
            ));
        }
        told = problem;
    }
}

fn show(global: &Global, status: &BackupStatus) -> Result<(), Failure> {
    let columns = [
        Column("BUCKET", "bucket", false),
        Column("STATE", "state", false),
        Column("COMPLETE UP TO", "complete_up_to", false),
        Column("PROBLEM", "problem", false),
    ];
    let row = vec![
        json!(status.bucket),
        json!(status.state()),
        json!(status.complete_ms.map(rfc3339)),
        json!(status.trouble().or_else(|| status.kept.clone())),
    ];
    Ok(rows(global, &columns, &[row])?)
}

async fn list(global: &Global, url: &str, store: &StoreOptions) -> Result<(), Failure> {
    let backups = Backups::find(
        url,
        &read_properties(store.config.as_deref(), &store.options)?,
    )
    .await?;
    let columns = [
        Column("CLUSTER", "cluster_id", false),
        Column("TIME", "time", false),
        Column("STATE", "state", false),
        Column("HISTORY", "history", false),
    ];
    let table = backups.all.iter().map(|it| {
        vec![
            json!(it.cluster),
            json!(rfc3339(it.time_ms)),
            json!(if it.is_complete {
                "complete"
            } else {
                "partial"
            }),
            // A generation is the time of the restore that began it.
            json!(match it.stamp.generation {
                0 => "original".to_owned(),
                time_ms => rfc3339(time_ms.cast_signed()),
            }),
        ]
    });
    Ok(rows(global, &columns, &Vec::from_iter(table))?)
}
