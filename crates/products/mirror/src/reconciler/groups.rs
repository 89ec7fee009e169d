//! Copies the committed offsets of groups, and the start offsets of share groups.

use std::collections::{BTreeMap, BTreeSet};

use futures::stream::{self, StreamExt};
use mainstem_client::{
    ClientError, Cluster, CommittedOffsets, Epochs, GroupKind, GroupListing, TopicDetail,
};
use mainstem_link::status::LinkStatus;
use mainstem_link::{Follow, LinkCommand, LinkEntry, LocalGroupOffset, MirrorPhase, follow_offset};
use mainstem_metadata::MetadataImage;
use mainstem_protocol::{ErrorCode, Str};
use tokio::time::Instant;

use super::strays::is_watched;
use super::{Both, Findings};
use crate::error::{MirrorError, Side};
use crate::limits::{IN_FLIGHT, RECOMMIT};
use crate::source::is_same_topic;

const MOVED: &str =
    "it has committed here, so its offsets no longer follow; to undo that, delete the group here";
const HAS_MEMBERS: &str = "it has members here, so it doesn't get the source's newer offsets";
const BEHIND: &str = "it is in use here, but further at the source, so it would read records again; stop it and delete it here, or leave it out with mirror alter --groups";
const STILL_THERE: &str = "it still has members at the source; stop them before you start it here";
pub(crate) const QUEUE: &str =
    "the properties of a queue, such as share.isolation.level, stay behind; set them here";
pub(crate) const UNTOLD: &str = "the source doesn't tell its offsets; allow DESCRIBE on it";

type Place = (Str, i32);
type Group<'a> = (&'a str, GroupKind);

/// What the link has committed last for each group, and when.
#[derive(Default)]
pub(super) struct Memory(BTreeMap<String, Written>);

#[derive(Clone)]
struct Written(CommittedOffsets, Instant);

/// The partitions whose offsets follow, each with the offset after its last copied record.
struct Limits<'a> {
    copied_to: BTreeMap<Place, i64>,
    image: &'a MetadataImage,
    status: &'a LinkStatus,
}

/// The source's groups with their offsets.
pub(super) type SourceGroups = Vec<(GroupListing, CommittedOffsets)>;

/// With `is_final`, it waits for the offsets of transactions that are just ending.
pub(super) async fn read_all(
    both: Both<'_>,
    is_final: bool,
    found: &mut Findings,
) -> Result<SourceGroups, MirrorError> {
    let (cluster, mut all) = (&both.source.cluster, Vec::new());
    if both.link.settings.groups.is_empty() {
        return Ok(all);
    }
    let mut groups = cluster.groups().await.at_source()?;
    groups.retain(|it| both.source.wants_group(&it.group));
    let each = stream::iter(groups).map(|it| async move {
        let read = read(cluster, (&it.group, GroupKind::named(&it.kind)), is_final).await;
        (it, read)
    });
    let mut each = each.buffer_unordered(IN_FLIGHT);
    while let Some((group, read)) = each.next().await {
        if GroupKind::named(&group.kind) == GroupKind::Share {
            found.note_of(("group", &group.group), QUEUE);
        }
        match read {
            Ok((commits, _)) => all.push((group, commits)),
            Err(error) if error.is_denied() => found.problem_of(("group", &group.group), UNTOLD),
            Err(error) => found.problem(MirrorError::Source(error)),
        }
    }
    Ok(all)
}

