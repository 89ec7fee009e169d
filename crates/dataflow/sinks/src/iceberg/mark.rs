//! Positions in the properties of a table.
//!
//! Invariant: a position that this release can't read is refused, because skipping it would repeat rows.

use iceberg::table::Table;

use crate::{Job, Positions, SinkError};

/// The format of all positions in a table. Without this property, it is version 1.
const VERSION: &str = "mainstem.positions-version";
/// The name of a SQL sink follows.
pub(super) const JOB_PREFIX: &str = "mainstem.job.";

pub(super) fn check_version(table: &Table) -> Result<(), SinkError> {
    match table.metadata().properties().get(VERSION) {
        Some(version) => crate::check_version(&place(table, VERSION), version),
        None => Ok(()),
    }
}

/// Names a property in an error.
pub(super) fn place(table: &Table, property: &str) -> String {
    format!("table {}, property {property}", table.identifier())
}

/// The property that holds a job's positions, and its value. Example: `<topic id> 0:123 1:44`.
pub(super) fn format(job: &Job, positions: &Positions) -> (String, String) {
    let positions = positions
        .iter()
        .map(|(partition, offset)| format!(" {partition}:{offset}"));
    let mark = positions.fold(job.topic_id.clone(), |mark, position| mark + &position);
    (property(job), mark)
}

pub(super) fn read(table: &Table, job: &Job) -> Result<Positions, SinkError> {
    check_version(table)?;
    let property = property(job);
    let Some(mark) = table.metadata().properties().get(&property) else {
        return Ok(Positions::new());
    };
    match parse(mark) {
        Some((topic_id, positions)) if topic_id == job.topic_id => Ok(positions),
        Some((topic_id, _)) if is_topic_id(topic_id) => Err(SinkError::topic_replaced(job)),
        _ => Err(SinkError::unreadable(
            &place(table, &property),
            "expected a topic id, then one PARTITION:OFFSET for each partition",
        )),
    }
}

fn property(job: &Job) -> String {
    format!("{JOB_PREFIX}{}", job.name)
}

fn parse(mark: &str) -> Option<(&str, Positions)> {
    let mut words = mark.split(' ');
    let (topic_id, mut positions) = (words.next()?, Positions::new());
    for word in words {
        let (partition, offset) = word.split_once(':')?;
        let earlier = positions.insert(partition.parse().ok()?, offset.parse().ok()?);
        if earlier.is_some() {
            return None;
        }
    }
    Some((topic_id, positions))
}

fn is_topic_id(word: &str) -> bool {
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    !word.is_empty() && word.bytes().all(is_valid)
}
