//! Finds the earliest ends that fit the commit points of all writers. Pure.
//!
//! Example: a source writes `x` and `y`, and a view reads `x`. A query joins the view with `y`. Then the view's group and the source must agree on
//! `x`, although the query doesn't read it.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::cut::PartitionRanges;
use mainstem_jobs::points::{Accuracy, PointIndex, Track};
use mainstem_jobs::{LogTopic, PartitionOffsets};
use mainstem_protocol::Str;

use super::{NoSnapshotReason, WriterRole, covers, raise};

/// What a query has found at its start.
pub(super) struct Search<'a> {
    roles: &'a BTreeMap<Str, WriterRole>,
    /// Those of `roles`, and their origins.
    topics: BTreeMap<Str, LogTopic>,
    pub(super) stable: PartitionOffsets,
    /// The high watermarks at some time after that.
    pub(super) log_ends: Option<PartitionOffsets>,
    /// The least that the snapshot has.
    floors: PartitionOffsets,
    /// The ends of the newest versions, or the stable ends of a topic without one.
    published: PartitionOffsets,
    /// The topics with a part of an epoch.
    partial: BTreeSet<Str>,
    /// Those of them whose writer is gone.
    abandoned: BTreeSet<Str>,
    /// The inputs whose cuts the query compares, although it may not read them. See [`Self::tie`].
    tied: BTreeSet<Str>,
    /// The writers that count as plain producers while their last point has this serial.
    pub(super) silent: BTreeMap<Str, u64>,
}

/// The writer that has no point that fits.
pub(super) struct BlockingWriter {
    pub(super) topic: Str,
    pub(super) is_stalled: bool,
    /// The writer and its last serial, if the records after its last point may be somebody else's.
    pub(super) uncovered: Option<(Str, u64)>,
}

/// Topics that are read at a common epoch of one writer: either views and their inputs, or other topics that it writes.
struct Party<'a> {
    writer: &'a Str,
    has_views: bool,
    tracks: BTreeMap<&'a Str, &'a Track>,
}

impl Party<'_> {
    fn serial(&self) -> u64 {
        (self.tracks.values().map(|it| it.serial).max()).unwrap_or(0)
    }
}

impl<'a> Search<'a> {
    /// `topics` end at their last stable offsets. `index` has all points that were published after those were read.
    pub(super) fn new(
        roles: &'a BTreeMap<Str, WriterRole>,
        topics: Vec<LogTopic>,
        index: &PointIndex,
    ) -> Self {
        let stable = topics
            .iter()
            .flat_map(LogTopic::ends)
            .collect::<BTreeMap<_, _>>();
        let (mut floors, mut published) = (stable.clone(), stable.clone());
        let (mut partial, mut abandoned) = (BTreeSet::new(), BTreeSet::new());
        for topic in &topics {
            let track = index.writer_of(topic).map(|(_, track)| track);
            let track =
                track.filter(|_| !matches!(roles.get(&topic.name), Some(WriterRole::Flink)));
            let Some((track, newest)) = track.and_then(|it| Some((it, it.newest()?))) else {
                continue;
            };
            published.extend(newest.ends_of(topic));
            if track.entry.is_partial {
                abandoned.extend(track.entry.is_gone.then(|| topic.name.clone()));
                partial.insert(topic.name.clone());
                floors.extend(newest.ends_of(topic));
            }
        }
        Self {
            roles,
            topics: (topics.into_iter().map(|it| (it.name.clone(), it))).collect(),
            stable,
            log_ends: None,
            floors,
            published,
            partial,
            abandoned,
            tied: BTreeSet::new(),
            silent: BTreeMap::new(),
        }
    }

    /// The topics that the query reads.
    pub(super) fn topics(&self) -> impl Iterator<Item = &LogTopic> {
        (self.topics.values()).filter(|it| self.roles.contains_key(&it.name))
    }

    /// True if the query reads a view and another topic.
    pub(super) fn relates_views(&self) -> bool {
        self.roles.len() > 1
            && (self.roles.values()).any(|it| matches!(it, WriterRole::View { .. }))
    }

    pub(super) fn abandoned(&self) -> Option<NoSnapshotReason> {
        let mut read = self.abandoned.iter();
        let topic = read.find(|it| self.roles.contains_key(*it))?.clone();
        Some(NoSnapshotReason::GoneWriter { topic })
    }

