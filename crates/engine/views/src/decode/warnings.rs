//! Signs that a declaration doesn't fit its topic, although the records become rows: a column that no record has or that a schema has lost, unlikely times, and lost digits.
//!
//! The texts have no counts and no values, so they stay the same while a view runs.

use std::collections::BTreeSet;

use mainstem_rows::limits::DAY;
use mainstem_rows::schema::{TimestampUnit, TopicSchema};

use super::json::Fields;
use super::loss::Loss;
use super::mapping::{Mapping, Origin};
use crate::limits::{DOUBTED_COLUMNS_MAX, SAMPLE_RECORDS};
use mainstem_rows::limits::{GUESSED_COLUMNS_MAX, GUESSED_NAME_BYTES_MAX};

/// A count in a unit that is a thousand times too large lands this close to 1970.
const NEAR_1970: std::ops::Range<i64> = -60 * DAY..60 * DAY;
/// About the years 2500 to 9000. Digits such as 20260131120000 land there. Later times often mean "forever".
const FAR_AHEAD: std::ops::Range<i64> = 193_579 * DAY..2_567_655 * DAY;
/// Digits such as 202601311200, of the years 1900 to 2100, land in 1976 as milliseconds.
const TO_THE_MINUTE: std::ops::Range<i64> = 190_001_010_000_000..210_001_010_000_000;

/// The times that the node itself writes for OpenTelemetry's logs. Nobody has chosen their nanoseconds.
const LOG_TIMES: [&str; 2] = ["time", "observed_time"];

/// What the records so far have shown.
#[derive(Clone, Debug)]
pub(super) struct DecodeWarnings {
    /// For each column, whether a record had its field.
    is_seen: Vec<bool>,
    /// For each column, whether a number gave an unlikely time.
    is_unlikely: Vec<bool>,
    /// For each of [`Loss::ALL`] and each column, whether a value had that loss.
    has_lost: [Vec<bool>; Loss::ALL.len()],
    /// The objects that were sampled.
    sampled: usize,
    /// Their fields that no column reads.
    unused: BTreeSet<String>,
    /// The timestamp of the newest row, and the mapping of its schema.
    newest: Option<(i64, Mapping)>,
}

impl DecodeWarnings {
    pub(super) fn new(columns: usize) -> Self {
        Self {
            is_seen: vec![false; columns],
            is_unlikely: vec![false; columns],
            has_lost: Loss::ALL.map(|_| vec![false; columns]),
            sampled: 0,
            unused: BTreeSet::new(),
            newest: None,
        }
    }

    /// About its memory.
    pub(super) fn bytes(&self) -> usize {
        let names = self
            .unused
            .iter()
            .map(|it| 2 * size_of::<String>() + it.len());
        (2 + Loss::ALL.len()) * self.is_seen.len() + names.sum::<usize>()
    }

    /// Adds what a copy has found in other records.
    pub(super) fn include(&mut self, other: Self) {
        let own = [&mut self.is_seen, &mut self.is_unlikely]
            .into_iter()
            .chain(&mut self.has_lost);
        let others = [other.is_seen, other.is_unlikely]
            .into_iter()
            .chain(other.has_lost);
        own.flatten()
            .zip(others.flatten())
            .for_each(|(own, other)| *own |= other);
        self.sampled = self.sampled.max(other.sampled);
        if let Some((timestamp, mapping)) = &other.newest {
            self.note_schema(mapping, *timestamp);
        }
        for name in other.unused {
            if self.unused.len() < GUESSED_COLUMNS_MAX {
                self.unused.insert(name);
            }
        }
    }

    #[inline]
    pub(super) fn note_schema(&mut self, mapping: &Mapping, timestamp: i64) {
        match &mut self.newest {
            Some((newest, _)) if *newest > timestamp => {}
            Some((newest, known)) if known.is(mapping) => *newest = timestamp,
            newest => *newest = Some((timestamp, mapping.clone())),
        }
    }

