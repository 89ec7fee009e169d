//! The recent commit points of all writers, by topic. Pure.
//!
//! Example: view `a` has versions for epochs 1 to 4 and from 5 on. View `b` is behind, and has one for epoch 3 alone. Then the newest epoch
//! that they have in common is 3, where `a` has its first version.

use std::collections::{BTreeMap, VecDeque};

use mainstem_protocol::Str;

use super::{CommitPointEntry, TopicVersion};
use crate::limits::POINT_VERSIONS;
use crate::log::LogTopic;

/// What one writer has published about one topic.
#[derive(Clone, Debug)]
pub struct Track {
    /// The newest one.
    pub entry: CommitPointEntry,
    /// When it was published, by the writer's clock.
    pub published_at: i64,
    /// Grows with each entry of any writer.
    pub serial: u64,
    /// Each with its run, oldest first.
    versions: VecDeque<(i64, TopicVersion)>,
}

impl Track {
    /// The newest version of any run.
    pub fn newest(&self) -> Option<&TopicVersion> {
        self.versions.back().map(|(_, version)| version)
    }

    fn add(&mut self, run: i64, new: TopicVersion) {
        // The log has lost records, so the older ends would now split other transactions.
        if self.newest().is_some_and(|last| {
            last.ends
                .iter()
                .zip(&new.ends)
                .any(|(last, new)| last > new)
        }) {
            self.versions.clear();
        }
        self.versions
            .pop_back_if(|(own, last)| *own == run && last.since >= new.since);
        if let Some((_, last)) = self.versions.back_mut().filter(|(own, _)| *own == run) {
            last.until.get_or_insert(new.since.saturating_sub(1));
        }
        if self.versions.len() == POINT_VERSIONS {
            self.versions.pop_front();
        }
        self.versions.push_back((run, new));
    }

    /// The last version that begins no later than this run and epoch.
    fn at(&self, wanted: (i64, u64)) -> Option<&(i64, TopicVersion)> {
        let after = (self.versions).partition_point(|(run, it)| (*run, it.since) <= wanted);
        self.versions.get(after.checked_sub(1)?)
    }
}

/// The recent commit points of all writers.
#[derive(Clone, Debug, Default)]
pub struct PointIndex {
    /// By topic and writer.
    tracks: BTreeMap<Str, BTreeMap<Str, Track>>,
    serial: u64,
    /// The entries with a note.
    notes: usize,
    /// Grows when a writer names a new topic or partition. A reader may then lack a part of a transaction until it looks at its inputs.
    pub announcements: u64,
    /// The offset up to which the topic of points has been read. `None` before that is of use.
    pub(super) position: Option<i64>,
    /// True if this process lacks the right to read points.
    pub is_denied: bool,
}

impl PointIndex {
    pub(crate) fn add(
        &mut self,
        writer: &Str,
        topic: &Str,
        entry: CommitPointEntry,
        published_at: i64,
    ) {
        self.serial += 1;
        let tracks = self.tracks.entry(topic.clone()).or_default();
        let track = tracks.entry(writer.clone()).or_insert_with(|| Track {
            entry: entry.clone(),
            published_at,
            serial: 0,
            versions: VecDeque::new(),
        });
        // A fenced writer may still publish its last point.
        if entry.run < track.entry.run {
            return;
        }
        let width = |version: Option<&TopicVersion>| version.map(|it| it.ends.len());
        let is_new = track.serial == 0
            || entry.topic_id != track.entry.topic_id
            || width(entry.version.as_ref()) > width(track.newest());
        self.announcements += u64::from(is_new);
        if entry.topic_id != track.entry.topic_id {
            track.versions.clear();
        }
        if let Some((run, version)) = &entry.earlier
            && (track.versions.back())
                .is_none_or(|(own, last)| (*own, last.since) <= (*run, version.since))
        {
            track.add(*run, version.clone());
        }
        if let Some(version) = &entry.version {
            track.add(entry.run, version.clone());
        }
        self.notes += usize::from(entry.note.is_some());
        self.notes -= usize::from(track.serial > 0 && track.entry.note.is_some());
        (track.entry, track.published_at, track.serial) = (entry, published_at, self.serial);
    }

    /// False if no reader needs to look for [notes](super::notes).
    pub fn has_notes(&self) -> bool {
        self.notes > 0
    }

    /// Drops all older versions. Compaction may have removed the entries that end them.
    pub(super) fn keep_newest(&mut self) {
        for track in self.tracks.values_mut().flat_map(BTreeMap::values_mut) {
            track
                .versions
                .drain(..track.versions.len().saturating_sub(1));
        }
    }

    /// What a process finds that starts after compaction.
    pub(crate) fn compacted(&self) -> Self {
        let all = self.tracks.iter().flat_map(|(topic, tracks)| {
            tracks
                .iter()
                .map(move |(writer, track)| (writer, topic, track))
        });
        let mut all = Vec::from_iter(all);
        all.sort_by_key(|(.., track)| track.serial);
        let mut new = Self {
            serial: self.serial,
            announcements: self.announcements,
            ..Self::default()
        };
        for (writer, topic, track) in all {
            if let Some(entry) = CommitPointEntry::decode(track.entry.encode().as_bytes()) {
                new.add(writer, topic, entry, track.published_at);
            }
        }
        new
    }

