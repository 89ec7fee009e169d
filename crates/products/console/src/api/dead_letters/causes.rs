//! Groups the newest dead letters by cause.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use axum::Extension;
use mainstem_client::Record;
use mainstem_jobs::limits::{CAUSE_CHARS, CAUSES_MAX};
use mainstem_jobs::redrive::Envelope;
use schemars::JsonSchema;
use serde::Serialize;

use super::{OwnerPath, Scans, scan};
use crate::console::UserConsole;
use crate::http::{ApiError, Json, Path};
use crate::limits::{
    LETTER_EXAMPLE_BYTES, LETTER_EXAMPLES, LETTER_HISTORY_STEPS, LETTERS_GROUPED_MAX,
};
use crate::record::{Decoded, Payload};

#[derive(Debug, Default, Serialize, JsonSchema)]
pub(super) struct DeadLetters {
    /// Where they are stored. Null if there is no such topic.
    topic: Option<String>,
    /// True if the topic has more letters than were read.
    is_partial: bool,
    /// The most frequent cause is first.
    causes: Vec<LetterCause>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct LetterCause {
    cause: String,
    /// Includes letters that were redriven.
    records: usize,
    /// The earliest timestamp of the records.
    first_ms: i64,
    last_ms: i64,
    /// Records in equal steps of time, from the first to the last record of any cause.
    history: Vec<u32>,
    /// The newest is first.
    examples: VecDeque<LetterExample>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct LetterExample {
    /// `PARTITION:OFFSET` in the topic of dead letters.
    place: String,
    /// The topic of the original record. A row that a query computed has none.
    topic: Option<String>,
    partition: Option<i32>,
    offset: Option<String>,
    timestamp_ms: i64,
    key: Option<Payload>,
    value: Option<Payload>,
}

pub(super) async fn list(
    console: UserConsole,
    Extension(scans): Extension<Scans>,
    Path(path): Path<OwnerPath>,
) -> Result<Json<DeadLetters>, ApiError> {
    let _turn = scans.0.acquire().await;
    let Some((topic, mailbox)) = path.open(&console).await? else {
        return Ok(Json(DeadLetters::default()));
    };
    console.audit_view(&topic);
    let share = i64::try_from(LETTERS_GROUPED_MAX / mailbox.ends.len().max(1)).unwrap_or(0);
    let from = mailbox.last(share).await;
    let (mut reading, mut tally) = (mailbox.read(&from), Tally::default());
    scan(&mut reading, |letter| {
        let envelope = Envelope::of(letter);
        // Apache Kafka Connect adds no headers by default.
        if envelope.owner.is_none_or(|owner| owner == path.owner()) {
            tally.add(letter, &envelope);
        }
    })
    .await?;
    let has_older = from
        .values()
        .zip(mailbox.starts.values())
        .any(|(from, start)| from > start);
    Ok(Json(DeadLetters {
        topic: Some(topic),
        is_partial: has_older || !reading.has_ended(),
        causes: tally.causes(),
    }))
}

/// The timestamps and the examples of each cause.
#[derive(Default)]
struct Tally(BTreeMap<String, (Vec<i64>, VecDeque<LetterExample>)>);

impl Tally {
    fn add(&mut self, letter: &Record, envelope: &Envelope) {
        let short = |text: &str| text.chars().take(CAUSE_CHARS).collect::<String>();
        let mut cause = short(envelope.cause.unwrap_or("no cause in the headers"));
        if self.0.len() >= CAUSES_MAX && !self.0.contains_key(&cause) {
            "other causes".clone_into(&mut cause);
        }
        let view = |bytes: &[u8]| Decoded::plain(bytes).view(LETTER_EXAMPLE_BYTES);
        let (times, examples) = self.0.entry(cause).or_default();
        times.push(letter.timestamp);
        examples.push_front(LetterExample {
            place: format!("{}:{}", letter.partition, letter.offset),
            topic: envelope.topic.map(short),
            partition: envelope.partition,
            offset: envelope.offset.map(|offset| offset.to_string()),
            timestamp_ms: letter.timestamp,
            key: letter.key.as_deref().map(view),
            value: letter.value.as_deref().map(view),
        });
        examples.truncate(LETTER_EXAMPLES);
    }

    fn causes(self) -> Vec<LetterCause> {
        let whole = span(self.0.values().flat_map(|(times, _)| times));
        let causes = self.0.into_iter().map(|(cause, (times, examples))| {
            let (first_ms, last_ms) = span(times.iter());
            LetterCause {
                cause,
                records: times.len(),
                first_ms,
                last_ms,
                history: history(&times, whole),
                examples,
            }
        });
        let mut causes: Vec<_> = causes.collect();
        causes.sort_by_key(|cause| Reverse(cause.records));
        causes
    }
}

fn span<'a>(times: impl Iterator<Item = &'a i64>) -> (i64, i64) {
    times.fold((i64::MAX, i64::MIN), |(first, last), time| {
        (first.min(*time), last.max(*time))
    })
}

fn history(times: &[i64], (first, last): (i64, i64)) -> Vec<u32> {
    let step = last.abs_diff(first) / LETTER_HISTORY_STEPS as u64 + 1;
    let mut counts = vec![0; LETTER_HISTORY_STEPS];
    for time in times {
        counts[usize::try_from(time.abs_diff(first) / step).unwrap_or(0)] += 1;
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_timestamps_fit_into_the_history() {
        for times in [
            [5, 5],
            [0, 24],
            [-1, 1_800_000_000_000],
            [i64::MIN, i64::MAX],
        ] {
            assert_eq!(history(&times, span(times.iter())).iter().sum::<u32>(), 2);
        }
    }
}
