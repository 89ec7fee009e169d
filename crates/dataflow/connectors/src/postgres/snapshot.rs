//! Copies the existing rows, as they are at one LSN.
//!
//! A snapshot dies with its connection, so an interrupted copy continues in a newer one. Say rows 1 to 500 were copied at LSN 100, and the new
//! snapshot is at LSN 180. The stream first catches up from 100 to 180, for keys up to 500 only. Now the topic looks as if those rows had been
//! copied at 180, and the copy continues after key 500. This works after any number of interruptions, also during the catch-up.
//!
//! Only the table that is being copied is locked. A migration of that table [ends the snapshot](LockWatch) at once, and one of a later table
//! ends it when the copy gets there.

use std::collections::VecDeque;

use bytes::Bytes;
use jiff::Timestamp;
use mainstem_rows::description::{DescribedColumn, HEIR};
use pgwire_replication::Lsn;
use tokio::time::Instant;

use super::captured_tables::CapturedTables;
use super::catalog::{self, ColumnEntry, TableEntry, TableName};
use super::error::{CaptureError, Result};
use super::events::Events;
use super::facts::{self, Facts};
use super::generated::GeneratedColumns;
use super::lock_watch::LockWatch;
use super::pgoutput::data_row;
use super::position::{Copied, LastRow, Position};
use super::provenance::Provenance;
use super::publication;
use super::session::{DATA_ROW, Login, READY, Session, commas, identifier, literal};
use super::settings::Settings;
use super::snapshot_session::{UNLOCK, import, lock, lock_unaltered};
use super::table::Table;
use crate::cdc::descriptions;
use crate::cdc::limits::POLL_TIMEOUT;
use crate::cdc::shape::Shape;

pub struct Snapshot {
    /// In the transaction that sees the snapshot.
    pub session: Session,
    pub watch: LockWatch,
    at: Provenance,
    /// The tables that still have rows to copy. The first is the current one.
    scans: VecDeque<Scan>,
    /// The empty tables after the last one that has rows.
    empty: Vec<Scan>,
    is_scanning: bool,
    /// The row that was read last. Only the next message shows whether it is the last of its table.
    held: Option<Bytes>,
    /// The place of the next row, unless it is a last one.
    place: &'static str,
}

pub struct Scan {
    pub(super) entry: TableEntry,
    pub table: Table,
    /// The columns of the record key, if it is unique.
    pub order: Vec<ColumnEntry>,
    start: Start,
    /// The table in the snapshot. The list of captured tables gets this with the first row.
    facts: Option<Facts>,
}

enum Start {
    First,
    After(Vec<String>),
    /// Some rows were copied, but nothing says which.
    Again,
}

impl Snapshot {
    pub async fn open(
        login: &Login,
        (replication, queries): (&mut Session, &mut Session),
        settings: &Settings,
        copied: &Copied,
        captured_tables: &mut CapturedTables,
    ) -> Result<Self> {
        let mut session = Session::for_queries(login).await?;
        let lsn = import(&mut session, replication).await?;
        let watch = LockWatch::start(login, &mut session).await?;
        let (mut scans, mut empty) = (VecDeque::new(), Vec::new());
        let survey = publication::survey(&mut session, settings).await?;
        let dropped = || CaptureError::PublicationDropped(settings.publication.clone());
        let horizon = survey.horizon().ok_or_else(dropped)?;
        publication::conflicts(settings, &survey)?;
        let mut found =
            facts::read(&mut session, settings, &survey, &captured_tables.parts()).await?;
        for entry in survey.tables {
            let is_wanted =
                entry.is_captured(settings) && settings.is_in_snapshot(&entry.full_name());
            if is_wanted && !copied.has_finished(entry.oid) {
                lock(&mut session, &entry).await?;
                let mut scan = Scan::new(&mut session, settings, entry, copied).await?;
                if !copied.has_begun(scan.entry.oid) {
                    scan.facts = found.remove(&*scan.table.shape.topic);
                }
                scans.push_back(scan);
                session.execute(UNLOCK).await?;
            }
        }
        captured_tables.open(settings, horizon, found);
        // Without empty tables at the end, the last row of the last table is the last of all.
        while let Some(scan) = scans
            .back()
            .filter(|scan| matches!(scan.start, Start::First))
            && scan.is_empty(&mut session, queries).await?
        {
            empty.extend(scans.pop_back());
        }
        let place = match copied {
            Copied { table: 0, .. } => "first",
            Copied { last: Some(_), .. } => "true",
            _ => "first_in_data_collection",
        };
        let at = Provenance {
            unix_micros: Timestamp::now().as_microsecond(),
            lsn,
            ..Provenance::default()
        };
        Ok(Self {
            session,
            watch,
            at,
            scans,
            empty,
            is_scanning: false,
            held: None,
            place,
        })
    }

