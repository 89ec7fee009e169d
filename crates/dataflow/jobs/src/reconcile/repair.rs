//! Corrects the keys that differ, while data flows.
//!
//! Invariant: a repair never overwrites a newer row. It writes first, and then looks for records that have arrived for its keys. If there are
//! any, it rolls back and leaves those keys to the job. Otherwise it saves what it has replaced in the [`Journal`], and only then commits.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use mainstem_client::{Isolation, OffsetSpec, Record};
use mainstem_plugin::{Effect, Error, Keys, RowFingerprint};

use super::journal::{Journal, Saved, Summary};
use super::judge::DISPUTED;
use super::{Difference, Flow, Kind, NextOffsets, Reading, ReconcileOutcome, Run, offsets};
use crate::limits::{OVERTAKES_MAX, PRINT_CHUNK, REPAIR_BYTES};

/// The header of the records that a repair writes to a topic.
pub const REPAIR_HEADER: &str = "__mainstem.repair";
pub(super) const KEEP_CHANGING: &str = "the rows keep changing; try again";

/// The records that decide each row. In each partition, they have the last value of every column.
#[derive(Default)]
struct History {
    records: BTreeMap<(String, String), Vec<Deciding>>,
    bytes: usize,
}

struct Deciding {
    record: Record,
    print: RowFingerprint,
}

