//! Ends a query between the transactions of the topics that have no commit points. See `docs/adr/0088-cuts-between-transactions.md`.
//!
//! A group of views chooses the cut of its own inputs. So if one producer writes the inputs of two groups, the query must check that their cuts
//! agree. Example: `debits` has taken a transfer, and `credits` hasn't yet. The search then goes on with the next point of `credits`.

use std::collections::BTreeSet;

use mainstem_client::cut::{ClusterTails, CutAgreement, CutFinder, TransactionCut, UncutTopics};
use mainstem_client::{ClientError, Cluster, ProducerDetail};
use mainstem_jobs::points::PointIndex;
use mainstem_jobs::{LogTopic, PartitionOffsets};
use mainstem_protocol::{ErrorCode, Str};
use tokio::sync::watch;

use super::search::Search;
use crate::limits::SNAPSHOT_WAIT;

/// Belongs to one search.
pub(super) struct TransactionSearch<'a> {
    tails: ClusterTails<'a>,
    finder: CutFinder,
    /// The last stable offsets of all sides, if a transaction may span several of them.
    shared: Option<PartitionOffsets>,
}

impl<'a> TransactionSearch<'a> {
    /// Call it before the search chooses its ends.
    pub(super) async fn begin(
        cluster: &'a Cluster,
        search: &mut Search<'_>,
        points: &watch::Receiver<PointIndex>,
    ) -> Result<Self, ClientError> {
        let mut own = Self {
            tails: ClusterTails {
                partitions: cluster,
                coordinators: cluster,
            },
            finder: CutFinder::with_plain_records(),
            shared: None,
        };
        let sides = search.sides(&points.borrow());
        let mut stable = search.stable.clone();
        stable.retain(|place, _| sides.iter().any(|it| it.contains(&place.0)));
        if sides.len() > 1 && share_a_producer(cluster, &sides, &stable).await? {
            let first = own.finder.find(&mut own.tails, &stable, SNAPSHOT_WAIT);
            search.tie(&first.await?.map_err(refusal)?.ends);
            own.shared = Some(stable);
        }
        Ok(own)
    }

    /// The cut of the topics that have no `chosen` ends, and the records that views have taken beyond those ends.
    pub(super) async fn complete(
        &mut self,
        search: &Search<'_>,
        (chosen, points): (&PartitionOffsets, &watch::Receiver<PointIndex>),
    ) -> Result<CutAgreement, ClientError> {
        let (free, taken) = {
            let index = points.borrow();
            let plain = search.topics().filter(|it| index.writer_of(it).is_none());
            let free = (plain.flat_map(LogTopic::ends)).filter(|it| !chosen.contains_key(&it.0));
            let taken = TransactionCut {
                ends: chosen.clone(),
                beyond: search.beyond(&index, chosen),
            };
            (PartitionOffsets::from_iter(free), taken)
        };
        let (finder, tails) = (&mut self.finder, &mut self.tails);
        let cut = match &self.shared {
            Some(stable) => {
                finder
                    .complete(tails, (stable, &taken), SNAPSHOT_WAIT)
                    .await?
            }
            None => finder
                .find(tails, &free, SNAPSHOT_WAIT)
                .await?
                .map(CutAgreement::Whole),
        };
        let mut agreement = cut.map_err(refusal)?;
        if let CutAgreement::Whole(cut) = &mut agreement {
            cut.beyond.retain(|place, _| !chosen.contains_key(place));
            cut.beyond.extend(taken.beyond);
        }
        Ok(agreement)
    }
}

/// True if one producer has written transactions to several of these sets of topics.
async fn share_a_producer(
    cluster: &Cluster,
    sides: &[BTreeSet<Str>],
    stable: &PartitionOffsets,
) -> Result<bool, ClientError> {
    let all = match cluster
        .producers(&Vec::from_iter(stable.keys().cloned()))
        .await
    {
        // A user may read a view without any right to its inputs.
        Err(error) if error.is_denied() => return Ok(false),
        all => all?,
    };
    let is_transactional =
        |it: &&ProducerDetail| it.coordinator_epoch.is_some() || it.open_since.is_some();
    let mut seen = BTreeSet::new();
    Ok(sides.iter().any(|side| {
        let own = all
            .iter()
            .filter(|it| side.contains(&it.0.0))
            .flat_map(|it| it.1);
        let own = BTreeSet::from_iter(own.filter(is_transactional).map(|it| it.id));
        own.into_iter().any(|id| !seen.insert(id))
    }))
}

fn refusal(UncutTopics(topics): UncutTopics) -> ClientError {
    let what = format!(
        "topic {}",
        Vec::from_iter(topics.iter().map(Str::as_str)).join(", ")
    );
    let cause = "it has only a part of a committed transaction, because a partition can't take its marker; see mainstem status";
    ClientError::refused(what, ErrorCode::ConcurrentTransactions, Some(cause))
}