    /// The snapshot includes exactly the transactions that commit before this.
    pub fn lsn(&self) -> Lsn {
        self.at.lsn
    }

    /// The tables that aren't complete, with the current one first.
    pub fn scans(&self) -> impl Iterator<Item = &Scan> {
        self.scans.iter().chain(&self.empty)
    }

    pub fn progress(&self) -> Option<String> {
        descriptions::progress(self.scans.iter().map(|scan| scan.entry.full_name()))
    }

    /// The table whose copy continues after a key.
    pub fn partial_table(&self) -> Option<u32> {
        let scan = self.scans.front()?;
        matches!(scan.start, Start::After(_)).then_some(scan.entry.oid)
    }

    /// Drops the changes of rows that are still to be copied. PostgreSQL compares the keys, because only it has their collations.
    pub async fn discard_uncopied(&mut self, events: &mut Events<'_>) -> Result<()> {
        let Some(
            scan @ Scan {
                start: Start::After(last),
                ..
            },
        ) = self.scans.front()
        else {
            return Ok(());
        };
        let last = scan.tuple(last);
        let keys = events
            .undecided
            .iter()
            .filter(|(_, key)| key.len() == scan.order.len());
        let tests = commas(keys.map(|(index, key)| {
            format!("CASE WHEN {} > {last} THEN {index} END", scan.tuple(key))
        }));
        let [later] = self
            .session
            .row(&format!(
                "SELECT to_json(array_remove(ARRAY[{tests}]::int[], NULL))"
            ))
            .await?;
        let later: Vec<usize> =
            serde_json::from_str(&later).map_err(|_| CaptureError::Malformed("result"))?;
        events.discard(&later);
        Ok(())
    }

    /// Copies some rows of one table. Returns false if it had to wait.
    pub async fn poll(
        &mut self,
        queries: &mut Session,
        position: &mut Position,
        captured_tables: &mut CapturedTables,
        events: &mut Events<'_>,
    ) -> Result<bool> {
        self.watch.check().await?;
        let is_last_table = self.scans.len() == 1;
        events.unix_micros = Timestamp::now().as_microsecond();
        let Some(scan) = self.scans.front_mut() else {
            self.finish(position, captured_tables, events)?;
            return Ok(true);
        };
        if !std::mem::replace(&mut self.is_scanning, true) {
            lock_unaltered(&mut self.session, queries, &scan.entry).await?;
            scan.announce_repeat(&self.at, events)?;
            self.session
                .send(&format!("{}; {UNLOCK}", scan.query()))
                .await?;
        }
        let (deadline, mut emitted) = (Instant::now() + POLL_TIMEOUT, None);
        while self.is_scanning
            && !events.is_full()
            && let Some(message) = self.session.next_before(deadline).await?
        {
            let (row, place) = match message.tag {
                DATA_ROW => (self.held.replace(message.payload), self.place),
                READY if is_last_table => (self.held.take(), "last"),
                READY if self.place == "first" => (self.held.take(), "first"),
                READY => (self.held.take(), "last_in_data_collection"),
                _ => continue,
            };
            self.is_scanning = message.tag == DATA_ROW;
            if row.is_some() || !self.is_scanning {
                scan.enter(&self.at, captured_tables, events)?;
            }
            if let Some(row) = row {
                self.at.snapshot = Some(place);
                self.place = if self.is_scanning {
                    "true"
                } else {
                    "first_in_data_collection"
                };
                events.count(&row);
                events.read(&mut scan.table, &self.at, &data_row(&row)?)?;
                emitted = Some(row);
            }
        }
        let (table, copied) = (scan.entry.oid, position.copied.get_or_insert_default());
        if !self.is_scanning {
            (copied.table, copied.last) = (table, None);
            self.scans.pop_front();
            if is_last_table {
                self.finish(position, captured_tables, events)?;
            }
        } else if let Some(row) = emitted {
            (copied.table, copied.last) = (table, Some(scan.last_row(&row)?));
        }
        Ok(!self.is_scanning || events.is_full())
    }

    fn finish(
        &mut self,
        position: &mut Position,
        captured_tables: &mut CapturedTables,
        events: &mut Events,
    ) -> Result<()> {
        position.copied = None;
        let mut empty = self.empty.iter_mut();
        empty.try_for_each(|scan| scan.enter(&self.at, captured_tables, events))
    }
}

impl Scan {
    /// The table's shape, and its [remarks](crate::cdc::descriptions).
    pub fn description(&self, settings: &Settings) -> (&Shape, Vec<String>) {
        let (described, columns) = (self.table.described.iter(), &self.table.entries);
        let mut remarks = Vec::from_iter(described.map(DescribedColumn::to_remark));
        remarks.push(format!("id {}", self.entry.oid));
        for name in &self.entry.computed {
            if columns.iter().all(|it| it.name != *name) {
                remarks.push(format!("generated {name}"));
            }
        }
        for TableName { schema, name } in &self.entry.heirs {
            remarks.push(match settings.captures(schema, name) {
                true => format!("{HEIR}{}", settings.topic(schema, name)),
                false => format!("{HEIR}{schema} {name}"),
            });
        }
        let table = mainstem_sinks::CapturedTable {
            topic: self.table.shape.topic.to_string(),
            server: None,
            schema: self.entry.schema.clone(),
            name: self.entry.name.clone(),
        };
        remarks.push(table.to_remark());
        (&self.table.shape, remarks)
    }

