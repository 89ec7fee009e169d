//! Finds the group of each row. Every thread numbers the keys of its own rows, and their lists are merged.

use std::ops::Range;

use datafusion::common::HashMap;
use mainstem_jobs::{SmallBytes, Threads};
use mainstem_rows::codec::RowWriter;

pub(super) struct Grouping {
    /// In ascending order, so that neighbours share a page in memory or a block on disk.
    pub(super) keys: Vec<SmallBytes>,
    /// The index of each row's key.
    pub(super) of_rows: Vec<usize>,
}

impl Grouping {
    /// Each batch comes as the writer of its keys, and its number of rows. Every key starts with `prefix`.
    pub(super) fn new(prefix: &[u8], batches: &[(&RowWriter, usize)], threads: Threads) -> Self {
        let (mut numbered, mut of_rows) = (Vec::new(), Vec::new());
        for &(writer, rows) in batches {
            let threads = threads.with_one_piece_each(rows);
            for (keys, numbers) in
                threads.map(threads.pieces(rows), |piece| number(prefix, writer, piece))
            {
                let first = numbered.len();
                numbered.extend(keys.into_iter().map(|(key, number)| (key, first + number)));
                of_rows.extend(numbers.into_iter().map(|number| first + number));
            }
        }
        sort(&mut numbered);
        let (mut keys, mut places) = (Vec::with_capacity(numbered.len()), vec![0; numbered.len()]);
        for (key, number) in numbered {
            if keys.last() != Some(&key) {
                keys.push(key);
            }
            places[number] = keys.len() - 1;
        }
        of_rows
            .iter_mut()
            .for_each(|number| *number = places[*number]);
        Self { keys, of_rows }
    }
}

/// The sorted keys of some rows, each with a number, and that number for each row.
fn number(
    prefix: &[u8],
    writer: &RowWriter,
    rows: Range<usize>,
) -> (Vec<(SmallBytes, usize)>, Vec<usize>) {
    let (mut bytes, mut ends) = (Vec::new(), vec![0]);
    ends.extend(rows.map(|row| {
        writer.write(row, &mut bytes);
        bytes.len()
    }));
    let (mut numbers, mut keys, mut key) = (HashMap::new(), Vec::new(), prefix.to_vec());
    let of_rows = Vec::from_iter(ends.windows(2).map(|ends| {
        *numbers
            .entry(&bytes[ends[0]..ends[1]])
            .or_insert_with_key(|columns| {
                key.truncate(prefix.len());
                key.extend_from_slice(columns);
                keys.push((SmallBytes::new(&key), keys.len()));
                keys.len() - 1
            })
    }));
    sort(&mut keys);
    (keys, of_rows)
}

/// This sort only merges what is sorted already.
fn sort(keys: &mut [(SmallBytes, usize)]) {
    keys.sort_by(|one, other| one.0.cmp(&other.0));
}
