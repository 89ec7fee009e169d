//! Reads what a cluster's controller has stored about its nodes' health, its latest events, its backup and its mirrors.

use mainstem_client::{ClientError, Cluster};
use mainstem_metadata::PrivateResource;
use mainstem_metadata::health::{AILMENTS, ControllerEvent, EVENTS, UnhealthyReason};
use mainstem_metadata::{backup, mirror};
use mainstem_mirror::{MirrorError, statuses};
use mainstem_protocol::ErrorCode;

use crate::limits::UNSUPPORTED_PAUSE_MS;
use crate::model::{Backup, ClusterEvent, Mirror, NodeAilment, Snapshot};

#[derive(Default)]
pub(super) struct AilmentCollector {
    /// Apache Kafka refuses the request, and logs that. So it is repeated only from this time on.
    next_ms: i64,
}

impl AilmentCollector {
    pub(super) async fn add(
        &mut self,
        cluster: &Cluster,
        snapshot: &mut Snapshot,
    ) -> Result<(), ClientError> {
        let is_cluster = snapshot.quorum.is_some() && snapshot.nodes.len() > 1;
        if snapshot.at_ms < self.next_ms {
            return Ok(());
        }
        let mut stored = match cluster
            .private_configs(
                PrivateResource::ClusterState.id(),
                &[AILMENTS, EVENTS, backup::STATE, mirror::NAMES],
            )
            .await
        {
            Err(error)
                if error.code().is_some_and(|it| {
                    it == ErrorCode::InvalidRequest || !(is_cluster || error.is_retriable())
                }) =>
            {
                self.next_ms = snapshot.at_ms + UNSUPPORTED_PAUSE_MS;
                return Ok(());
            }
            stored => stored?.into_iter(),
        };
        let [ailments, events, backup, mirrors] =
            [(); 4].map(|()| stored.next().unwrap_or_default());
        snapshot.backup = backup::BackupStatus::read(&|name| {
            backup.iter().find(|it| it.name == name)?.value.clone()
        })
        .map(Backup::new);
        if !mirrors.is_empty() {
            let all = statuses(cluster).await.map_err(|error| match error {
                MirrorError::Here(error) => error,
                other => ClientError::refused(
                    "mirrors",
                    ErrorCode::UnknownServerError,
                    Some(&other.to_string()),
                ),
            })?;
            snapshot.mirrors = all.iter().map(Mirror::new).collect();
        }
        if !is_cluster {
            return Ok(());
        }
        for node in &mut snapshot.nodes {
            let entry = ailments.iter().find(|it| it.name == node.name);
            node.ailment = entry.and_then(|it| it.value.as_deref()).map(describe);
        }
        let events = events.iter().rev().filter_map(|entry| {
            let ControllerEvent {
                time_ms,
                kind,
                text,
            } = ControllerEvent::parse(entry.value.as_ref()?)?;
            Some(ClusterEvent {
                id: entry.name.clone(),
                time_ms,
                kind,
                text,
            })
        });
        snapshot.events = Some(events.collect());
        Ok(())
    }
}

/// A later release may have further ailments.
fn describe(name: &str) -> NodeAilment {
    let known = UnhealthyReason::from_name(name);
    NodeAilment {
        name: name.to_owned(),
        cause: known.map_or_else(|| format!("it has the ailment {name}"), |it| it.to_string()),
        remedy: known
            .map_or("Read its log.", UnhealthyReason::remedy)
            .to_owned(),
    }
}
