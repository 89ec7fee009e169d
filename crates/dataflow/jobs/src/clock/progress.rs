//! How far a job is: the record in its state topic that every step replaces.
//!
//! Its format is text, so that people can read it:
//!
//! ```text
//! 3 7 0 mainstem.group:orders
//! AAAAAAAAAAAAAAAAAAAAAQ orders 0 1200 3
//! ```
//!
//! The first line has the version of the format, the number of the worker, the number of skipped records, and the transactional id of the
//! job's group, or `-`. The offset of the last snapshot of the state follows, if there is one. The other lines have a topic id, a topic, a
//! partition, the next offset to read, and the leader epoch of the last batch, if that is known.
//!
//! For a job with many partitions, each further line is a record of its own, and so is each further line of the clock: see
//! [`crate::state::lines`].
//!
//! In versions 1 and 2, the first line ends before the group.

use std::collections::BTreeMap;
use std::fmt::Write;

use mainstem_client::Epochs;
use mainstem_protocol::Str;

use crate::limits::FEW_PARTITIONS;
use crate::log::{LogTopic, TopicPartition};

const VERSION: u64 = 3;
const NO_GROUP: &str = "-";

/// The next offset to read of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InputPosition {
    /// If the topic is deleted and created again, its id changes and its offsets start at 0.
    pub topic_id: Str,
    pub topic: Str,
    pub partition: i32,
    pub next: i64,
}

/// Stored positions by topic id and partition.
#[derive(Debug, Default)]
pub(crate) struct Stored(BTreeMap<(Str, i32), i64>);

impl Stored {
    pub(crate) fn new(positions: &[InputPosition]) -> Self {
        let entry = |old: &InputPosition| ((old.topic_id.clone(), old.partition), old.next);
        Self(positions.iter().map(entry).collect())
    }

    /// Lowers the positions that are after these ends.
    pub(crate) fn cut(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
        ends: &BTreeMap<TopicPartition, i64>,
    ) {
        for ((topic, partition), end) in ends {
            if let Some(next) = self.0.get_mut(&(topics[topic].id.clone(), *partition)) {
                *next = (*next).min(*end);
            }
        }
    }

    /// The next offset to read of a partition, if one is stored.
    pub(crate) fn next(&self, topic: &LogTopic, partition: i32) -> Option<i64> {
        self.0.get(&(topic.id.clone(), partition)).copied()
    }
}

/// How far a job is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    /// Counts the workers that have run the job.
    pub(crate) worker: u64,
    /// Records that were deleted before the job could read them.
    pub(crate) skipped: u64,
    pub(crate) positions: Vec<InputPosition>,
    pub(crate) epochs: Epochs,
    /// The transactional id that may write the job's topics, besides its own.
    pub(crate) group: Option<Str>,
    /// The state topic has every entry again from this offset on.
    pub(crate) snapshot: i64,
}

impl Progress {
    /// True if each position is a record of its own.
    pub(crate) fn is_split(&self) -> bool {
        self.positions.len() > FEW_PARTITIONS
    }

    /// The epochs of these topics. Those of a deleted topic mean nothing in a new one.
    pub(crate) fn epochs_of(&self, topics: &BTreeMap<Str, LogTopic>) -> Epochs {
        let is_same = |old: &&InputPosition| {
            topics
                .get(&old.topic)
                .is_some_and(|it| it.id == old.topic_id)
        };
        let epochs = self.positions.iter().filter(is_same).filter_map(|old| {
            let place = (old.topic.clone(), old.partition);
            let epoch = *self.epochs.get(&place)?;
            Some((place, epoch))
        });
        epochs.collect()
    }

    pub(crate) fn encode(&self) -> String {
        let (worker, skipped) = (self.worker, self.skipped);
        let group = self.group.as_deref().unwrap_or(NO_GROUP);
        let mut text = match self.snapshot {
            0 => format!("{VERSION} {worker} {skipped} {group}\n"),
            snapshot => format!("{VERSION} {worker} {skipped} {group} {snapshot}\n"),
        };
        for InputPosition {
            topic_id,
            topic,
            partition,
            next,
        } in &self.positions
        {
            // Writing to a string can't fail.
            let _ = write!(text, "{topic_id} {topic} {partition} {next}");
            let _ = match self.epochs.get(&(topic.clone(), *partition)) {
                Some(epoch) => writeln!(text, " {epoch}"),
                None => writeln!(text),
            };
        }
        text
    }

    /// `None` if the text has another format.
    pub(crate) fn decode(text: &[u8]) -> Option<Self> {
        let mut lines = std::str::from_utf8(text).ok()?.lines();
        let mut first = lines.next()?.split(' ');
        let mut number = || first.next()?.parse().ok();
        let (version, worker, skipped) = (number()?, number()?, number()?);
        let group = match version {
            1..VERSION => None,
            VERSION => Some(Str::from(first.next()?)).filter(|id| *id != NO_GROUP),
            _ => return None,
        };
        let snapshot = first.next().map_or(Some(0), |it| it.parse().ok())?;
        let mut epochs = Epochs::new();
        let position = |line: &str| {
            let mut parts = line.split(' ');
            let position = InputPosition {
                topic_id: Str::from(parts.next()?),
                topic: Str::from(parts.next()?),
                partition: parts.next()?.parse().ok()?,
                next: parts.next()?.parse().ok()?,
            };
            if let Some(epoch) = parts.next() {
                epochs.insert(
                    (position.topic.clone(), position.partition),
                    epoch.parse().ok()?,
                );
            }
            Some(position)
        };
        let positions = lines.map(position).collect::<Option<_>>()?;
        Some(Self {
            worker,
            skipped,
            positions,
            epochs,
            group,
            snapshot,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_does_not_change() {
        let orders = InputPosition {
            topic_id: Str::from("AAAAAAAAAAAAAAAAAAAAAQ"),
            topic: Str::from("orders"),
            partition: 0,
            next: 1200,
        };
        let mut progress = Progress {
            worker: 7,
            skipped: 3,
            positions: vec![orders],
            ..Progress::default()
        };
        let text = "3 7 3 -\nAAAAAAAAAAAAAAAAAAAAAQ orders 0 1200\n";
        assert_eq!(progress.encode(), text);
        assert_eq!(Progress::decode(text.as_bytes()).as_ref(), Some(&progress));
        progress.epochs.insert(("orders".into(), 0), 5);
        let text = "3 7 3 -\nAAAAAAAAAAAAAAAAAAAAAQ orders 0 1200 5\n";
        assert_eq!(progress.encode(), text);
        assert_eq!(Progress::decode(text.as_bytes()), Some(progress.clone()));
        for old in ["1 7 3", "2 7 3"] {
            let old = text.replace("3 7 3 -", old);
            assert_eq!(Progress::decode(old.as_bytes()), Some(progress.clone()));
        }
        (progress.group, progress.snapshot) = (Some("g".into()), 9);
        let text = text.replace(" -", " g 9");
        assert_eq!(progress.encode(), text);
        assert_eq!(Progress::decode(text.as_bytes()), Some(progress));
        for text in [
            "",
            "3 7 3\n",
            "4 7 3 g\n",
            "1 7\n",
            "1 7 3\nid orders 0\n",
            "\u{1}",
        ] {
            assert_eq!(Progress::decode(text.as_bytes()), None, "{text:?}");
        }
    }
}
