//! Moves the contents of a state topic to another job. The entries of the body stay as they are; those of the runtime name topics.

use std::collections::BTreeMap;

use mainstem_client::NewTopic;
use mainstem_protocol::Str;

use super::spread::{self, SPREAD};
use super::{BODY, CLOCK, CONFIGS, PROGRESS, RUNTIME, STAMP, new_topic};
use crate::clock::progress::{InputPosition, Progress};
use crate::log::LogTopic;
use crate::state::JobState;

/// The runtime's entries of a state topic.
#[derive(Debug, Default)]
pub struct JobCheckpoint(JobState);

impl JobCheckpoint {
    /// Applies a record of the topic. Returns false if it belongs to the body.
    pub fn load(&mut self, key: &[u8], value: Option<&[u8]>) -> bool {
        let own = key.strip_prefix(&[RUNTIME]);
        own.map(|key| self.0.load(key, value)).is_some()
    }

    fn progress(&self) -> Option<Progress> {
        let text = PROGRESS.get(&self.0);
        text.map_or(Some(Progress::default()), |text| Progress::decode(&text))
    }

    /// True if [`Self::moved`] has made them, with this number or a later one.
    pub fn are_from(&self, number: u64) -> bool {
        self.progress().is_some_and(|it| it.worker >= number)
    }

    /// The partitions of this topic that get the job's keys, if it keeps them in place.
    pub fn spread(&self, topic_id: &str) -> Option<u32> {
        spread::stored(&self.0, topic_id)
    }

    /// Takes that number from the job whose topic this one continues.
    pub fn take_spread(&mut self, old: &Self) {
        if let Some(entry) = old.0.get(SPREAD) {
            self.0.load(SPREAD, Some(entry));
        }
    }

    /// The entries for a job that continues at the ends of `copies`, which replace the topics with those names. `None` if they can't be read.
    ///
    /// `number` must exceed the count of all workers so far. Then a worker that still runs the earlier job gives up.
    pub fn moved(
        mut self,
        number: u64,
        copies: &BTreeMap<Str, LogTopic>,
    ) -> Option<BTreeMap<Vec<u8>, Vec<u8>>> {
        let mut progress = self.progress()?;
        progress.worker = number;
        progress.group = None;
        progress.snapshot = 0;
        for (name, copy) in copies {
            let count = progress.positions.len();
            progress.positions.retain(|it| it.topic != *name);
            let ends = copy
                .partitions
                .iter()
                .map(|(partition, range)| InputPosition {
                    topic_id: copy.id.clone(),
                    topic: copy.name.clone(),
                    partition: *partition,
                    next: range.end,
                });
            if progress.positions.len() < count {
                progress.positions.extend(ends);
            }
        }
        let is_split = progress.is_split();
        PROGRESS.put(&mut self.0, &progress.encode(), is_split);
        if let Some(clock) = CLOCK.get(&self.0) {
            let clock = String::from_utf8(clock).ok()?;
            let lines = clock.lines().map(|line| {
                let copied = line.split_once(' ').and_then(|(topic, rest)| {
                    Some(format!("{} {rest}\n", copies.get(&Str::from(topic))?.name))
                });
                copied.unwrap_or_else(|| format!("{line}\n"))
            });
            CLOCK.put(&mut self.0, &lines.collect::<String>(), is_split);
        }
        // A stamp belongs to a file of the other job.
        let entries = self.0.scan(b"").filter(|(key, _)| *key != STAMP);
        let entries = entries.map(|(key, value)| ([&[RUNTIME], key].concat(), value.to_vec()));
        Some(entries.collect())
    }
}

/// The record key for an entry of the body's state.
pub fn body_key(key: &[u8]) -> Vec<u8> {
    [&[BODY], key].concat()
}

pub fn new_state_topic(name: &str) -> NewTopic {
    new_topic(name, &CONFIGS)
}

/// A topic for dead letters or late records.
pub fn new_side_topic(name: &str) -> NewTopic {
    new_topic(name, &[("retention.ms", "-1")])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moved_job_continues_at_the_end_of_each_copy() {
        let mut job_checkpoint = JobCheckpoint::default();
        for (key, value) in [
            ("\0progress", "1 3 0\nA next 0 9 2\nB other 0 5 1\n"),
            ("\0clock", "7\nnext 0 9 0 100 false\n"),
            ("\0stamp", "x"),
        ] {
            assert!(job_checkpoint.load(key.as_bytes(), Some(value.as_bytes())));
        }
        assert!(!job_checkpoint.load(b"\x01row", None) && !job_checkpoint.are_from(100));
        let copy = LogTopic {
            name: "v".into(),
            id: "C".into(),
            growths: 0,
            partitions: [(0, 4..70)].into(),
        };
        let copies = [("next".into(), copy.clone()), ("unread".into(), copy)];
        let moved = job_checkpoint.moved(100, &copies.into()).unwrap();
        let values = moved.values().map(|it| String::from_utf8_lossy(it));
        assert!(values.eq([
            "7\nv 0 9 0 100 false\n",
            "3 100 0 -\nB other 0 5 1\nC v 0 70\n"
        ]));
    }
}
