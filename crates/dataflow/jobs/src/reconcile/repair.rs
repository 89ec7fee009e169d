//! Corrects the keys that differ, while data flows.
//!
//! Invariant: a repair never overwrites a newer row. It writes first, and then looks for records that have arrived for its keys. If there are
//! any, it rolls back and leaves those keys to the job.

use std::collections::BTreeMap;

use mainstem_client::{Isolation, OffsetSpec, Record};
use mainstem_plugin::{Effect, Error, Keys, Print};

use super::{Difference, Offsets, Reading, Run, offsets};
use crate::limits::{OVERTAKES_MAX, PRINT_CHUNK, REPAIR_BYTES};

/// The header of the records that a repair writes to a topic.
pub const REPAIR_HEADER: &str = "__mainstem.repair";

/// The records that decide each row, and the number of cells of the last one.
#[derive(Default)]
struct History {
    records: BTreeMap<(String, String), (Vec<Record>, usize)>,
    bytes: usize,
}

impl Run<'_> {
    /// Returns how many keys it has written.
    pub(super) async fn repair(
        &mut self,
        differences: &[Difference],
        settled: &Offsets,
    ) -> Result<usize, Error> {
        let mut keys = Keys::from_iter(
            differences
                .iter()
                .map(|it| (it.table.clone(), it.key.clone())),
        );
        let starts = offsets(self.cluster, &self.topics, OffsetSpec::Earliest).await?;
        let mut reading = Reading::new(self.cluster, &starts, Isolation::ReadCommitted);
        let mut history = History::default();
        self.follow(
            &mut reading,
            OffsetSpec::LastStable,
            &mut |record, print| {
                let is_settled =
                    settled.get(&(record.topic.clone(), record.partition)) > Some(&record.offset);
                match print.effect {
                    Effect::Truncate if is_settled => history.truncate(&print.heading.table),
                    _ if !is_settled => drop(overtake(&mut keys, print)),
                    _ if keys.contains(&print.place()) => history.add(record, print, &mut keys),
                    _ => {}
                }
            },
        )
        .await?;
        // An open transaction may commit, so its records count too.
        let mut later = Reading::new(
            self.cluster,
            reading.positions(),
            Isolation::ReadUncommitted,
        );
        for _ in 0..OVERTAKES_MAX {
            history.records.retain(|key, _| keys.contains(key));
            let records = history
                .records
                .values()
                .flat_map(|(records, _)| records.clone());
            self.ends.rewrite(records.collect(), &keys).await?;
            let mut is_overtaken = false;
            let mut look = |record: &Record, print: &Print| {
                let is_ours = record.headers.iter().any(|(name, _)| name == REPAIR_HEADER);
                is_overtaken |= !is_ours && overtake(&mut keys, print);
            };
            let looked = self.follow(&mut later, OffsetSpec::Latest, &mut look).await;
            self.ends.conclude(looked.is_ok() && !is_overtaken).await?;
            looked?;
            if !is_overtaken {
                return Ok(keys.len());
            }
        }
        Err(Error::retry("the rows keep changing; try again"))
    }

    async fn follow(
        &mut self,
        reading: &mut Reading,
        end: OffsetSpec,
        visit: &mut dyn FnMut(&Record, &Print),
    ) -> Result<(), Error> {
        reading.aim(offsets(self.cluster, &self.topics, end).await?);
        while let Some(records) = reading.next().await? {
            for records in records.chunks(PRINT_CHUNK) {
                for (at, print) in self.ends.read(records).await? {
                    print.iter().for_each(|print| visit(&records[at], print));
                }
            }
        }
        Ok(())
    }
}

/// Removes the keys that a newer record changes. True if there were any.
fn overtake(keys: &mut Keys, print: &Print) -> bool {
    let before = keys.len();
    match print.effect {
        Effect::Truncate => keys.retain(|(table, _)| *table != print.heading.table),
        _ => drop(keys.remove(&print.place())),
    }
    keys.len() < before
}

impl History {
    /// A key that doesn't fit is left to the next repair.
    fn add(&mut self, record: &Record, print: &Print, keys: &mut Keys) {
        let (records, cells) = self.records.entry(print.place()).or_default();
        let has_all = print.cells.len() >= *cells && !print.cells.contains(&Print::UNCHANGED);
        if print.effect == Effect::Insert && !records.is_empty() {
            return;
        }
        if has_all || print.effect == Effect::Delete {
            self.bytes -= records.drain(..).map(|it| it.size()).sum::<usize>();
        }
        if self.bytes + record.size() > REPAIR_BYTES {
            keys.remove(&print.place());
            return;
        }
        // A copy, because the record shares the memory of its whole fetch.
        let copy = |part: &bytes::Bytes| bytes::Bytes::copy_from_slice(part);
        let headers = record.headers.iter();
        records.push(Record {
            key: record.key.as_ref().map(copy),
            value: record.value.as_ref().map(copy),
            headers: headers
                .map(|(name, value)| (copy(name), value.as_ref().map(copy)))
                .collect(),
            topic: record.topic.clone(),
            ..*record
        });
        (*cells, self.bytes) = (print.cells.len(), self.bytes + record.size());
    }

    fn truncate(&mut self, table: &str) {
        self.records.retain(|(other, _), _| other != table);
        let records = self.records.values().flat_map(|(records, _)| records);
        self.bytes = records.map(Record::size).sum();
    }
}
