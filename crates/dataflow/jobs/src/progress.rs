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

use std::fmt::Write;

use mainstem_protocol::Str;

use crate::log::Topic;

const VERSION: u64 = 1;

/// The next offset to read of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// If the topic is deleted and created again, its id changes and its offsets start at 0.
    pub topic_id: Str,
    pub topic: Str,
    pub partition: i32,
    pub next: i64,
}

/// The next offset to read of a partition, if one is stored.
pub(crate) fn next(stored: &[Position], topic: &Topic, partition: i32) -> Option<i64> {
    let mut stored = stored.iter();
    let found = stored.find(|old| old.topic_id == topic.id && old.partition == partition);
    found.map(|old| old.next)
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
    pub(crate) fn encode(&self) -> String {
        let mut text = format!("{VERSION} {} {}\n", self.worker, self.skipped);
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
        if number()? != VERSION {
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
        for text in ["", "2 7 3\n", "1 7\n", "1 7 3\nid orders 0\n", "\u{1}"] {
            assert_eq!(Progress::decode(text.as_bytes()), None, "{text:?}");
        }
    }
}
