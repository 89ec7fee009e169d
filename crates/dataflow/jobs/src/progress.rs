//! How far a job is: the record in its state topic that every step replaces.
//!
//! Its format is text, so that people can read it:
//!
//! ```text
//! 1 7 0
//! AAAAAAAAAAAAAAAAAAAAAQ orders 0 1200
//! ```
//!
//! The first line has the version of the format, the number of the worker, and the number of skipped records. The others have a topic id, a
//! topic, a partition, and the next offset to read.
//!
//! A job with many partitions writes version 2. Its text is the same, but each further line is a record of its own, and so is each further
//! line of the clock: see [`crate::lines`]. A reader of version 1 would miss those records and start over, so it must refuse.

use std::collections::BTreeMap;
use std::fmt::Write;

use mainstem_protocol::Str;

use crate::limits::FEW_PARTITIONS;
use crate::log::Topic;

const WHOLE: u64 = 1;
const SPLIT: u64 = 2;

/// The next offset to read of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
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
    pub(crate) fn new(positions: &[Position]) -> Self {
        let entry = |old: &Position| ((old.topic_id.clone(), old.partition), old.next);
        Self(positions.iter().map(entry).collect())
    }

    /// The next offset to read of a partition, if one is stored.
    pub(crate) fn next(&self, topic: &Topic, partition: i32) -> Option<i64> {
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
    pub(crate) positions: Vec<Position>,
}

impl Progress {
    /// True if each position is a record of its own.
    pub(crate) fn is_split(&self) -> bool {
        self.positions.len() > FEW_PARTITIONS
    }

    pub(crate) fn encode(&self) -> String {
        let version = if self.is_split() { SPLIT } else { WHOLE };
        let mut text = format!("{version} {} {}\n", self.worker, self.skipped);
        for Position {
            topic_id,
            topic,
            partition,
            next,
        } in &self.positions
        {
            // Writing to a string can't fail.
            let _ = writeln!(text, "{topic_id} {topic} {partition} {next}");
        }
        text
    }

    /// `None` if the text has another format.
    pub(crate) fn decode(text: &[u8]) -> Option<Self> {
        let mut lines = std::str::from_utf8(text).ok()?.lines();
        let mut first = lines.next()?.split(' ').map(str::parse);
        let mut number = || first.next()?.ok();
        if !matches!(number()?, WHOLE | SPLIT) {
            return None;
        }
        let (worker, skipped) = (number()?, number()?);
        let position = |line: &str| {
            let mut parts = line.split(' ');
            Some(Position {
                topic_id: Str::from(parts.next()?),
                topic: Str::from(parts.next()?),
                partition: parts.next()?.parse().ok()?,
                next: parts.next()?.parse().ok()?,
            })
        };
        Some(Self {
            worker,
            skipped,
            positions: lines.map(position).collect::<Option<_>>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_does_not_change() {
        let orders = Position {
            topic_id: Str::from("AAAAAAAAAAAAAAAAAAAAAQ"),
            topic: Str::from("orders"),
            partition: 0,
            next: 1200,
        };
        let progress = Progress {
            worker: 7,
            skipped: 3,
            positions: vec![orders],
        };
        let text = "1 7 3\nAAAAAAAAAAAAAAAAAAAAAQ orders 0 1200\n";
        assert_eq!(progress.encode(), text);
        assert_eq!(Progress::decode(text.as_bytes()), Some(progress));
        for text in ["", "3 7 3\n", "1 7\n", "1 7 3\nid orders 0\n", "\u{1}"] {
            assert_eq!(Progress::decode(text.as_bytes()), None, "{text:?}");
        }
    }
}