    /// For each column, its field in the schema of the newest row.
    pub(super) fn newest(&self) -> &[Origin] {
        self.newest.as_ref().map_or(&[], |(_, it)| it.origins())
    }

    /// The timestamp of the newest row.
    pub(super) fn newest_at(&self) -> Option<i64> {
        self.newest.as_ref().map(|it| it.0)
    }

    pub(super) fn note_seen(&mut self, column: usize) {
        self.is_seen[column] = true;
    }

    pub(super) fn note_loss(&mut self, column: usize, loss: Loss) {
        self.has_lost[loss as usize][column] = true;
    }

    /// Notes the time that a number gave.
    pub(super) fn note_count(&mut self, column: usize, micros: i64) {
        self.is_unlikely[column] |= !self.knows_count(column, micros);
    }

    pub(super) fn is_seen(&self, column: usize) -> bool {
        self.is_seen[column]
    }

    pub(super) fn has_loss(&self, loss: Loss) -> bool {
        self.has_lost[loss as usize].contains(&true)
    }

    pub(super) fn knows_loss(&self, column: usize, loss: Loss) -> bool {
        self.has_lost[loss as usize][column]
    }

    /// True if such a time raises no new doubt. A midnight is a date, such as a birthday, or 0 for "none".
    pub(super) fn knows_count(&self, column: usize, micros: i64) -> bool {
        let is_unlikely = [NEAR_1970, TO_THE_MINUTE, FAR_AHEAD]
            .iter()
            .any(|range| range.contains(&micros));
        !is_unlikely || micros % DAY == 0 || self.is_unlikely[column]
    }

    /// True while the names of unused fields can become part of a doubt.
    pub(super) fn wants_sample(&self) -> bool {
        self.sampled < SAMPLE_RECORDS && self.is_seen.contains(&false)
    }

    pub(super) fn sample(&mut self, fields: &Fields<'_>, mapping: &Mapping) {
        if self.sampled == SAMPLE_RECORDS {
            return;
        }
        self.sampled += 1;
        if !self.is_seen.contains(&false) {
            return;
        }
        for (name, _) in &fields.0 {
            let fits =
                self.unused.len() < GUESSED_COLUMNS_MAX && name.len() <= GUESSED_NAME_BYTES_MAX;
            if fits && !self.unused.contains(&**name) && !mapping.names().has(name) {
                self.unused.insert(name.to_string());
            }
        }
    }

    /// Doubts about the columns in `used`. A rare field can be in records before those that were read, unless `is_from_start`.
    pub(super) fn report(
        &self,
        topic: &TopicSchema,
        used: &[usize],
        (is_from_start, is_guessed): (bool, bool),
    ) -> Vec<String> {
        let names = |flags: &[bool], wanted: bool| -> Vec<&str> {
            let columns = used.iter().filter(|at| flags.get(**at) == Some(&wanted));
            columns.map(|at| topic.columns[*at].name.as_str()).collect()
        };
        let mut doubts = Vec::new();
        if self.sampled > 0 {
            let is_certain = is_from_start || !self.is_seen.contains(&true);
            doubts = self.of_missing(&topic.topic, &names(&self.is_seen, false), is_certain);
        }
        doubts.extend(self.of_absent(topic, used, is_from_start));
        let unlikely = names(&self.is_unlikely, true);
        if !unlikely.is_empty() {
            let (unit, remedy) = unit_and_remedy(topic);
            doubts.push(format!(
                "numbers in {} of topic {} give unlikely times as {unit} since 1970; {remedy}",
                list(&unlikely),
                topic.topic
            ));
        }
        for loss in Loss::ALL {
            let mut columns = names(&self.has_lost[loss as usize], true);
            if loss == Loss::Nanoseconds && is_of_logs(topic) {
                columns.retain(|name| !LOG_TIMES.contains(name));
            }
            if !columns.is_empty() && (is_guessed || !loss.is_intended()) {
                doubts.push(loss.warning(&list(&columns), &topic.topic));
            }
        }
        doubts
    }

