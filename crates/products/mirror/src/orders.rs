//! How commands and nodes talk to the cluster about links: orders go to the controller, and every node tells its part of the status.

use futures::future::{BoxFuture, join_all};
use mainstem_client::{ClientError, Cluster, ConfigChange, ConfigTarget};
use mainstem_link::status::LinkStatus;
use mainstem_link::{LinkCommand, pieces};
use mainstem_metadata::PrivateResource;
use mainstem_metadata::mirror::REPORT;
use mainstem_protocol::ErrorCode;
use tokio::time::timeout;

use crate::error::{MirrorError, Side};
use crate::limits::REPORT_TIME;

pub fn send<'a>(
    cluster: &'a Cluster,
    link: &str,
    order: &LinkCommand,
) -> BoxFuture<'a, Result<(), ClientError>> {
    let (text, target) = (
        order.to_json(),
        ConfigTarget::Private(PrivateResource::MirrorLink.id(), link.to_owned()),
    );
    let changes = Vec::from_iter(
        pieces(&text).map(|(name, piece)| ConfigChange::Set(name, piece.to_owned())),
    );
    Box::pin(async move { cluster.alter_configs(&target, &changes, false).await })
}

/// All links, as the nodes see them that respond in time. The partitions of the others have no live figures.
pub fn statuses(cluster: &Cluster) -> BoxFuture<'_, Result<Vec<LinkStatus>, MirrorError>> {
    Box::pin(async move {
        let (mut reports, mut failure) = (Vec::new(), None);
        for report in node_statuses(cluster).await? {
            match report {
                Ok(report) => reports.push(report),
                Err(error) => failure = Some(error),
            }
        }
        // The controller's node has the newest metadata.
        reports.sort_by_key(|all| all.iter().any(|it| it.reconciler.is_some()));
        let Some(mut merged) = reports.pop() else {
            return failure.map_or(Ok(Vec::new()), Err);
        };
        for other in reports.into_iter().flatten() {
            if let Some(status) = merged.iter_mut().find(|it| it.name == other.name) {
                status.merge(other);
            }
        }
        Ok(merged)
    })
}

type Report = Result<Vec<LinkStatus>, MirrorError>;

/// The report of each node that isn't fenced.
pub fn node_statuses(cluster: &Cluster) -> BoxFuture<'_, Result<Vec<Report>, MirrorError>> {
    Box::pin(async move {
        let mut asked = Vec::new();
        for node in cluster.layout(Some(Vec::new())).await.here()?.brokers {
            asked.push(report(cluster, node.node_id));
        }
        Ok(join_all(asked).await)
    })
}

async fn report(cluster: &Cluster, node: i32) -> Report {
    let asked = timeout(
        REPORT_TIME,
        cluster.private_configs_at(Some(node), PrivateResource::ClusterState.id(), &[REPORT]),
    );
    let entries = match asked
        .await
        .map_err(|_| MirrorError::Slow(REPORT_TIME.as_secs()))?
    {
        Err(error) if error.code() == Some(ErrorCode::InvalidRequest) => Vec::new(),
        described => described.here()?.concat(),
    };
    match String::from_iter(entries.into_iter().filter_map(|it| it.value)).as_str() {
        "" => Err(MirrorError::NoMirrors(node)),
        text => Ok(LinkStatus::from_json(text)?),
    }
}
