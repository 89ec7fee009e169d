//! How long a query waits for commit points that fit together, and for the markers of their commits.

use std::collections::BTreeMap;
use std::time::Instant;

use mainstem_client::{ClientError, Cluster, OffsetSpec};
use mainstem_jobs::PartitionOffsets;
use mainstem_jobs::limits::POINT_WAIT;
use mainstem_jobs::points::PointIndex;
use mainstem_protocol::Str;
use tokio::sync::watch;

use super::NoSnapshotReason;
use super::search::{BlockingWriter, Search};
use crate::limits::{SNAPSHOT_GLANCE, SNAPSHOT_WAIT, SNAPSHOT_WAIT_MAX};

/// How long a query has waited, across its searches.
pub(super) struct SnapshotWait {
    began: Instant,
    /// See [`Search::progress`], with the time of its last change.
    progress: (Vec<i64>, Instant),
    /// The writers that have records after their last point: the serial of that point, and since when.
    silences: BTreeMap<Str, (u64, Instant)>,
}

impl SnapshotWait {
    pub(super) fn new() -> Self {
        let began = Instant::now();
        Self {
            began,
            progress: (Vec::new(), began),
            silences: BTreeMap::new(),
        }
    }

    pub(super) fn is_over(&self) -> bool {
        self.began.elapsed() >= SNAPSHOT_WAIT
    }

    /// Waits a moment, unless the query has waited for long.
    pub(super) async fn allows_another_search(&self) -> bool {
        let waited = self.began.elapsed();
        if waited < SNAPSHOT_WAIT {
            tokio::time::sleep(waited.min(SNAPSHOT_GLANCE)).await;
        }
        waited < SNAPSHOT_WAIT
    }

    /// Waits for points that fit. `None` if the search must begin again, with newer offsets.
    pub(super) async fn follow(
        &mut self,
        cluster: &Cluster,
        search: &mut Search<'_>,
        points: &mut watch::Receiver<PointIndex>,
    ) -> Result<Option<Result<PartitionOffsets, NoSnapshotReason>>, ClientError> {
        let silences = self.silences.iter();
        let silent = silences.filter(|(_, (_, since))| since.elapsed() >= POINT_WAIT);
        search.silent = (silent.map(|(writer, (serial, _))| (writer.clone(), *serial))).collect();
        loop {
            let (blocker, progress) = {
                let index = points.borrow_and_update();
                match search.choose(&index) {
                    Ok(ends) => (Ok(ends), Vec::new()),
                    Err(blocker) => (Err(blocker), search.progress(&index)),
                }
            };
            let BlockingWriter {
                topic,
                is_stalled,
                uncovered,
            } = match blocker {
                Ok(ends) => return Ok(Some(await_markers(cluster, search, ends).await?)),
                Err(blocker) => blocker,
            };
            if progress != self.progress.0 {
                self.progress = (progress, Instant::now());
            }
            if uncovered.is_some() && search.log_ends.is_none() {
                let places = Vec::from_iter(search.stable.keys().cloned());
                search.log_ends = Some(cluster.offsets(&places, OffsetSpec::Latest).await?);
                continue;
            }
            if is_stalled
                || self.progress.1.elapsed() >= SNAPSHOT_WAIT
                || self.began.elapsed() >= SNAPSHOT_WAIT_MAX
            {
                return Ok(Some(Err(NoSnapshotReason::Behind { topic })));
            }
            let changed = tokio::time::timeout(SNAPSHOT_GLANCE, points.changed()).await;
            if let Some((writer, serial)) = uncovered {
                let new = (serial, Instant::now());
                let silence = self.silences.entry(writer).or_insert(new);
                if silence.0 != serial {
                    *silence = new;
                }
                // The points of other writers may keep arriving.
                if changed.is_err() || silence.1.elapsed() >= POINT_WAIT {
                    return Ok(None);
                }
            }
        }
    }
}

/// A point can arrive before the markers of its commit. And an earlier transaction of another producer can hold back readers for minutes.
async fn await_markers(
    cluster: &Cluster,
    search: &Search<'_>,
    ends: PartitionOffsets,
) -> Result<Result<PartitionOffsets, NoSnapshotReason>, ClientError> {
    let mut left = Vec::from_iter(ends.keys().cloned());
    left.retain(|place| search.stable.get(place) < ends.get(place));
    let limit = match search.topics().count() {
        1 => POINT_WAIT,
        _ => SNAPSHOT_WAIT,
    };
    let began = Instant::now();
    while !left.is_empty() {
        let waited = began.elapsed();
        let stable = cluster.offsets(&left, OffsetSpec::LastStable).await?;
        left.retain(|place| stable.get(place) < ends.get(place));
        match left.first().cloned() {
            Some((topic, _)) if waited >= limit => {
                return Ok(Err(NoSnapshotReason::Unstable { topic }));
            }
            Some(_) => tokio::time::sleep(waited.min(SNAPSHOT_GLANCE)).await,
            None => {}
        }
    }
    Ok(Ok(ends))
}
