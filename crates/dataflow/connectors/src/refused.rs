//! Traces the rows that a database or lake refuses back to their records.

use std::collections::BTreeSet;

use mainstem_plugin::{BadRecord, Origin};
use mainstem_sinks::SinkError;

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
pub(crate) fn rows(result: Result<(), SinkError>) -> Result<Vec<(usize, BadRecord)>, SinkError> {
    match result {
        Err(SinkError::Refused { rows }) => Ok(rows
            .into_iter()
            .map(|row| (row.row, BadRecord::new(row.cause)))
            .collect()),
        other => other.map(|()| Vec::new()),
    }
}