impl Memory {
    /// `is_final` is true for the last copy of a promotion.
    pub(super) async fn follow(
        &mut self,
        both: Both<'_>,
        (status, listed): (&LinkStatus, &[TopicDetail]),
        (groups, is_final): (SourceGroups, bool),
        found: &mut Findings,
    ) -> Result<(), MirrorError> {
        let image = both.site.host().image();
        let limits = &Limits::of(&image, status, listed);
        let names = groups.iter().map(|it| &it.0.group).collect::<BTreeSet<_>>();
        self.0.retain(|name, _| names.contains(name));
        let followed = Vec::from_iter(groups.iter().map(|(it, source)| {
            let (group, written) = (
                (it.group.as_str(), GroupKind::named(&it.kind)),
                self.0.get(&it.group).cloned(),
            );
            async move {
                let mut found = Findings::default();
                (
                    group.0,
                    follow(
                        both,
                        (group, source.clone()),
                        limits,
                        (written, is_final),
                        &mut found,
                    )
                    .await,
                    found,
                )
            }
        }));
        let mut followed = stream::iter(followed).buffer_unordered(IN_FLIGHT);
        while let Some((group, result, of_group)) = followed.next().await {
            found.absorb(of_group);
            // After a failure, nobody knows what was committed.
            self.0.remove(group);
            match result {
                Ok(written) => _ = self.0.insert(group.to_owned(), written),
                Err(error) => found.problem(error),
            }
        }
        for (it, _) in groups
            .iter()
            .filter(|it| is_final && it.0.state == "Stable")
        {
            let written = self.0.get(&it.group).into_iter().flat_map(|it| it.0.keys());
            if written
                .into_iter()
                .any(|place| limits.is_in(MirrorPhase::Draining, &place.0))
            {
                found.note_of(("group", &it.group), STILL_THERE);
            }
        }
        Ok(())
    }
}

impl<'a> Limits<'a> {
    fn of(image: &'a MetadataImage, status: &'a LinkStatus, listed: &[TopicDetail]) -> Self {
        let mut copied_to = BTreeMap::new();
        for source in listed {
            let topic = status
                .topics
                .get(&source.name)
                .filter(|it| is_same_topic(&it.stored.origin, &source.id));
            // After a promotion, consumers may still finish at the source. After a failover, its offsets mean other records.
            let topic = topic
                .filter(|it| it.phase().follows() || (is_watched(it) && it.stored.gap.is_none()));
            for (index, partition) in (0..).zip(topic.iter().flat_map(|it| &it.partitions)) {
                let live = partition.live.as_ref().filter(|it| it.source_end.is_some());
                let ended = partition.progress.ending.as_ref().map(|it| it.copied_to);
                let limit = ended.or(live.map(|it| it.high_watermark));
                copied_to.extend(limit.map(|it| ((Str::from(&source.name), index), it)));
            }
        }
        Self {
            copied_to,
            image,
            status,
        }
    }

    fn moved(&self, group: &str, topic: &str) -> LinkEntry {
        let id = self.image.topic(topic).map(|it| it.id).unwrap_or_default();
        LinkEntry::Moved(group.to_owned(), id.to_string())
    }

    fn is_in(&self, phase: MirrorPhase, topic: &str) -> bool {
        let topic = self.status.topics.get(topic);
        topic.is_some_and(|it| it.phase() == phase)
    }

    fn is_open(&self, topic: &str) -> bool {
        self.is_in(MirrorPhase::Open, topic)
    }

    /// True if a promotion would make the group read records again.
    fn is_behind(&self, here: &CommittedOffsets, source: &CommittedOffsets) -> bool {
        source.iter().any(|(place, there)| {
            self.is_in(MirrorPhase::Draining, &place.0)
                && here.get(place).map_or(0, |it| it.0) < there.0
        })
    }
}

