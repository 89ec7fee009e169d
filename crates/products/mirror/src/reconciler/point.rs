//! Lets the offsets of groups, and a standby's recovery point, wait until all partitions have caught up with them.
//!
//! The reason: an application commits its input after it has written its output. If only the commit were here, a failover would skip that input.

use std::collections::BTreeSet;

use mainstem_client::when::now_ms;
use mainstem_client::{OffsetSpec, TopicDetail};
use mainstem_link::status::{LinkStatus, PartitionStatus};
use mainstem_link::{CutTopic, LinkCommand, LinkEntry, SourceCut};
use mainstem_metadata::PrivateResource;
use mainstem_metadata::mirror::CUT;
use mainstem_protocol::Str;
use tokio::time::{Instant, sleep};

use super::groups::{self, SourceGroups};
use super::{Both, Findings, Reconciler};
use crate::error::{MirrorError, Side};
use crate::limits::{CATCH_UP, LOOK};
use crate::source::is_same_topic;

const PROMOTED: &str = "it was failed over alone, so this standby gets no recovery point; delete the mirror and its topics, and create it again";

/// The source's groups, and the ends that its partitions had after that.
pub(super) struct Snapshot {
    groups: SourceGroups,
    cut: SourceCut,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reach {
    Reached,
    NotYet,
    Never,
}

impl Reconciler {
    pub(super) async fn follow_point(
        &mut self,
        both: Both<'_>,
        (status, listed): (&LinkStatus, &[TopicDetail]),
        found: &mut Findings,
    ) -> Result<(), MirrorError> {
        let mut snapshot = match self.snapshot.take() {
            Some(snapshot) => snapshot,
            None => Snapshot {
                groups: groups::read_all(both, false, found).await?,
                cut: match status.is_holding {
                    true => take_cut(both, status, listed).await?,
                    false => ends(both, status, listed).await?,
                },
            },
        };
        let (began, mut status) = (Instant::now(), both.status().await?);
        loop {
            match reach(both, &status, &snapshot.cut, found).await? {
                Reach::Reached => break,
                Reach::Never => return Ok(()),
                Reach::NotYet if began.elapsed() > CATCH_UP => {
                    self.snapshot = Some(snapshot);
                    return Ok(());
                }
                Reach::NotYet => sleep(LOOK).await,
            }
            status = both.status().await?;
        }
        if status.is_holding {
            // The groups come second, so that they are never ahead of the point.
            let cut = &mut snapshot.cut;
            cut.topics.retain(|it| status.topics.contains_key(&it.name));
            both.site
                .order(both.name, LinkCommand::Point(cut.clone()))
                .await?;
        }
        self.groups
            .follow(both, (&status, listed), (snapshot.groups, false), found)
            .await
    }
}

/// The source's cut, with the topics that should follow, and those that it has deleted.
async fn take_cut(
    both: Both<'_>,
    status: &LinkStatus,
    listed: &[TopicDetail],
) -> Result<SourceCut, MirrorError> {
    let cluster = &both.source.cluster;
    // Each node names itself as the controller, because it forwards changes.
    let source = cluster.describe_with_quorum(None).await.at_source()?;
    let controller = source
        .quorum
        .and_then(|it| it.leader)
        .unwrap_or(source.controller);
    let name = format!(
        "{CUT}{}",
        status.point.as_ref().map_or(0, |it| it.0.source_ms)
    );
    let taken_ms = now_ms();
    let entries = cluster
        .private_configs_at(
            Some(controller),
            PrivateResource::ClusterState.id(),
            &[&name],
        )
        .await;
    let text = String::from_iter(
        entries
            .at_source()?
            .concat()
            .into_iter()
            .filter_map(|it| it.value),
    );
    let mut cut = SourceCut::from_json(&text).map_err(|_| MirrorError::NoStandby)?;
    cut.point.taken_ms = taken_ms;
    let unwanted = Vec::from_iter(listed.iter().filter(|it| !both.source.wants(it)));
    cut.topics
        .retain(|it| unwanted.iter().all(|other| other.name != it.name));
    let known = cut
        .topics
        .iter()
        .map(|it| it.name.clone())
        .collect::<BTreeSet<_>>();
    let deleted = status
        .topics
        .iter()
        .filter(|it| !known.contains(it.0) && it.1.phase().follows());
    cut.topics.extend(deleted.map(|(name, it)| CutTopic {
        name: name.clone(),
        id: it.stored.origin.clone(),
        ends: Vec::new(),
    }));
    Ok(cut)
}

/// The same for another link. A partition that has stopped or has no leader isn't waited for.
async fn ends(
    both: Both<'_>,
    status: &LinkStatus,
    listed: &[TopicDetail],
) -> Result<SourceCut, MirrorError> {
    let follows = |it: &&TopicDetail| {
        let topic = status.topics.get(&it.name);
        topic.is_some_and(|topic| {
            topic.phase().follows() && is_same_topic(&topic.stored.origin, &it.id)
        })
    };
    let following = Vec::from_iter(listed.iter().filter(follows).cloned());
    let ends = both
        .source
        .cluster
        .available_offsets(&following, OffsetSpec::Latest)
        .await
        .at_source()?;
    let topics = following.into_iter().map(|it| {
        let end = |(index, partition): (i32, &PartitionStatus)| {
            let end = ends.get(&(Str::from(&it.name), index));
            end.filter(|_| partition.progress.stopped.is_none())
                .copied()
                .unwrap_or(0)
        };
        let topic = &status.topics[&it.name];
        CutTopic {
            ends: (0..).zip(&topic.partitions).map(end).collect(),
            id: topic.stored.origin.clone(),
            name: it.name,
        }
    });
    Ok(SourceCut {
        topics: topics.collect(),
        ..SourceCut::default()
    })
}

async fn reach(
    both: Both<'_>,
    status: &LinkStatus,
    cut: &SourceCut,
    found: &mut Findings,
) -> Result<Reach, MirrorError> {
    // Without a cut, an open transaction may be one that the source has committed. So its marker must be here too.
    let spec = if status.is_holding {
        OffsetSpec::Latest
    } else {
        OffsetSpec::LastStable
    };
    let (cluster, mut reach) = (both.site.cluster().await?, Reach::Reached);
    let mut topics = cluster.topics().await.here()?;
    topics.retain(|it| status.topics.contains_key(&it.name));
    let ends = cluster.available_offsets(&topics, spec).await.here()?;
    for it in &cut.topics {
        let topic = status
            .topics
            .get(&it.name)
            .filter(|topic| topic.stored.origin == it.id && topic.phase().follows());
        let Some(topic) = topic.filter(|topic| topic.partitions.len() >= it.ends.len()) else {
            if status.is_holding
                && LinkEntry::Promoted(it.name.clone())
                    .is_kept(&both.site.host().image(), both.name)
            {
                found.problem_of(("topic", &it.name), PROMOTED);
            }
            return Ok(Reach::Never);
        };
        for ((index, partition), end) in (0..).zip(&topic.partitions).zip(&it.ends) {
            let live = partition.live.as_ref().filter(|it| it.source_end.is_some());
            // Only a later cut can be exact if the source has compacted records before they were copied.
            if (partition.progress.stopped.is_some() && (status.is_holding || *end > 0))
                || (status.is_holding
                    && live.is_some_and(|it| it.exact_from > *end && it.exact_from < i64::MAX))
            {
                return Ok(Reach::Never);
            }
            let is_checked = !status.is_holding || live.is_some_and(|it| it.exact_from <= *end);
            if !is_checked
                || ends
                    .get(&(Str::from(&it.name), index))
                    .copied()
                    .unwrap_or(0)
                    < *end
            {
                reach = Reach::NotYet;
            }
        }
    }
    Ok(reach)
}