    /// The doubt about the columns in `used` that the schema of the newest row has lost.
    pub(super) fn of_absent(
        &self,
        topic: &TopicSchema,
        used: &[usize],
        is_from_start: bool,
    ) -> Option<String> {
        // A reader that has continued after a restart can't have seen the field.
        let had_field = |at| self.is_seen(at) || !is_from_start;
        let is_absent = |at: &&usize| {
            let origin = self.newest().get(**at);
            origin.is_some_and(|it| it.is_absent && it.header.is_none() && had_field(**at))
        };
        let absent = used.iter().filter(is_absent);
        let absent = Vec::from_iter(absent.map(|at| topic.columns[*at].name.as_str()));
        (!absent.is_empty()).then(|| format!(
            "the schema of the newest records of topic {} lacks {}, so their rows have NULL there; if it was renamed or dropped, change the query",
            topic.topic,
            list(&absent)
        ))
    }

    fn of_missing(&self, topic: &str, columns: &[&str], is_certain: bool) -> Vec<String> {
        let (mut doubts, mut others) = (Vec::new(), Vec::new());
        let lacks =
            |columns: &[&str]| format!("no record read from topic {topic} has {}", list(columns));
        for (at, column) in columns.iter().enumerate() {
            match (at < DOUBTED_COLUMNS_MAX)
                .then(|| self.nearest(column))
                .flatten()
            {
                Some(field) => {
                    doubts.push(format!("{}; did you mean {field:?}?", lacks(&[column])));
                }
                None => others.push(*column),
            }
        }
        if is_certain && !others.is_empty() {
            let unused: Vec<&str> = self.unused.iter().map(String::as_str).collect();
            doubts.push(match unused.is_empty() {
                true => lacks(&others),
                false => format!("{}; no column reads {}", lacks(&others), list(&unused)),
            });
        }
        doubts
    }

    /// Ignores case and punctuation, so `Order Date` is the nearest to `order_date`.
    fn nearest(&self, column: &str) -> Option<&str> {
        let letters = |name: &str| {
            name.replace(|it: char| !it.is_alphanumeric(), "")
                .to_lowercase()
        };
        let all: Vec<String> = self.unused.iter().map(|name| letters(name)).collect();
        let found = mainstem_stdx::nearest(&letters(column), all.iter().map(String::as_str))?;
        let mut pairs = self.unused.iter().zip(&all);
        Some(pairs.find(|(_, letters)| *letters == found)?.0)
    }
}

fn is_of_logs(topic: &TopicSchema) -> bool {
    let has = |name: &&str| topic.columns.iter().any(|column| column.name == *name);
    topic.topic == "otel_logs" || LOG_TIMES.iter().all(has)
}

/// The unit of a topic's times, and what to do if its numbers have another one.
pub(super) fn unit_and_remedy(topic: &TopicSchema) -> (&'static str, &'static str) {
    let unit = match topic.time_unit {
        TimestampUnit::Seconds => "seconds",
        TimestampUnit::Milliseconds => "milliseconds",
        TimestampUnit::Microseconds => "microseconds",
    };
    let remedy = match topic.format.is_debezium() {
        true => {
            "each column of a database has its own unit, so keep schemas.enable=true in the converter, or set time.precision.mode=connect in the connector and no timestamp.unit here"
        }
        false => "set timestamp.unit to their unit: 'seconds', 'milliseconds' or 'microseconds'",
    };
    (unit, remedy)
}

/// Whoever writes the topic chooses the names, so control characters are escaped.
fn list(names: &[&str]) -> String {
    let shown = names.iter().take(DOUBTED_COLUMNS_MAX);
    let shown: Vec<String> = shown.map(|name| format!("{name:?}")).collect();
    match names.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}