impl Run<'_> {
    /// Notes what it has done in the outcome.
    pub(super) async fn repair(
        &mut self,
        outcome: &mut ReconcileOutcome,
        settled: &NextOffsets,
    ) -> Result<(), Error> {
        let agreed = outcome.agreed(self.request.preview.as_ref());
        let mut agreed =
            agreed.ok_or_else(|| Error::retry("more keys differ than in the preview"))?;
        let is_sink = matches!(self.ends.flow(), Flow::Out(_));
        let mut leave = |why: &str, is_unsafe: fn(&Difference) -> bool| {
            let count = agreed.extract_if(.., |it| is_unsafe(it)).count();
            let note = (count > 0).then(|| format!("keys that weren't repaired: {count}; {why}"));
            outcome.unchecked.extend(note);
        };
        if is_sink {
            leave(DISPUTED, |it| it.is_disputed);
        }
        let doubts = self.doubts().await?;
        if let Some(rival) = doubts.rival {
            let why = format!("{rival} writes the same copy, so their rows may be newer");
            leave(&why, |it| it.kind != Kind::Missing);
        }
        let place = |it: &Difference| (it.table.clone(), it.identity.clone());
        let mut keys = Keys::from_iter(agreed.iter().map(place));
        if keys.is_empty() {
            return Ok(());
        }
        let (history, later) = self.history(&mut keys, settled).await?;
        // A sink deletes a key without records. That needs an extra row whose writer is known; the records of the others have just expired.
        let is_unproven = |it: &&Difference| {
            is_sink
                && (it.kind != Kind::Extra || doubts.hides_writers)
                && !history.records.contains_key(&place(it))
        };
        let unproven = agreed
            .iter()
            .filter(is_unproven)
            .filter(|it| keys.remove(&place(it)))
            .count();
        outcome.unchecked.extend((unproven > 0).then(|| {
            format!("keys that weren't repaired: {unproven}; they have no record, so nothing proves that the sink wrote them")
        }));
        if keys.is_empty() {
            return Ok(());
        }
        self.apply(outcome, (keys, history, later), doubts.hides_writers)
            .await
    }

    /// `later` reads the records after the history.
    async fn apply(
        &mut self,
        outcome: &mut ReconcileOutcome,
        (mut keys, mut history, mut later): (Keys, History, Reading),
        may_conflict: bool,
    ) -> Result<(), Error> {
        let is_sink = matches!(self.ends.flow(), Flow::Out(_));
        for _ in 0..OVERTAKES_MAX {
            history.records.retain(|key, _| keys.contains(key));
            let from = later.positions().clone();
            let rows = self.ends.rewrite(history.in_order(), &keys).await?;
            let saving = async {
                if self.is_overtaken(&mut later, &mut keys).await? {
                    return Ok(None);
                }
                let changed = if is_sink { rows.len() } else { keys.len() };
                let saved = Saved {
                    rows,
                    records: if is_sink {
                        Vec::new()
                    } else {
                        history.in_order()
                    },
                    summary: Summary::new(changed, &from, later.positions()),
                };
                if changed > 0 {
                    let journal = Journal::of(self.cluster, &self.context.name);
                    outcome.repair_id = Some(journal.save(&saved).await?);
                }
                Ok::<_, Error>(Some(()))
            };
            let saved = saving.await;
            match self.ends.conclude(matches!(saved, Ok(Some(())))).await {
                // A lake has no locks, so its sink may have committed first.
                Err(Error::Retry(_)) if may_conflict && saved.is_ok() => continue,
                concluded => concluded?,
            }
            if saved?.is_some() {
                outcome.repaired = keys.len() as u64;
                return Ok(());
            }
        }
        Err(Error::retry(KEEP_CHANGING))
    }

    /// Removes the keys that have later records. Also returns a reader of the records after those.
    async fn history(
        &mut self,
        keys: &mut Keys,
        settled: &NextOffsets,
    ) -> Result<(History, Reading), Error> {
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
                    _ if !is_settled => drop(overtake(keys, print)),
                    _ if keys.contains(&print.place()) => history.add(record, print, keys),
                    _ => {}
                }
            },
        )
        .await?;
        // An open transaction may commit, so its records count too.
        let later = Reading::new(
            self.cluster,
            reading.positions(),
            Isolation::ReadUncommitted,
        );
        Ok((history, later))
    }

    /// Removes the keys that have got a record meanwhile.
    pub(super) async fn is_overtaken(
        &mut self,
        later: &mut Reading,
        keys: &mut Keys,
    ) -> Result<bool, Error> {
        let mut is_overtaken = false;
        // To a sink, the records of a source's repair are like any others.
        let writes_records = matches!(self.ends.flow(), Flow::In);
        let mut look = |record: &Record, print: &RowFingerprint| {
            let is_ours = writes_records && is_of_repair(record);
            is_overtaken |= !is_ours && overtake(keys, print);
        };
        self.follow(later, OffsetSpec::Latest, &mut look).await?;
        Ok(is_overtaken)
    }

    pub(super) async fn follow(
        &mut self,
        reading: &mut Reading,
        end: OffsetSpec,
        visit: &mut dyn FnMut(&Record, &RowFingerprint),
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

pub(super) fn is_of_repair(record: &Record) -> bool {
    record.headers.iter().any(|(name, _)| name == REPAIR_HEADER)
}

/// Removes the keys that a newer record changes. True if there were any.
pub(super) fn overtake(keys: &mut Keys, print: &RowFingerprint) -> bool {
    let before = keys.len();
    match print.effect {
        Effect::Truncate => keys.retain(|(table, _)| *table != print.heading.table),
        _ => drop(keys.remove(&print.place())),
    }
    keys.len() < before
}

/// A copy that doesn't share the memory of its whole fetch.
pub(super) fn detached(record: &Record) -> Record {
    let copy = |part: &Bytes| Bytes::copy_from_slice(part);
    let headers = record.headers.iter();
    Record {
        key: record.key.as_ref().map(copy),
        value: record.value.as_ref().map(copy),
        headers: headers
            .map(|(name, value)| (copy(name), value.as_ref().map(copy)))
            .collect(),
        topic: record.topic.clone(),
        ..*record
    }
}

/// True if nothing of an earlier record matters after a later one.
fn supersedes(later: &RowFingerprint, earlier: &RowFingerprint) -> bool {
    fn set(print: &RowFingerprint) -> impl Iterator<Item = &String> {
        let cells = print.heading.columns.iter().zip(&print.cells);
        cells
            .filter(|it| *it.1 != RowFingerprint::UNCHANGED)
            .map(|it| it.0)
    }
    let is_patch = |print: &RowFingerprint| print.cells.contains(&RowFingerprint::UNCHANGED);
    match later.effect {
        Effect::Delete => true,
        // A patch can't create its row.
        _ if is_patch(later) && !is_patch(earlier) => earlier.effect == Effect::Delete,
        Effect::Put if !is_patch(later) => true,
        _ => set(later)
            .collect::<BTreeSet<_>>()
            .is_superset(&set(earlier).collect()),
    }
}

impl History {
    /// A key that doesn't fit is left to the next repair.
    fn add(&mut self, record: &Record, print: &RowFingerprint, keys: &mut Keys) {
        let records = self.records.entry(print.place()).or_default();
        let is_earlier = |it: &Deciding| {
            it.record.partition == record.partition && it.record.topic == record.topic
        };
        let has_row = |it: &Deciding| is_earlier(it) && it.print.effect != Effect::Delete;
        if print.effect == Effect::Insert && records.iter().any(has_row) {
            return;
        }
        let needless = records.extract_if(.., |it| is_earlier(it) && supersedes(print, &it.print));
        self.bytes -= needless.map(|it| it.record.size()).sum::<usize>();
        if self.bytes + record.size() > REPAIR_BYTES {
            keys.remove(&print.place());
            return;
        }
        self.bytes += record.size();
        records.push(Deciding {
            record: detached(record),
            print: print.clone(),
        });
    }

    fn truncate(&mut self, table: &str) {
        self.records.retain(|(other, _), _| other != table);
        let records = self.records.values().flatten();
        self.bytes = records.map(|it| it.record.size()).sum();
    }

    /// In the order of their offsets. A record that moves a row decides two keys, but comes once.
    fn in_order(&self) -> Vec<Record> {
        let records = self.records.values().flatten().map(|it| &it.record);
        let sorted = records
            .map(|it| ((&it.topic, it.partition, it.offset), it))
            .collect::<BTreeMap<_, _>>();
        sorted.into_values().cloned().collect()
    }
}