    pub async fn new(
        session: &mut Session,
        settings: &Settings,
        entry: TableEntry,
        copied: &Copied,
    ) -> Result<Self> {
        let (mut relation, mut columns) = entry.describe(session).await?;
        if !entry.computed.is_empty() {
            GeneratedColumns::add(session, settings, &mut relation, &mut columns).await?;
        }
        let types = catalog::types(session, &relation).await?;
        let table = Table::new(settings, relation, &columns, &types)?;
        let mut order = Vec::from_iter(
            table
                .key_indexes()
                .map(|index| table.entries[index].clone()),
        );
        let ranked = |columns: &[ColumnEntry]| {
            columns
                .iter()
                .filter(|column| column.key_rank.is_some())
                .count()
        };
        if ranked(&order) != order.len() || ranked(&columns) != order.len() {
            order.clear();
        }
        let start = match copied.last.as_ref().filter(|_| copied.table == entry.oid) {
            Some(last) if !order.is_empty() && last.order == describe(&order) => {
                Start::After(last.key.clone())
            }
            Some(_) => Start::Again,
            None => Start::First,
        };
        Ok(Self {
            entry,
            table,
            order,
            start,
            facts: None,
        })
    }

    /// Enters the table into the list of captured tables, once. The position of the same batch must show that its copy has begun.
    fn enter(
        &mut self,
        at: &Provenance,
        captured_tables: &mut CapturedTables,
        events: &mut Events,
    ) -> Result<()> {
        let table = &mut self.table;
        if let Some(facts) = self.facts.take()
            && captured_tables.copy(
                events.settings,
                &table.shape.topic,
                facts,
                table.key_names(),
            )
        {
            events.truncate(table, at)?;
        }
        Ok(())
    }

    async fn is_empty(&self, snapshot: &mut Session, queries: &mut Session) -> Result<bool> {
        lock_unaltered(snapshot, queries, &self.entry).await?;
        let sql = format!("SELECT EXISTS (SELECT {}); {UNLOCK}", self.rows());
        Ok(snapshot.row(&sql).await? == ["f"])
    }

    /// Ends with a `WHERE` clause.
    pub fn select(&self) -> String {
        let columns = self.table.relation.columns.iter().enumerate();
        let columns = commas(
            columns.map(|(index, column)| match self.table.is_needed(index) {
                true => identifier(&column.name),
                false => "NULL".to_owned(),
            }),
        );
        format!("SELECT {columns} {}", self.rows())
    }

    pub fn key(&self) -> String {
        commas(self.order.iter().map(|column| identifier(&column.name)))
    }

    fn query(&self) -> String {
        let (select, key) = (self.select(), self.key());
        match &self.start {
            _ if self.order.is_empty() => select,
            Start::After(last) => {
                format!("{select} AND ({key}) > {} ORDER BY {key}", self.tuple(last))
            }
            Start::First | Start::Again => format!("{select} ORDER BY {key}"),
        }
    }

    fn rows(&self) -> String {
        let filter = self
            .entry
            .published
            .as_ref()
            .and_then(|part| part.rows.as_deref());
        format!(
            "FROM {} WHERE ({})",
            self.entry.sql(),
            filter.unwrap_or("true")
        )
    }

    pub fn tuple(&self, key: &[String]) -> String {
        let values = key
            .iter()
            .zip(&self.order)
            .map(|(text, column)| format!("{}::{}", literal(text), column.cast));
        format!("({})", commas(values))
    }

    fn last_row(&self, row: &[u8]) -> Result<LastRow> {
        let mut key = self.table.key_texts(&data_row(row)?);
        key.truncate(self.order.len());
        Ok(LastRow {
            order: describe(&self.order),
            key,
        })
    }

    fn announce_repeat(&mut self, at: &Provenance, events: &mut Events) -> Result<()> {
        if matches!(self.start, Start::Again) && !self.table.shape.has_hidden_key() {
            events.warnings.push(format!(
                "the snapshot of {} was interrupted and started again, so some rows came twice. A primary key avoids that",
                self.entry.full_name()
            ));
            events.truncate(&mut self.table, at)?;
        }
        Ok(())
    }
}

pub fn describe(order: &[ColumnEntry]) -> String {
    commas(
        order
            .iter()
            .map(|column| format!("{} {}", column.name, column.cast)),
    )
}