/// Returns what the link has committed for the group.
async fn follow(
    both: Both<'_>,
    (group, mut source): (Group<'_>, CommittedOffsets),
    limits: &Limits<'_>,
    (written, is_final): (Option<Written>, bool),
    found: &mut Findings,
) -> Result<Written, MirrorError> {
    let is_stale = written.as_ref().is_none_or(|it| it.1.elapsed() >= RECOMMIT);
    let Written(mut written, mut since) =
        written.unwrap_or(Written(CommittedOffsets::new(), Instant::now()));
    source.retain(|place, it| {
        let is_due = (is_stale || is_final) && !limits.is_open(&place.0);
        limits.copied_to.contains_key(place) && (is_due || written.get(place) != Some(it))
    });
    if source.is_empty() {
        return Ok(Written(written, since));
    }
    let cluster = both.site.cluster().await?;
    let (here, epochs) = read(cluster, group, false).await.here()?;
    // A user who deletes the group here lets it follow again.
    let topics = here.keys().map(|it| &it.0).collect::<BTreeSet<_>>();
    let was_moved = |topic: &Str| {
        limits
            .moved(group.0, topic)
            .is_kept(limits.image, both.name)
    };
    let mut moved = topics
        .into_iter()
        .filter(|it| was_moved(it))
        .cloned()
        .collect::<BTreeSet<_>>();
    for (place, (offset, _)) in &mut source {
        let known = LocalGroupOffset {
            committed: here.get(place).map(|it| it.0),
            has_epoch: epochs.contains_key(place)
                && (!both.link.adopts || written.contains_key(place)),
            written: written.get(place).map(|it| it.0),
            copied_to: limits.copied_to[place],
        };
        match follow_offset(*offset, known) {
            Follow::To(next) => *offset = next,
            Follow::Moved => _ = moved.insert(place.0.clone()),
        }
    }
    let topics = source.keys().map(|it| &it.0).collect::<BTreeSet<_>>();
    let changed = topics
        .into_iter()
        .filter(|it| was_moved(it) != moved.contains(*it));
    let memos = changed.map(|it| limits.moved(group.0, it)).collect();
    toggle(both, limits, memos).await?;
    let (left, source): (CommittedOffsets, CommittedOffsets) =
        source.into_iter().partition(|it| moved.contains(&it.0.0));
    let mut report =
        |left: &CommittedOffsets, note: &str| match is_final && limits.is_behind(&here, left) {
            true => found.problem_of(("group", group.0), BEHIND),
            false => found.note_of(("group", group.0), note),
        };
    if left.keys().any(|it| !limits.is_open(&it.0)) {
        report(&left, MOVED);
    }
    written.retain(|place, _| !moved.contains(&place.0));
    let mut due = source.clone();
    // A share group would get its records again.
    let renews =
        |place: &Place| is_stale && group.1 != GroupKind::Share && !limits.is_open(&place.0);
    due.retain(|place, it| renews(place) || here.get(place) != Some(it));
    match write(cluster, group, &due).await {
        Ok(()) => written.extend(source),
        Err(error) if !has_members(&error) => return Err(MirrorError::Here(error)),
        Err(_) if due.iter().all(|(place, it)| here.get(place) == Some(it)) => {}
        Err(_) => report(&due, HAS_MEMBERS),
    }
    if is_stale {
        since = Instant::now();
    }
    Ok(Written(written, since))
}

/// Stores the memos that aren't kept yet, and removes the others.
async fn toggle(
    both: Both<'_>,
    limits: &Limits<'_>,
    memos: Vec<LinkEntry>,
) -> Result<(), MirrorError> {
    // A deposed reconciler would take the offsets of its successor for a consumer's.
    if memos.is_empty() || !both.site.host().is_controller() {
        return Ok(());
    }
    let (removed, added) = memos
        .into_iter()
        .partition(|it| it.is_kept(limits.image, both.name));
    both.site
        .order(both.name, LinkCommand::Remember { added, removed })
        .await
}

pub(crate) async fn read(
    cluster: &Cluster,
    (group, kind): Group<'_>,
    is_stable: bool,
) -> Result<(CommittedOffsets, Epochs), ClientError> {
    let read = match kind {
        GroupKind::Share => cluster.group_offsets(group, kind).await.map(|offsets| {
            let commits = offsets
                .into_iter()
                .map(|(place, offset)| (place, (offset, Str::EMPTY)));
            (commits.collect(), Epochs::new())
        }),
        _ => cluster.commits(group, is_stable).await,
    };
    match read {
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => Ok(Default::default()),
        read => read,
    }
}

/// Without leader epochs: one of the source would make a consumer here hang or rewind.
async fn write(
    cluster: &Cluster,
    (group, kind): Group<'_>,
    commits: &CommittedOffsets,
) -> Result<(), ClientError> {
    let offsets = || {
        commits
            .iter()
            .map(|(place, it)| (place.clone(), it.0))
            .collect()
    };
    match kind {
        _ if commits.is_empty() => Ok(()),
        GroupKind::Share => cluster.set_group_offsets(group, kind, &offsets()).await,
        _ => cluster.set_commits(group, commits).await,
    }
}

fn has_members(error: &ClientError) -> bool {
    use ErrorCode::{IllegalGeneration, NonEmptyGroup, RebalanceInProgress, UnknownMemberId};
    matches!(
        error.code(),
        Some(IllegalGeneration | NonEmptyGroup | RebalanceInProgress | UnknownMemberId)
    )
}
