//! Turns rows and changes into the records of one batch.

use std::collections::BTreeSet;
use std::sync::Arc;

use mainstem_plugin::{Datum, Header, Record, UnsentValues, Value};

use super::captured_tables::Sighting;
use super::error::Result;
use super::pgoutput::{Cell, Change};
use super::provenance::Provenance;
use super::settings::Settings;
use super::table::Table;
use crate::cdc::envelope::{Envelope, key_change_headers};
use crate::cdc::limits::{BATCH_BYTES_MAX, BATCH_MESSAGES_MAX};

pub struct Events<'a> {
    pub settings: &'a Settings,
    /// When the connector read the events.
    pub unix_micros: i64,
    pub records: Vec<Record>,
    pub warnings: Vec<String>,
    pub sightings: Vec<Sighting>,
    /// The topics that need a repair, because a change lacked something.
    pub incomplete: BTreeSet<Arc<str>>,
    /// A table whose copy was interrupted.
    pub partial_table: Option<u32>,
    /// The index and the key of each record of that table. A record stays only if its row was copied.
    pub undecided: Vec<(usize, Vec<String>)>,
    messages: usize,
    bytes: usize,
}

impl<'a> Events<'a> {
    pub fn new(settings: &'a Settings) -> Self {
        Self {
            settings,
            unix_micros: 0,
            records: Vec::new(),
            warnings: Vec::new(),
            sightings: Vec::new(),
            incomplete: BTreeSet::new(),
            partial_table: None,
            undecided: Vec::new(),
            messages: 0,
            bytes: 0,
        }
    }

    /// Counts a message towards the limits of the batch, whether it leads to records or not.
    pub fn count(&mut self, message: &[u8]) {
        self.messages += 1;
        self.bytes += message.len();
    }

    pub fn is_full(&self) -> bool {
        self.messages >= BATCH_MESSAGES_MAX || self.bytes >= BATCH_BYTES_MAX
    }

    pub fn read(&mut self, table: &mut Table, at: &Provenance, row: &[Cell]) -> Result<()> {
        let value = self.envelope(table, at, 'r', None, Some(row))?;
        self.push(table, row, value, None)
    }

    pub fn change(&mut self, table: &mut Table, at: &Provenance, change: &Change) -> Result<()> {
        match change {
            Change::Insert(new) => self.create(table, at, new, None),
            Change::Delete(old) => self.delete(table, at, old, None),
            Change::Update { .. } if self.settings.skips('u') => Ok(()),
            // Somebody has changed the identity, so nothing says which row this was.
            Change::Update { .. }
                if table.shape.has_hidden_key() && !table.relation.has_full_identity =>
            {
                self.incomplete.insert(table.shape.topic.clone());
                Ok(())
            }
            Change::Update {
                old: Some(old),
                new,
            } if table
                .key_indexes()
                .any(|index| old.get(index) != new.get(index)) =>
            {
                let [deleted, created] = key_change_headers(table.key(old)?, table.key(new)?);
                self.delete(table, at, old, Some(deleted))?;
                let first = self.records.len();
                self.create(table, at, new, Some(created))?;
                let old_key = Some(table.key(old)?);
                self.mark((table, first), old_key, false, table.unchanged(new));
                Ok(())
            }
            Change::Update { old, new } => {
                let value = self.envelope(table, at, 'u', old.as_deref(), Some(new))?;
                let first = self.records.len();
                self.push(table, new, value, None)?;
                let lacks_before = old.as_ref().is_none_or(|it| table.may_be_partial(it));
                self.mark((table, first), None, lacks_before, table.unchanged(new));
                Ok(())
            }
        }
    }

    pub fn truncate(&mut self, table: &mut Table, at: &Provenance) -> Result<()> {
        if !self.settings.skips('t') {
            let value = self.envelope(table, at, 't', None, None)?;
            table
                .shape
                .emit(Datum::default(), value, None, &mut self.records);
        }
        Ok(())
    }

    /// Removes the records with these indexes, which are sorted.
    pub fn discard(&mut self, indexes: &[usize]) {
        let mut all = 0..;
        self.records.retain(|_| {
            all.next()
                .is_some_and(|index| indexes.binary_search(&index).is_err())
        });
    }

    fn create(
        &mut self,
        table: &mut Table,
        at: &Provenance,
        row: &[Cell],
        header: Option<Header>,
    ) -> Result<()> {
        if self.settings.skips('c') {
            return Ok(());
        }
        let value = self.envelope(table, at, 'c', None, Some(row))?;
        self.push(table, row, value, header)
    }

    fn delete(
        &mut self,
        table: &mut Table,
        at: &Provenance,
        row: &[Cell],
        header: Option<Header>,
    ) -> Result<()> {
        if self.settings.skips('d') {
            return Ok(());
        }
        let value = self.envelope(table, at, 'd', Some(row), None)?;
        let first = self.records.len();
        self.push(table, row, value, header)?;
        self.mark((table, first), None, table.may_be_partial(row), Vec::new());
        Ok(())
    }

    /// Only the topics of a source of SQL keep the last version of each row.
    fn mark(
        &mut self,
        (table, index): (&Table, usize),
        old_key: Option<Datum>,
        lacks_before: bool,
        unchanged: Vec<usize>,
    ) {
        if self.settings.tables_topic.is_some()
            && !table.shape.has_hidden_key()
            && (lacks_before || !unchanged.is_empty())
            && let Some(record) = self.records.get_mut(index)
        {
            record.unsent = Some(Box::new(UnsentValues {
                old_key,
                lacks_before,
                unchanged,
                is_repairable: table.is_in_snapshot && self.settings.heals(),
                copy_number: None,
            }));
        }
    }

    fn envelope(
        &self,
        table: &mut Table,
        at: &Provenance,
        operation: char,
        old: Option<&[Cell]>,
        new: Option<&[Cell]>,
    ) -> Result<Envelope> {
        Ok(Envelope {
            before: old.map_or(Ok(Value::Null), |row| table.value(row))?,
            after: new.map_or(Ok(Value::Null), |row| table.value(row))?,
            source: at.to_source(self.settings, &table.relation),
            operation,
            unix_micros: self.unix_micros,
        })
    }

    fn push(
        &mut self,
        table: &mut Table,
        row: &[Cell],
        value: Envelope,
        header: Option<Header>,
    ) -> Result<()> {
        let (first, key) = (self.records.len(), table.key(row)?);
        table.shape.emit(key, value, header, &mut self.records);
        if self.partial_table == Some(table.relation.oid) {
            let added = first..self.records.len();
            self.undecided
                .extend(added.map(|index| (index, table.key_texts(row))));
        }
        self.warnings.append(&mut table.warnings);
        Ok(())
    }
}
