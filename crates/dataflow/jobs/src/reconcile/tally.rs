//! Collects the prints of both ends. All prints of a key are in one bucket, in the order of their arrival.
//!
//! Full buckets move to one temporary file, which has no name. So memory doesn't grow with the rows, and a crash leaves no file.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::{Buf, BufMut};
use mainstem_plugin::{Effect, Error, Heading, RowFingerprint};
use xxhash_rust::xxh3::xxh3_64;

use crate::limits::{BUCKET_BYTES, HEADINGS_MAX, PRINT_BUCKETS};
use crate::log::TopicPartition;

/// Where a print is from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    /// A record that the far end must reflect.
    Settled,
    /// A later record.
    InFlight,
    /// A settled record that the user has given up.
    Excused,
    Far,
}

const SIDES: [Side; 4] = [Side::Settled, Side::InFlight, Side::Excused, Side::Far];
const EFFECTS: [Effect; 5] = [
    Effect::Put,
    Effect::Merge,
    Effect::Insert,
    Effect::Add,
    Effect::Delete,
];

#[derive(Debug, Default)]
pub(super) struct Table {
    pub(super) name: String,
    pub(super) columns: Vec<String>,
    /// The settled truncates. Only the records after the last one count.
    pub(super) truncates: u32,
    /// True if a truncate may or may not have reached the far end.
    pub(super) is_in_flight: bool,
    /// The partition of its first record, and whether it has others.
    partition: Option<u32>,
    pub(super) has_partitions: bool,
}

/// A print, as it comes back.
pub(super) struct Entry<'a> {
    pub(super) side: Side,
    pub(super) effect: Effect,
    pub(super) table: usize,
    pub(super) partition: u32,
    /// The truncates of its table before it.
    pub(super) truncates: u32,
    pub(super) key: &'a [u8],
    pub(super) label: &'a [u8],
    /// Indexes of the table's columns in ascending order, with their cells.
    pub(super) cells: Vec<(u32, u32)>,
}

#[derive(Default)]
struct Bucket {
    /// Its parts in the file: where each starts, and its length.
    extents: Vec<(u64, usize)>,
    rest: Vec<u8>,
}

#[derive(Default)]
pub(super) struct Tally {
    pub(super) tables: Vec<Table>,
    /// For each heading, its table and the indexes of its columns there.
    headings: Vec<(usize, Vec<u32>)>,
    numbers: HashMap<Arc<Heading>, u32>,
    last: Option<(Arc<Heading>, u32)>,
    partitions: BTreeMap<TopicPartition, u32>,
    buckets: Vec<Bucket>,
    file: Option<File>,
    file_bytes: u64,
}

impl Tally {
    /// A small number for a partition.
    pub(super) fn number(&mut self, place: TopicPartition) -> u32 {
        let next = self.partitions.len() as u32;
        *self.partitions.entry(place).or_insert(next)
    }

    pub(super) fn add(
        &mut self,
        print: &RowFingerprint,
        side: Side,
        partition: u32,
    ) -> Result<(), Error> {
        let heading = self.heading(&print.heading)?;
        let table = &mut self.tables[self.headings[heading as usize].0];
        if side != Side::Far {
            table.has_partitions |= *table.partition.get_or_insert(partition) != partition;
        }
        if print.effect == Effect::Truncate {
            table.truncates += u32::from(side == Side::Settled);
            table.is_in_flight |= side == Side::InFlight;
            return Ok(());
        }
        self.buckets.resize_with(PRINT_BUCKETS, Bucket::default);
        let bucket = &mut self.buckets[xxh3_64(print.key.as_bytes()) as usize % PRINT_BUCKETS];
        let out = &mut bucket.rest;
        out.extend([side as u8, print.effect as u8]);
        let lengths = [print.key.len(), print.label.len(), print.cells.len()].map(|it| it as u32);
        for number in [[heading, partition, table.truncates], lengths].as_flattened() {
            out.put_u32_le(*number);
        }
        out.extend(print.key.as_bytes());
        out.extend(print.label.as_bytes());
        print.cells.iter().for_each(|cell| out.put_u32_le(*cell));
        // The margin keeps the buffer from doubling.
        if out.len() < BUCKET_BYTES - BUCKET_BYTES / 16 {
            return Ok(());
        }
        let file = match &self.file {
            Some(file) => file,
            None => self
                .file
                .insert(tempfile::tempfile().map_err(|it| no_file(&it))?),
        };
        file.write_all_at(out, self.file_bytes)
            .map_err(|it| no_file(&it))?;
        bucket.extents.push((self.file_bytes, out.len()));
        self.file_bytes += out.len() as u64;
        out.clear();
        Ok(())
    }

    fn heading(&mut self, heading: &Arc<Heading>) -> Result<u32, Error> {
        if let Some((last, number)) = &self.last
            && Arc::ptr_eq(last, heading)
        {
            return Ok(*number);
        }
        let next = self.headings.len() as u32;
        let number = *self.numbers.entry(heading.clone()).or_insert(next);
        self.last = Some((heading.clone(), number));
        if number < next {
            return Ok(number);
        }
        if self.headings.len() == HEADINGS_MAX {
            return Err(Error::fatal(format!(
                "the records have more than {HEADINGS_MAX} different lists of fields"
            )));
        }
        let known = self.tables.iter().position(|it| it.name == heading.table);
        let table = known.unwrap_or_else(|| {
            self.tables.push(Table {
                name: heading.table.clone(),
                ..Table::default()
            });
            self.tables.len() - 1
        });
        let all = &mut self.tables[table].columns;
        let columns = heading.columns.iter().map(|name| {
            let known = all.iter().position(|it| it == name);
            known.unwrap_or_else(|| {
                all.push(name.clone());
                all.len() - 1
            }) as u32
        });
        self.headings.push((table, columns.collect()));
        Ok(number)
    }

    /// Visits the entries of one bucket.
    pub(super) fn visit(
        &self,
        bucket: usize,
        visit: &mut dyn FnMut(Entry<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let Some(bucket) = self.buckets.get(bucket) else {
            return Ok(());
        };
        let mut part = Vec::new();
        for (file, (start, length)) in self.file.iter().cycle().zip(&bucket.extents) {
            part.resize(*length, 0);
            file.read_exact_at(&mut part, *start)
                .map_err(|it| no_file(&it))?;
            self.decode(&part, visit)?;
        }
        self.decode(&bucket.rest, visit)
    }

    fn decode(
        &self,
        mut bytes: &[u8],
        visit: &mut dyn FnMut(Entry<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        while bytes.has_remaining() {
            let (side, effect) = (
                SIDES[usize::from(bytes.get_u8())],
                EFFECTS[usize::from(bytes.get_u8())],
            );
            let [heading, partition, truncates, key_bytes, label_bytes, count] =
                [(); 6].map(|()| bytes.get_u32_le());
            let (key, label);
            (key, bytes) = bytes.split_at(key_bytes as usize);
            (label, bytes) = bytes.split_at(label_bytes as usize);
            let (table, columns) = &self.headings[heading as usize];
            let columns = columns[..count as usize].iter();
            let mut cells = Vec::from_iter(columns.map(|column| (*column, bytes.get_u32_le())));
            cells.sort_unstable();
            visit(Entry {
                side,
                effect,
                table: *table,
                partition,
                truncates,
                key,
                label,
                cells,
            })?;
        }
        Ok(())
    }
}

fn no_file(cause: &std::io::Error) -> Error {
    let folder = std::env::temp_dir();
    Error::retry(format!(
        "can't use a temporary file in {}: {cause}; set TMPDIR to a folder with room",
        folder.display()
    ))
}
