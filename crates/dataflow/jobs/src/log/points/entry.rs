//! What a commit point says about one topic. The key of its record is the writer, a space and the topic. The value is text:
//!
//! ```text
//! 1 1767225600000 AAAAAAAAAAAAAAAAAAAAAQ - 41 - 1200 0 977
//! ```
//!
//! It has the version of the format, the writer's run, the topic id and the flags. Then come the first epoch, the last one or `-`, and the end
//! of each partition, unless the run has no version of the topic. A note follows on further lines. The end of an input can have
//! [ranges](OffsetRanges) after it, which also belong to the cut: `977+980-984`.
//!
//! Compaction keeps only the last entry. So one without a version repeats the last version that the topic has had. That follows the flags, with its
//! run and the number of its [`Accuracy`]: `p@1767225000000,0,41,-,1200,0,977`.

use std::collections::BTreeMap;
use std::fmt::Write;

use mainstem_client::cut::OffsetRanges;
use mainstem_protocol::Str;

use crate::log::{LogTopic, TopicPartition};

const FORMAT: &str = "1";
const NONE: &str = "-";
const INPUT: char = 'i';
const PARTIAL: char = 'p';
const INEXACT: char = 'x';
const STALE: char = 's';
const FINAL: char = 'f';
const GONE: char = 'g';

/// How well a topic matches the input of some epochs. The later variants are worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Accuracy {
    Exact,
    /// It lacks a part of them, or has more. That is true of a view that holds back a partition for its watermark.
    Inexact,
    /// It is right for an earlier epoch, because its view or one before it stands still. Nobody may combine it with other topics.
    Stale,
}

/// The contents of a topic during some epochs of its writer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicVersion {
    pub since: u64,
    /// The last epoch. `None`: all until the next version.
    pub until: Option<u64>,
    /// By partition.
    pub ends: Vec<i64>,
    /// See [`mainstem_client::cut::TransactionCut::beyond`]. Only an input has some.
    pub beyond: BTreeMap<i32, OffsetRanges>,
    pub accuracy: Accuracy,
}

/// What a commit point says about one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommitPointEntry {
    /// Grows with each start of the writer. Epochs compare only within a run.
    pub run: i64,
    pub topic_id: Str,
    /// True if the writer only reads the topic. The version then says how far.
    pub is_input: bool,
    /// True if records after the version's ends may be part of an unfinished epoch.
    pub is_partial: bool,
    /// True if the view has completed the last epoch that it computes in this run.
    pub is_final: bool,
    /// True if the writer has given the topic up for good, so that no reader waits for its next epoch.
    pub is_gone: bool,
    pub version: Option<TopicVersion>,
    /// Without a version: the last one before this entry, with its run. [`PointWriter`](crate::points::PointWriter) sets it.
    pub earlier: Option<(i64, TopicVersion)>,
    /// What the writer tells the topic's readers. See [`notes`](super::notes).
    pub note: Option<Str>,
}

impl TopicVersion {
    pub fn is_exact(&self) -> bool {
        self.accuracy == Accuracy::Exact
    }

    fn encode(&self, separator: char, text: &mut String) {
        let until = self.until.map_or(NONE.to_owned(), |it| it.to_string());
        // Writing to a string can't fail.
        let _ = write!(text, "{separator}{}{separator}{until}", self.since);
        for (partition, end) in (0..).zip(&self.ends) {
            let beyond = self.beyond.get(&partition).unwrap_or(OffsetRanges::NONE);
            let _ = write!(text, "{separator}{end}{beyond}");
        }
    }

    fn decode<'a>(accuracy: Accuracy, mut words: impl Iterator<Item = &'a str>) -> Option<Self> {
        let mut version = Self {
            since: words.next()?.parse().ok()?,
            until: match words.next()? {
                NONE => None,
                until => Some(until.parse().ok()?),
            },
            ends: Vec::new(),
            beyond: BTreeMap::new(),
            accuracy,
        };
        for (partition, word) in (0..).zip(words) {
            let (end, beyond) = OffsetRanges::split(word)?;
            version.ends.push(end.parse().ok()?);
            (version.beyond).extend((!beyond.is_empty()).then_some((partition, beyond)));
        }
        Some(version)
    }

    /// The end of each partition of a topic. A partition that was added later is empty.
    pub fn ends_of<'a>(
        &'a self,
        topic: &'a LogTopic,
    ) -> impl Iterator<Item = (TopicPartition, i64)> + 'a {
        topic.places().map(|place| {
            let end = usize::try_from(place.1)
                .ok()
                .and_then(|at| self.ends.get(at));
            (place, end.copied().unwrap_or(0))
        })
    }
}

