//! How a view asks a capture source to catch up with its database. No clocks are compared, and nothing is sent unless a view asks.
//!
//! Requests have numbers. The source notes where its database's log ends after it has seen one, and answers with that number once it has
//! committed everything before that end. Views that ask at once may use the same number, because each has found that nobody had asked for it yet.
//!
//! Both are entries of commit points, under the source's name with a prefix.

use std::collections::BTreeMap;

use mainstem_protocol::Str;

use super::{Accuracy, CommitPointEntry, PointIndex, TopicVersion, notes};
use crate::log::LogTopic;

const NO_TOPIC: Str = Str::from_static("-");
const ANSWERS: &str = "(answers) ";

/// A writer's name with its entries, for [`crate::JobLog::publish_point`].
pub type CatchUpMessage = (Str, [(Str, CommitPointEntry); 1]);

fn asker(source: &str) -> Str {
    format!("(asks) {source}").into()
}

fn answerer(source: &str) -> Str {
    format!("{ANSWERS}{source}").into()
}

/// The number is the entry's run, so a request that arrives late hides no newer one.
pub fn request(source: &str, number: u64) -> CatchUpMessage {
    let entry = CommitPointEntry {
        run: number.cast_signed(),
        ..notes::entry(None)
    };
    (asker(source), [(NO_TOPIC, entry)])
}

/// A source also sends one at its start, so that views know that it answers. Without a number, it is gone for good.
///
/// The [`notes::pattern`] stands for the topics that it may write. An empty table has no commit point that names its source.
pub fn answer(source: &str, run: i64, number: Option<u64>, pattern: Option<Str>) -> CatchUpMessage {
    let version = number.map(|since| TopicVersion {
        since,
        until: None,
        ends: Vec::new(),
        beyond: BTreeMap::new(),
        accuracy: Accuracy::Exact,
    });
    let entry = CommitPointEntry {
        run,
        version,
        ..notes::entry(pattern)
    };
    (answerer(source), [(NO_TOPIC, entry)])
}

impl PointIndex {
    /// The writer of a topic, or else the sources that may begin to write it.
    pub fn sources_of(&self, topic: &LogTopic) -> Vec<Str> {
        if let Some((writer, _)) = self.writer_of(topic) {
            return vec![writer.clone()];
        }
        let matching = self.tracks_of(&NO_TOPIC).filter_map(|(writer, track)| {
            let prefix = track.entry.note.as_ref()?.strip_suffix('*')?;
            writer
                .strip_prefix(ANSWERS)
                .filter(|_| topic.name.starts_with(prefix))
        });
        matching.map(Str::from).collect()
    }

    /// The number of the last request to a source.
    pub fn asked(&self, source: &str) -> u64 {
        let entry = self.entry(&asker(source), &NO_TOPIC);
        entry.map_or(0, |it| it.run.unsigned_abs())
    }

    /// The run of a source's last answer, and its number. `None` if it doesn't answer.
    pub fn answered(&self, source: &str) -> Option<(i64, u64)> {
        let entry = self.entry(&answerer(source), &NO_TOPIC)?;
        Some((entry.run, entry.version.as_ref()?.since))
    }
}
