//! Ends a query between the transactions of the topics that have no commit points. See `docs/adr/0088-cuts-between-transactions.md`.

use mainstem_client::cut::{ClusterTails, CutFinder, TransactionCut, UncutTopics};
use mainstem_client::{ClientError, Cluster};
use mainstem_jobs::points::PointIndex;
use mainstem_jobs::{LogTopic, PartitionOffsets};
use mainstem_protocol::{ErrorCode, Str};
use tokio::sync::watch;

use super::search::Search;
use crate::limits::SNAPSHOT_WAIT;

/// The cut of those topics. It also has the records beyond the `chosen` ends of a view's input, because the view has taken them.
pub(super) async fn cut(
    cluster: &Cluster,
    search: &Search<'_>,
    (chosen, points): (&PartitionOffsets, &watch::Receiver<PointIndex>),
) -> Result<TransactionCut, ClientError> {
    let (stable, beyond) = {
        let index = points.borrow();
        let plain = search.topics().filter(|it| index.writer_of(it).is_none());
        let free = plain
            .flat_map(LogTopic::ends)
            .filter(|it| !chosen.contains_key(&it.0));
        (
            PartitionOffsets::from_iter(free),
            search.beyond(&index, chosen),
        )
    };
    let mut tails = ClusterTails {
        partitions: cluster,
        coordinators: cluster,
    };
    match CutFinder::default()
        .find(&mut tails, &stable, SNAPSHOT_WAIT)
        .await?
    {
        Ok(mut cut) => {
            cut.beyond.extend(beyond);
            Ok(cut)
        }
        Err(UncutTopics(topics)) => {
            let what = format!(
                "topic {}",
                Vec::from_iter(topics.iter().map(Str::as_str)).join(", ")
            );
            let cause = "it has only a part of a committed transaction, because a partition can't take its marker; see mainstem status";
            Err(ClientError::refused(
                what,
                ErrorCode::ConcurrentTransactions,
                Some(cause),
            ))
        }
    }
}
