//! Reads the headers of a dead letter. Jobs, connectors and contracts add theirs after those of the record.

use bytes::Bytes;
use mainstem_client::Record;
use mainstem_plugin::BadRecordKind;
use mainstem_protocol::dead_letter::{
    CONTRACT_STAGE, JOB, KIND, MESSAGE, OFFSET, PARTITION, PREFIXES, STAGE, TOPIC, TOPIC_ID,
};

/// Who set a record aside. Several owners can share a topic of dead letters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeadLetterOwner<'a> {
    Job(&'a str),
    Connector(&'a str),
    /// The contract of this topic.
    Contract(&'a str),
}

impl<'a> DeadLetterOwner<'a> {
    /// A noun, and the name. Stored progress has both.
    pub fn parts(self) -> (&'static str, &'a str) {
        match self {
            Self::Job(name) => ("job", name),
            Self::Connector(name) => ("connector", name),
            Self::Contract(name) => ("topic", name),
        }
    }
}

/// The origin and the cause of a dead letter, as far as its headers tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Envelope<'a> {
    pub owner: Option<DeadLetterOwner<'a>>,
    pub kind: BadRecordKind,
    pub cause: Option<&'a str>,
    pub topic: Option<&'a str>,
    pub topic_id: Option<&'a str>,
    pub partition: Option<i32>,
    pub offset: Option<i64>,
}

impl<'a> Envelope<'a> {
    pub fn of(letter: &'a Record) -> Self {
        // The record may be a dead letter itself, so earlier headers don't count.
        let start = letter
            .headers
            .iter()
            .rposition(|(name, _)| name == TOPIC.as_bytes());
        let added = |name| last(&letter.headers[start.unwrap_or(0)..], name);
        Self {
            owner: match added(STAGE) {
                Some(CONTRACT_STAGE) => added(TOPIC).map(DeadLetterOwner::Contract),
                Some(_) => last(&letter.headers, JOB).map(DeadLetterOwner::Connector),
                None => last(&letter.headers, JOB).map(DeadLetterOwner::Job),
            },
            kind: kind(added(KIND), added(MESSAGE)),
            cause: added(MESSAGE),
            topic: added(TOPIC),
            topic_id: added(TOPIC_ID).filter(|id| !id.is_empty()),
            partition: added(PARTITION).and_then(|text| text.parse().ok()),
            offset: added(OFFSET).and_then(|text| text.parse().ok()),
        }
    }

    pub(crate) fn includes(header: &[u8]) -> bool {
        PREFIXES
            .iter()
            .any(|prefix| header.starts_with(prefix.as_bytes()))
    }
}

fn kind(header: Option<&str>, cause: Option<&str>) -> BadRecordKind {
    let is_truncate = match header {
        Some(name) => name == BadRecordKind::Truncate.name(),
        // Stored text: letters up to release 0.5 have no kind, but all of their readers used these words.
        None => cause.is_some_and(|cause| cause.contains("event truncates")),
    };
    match is_truncate {
        true => BadRecordKind::Truncate,
        false => BadRecordKind::Invalid,
    }
}

fn last<'a>(headers: &'a [(Bytes, Option<Bytes>)], wanted: &str) -> Option<&'a str> {
    let (_, value) = headers
        .iter()
        .rfind(|(name, _)| name == wanted.as_bytes())?;
    std::str::from_utf8(value.as_deref()?).ok()
}

#[cfg(test)]
mod tests {
    use BadRecordKind::{Invalid, Truncate};

    use super::*;

    #[test]
    fn only_a_letter_without_a_kind_is_judged_by_its_cause() {
        for (header, cause, expected) in [
            (Some("truncate"), "reworded", Truncate),
            (Some("invalid"), "'event truncates' isn't a number", Invalid),
            (None, "the change event truncates the table", Truncate),
            (None, "the value isn't valid JSON", Invalid),
        ] {
            assert_eq!(kind(header, Some(cause)), expected, "{cause}");
        }
    }
}