    /// True if a point names partitions that were added after the topics were found. Their records are part of its epoch.
    pub(super) fn lacks_partitions(&self, index: &PointIndex) -> bool {
        let parties = self.parties(index);
        parties
            .iter()
            .flat_map(|it| &it.tracks)
            .any(|(name, track)| {
                let known = self.topics[*name].partitions.len();
                track.newest().is_some_and(|it| it.ends.len() > known)
            })
    }

    /// The topics without points, in the sets that are cut together: the inputs of each group, and the rest.
    pub(super) fn sides(&self, index: &PointIndex) -> Vec<BTreeSet<Str>> {
        let is_plain = |name: &&Str| index.writer_of(&self.topics[*name]).is_none();
        let groups = self
            .all_parties(index)
            .into_iter()
            .filter(|it| it.has_views);
        let inputs = groups.map(|it| it.tracks.into_keys().filter(is_plain).cloned().collect());
        let mut sides: Vec<BTreeSet<Str>> = inputs.collect();
        let read = self.topics().map(|it| &it.name).filter(is_plain);
        let rest = read.filter(|name| !sides.iter().any(|it| it.contains(*name)));
        sides.push(rest.cloned().collect());
        sides.retain(|it| !it.is_empty());
        sides
    }

    /// Makes the views reach these ends of their inputs, and [`Self::choose`] say where they have stopped there.
    pub(super) fn tie(&mut self, ends: &PartitionOffsets) {
        self.tied = ends.keys().map(|it| it.0.clone()).collect();
        self.require(ends);
    }

    /// Rules out the points before these ends.
    pub(super) fn require(&mut self, ends: &PartitionOffsets) {
        raise(&mut self.floors, ends);
    }

    /// The ends of the topics that have points.
    ///
    /// Each party takes its first cut at or after the ends so far. Ends only grow, so once none moves, the parties agree on what they share.
    pub(super) fn choose(&self, index: &PointIndex) -> Result<PartitionOffsets, BlockingWriter> {
        if let Some(blocker) = self.missing_point(index) {
            return Err(blocker);
        }
        let parties = self.parties(index);
        let cuts = Vec::from_iter(parties.iter().map(|it| self.cuts(it)));
        let mut ends = PartitionOffsets::new();
        loop {
            let before = ends.clone();
            for (party, cuts) in parties.iter().zip(&cuts) {
                let least = of(party, &ends);
                let first = cuts.iter().rfind(|cut| covers(cut, &least));
                ends.extend(first.ok_or_else(|| self.blocker(party))?.clone());
            }
            if ends == before {
                return Ok(ends);
            }
        }
    }

    /// The newest ends that fit together, although they lack records that were committed at the start. For a view that stands still.
    ///
    /// It is the reverse of [`Self::choose`]: each party takes its last cut at or before the ends so far.
    pub(super) fn choose_older(&self, index: &PointIndex) -> Option<PartitionOffsets> {
        // Only the transactions after the last stable offsets are known.
        if self.missing_point(index).is_some() || !self.tied.is_empty() {
            return None;
        }
        let (parties, mut ends) = (self.parties(index), PartitionOffsets::new());
        let tracks = Vec::from_iter(
            parties
                .iter()
                .map(|it| Vec::from_iter(it.tracks.values().copied())),
        );
        loop {
            let before = ends.clone();
            for (party, tracks) in parties.iter().zip(&tracks) {
                let mut most = of(party, &self.stable);
                most.extend(of(party, &ends));
                let mut cuts = self.epochs(party, tracks);
                let fits = |(cut, is_exact): &(PartitionOffsets, bool)| {
                    (*is_exact || tracks.len() == 1) && covers(&most, cut)
                };
                ends.extend(cuts.find(fits)?.0);
            }
            if ends == before {
                return Some(ends);
            }
        }
    }

