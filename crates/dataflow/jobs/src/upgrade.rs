//! The gate of a rolling upgrade: data is migrated, and new formats are written, only when every node and worker runs this release.
//!
//! Nodes list their release when they register, so the controller also knows those that are down. Workers list theirs when they join their
//! team. Example: two of three nodes have been upgraded, and the third is stopped. The gate stays closed until the third starts with this
//! release, or is removed. Whoever migrates stores that it has done so, because an old worker can still join later.

use mainstem_access::own_names::{CLUSTER_STATE_RESOURCE, RELEASE, RELEASE_FEATURE};
use mainstem_client::{ClientError, Cluster};
use mainstem_protocol::ErrorCode;

use crate::worker::team::{TeamMember, WORKERS, decode};

/// Why the upgrade isn't complete.
#[derive(Debug, thiserror::Error)]
pub enum UpgradeBlocker {
    #[error("a node was last started with an earlier release: {0}")]
    OldNode(ClientError),
    #[error("these workers run an earlier release: {}", names.join(", "))]
    OldWorkers { names: Vec<String> },
    #[error("workers are joining or leaving, so their releases are unknown")]
    ChangingTeam,
    #[error("the releases of nodes and workers can't be checked: {0}")]
    Request(#[from] ClientError),
}

/// Succeeds if every node and worker runs this release or a later one. It needs ALTER on the cluster, and changes nothing.
pub async fn check(cluster: &Cluster) -> Result<(), UpgradeBlocker> {
    check_nodes(cluster).await?;
    let mut is_changing = false;
    for listed in cluster.groups().await? {
        if listed.protocol_type != WORKERS {
            continue;
        }
        let group = cluster.describe_group(&listed.group).await?;
        let Some(member) = group.and_then(|it| it.members.into_iter().next()) else {
            continue;
        };
        // Every member gets the whole team.
        let team = decode(&member.assignment);
        is_changing |= team.is_empty();
        let old = team.into_iter().filter(TeamMember::is_outdated);
        let names = Vec::from_iter(old.map(|it| it.name));
        if !names.is_empty() {
            return Err(UpgradeBlocker::OldWorkers { names });
        }
    }
    match is_changing {
        true => Err(UpgradeBlocker::ChangingTeam),
        false => Ok(()),
    }
}

async fn check_nodes(cluster: &Cluster) -> Result<(), UpgradeBlocker> {
    // Apache Kafka rejects this type of resource, and its brokers read none of our formats.
    let own = cluster
        .private_configs(CLUSTER_STATE_RESOURCE, &[RELEASE_FEATURE])
        .await;
    if own.is_err_and(|error| error.code() == Some(ErrorCode::InvalidRequest)) {
        return Ok(());
    }
    match cluster
        .raise_features(&[(RELEASE_FEATURE, RELEASE)], true)
        .await
    {
        Err(error) if error.code() == Some(ErrorCode::InvalidUpdateVersion) => {
            Err(UpgradeBlocker::OldNode(error))
        }
        checked => Ok(checked?),
    }
}
