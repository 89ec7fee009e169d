//! Chooses the files to merge. The same rule serves data files, delete files and manifests.
//!
//! Invariant: a merge joins files of similar size, so the number of times that a row is rewritten grows only with the logarithm of the final size.
//! With 1,000 rows in each commit, ten files become one of 10,000 rows, ten of those one of 100,000, and so on.

use crate::limits::{MERGE_FACTOR, MERGED_FILES_MAX};

#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    /// Decides which files are similar. Bytes can't, because small files consist mostly of their footers.
    pub(super) rows: u64,
    /// Decides when a file is full.
    pub(super) weight: u64,
}

impl Size {
    pub(super) fn of_rows(rows: u64) -> Self {
        Self { rows, weight: rows }
    }
}

/// The files of one merge, or none. A file with half the weight `full` is never merged. `is_settled` means that no more files are expected.
pub(super) fn pick<T>(
    files: impl IntoIterator<Item = (T, Size)>,
    full: u64,
    is_settled: bool,
) -> Vec<T> {
    let mut small = Vec::from_iter(files.into_iter().filter(|(_, size)| size.weight < full / 2));
    small.sort_by_key(|(_, size)| size.rows);
    let sizes = Vec::from_iter(small.iter().map(|(_, size)| *size));
    let tier = |size: &Size| size.rows.max(1).ilog(MERGE_FACTOR as u64);
    let mut start = 0;
    for similar in sizes.chunk_by(|a, b| tier(a) == tier(b)) {
        let count = fitting(similar, full);
        if count >= MERGE_FACTOR || count < similar.len() {
            return small
                .drain(start..start + count)
                .map(|(file, _)| file)
                .collect();
        }
        start += similar.len();
    }
    // Even the largest file must grow by half. Otherwise each late row would rewrite its whole partition.
    let (mut count, mut rows) = (0, 0_u64);
    for (at, size) in sizes[..fitting(&sizes, full)].iter().enumerate() {
        if is_settled && at > 0 && size.rows / 2 <= rows {
            count = at + 1;
        }
        rows = rows.saturating_add(size.rows);
    }
    small.drain(..count).map(|(file, _)| file).collect()
}

/// A rewrite then copies at most two rows for each one that it drops.
pub(super) fn is_worn(rows: u64, dead: u64) -> bool {
    dead >= rows.div_ceil(3)
}

/// How many of the first files fit into one.
fn fitting(sizes: &[Size], full: u64) -> usize {
    let room = sizes.iter().scan(full, |room, size| {
        *room = room.checked_sub(size.weight)?;
        Some(())
    });
    room.take(MERGED_FILES_MAX).count()
}
