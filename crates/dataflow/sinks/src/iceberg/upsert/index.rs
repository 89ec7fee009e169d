//! Finds the rows of a key. It does no I/O.
//!
//! Deleting a row or a file only marks it. Its entry stays until the key comes again or the map is full, so no map from rows to keys is needed.

use std::collections::{BTreeMap, HashMap};

use super::RowKey;

/// A map needs its memory twice while it grows. With many small maps, that is little.
const SHARDS: usize = 64;

/// A data file. No number is used twice.
pub(super) type FileId = u32;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) file: FileId,
    pub(super) row: u32,
}

pub(super) struct Index {
    shards: [HashMap<RowKey, Place>; SHARDS],
    /// The other rows of keys that were appended several times.
    duplicates: HashMap<RowKey, Vec<Place>>,
    files: Files,
    next_file: FileId,
}

#[derive(Default)]
struct Files(BTreeMap<FileId, Rows>);

struct Rows {
    count: u32,
    live: u32,
    /// A bit for each row, up to the last deleted one.
    deleted: Vec<u64>,
}

impl Default for Index {
    fn default() -> Self {
        Self {
            shards: std::array::from_fn(|_| HashMap::new()),
            duplicates: HashMap::new(),
            files: Files::default(),
            next_file: 0,
        }
    }
}

impl Index {
    pub(super) fn add_file(&mut self, count: u32) -> FileId {
        self.next_file += 1;
        let rows = Rows {
            count,
            live: count,
            deleted: Vec::new(),
        };
        self.files.0.insert(self.next_file, rows);
        self.next_file
    }

    pub(super) fn remove_files(&mut self, files: &[FileId]) {
        for file in files {
            self.files.0.remove(file);
        }
        if !files.is_empty() {
            self.duplicates.retain(|_, places| {
                places.retain(|place| self.files.is_live(*place));
                !places.is_empty()
            });
        }
    }

    /// Like readers, this ignores a position after the end of its file.
    pub(super) fn set_deleted(&mut self, Place { file, row }: Place, is_deleted: bool) {
        if let Some(rows) = self.files.0.get_mut(&file)
            && row < rows.count
            && rows.is_live(row) == is_deleted
        {
            let word = row as usize / 64;
            rows.deleted.resize(rows.deleted.len().max(word + 1), 0);
            rows.deleted[word] ^= 1 << (row % 64);
            rows.live = if is_deleted {
                rows.live - 1
            } else {
                rows.live + 1
            };
        }
    }

    /// Adds a row of a key, unless that row is deleted.
    pub(super) fn insert(&mut self, key: RowKey, place: Place) {
        if !self.is_live(place) {
            return;
        }
        let shard = &mut self.shards[key.0 as usize % SHARDS];
        if shard.len() == shard.capacity() {
            let live = Vec::from_iter(
                shard
                    .drain()
                    .filter(|(_, place)| self.files.is_live(*place)),
            );
            // The spare room pays for the next pass.
            *shard = HashMap::with_capacity(live.len() + live.len() / 4 + 1);
            shard.extend(live);
        }
        if let Some(old) = shard.insert(key, place)
            && self.is_live(old)
        {
            self.duplicates.entry(key).or_default().push(old);
        }
    }

    /// The live rows of a key.
    pub(super) fn places(&self, key: RowKey) -> impl Iterator<Item = Place> {
        let first = self.shards[key.0 as usize % SHARDS].get(&key);
        let duplicates = self.duplicates.get(&key).into_iter().flatten();
        first
            .into_iter()
            .chain(duplicates)
            .copied()
            .filter(|place| self.is_live(*place))
    }

    pub(super) fn all_places(&self) -> impl Iterator<Item = Place> {
        self.files.0.iter().flat_map(|(&file, rows)| {
            let live = (0..rows.count).filter(|row| rows.is_live(*row));
            live.map(move |row| Place { file, row })
        })
    }

    pub(super) fn is_live(&self, place: Place) -> bool {
        self.files.is_live(place)
    }

    pub(super) fn live_rows(&self) -> u64 {
        self.files.0.values().map(|rows| u64::from(rows.live)).sum()
    }
}

impl Files {
    fn is_live(&self, place: Place) -> bool {
        self.0
            .get(&place.file)
            .is_some_and(|rows| rows.is_live(place.row))
    }
}

impl Rows {
    fn is_live(&self, row: u32) -> bool {
        let word = self.deleted.get(row as usize / 64);
        row < self.count && word.is_none_or(|word| word >> (row % 64) & 1 == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_follows_the_live_rows() {
        let mut index = Index::default();
        for round in 0..100 {
            let file = index.add_file(640);
            for row in 0..640 {
                index.insert(RowKey(row.into(), round), Place { file, row });
            }
            index.remove_files(&[file - 1]);
            assert!(index.places(RowKey(7, round)).eq([Place { file, row: 7 }]));
        }
        assert_eq!(index.live_rows(), 640);
        assert!(index.shards.iter().map(HashMap::capacity).sum::<usize>() < 4 * 640);
    }
}