    /// The records that the views have taken beyond the `chosen` ends of their inputs. No two cuts of a group have the same ends.
    pub(super) fn beyond(&self, index: &PointIndex, chosen: &PartitionOffsets) -> PartitionRanges {
        let (parties, mut beyond) = (self.parties(index), PartitionRanges::new());
        for (name, track) in parties
            .iter()
            .flat_map(|it| &it.tracks)
            .filter(|it| it.1.entry.is_input)
        {
            let (topic, tracks) = (&self.topics[*name], [*track]);
            let mut versions = PointIndex::common(&tracks).map(|it| it[0]);
            let found = versions.find(|it| {
                it.ends_of(topic)
                    .all(|(place, end)| chosen.get(&place) == Some(&end))
            });
            let ranges = found.into_iter().flat_map(|it| &it.beyond);
            beyond.extend(ranges.map(|(at, it)| ((topic.name.clone(), *at), it.clone())));
        }
        beyond
    }

    /// A view that has rows from a switch, but no point yet. On a cluster without points, none will come.
    fn missing_point(&self, index: &PointIndex) -> Option<BlockingWriter> {
        for topic in self.topics.values().filter(|_| !index.is_empty()) {
            if let Some(WriterRole::View {
                needs_point: true,
                is_stalled,
                ..
            }) = self.roles.get(&topic.name)
                && topic.ends().any(|(_, end)| end > 0)
                && index
                    .writer_of(topic)
                    .is_none_or(|(_, it)| it.newest().is_none())
            {
                return Some(BlockingWriter {
                    topic: topic.name.clone(),
                    is_stalled: *is_stalled,
                    uncovered: None,
                });
            }
        }
        None
    }

    /// Changes while a writer gets closer to the floors. Mere activity doesn't count, because another view of its group may have failed.
    pub(super) fn progress(&self, index: &PointIndex) -> Vec<i64> {
        let mut progress = Vec::new();
        for party in self.parties(index) {
            let tracks = Vec::from_iter(party.tracks.values().copied());
            for (ends, _) in self.epochs(&party, &tracks).take(1) {
                progress.extend((ends.iter()).map(|(place, end)| self.floors[place].min(*end)));
            }
            let is_behind = |track: &&&Track| {
                track.entry.is_partial || track.newest().is_some_and(|it| it.until.is_some())
            };
            progress.extend((tracks.iter().filter(is_behind)).map(|it| it.serial.cast_signed()));
        }
        progress
    }

    fn parties<'b>(&'b self, index: &'b PointIndex) -> Vec<Party<'b>> {
        self.simplified(self.all_parties(index))
    }

    fn all_parties<'b>(&'b self, index: &'b PointIndex) -> Vec<Party<'b>> {
        let mut all = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (name, topic) in &self.topics {
            let Some((writer, track)) = index.writer_of(topic) else {
                continue;
            };
            match (self.roles.get(name), track.newest()) {
                (Some(WriterRole::View { origins, .. }), Some(_)) => {
                    let tracks = all.entry((writer, true)).or_default();
                    let origins = origins.iter().filter_map(|it| self.topics.get(it));
                    let inputs =
                        origins.filter_map(|it| Some((&it.name, index.track(writer, it)?)));
                    tracks.extend(inputs.filter(|(_, it)| it.entry.is_input));
                    tracks.insert(name, track);
                }
                // A first backfill or snapshot is read as far as it has got.
                (Some(WriterRole::Flink), _) | (_, None) => {}
                _ => drop(all.entry((writer, false)).or_default().insert(name, track)),
            }
        }
        let parties = all.into_iter().map(|((writer, has_views), tracks)| Party {
            writer,
            has_views,
            tracks,
        });
        parties.collect()
    }