impl CommitPointEntry {
    pub(super) fn encode(&self) -> String {
        let accuracy = (self.version.as_ref()).map_or(Accuracy::Exact, |it| it.accuracy);
        let flags = [
            (self.is_input, INPUT),
            (self.is_partial, PARTIAL),
            (accuracy != Accuracy::Exact, INEXACT),
            (accuracy == Accuracy::Stale, STALE),
            (self.is_final, FINAL),
            (self.is_gone, GONE),
        ];
        let flags = String::from_iter(flags.iter().filter(|it| it.0).map(|it| it.1));
        let flags = if flags.is_empty() { NONE } else { &flags };
        let mut text = format!("{FORMAT} {} {} {flags}", self.run, self.topic_id);
        if let Some((run, version)) = &self.earlier {
            let _ = write!(text, "@{run},{}", version.accuracy as u8);
            version.encode(',', &mut text);
        }
        if let Some(version) = &self.version {
            version.encode(' ', &mut text);
        }
        if let Some(note) = &self.note {
            let _ = write!(text, "\n{note}");
        }
        text
    }

    /// `None` if the text has another format.
    pub(super) fn decode(text: &[u8]) -> Option<Self> {
        const ACCURACIES: [Accuracy; 3] = [Accuracy::Exact, Accuracy::Inexact, Accuracy::Stale];
        let mut lines = str::from_utf8(text).ok()?.splitn(2, '\n');
        let mut words = lines.next()?.split(' ').peekable();
        words.next().filter(|it| *it == FORMAT)?;
        let (run, topic_id) = (words.next()?.parse().ok()?, Str::from(words.next()?));
        let mut parts = words.next()?.splitn(2, '@');
        let flags = parts.next()?;
        let earlier = match parts.next().map(|it| it.split(',')) {
            Some(mut words) => {
                let run = words.next()?.parse().ok()?;
                let accuracy = *ACCURACIES.get(words.next()?.parse::<usize>().ok()?)?;
                Some((run, TopicVersion::decode(accuracy, words)?))
            }
            None => None,
        };
        let accuracy = ACCURACIES[flags.matches([INEXACT, STALE]).count().min(2)];
        Some(Self {
            run,
            topic_id,
            is_input: flags.contains(INPUT),
            is_partial: flags.contains(PARTIAL),
            is_final: flags.contains(FINAL),
            is_gone: flags.contains(GONE),
            version: match words.peek() {
                Some(_) => Some(TopicVersion::decode(accuracy, words)?),
                None => None,
            },
            earlier,
            note: lines.next().map(Str::from),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_does_not_change() {
        for text in [
            "1 7 id - 41 - 1200 0",
            "1 7 id ipxf 3 4 9",
            "1 7 id xsg 3 4 9",
            "1 7 id p",
            "1 7 id i 3 - 9+11-13+15-16 4",
            "1 7 id p@6,1,41,-,1200,0",
            "1 7 id -\na\nb",
        ] {
            assert_eq!(
                CommitPointEntry::decode(text.as_bytes()).unwrap().encode(),
                text
            );
        }
        let version = CommitPointEntry::decode(b"1 7 id x 3 4 9")
            .unwrap()
            .version
            .unwrap();
        assert_eq!((version.since, version.until), (3, Some(4)));
        assert_eq!(
            (version.ends, version.accuracy),
            (vec![9], Accuracy::Inexact)
        );
        for text in ["", "2 7 id -", "1 7 id", "1 7 id - 3", "1 7 id - 3 - x"] {
            assert_eq!(CommitPointEntry::decode(text.as_bytes()), None, "{text}");
        }
    }
}