    /// The last version that any writer has published for a topic, with its run.
    pub(crate) fn last_version(&self, topic: &str, id: &Str) -> Option<&(i64, TopicVersion)> {
        let tracks = self.tracks_of(topic).map(|(_, track)| track);
        let written = tracks.filter(|it| !it.entry.is_input && it.entry.topic_id == *id);
        let last = written
            .filter(|it| !it.versions.is_empty())
            .max_by_key(|it| it.serial);
        last?.versions.back()
    }

    /// The topics whose last writer has left a part of an epoch.
    pub(crate) fn partial_topics(&self) -> impl Iterator<Item = &Str> {
        self.tracks.iter().filter_map(|(topic, tracks)| {
            let written = tracks.values().filter(|it| !it.entry.is_input);
            written
                .max_by_key(|it| it.serial)?
                .entry
                .is_partial
                .then_some(topic)
        })
    }

    pub fn is_empty(&self) -> bool {
        self.tracks.is_empty()
    }

    /// The entries of a writer for a topic that it writes or reads.
    pub fn track(&self, writer: &str, topic: &LogTopic) -> Option<&Track> {
        let track = self.tracks.get(&topic.name)?.get(writer)?;
        (track.entry.topic_id == topic.id).then_some(track)
    }

    /// The writer that has published last about a topic that it writes.
    pub fn writer_of(&self, topic: &LogTopic) -> Option<(&Str, &Track)> {
        let tracks = self.tracks.get(&topic.name)?.iter();
        let written = tracks.filter(|(_, it)| !it.entry.is_input && it.entry.topic_id == topic.id);
        written.max_by_key(|(_, track)| track.serial)
    }

    /// The entries of all writers for a name, whichever topic had it then.
    pub(super) fn tracks_of<'a>(
        &'a self,
        name: &str,
    ) -> impl Iterator<Item = (&'a Str, &'a Track)> + use<'a> {
        self.tracks.get(name).into_iter().flatten()
    }

    /// The topics of a writer, in any of its runs.
    pub fn topics_of<'a>(&'a self, writer: &'a str) -> impl Iterator<Item = (&'a Str, &'a Track)> {
        let tracks = self.tracks.iter();
        tracks.filter_map(move |(topic, tracks)| Some((topic, tracks.get(writer)?)))
    }

    /// The combinations of versions that share an epoch, newest first. Each has a version for every track.
    pub fn common<'a>(tracks: &'a [&'a Track]) -> impl Iterator<Item = Vec<&'a TopicVersion>> {
        let mut latest = Some((i64::MAX, u64::MAX));
        std::iter::from_fn(move || {
            loop {
                let found = tracks.iter().map(|track| track.at(latest?));
                let found = found.collect::<Option<Vec<_>>>()?;
                let first = found.iter().map(|(run, it)| (*run, it.since)).max()?;
                let ends = found
                    .iter()
                    .map(|(run, it)| (*run, it.until.unwrap_or(u64::MAX)));
                let last = ends.min()?;
                if last < first {
                    latest = Some(last);
                    continue;
                }
                latest = Some(match first.1.checked_sub(1) {
                    Some(before) => (first.0, before),
                    None => (first.0 - 1, u64::MAX),
                });
                return Some(found.into_iter().map(|(_, version)| version).collect());
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Entries are a topic, a run, the first and the last epoch, and an end. The result has the ends of `a` and `b`, newest first.
    #[test]
    fn topics_have_epochs_in_common() {
        for (entries, wanted) in [
            (
                &["a 1 1 - 10", "b 1 1 - 20", "a 1 5 - 15"][..],
                "15,20 10,20",
            ),
            (&["a 1 1 - 10", "a 1 5 - 15", "b 1 3 3 23"], "10,23"),
            (&["a 1 1 2 10", "a 1 5 - 15", "b 1 3 4 23"], ""),
            (
                &["a 1 1 - 10", "b 1 1 - 20", "b 1 1 1 20", "a 1 2 - 12"],
                "10,20",
            ),
            (&["a 1 7 - 10", "b 1 7 - 20", "a 2 1 - 15"], "10,20"),
            (&["a 2 0 - 15", "b 2 0 - 25", "a 1 9 - 10"], "15,25"),
        ] {
            let (mut index, writer) = (PointIndex::default(), Str::from("w"));
            for entry in entries {
                let (topic, rest) = entry.split_once(' ').unwrap();
                let text = format!("1 {}", rest.replacen(' ', " id - ", 1));
                index.add(
                    &writer,
                    &topic.into(),
                    CommitPointEntry::decode(text.as_bytes()).unwrap(),
                    0,
                );
            }
            let tracks = Vec::from_iter(index.topics_of("w").map(|(_, track)| track));
            let found = PointIndex::common(&tracks)
                .map(|it| format!("{},{}", it[0].ends[0], it[1].ends[0]));
            assert_eq!(Vec::from_iter(found).join(" "), wanted, "{entries:?}");
        }
    }
}
