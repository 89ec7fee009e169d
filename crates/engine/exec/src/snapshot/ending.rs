//! Whether views that [end together](mainstem_jobs::ExpectedState::Ends) have completed their last epoch.

use std::collections::BTreeMap;

use mainstem_client::{ClientError, Cluster, ClusterOptions};
use mainstem_jobs::points::{TopicVersion, Track};
use mainstem_protocol::Str;

use super::{WriterRole, find, synced_points};

/// How far the views are, by their commit points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastEpoch {
    Pending,
    /// They have ended, and their rows are right for one prefix of the input.
    Exact,
    /// They lack a part of their last epoch, are in different groups, or have no commit points.
    Inexact,
}

/// `topics` have the rows of the views. `cluster` and `own` have the process's login.
pub async fn last_epoch_of(
    (cluster, own): (&Cluster, &ClusterOptions),
    topics: &[&str],
) -> Result<LastEpoch, ClientError> {
    let roles = topics
        .iter()
        .map(|it| (Str::from(*it), WriterRole::Input))
        .collect::<BTreeMap<_, _>>();
    let found = find(cluster, &roles).await?;
    let Ok(points) = synced_points(own).await else {
        return Ok(LastEpoch::Inexact);
    };
    let index = points.borrow();
    let finals = found.iter().filter_map(|it| index.writer_of(it));
    let finals = Vec::from_iter(finals.filter(|(_, track)| track.entry.is_final));
    if finals.len() < topics.len() {
        return Ok(LastEpoch::Pending);
    }
    let is_exact = |(writer, track): &(&Str, &Track)| {
        *writer == finals[0].0 && track.newest().is_some_and(TopicVersion::is_exact)
    };
    let mut runs = finals.iter().map(|(_, track)| track.entry.run);
    Ok(match finals.iter().all(is_exact) {
        false => LastEpoch::Inexact,
        true if runs.all(|run| run == finals[0].1.entry.run) => LastEpoch::Exact,
        true => LastEpoch::Pending,
    })
}