    /// Leaves out what can't make the result wrong, so that the query doesn't wait for it.
    fn simplified<'b>(&self, parties: Vec<Party<'b>>) -> Vec<Party<'b>> {
        let (groups, mut others): (Vec<_>, Vec<_>) =
            parties.into_iter().partition(|it| it.has_views);
        // A group stops only where the writer of its inputs allows.
        others.retain(|party| {
            let has_all =
                |group: &Party| (party.tracks.keys()).all(|it| group.tracks.contains_key(it));
            !groups.iter().any(has_all)
        });
        let mut parties = Vec::from_iter(groups.into_iter().chain(others));
        let mut counts = BTreeMap::<&Str, usize>::new();
        for name in parties.iter().flat_map(|it| it.tracks.keys()) {
            *counts.entry(*name).or_default() += 1;
        }
        for party in &mut parties {
            (party.tracks).retain(|name, _| {
                self.roles.contains_key(*name) || self.tied.contains(*name) || counts[name] > 1
            });
            // A writer announces a topic before it writes there. So the topics of its earlier runs stand still.
            let run = party.tracks.values().map(|it| it.entry.run).max();
            let moves = |it: &Track| Some(it.entry.run) == run || it.entry.is_partial;
            party.tracks.retain(|_, it| party.has_views || moves(it));
        }
        let is_silent = |it: &Party| self.silent.get(it.writer) == Some(&it.serial());
        parties.retain(|it| !(it.tracks.is_empty() || (self.is_plain(it) && is_silent(it))));
        parties
    }

    /// True if the topics fit together after each commit. That isn't so for several views, because one may be behind.
    fn is_plain(&self, party: &Party) -> bool {
        let is_partial = |(name, track): (&&Str, &&Track)| {
            track.entry.is_partial || self.partial.contains(*name)
        };
        (!party.has_views || party.tracks.len() == 1) && !party.tracks.iter().any(is_partial)
    }

    /// The ends at each common epoch, newest first, and whether they are exact.
    fn epochs<'b>(
        &'b self,
        party: &'b Party,
        tracks: &'b [&'b Track],
    ) -> impl Iterator<Item = (PartitionOffsets, bool)> {
        PointIndex::common(tracks).map(|versions| {
            let all = versions.iter().zip(party.tracks.keys());
            let ends = all.flat_map(|(version, name)| version.ends_of(&self.topics[*name]));
            (ends.collect(), versions.iter().all(|it| it.is_exact()))
        })
    }

    /// The ends that a party allows, newest first.
    fn cuts(&self, party: &Party) -> Vec<PartitionOffsets> {
        let (mut floors, published) = (of(party, &self.floors), of(party, &self.published));
        let (tracks, mut cuts) = (Vec::from_iter(party.tracks.values().copied()), Vec::new());
        for (mut ends, is_exact) in self.epochs(party, &tracks) {
            // A later point covers each commit that was visible at the start. So any other records are those of other producers.
            if (!party.has_views || tracks.len() == 1) && !covers(&published, &ends) {
                raise(&mut ends, &floors);
            }
            if !covers(&ends, &floors) {
                break;
            }
            if is_exact || tracks.len() == 1 {
                cuts.push(ends);
            }
        }
        // Without an open transaction, the stable ends split no commit. Nor does that of a single partition.
        let is_quiet = |ends: &PartitionOffsets| of(party, ends) == floors;
        if self.is_plain(party)
            && (floors.len() == 1 || self.log_ends.as_ref().is_some_and(is_quiet))
        {
            raise(&mut floors, &published);
            cuts.push(floors);
        }
        cuts
    }

    fn blocker(&self, party: &Party) -> BlockingWriter {
        let is_stalled = |name: &&Str| {
            matches!(
                self.roles.get(*name),
                Some(WriterRole::View {
                    is_stalled: true,
                    ..
                })
            )
        };
        let is_plain = self.is_plain(party);
        let names = party.tracks.keys().copied();
        let stalled = names.clone().find(is_stalled).filter(|_| !is_plain);
        // The user may not know of the topics that the query doesn't name.
        let read = party.tracks.iter();
        let read = read.filter(|(name, _)| self.roles.contains_key(**name));
        let last = read.min_by_key(|(_, it)| {
            let until = it.newest().and_then(|it| it.until);
            // A stale view has every epoch, but with old rows.
            let is_fresh = it.newest().is_none_or(|it| it.accuracy != Accuracy::Stale);
            let entry = &it.entry;
            (
                entry.is_input,
                is_fresh,
                entry.run,
                until.unwrap_or(u64::MAX),
            )
        });
        let topic = (stalled.or(last.map(|it| *it.0))).or(self.roles.keys().next());
        BlockingWriter {
            topic: topic.cloned().unwrap_or_default(),
            is_stalled: stalled.is_some(),
            uncovered: is_plain.then(|| (party.writer.clone(), party.serial())),
        }
    }
}

/// The offsets of a party's topics.
fn of(party: &Party, all: &PartitionOffsets) -> PartitionOffsets {
    let own = (all.iter()).filter(|(place, _)| party.tracks.contains_key(&place.0));
    own.map(|(place, end)| (place.clone(), *end)).collect()
}
