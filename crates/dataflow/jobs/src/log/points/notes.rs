//! What a capture source tells the readers of its topics: that a topic differs from its table, or that the first snapshot is unfinished.
//!
//! Notes travel with the commit points, because every query and job reads those already, with the login of its process. There are three kinds:
//!
//! | writer | topic | note |
//! |---|---|---|
//! | the source's task | a topic that it writes | a [`DriftNote`] |
//! | [`VERIFIER`] | the same topic | a copy of that note, after a comparison has found the topic equal to its table |
//! | [`SNAPSHOTS`] | the start of the source's topic names, and `*` | the connector's name, until its first snapshot is complete |

use mainstem_problem::{Problem, ProblemKind, Subject};
use mainstem_protocol::Str;

use super::{CommitPointEntry, PointIndex};

/// No transactional id of a job or task is one of these.
pub const VERIFIER: &str = "(verified)";
pub const SNAPSHOTS: &str = "(snapshots)";

const COLUMNS: &str = "columns";
const ROWS: &str = "rows";

/// Why a topic differs from its table. It is stored as `7.3:rows the table was truncated`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DriftNote<'a> {
    /// Changes with each new drift. It has no space and no colon.
    pub mark: &'a str,
    /// True if the table's columns have changed.
    pub is_about_columns: bool,
    pub cause: &'a str,
}

impl<'a> DriftNote<'a> {
    pub fn encode(&self) -> Str {
        let kind = if self.is_about_columns { COLUMNS } else { ROWS };
        format!("{}:{kind} {}", self.mark, self.cause).into()
    }

    pub fn decode(stored: &'a str) -> Option<Self> {
        let (head, cause) = stored.split_once(' ')?;
        let (mark, is_about_columns) = match head.split_once(':') {
            Some((mark, kind)) => (mark, kind == COLUMNS),
            // Stored text: release 0.5 wrote no kind, but each of its causes about columns has this word.
            None => (head, cause.contains("column")),
        };
        Some(Self {
            mark,
            is_about_columns,
            cause,
        })
    }
}

/// An entry of one of those two writers. The last one counts, and `None` ends a note.
pub fn entry(note: Option<Str>) -> CommitPointEntry {
    CommitPointEntry {
        topic_id: Str::from_static("-"),
        is_input: true,
        note,
        ..CommitPointEntry::default()
    }
}

/// The name under which [`SNAPSHOTS`] publishes.
pub fn pattern(prefix: &str) -> Str {
    format!("{prefix}*").into()
}

impl PointIndex {
    /// The note of one writer.
    pub fn note(&self, writer: &str, name: &str) -> Option<&Str> {
        self.entry(writer, name)?.note.as_ref()
    }

    pub(super) fn entry(&self, writer: &str, name: &str) -> Option<&CommitPointEntry> {
        let (_, track) = self.tracks_of(name).find(|it| *it.0 == *writer)?;
        Some(&track.entry)
    }

    /// The warning for the readers of a topic that differs from its table.
    pub fn drift(&self, topic: &str) -> Option<Problem> {
        let written = self.tracks_of(topic).filter(|it| !it.1.entry.is_input);
        let (_, track) = written.max_by_key(|it| it.1.serial)?;
        let cause = DriftNote::decode(track.entry.note.as_ref()?)?.cause;
        let cause =
            format!("topic {topic} may differ from its table in the database, because {cause}");
        Some(Problem::new(ProblemKind::Drifted, cause).about(Subject::topic(topic)))
    }

    /// The connector that has yet to complete the first snapshot of a topic.
    pub fn first_snapshot(&self, topic: &str) -> Option<&Str> {
        let ends = topic.char_indices().map(|(at, _)| at);
        ends.rev()
            .find_map(|end| self.note(SNAPSHOTS, &pattern(&topic[..end])))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_note_without_a_kind_is_judged_by_its_cause() {
        for (stored, is_about_columns) in [
            ("7.3:rows table column_names was replaced", false),
            ("7.3:columns a field was added", true),
            ("7.3 its column a has another type", true),
            ("7.3 it was truncated: twice", false),
        ] {
            let note = DriftNote::decode(stored).unwrap();
            assert_eq!(
                (note.mark, note.is_about_columns),
                ("7.3", is_about_columns),
                "{stored}"
            );
            assert_eq!(DriftNote::decode(&note.encode()), Some(note));
        }
    }
}
