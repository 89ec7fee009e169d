//! Translates positions, errors and paths between the runtime and `mainstem-sinks`, for the JDBC and Iceberg connectors.

use std::collections::BTreeSet;
use std::sync::Arc;

use mainstem_plugin::{BadRecord, Error, Origin, Partition, Position, Problem};
use mainstem_sinks::{Input, InputPositions, SinkError};

/// A failure, and what the user can do about it.
#[derive(Debug, thiserror::Error)]
#[error("{0}; {1}")]
pub(crate) struct WithRemedy(pub(crate) SinkError, pub(crate) &'static str);

pub(crate) fn input(partition: &Arc<Partition>) -> Input {
    Input {
        topic: partition.topic.clone(),
        topic_id: partition.topic_id.clone(),
        partition: partition.index,
    }
}

pub(crate) fn to_stored(positions: &[Position]) -> InputPositions {
    positions
        .iter()
        .map(|position| (input(&position.partition), position.next))
        .collect()
}

pub(crate) fn from_stored(partitions: &[Arc<Partition>], stored: &InputPositions) -> Vec<Position> {
    let positions = partitions.iter().cloned().filter_map(|partition| {
        let next = *stored.get(&input(&partition))?;
        Some(Position { partition, next })
    });
    positions.collect()
}

/// Removes refused records from a buffer, by their indexes. Returns them in the order of the buffer.
pub(crate) fn remove<T>(
    origins: &mut Vec<Origin>,
    rows: &mut Vec<T>,
    mut refused: Vec<(usize, BadRecord)>,
) -> Vec<(Origin, BadRecord)> {
    refused.sort_by_key(|(at, _)| *at);
    refused.dedup_by_key(|(at, _)| *at);
    let indexes: BTreeSet<usize> = refused.iter().map(|(at, _)| *at).collect();
    let refused = refused
        .into_iter()
        .map(|(at, cause)| (origins[at].clone(), cause));
    let refused = refused.collect();
    let all = origins.drain(..).zip(rows.drain(..)).enumerate();
    (*origins, *rows) = all
        .filter(|(at, _)| !indexes.contains(at))
        .map(|(_, kept)| kept)
        .unzip();
    refused
}

/// Separates refused rows from failures.
pub(crate) fn refusals(
    result: Result<(), SinkError>,
) -> Result<Vec<(usize, BadRecord)>, SinkError> {
    match result {
        Err(SinkError::Refused { rows }) => Ok(rows
            .into_iter()
            .map(|row| (row.row, BadRecord(row.cause)))
            .collect()),
        other => other.map(|()| Vec::new()),
    }
}

pub(crate) fn failure(error: SinkError) -> Error {
    match error {
        SinkError::Fenced { .. } => Error::Fenced,
        // A retry would silently start a new table without the earlier rows.
        SinkError::Dropped { .. } | SinkError::Deleted { .. } => Error::fatal(WithRemedy(
            error,
            "restore it and restart the task, or reset the connector's offsets to copy all records again",
        )),
        _ if error.is_retriable() => Error::retry(error),
        _ => Error::fatal(error),
    }
}

/// The path in a URL, after `jdbc:sqlite:`.
pub(crate) fn sqlite_file(option: &str, rest: &str) -> Result<String, Problem> {
    let file = rest.strip_prefix("file:").unwrap_or(rest);
    if file.is_empty() || file.starts_with(':') || file.contains('?') {
        return Err(Problem::new(
            option,
            "expected jdbc:sqlite:FILE, with a file on disk and without parameters",
        ));
    }
    Ok(file.to_owned())
}
