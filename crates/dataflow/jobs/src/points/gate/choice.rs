//! Finds the commit point of one writer that a reader can stop at, or the reason why there is none.

use std::collections::BTreeMap;

use mainstem_protocol::Str;

use super::{Gate, Wait};
use crate::limits::CHECKPOINT_EPOCHS;
use crate::log::{JobLog, LogTopic, PartitionOffsets};
use crate::points::{Accuracy, PointIndex, TopicVersion, Track};

/// What the points of a writer allow.
pub(super) enum Choice {
    Cut {
        ends: PartitionOffsets,
        accuracy: Accuracy,
        /// True if a later cut was possible.
        is_checkpoint: bool,
    },
    /// Nothing was read since the cut.
    Nothing,
    /// The reader hasn't reached the next point.
    Ahead,
    /// The topics have no new epoch in common, because the view of this one is behind or stands still.
    Behind { topic: Str, is_stale: bool },
    /// They have none, and never will.
    Apart,
    /// Some records are after the last point of their topic.
    Uncovered { serial: u64 },
    /// The writer is in the middle of an epoch.
    Partial {
        published_at: i64,
        is_gone: bool,
        has_version: bool,
    },
}

impl Gate {
    pub(super) fn choose(
        &self,
        log: &impl JobLog,
        (writer, topics): (&Str, &[&LogTopic]),
        wait: &Wait,
        is_full: bool,
    ) -> Choice {
        let (points, read) = (log.points(), log.positions());
        let index = points.borrow();
        let tracks = topics.iter().map(|topic| index.track(writer, topic));
        let Some(tracks) = tracks.collect::<Option<Vec<&Track>>>() else {
            return Choice::Apart;
        };
        let is_settled = topics.iter().all(|it| self.is_settled(&it.name));
        if is_settled && !topics.iter().any(|it| self.is_ahead(read, it)) {
            return Choice::Nothing;
        }
        // The next look finds the new partitions, which may have a part of a transaction.
        let has_more = |(track, topic): (&&Track, &&LogTopic)| {
            track
                .newest()
                .is_some_and(|it| it.ends.len() > topic.partitions.len())
        };
        if self.has_checkpoints && tracks.iter().zip(topics).any(has_more) {
            return Choice::Ahead;
        }
        let (reached, next) = self.find_cuts(read, (&tracks, topics), wait, is_settled);
        if let Some(reached) = reached {
            return reached;
        }
        let is_uncovered = |(track, topic): (&&Track, &&LogTopic)| {
            let is_after = |(place, end)| read.get(&place) > Some(&end);
            track
                .newest()
                .is_none_or(|it| it.ends_of(topic).any(is_after))
        };
        let mut partial = tracks.iter().filter(|it| it.entry.is_partial);
        match (next, partial.clone().map(|it| it.published_at).max()) {
            (Some(next), _) if is_full => next,
            (None, Some(published_at)) => Choice::Partial {
                published_at,
                has_version: partial.clone().any(|it| it.newest().is_some()),
                is_gone: partial.all(|it| it.entry.is_gone),
            },
            (None, None) if tracks.iter().zip(topics).any(is_uncovered) => Choice::Uncovered {
                serial: last_serial(&index, writer, topics),
            },
            (Some(_), _) => Choice::Ahead,
            (None, None) => last_behind(&tracks, topics),
        }
    }

    /// The cut to take among those that were read, and the first one that wasn't.
    fn find_cuts(
        &self,
        read: &PartitionOffsets,
        (tracks, topics): (&[&Track], &[&LogTopic]),
        wait: &Wait,
        is_settled: bool,
    ) -> (Option<Choice>, Option<Choice>) {
        let cut_of = |versions: Vec<&TopicVersion>| {
            let all = versions.iter().zip(topics);
            let ends = all
                .flat_map(|(it, topic)| it.ends_of(topic))
                .collect::<BTreeMap<_, _>>();
            let since = versions.iter().map(|it| it.since).max().unwrap_or(0);
            let worst = versions.iter().map(|it| it.accuracy).max();
            (ends, worst.unwrap_or(Accuracy::Exact), since)
        };
        let is_usable = |(ends, ..): &(PartitionOffsets, Accuracy, u64)| {
            ends.iter()
                .all(|(place, end)| Some(end) >= self.limits.get(place))
        };
        let foreign = wait
            .foreign
            .clone()
            .map(|ends| (ends, Accuracy::Exact, 0))
            .filter(is_usable);
        let cuts = PointIndex::common(tracks).map(cut_of).take_while(is_usable);
        let cuts =
            cuts.filter(|(_, accuracy, _)| *accuracy != Accuracy::Stale || topics.len() == 1);
        let (mut reached, mut next, mut checkpoint) = (None, None, 0);
        for (ends, accuracy, since) in foreign.into_iter().chain(cuts) {
            let is_old = is_settled
                && ends
                    .iter()
                    .all(|(place, end)| Some(end) == self.limits.get(place));
            let is_read = ends.iter().all(|(place, end)| Some(end) <= read.get(place));
            let is_checkpoint = reached.is_some();
            let cut = Some(Choice::Cut {
                ends,
                accuracy,
                is_checkpoint,
            });
            match (is_read, is_checkpoint) {
                (true, true) if since <= checkpoint => {
                    return (if is_old { reached } else { cut }, next);
                }
                _ if is_old => {}
                (false, _) => next = cut,
                (true, true) => {}
                (true, false) => {
                    (reached, checkpoint) = (cut, since - since % CHECKPOINT_EPOCHS);
                    if !self.has_checkpoints || since == checkpoint {
                        break;
                    }
                }
            }
        }
        (reached, next)
    }
}

/// Why topics have no new epoch in common.
fn last_behind(tracks: &[&Track], topics: &[&LogTopic]) -> Choice {
    if tracks.len() == 1 || tracks.iter().any(|it| it.entry.is_gone) {
        return Choice::Apart;
    }
    let reached = tracks.iter().zip(topics).map(|(track, topic)| {
        let is_stale = track
            .newest()
            .is_some_and(|it| it.accuracy == Accuracy::Stale);
        let until = track.newest().map(|it| it.until.unwrap_or(u64::MAX));
        (!is_stale, track.entry.run, until, &topic.name)
    });
    reached
        .min()
        .map_or(Choice::Apart, |(is_fresh, .., topic)| Choice::Behind {
            topic: topic.clone(),
            is_stale: !is_fresh,
        })
}

pub(super) fn last_serial(index: &PointIndex, writer: &str, topics: &[&LogTopic]) -> u64 {
    let tracks = topics.iter().filter_map(|it| index.track(writer, it));
    tracks.map(|it| it.serial).max().unwrap_or(0)
}
