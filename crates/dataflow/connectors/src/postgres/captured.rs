//! The captured tables for `reconcile`. It reads them in ranges of their keys, with the connector's own login.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use mainstem_plugin::{
    BadRecord, Captured, Context, Error, Pending, Record, RowFingerprint, SourceOffset, Unchecked,
};
use pgwire_replication::Lsn;

use super::catalog::{self, TableEntry, TableName};
use super::error::Result;
use super::events::Events;
use super::pgoutput::data_row;
use super::position::{Copied, Position, parse_lsn};
use super::provenance::Provenance;
use super::session::Session;
use super::settings::Settings;
use super::snapshot::Scan;
use crate::cdc::limits::{CHUNK_BYTES_MAX, CHUNK_ROWS_FIRST, CHUNK_TIMEOUT, SCAN_ROWS_MAX};
use crate::cdc::prints::Printing;
use crate::cdc::rules::{TABLE_LIST, is_plain_name};

struct Tables {
    settings: Settings,
    session: Session,
    printing: Printing,
    scans: Vec<Scan>,
    unchecked: Unchecked,
    /// The index of the table that is being read, its last key, and the size of its next chunk.
    current: usize,
    last: Option<Vec<String>>,
    rows: usize,
    /// The end of the WAL after the last scan.
    end: Lsn,
}

pub(super) async fn open(context: Context) -> Result<Box<dyn Captured>, Error> {
    let settings = Settings::new(&context.config)?;
    (settings.topics.load(&context.source_offsets)).map_err(Error::fatal)?;
    let mut session = Session::for_queries(&settings.login(&context.files)?).await?;
    let millis = CHUNK_TIMEOUT.as_millis();
    session
        .execute(&format!(
            "SET statement_timeout = {millis}; SET default_transaction_read_only = on"
        ))
        .await?;
    let entries = catalog::tables(&mut session, &settings.publication, None).await?;
    let unlogged = catalog::unlogged(&mut session).await?;
    let (mut scans, mut unchecked) = (Vec::new(), absent(&settings, &entries, &unlogged));
    for entry in entries {
        let topic = settings.topic(&entry.schema, &entry.name);
        if settings.is_signal_table(&entry.full_name()) {
            continue;
        } else if entry.is_captured(&settings) {
            let scan = Scan::new(&mut session, &settings, entry, &Copied::default()).await?;
            match scan.order.is_empty() {
                true => drop(unchecked.insert(
                    topic,
                    "its record key isn't the table's primary key".to_owned(),
                )),
                false => scans.push(scan),
            }
        } else if entry.is_wanted(&settings) {
            unchecked.insert(topic, "the publication lacks the table".to_owned());
        }
    }
    Ok(Box::new(Tables {
        printing: Printing::new(&context.config, settings.has_tombstones),
        settings,
        session,
        scans,
        unchecked,
        current: 0,
        last: None,
        rows: CHUNK_ROWS_FIRST,
        end: Lsn::default(),
    }))
}

/// The tables that the options ask for, but that no publication can have.
fn absent(settings: &Settings, entries: &[TableEntry], unlogged: &[TableName]) -> Unchecked {
    let mut absent = Unchecked::new();
    let mut names = Vec::from_iter(entries.iter().map(TableEntry::full_name));
    for TableName { schema, name } in unlogged {
        names.push(format!("{schema}.{name}"));
        if settings.captures(schema, name) {
            absent.insert(
                settings.topic(schema, name),
                "the table is unlogged".to_owned(),
            );
        }
    }
    // The catalog shows every table, so a wider pattern without a match misses none.
    for entry in settings.unmatched(TABLE_LIST, &names) {
        if is_plain_name(entry) {
            absent.insert(
                entry.to_owned(),
                format!("{TABLE_LIST} names it, but there is no such table"),
            );
        }
    }
    let mut parents = BTreeSet::new();
    for entry in entries.iter().filter(|it| it.is_wanted(settings)) {
        let mut next = Some(entry);
        while let Some(table) = next.filter(|it| parents.insert(it.oid)) {
            next = table
                .parent
                .and_then(|oid| entries.iter().find(|it| it.oid == oid));
        }
    }
    for root in entries
        .iter()
        .filter(|it| it.is_partitioned && !it.is_partition)
    {
        let has_partitions = || entries.iter().any(|it| it.parent == Some(root.oid));
        if settings.captures(&root.schema, &root.name)
            && !parents.contains(&root.oid)
            && has_partitions()
        {
            absent.insert(
                root.full_name(),
                "none of its partitions is captured".to_owned(),
            );
        }
    }
    absent
}

impl Tables {
    async fn next_rows(&mut self) -> Result<Option<Vec<Record>>> {
        let Some(scan) = self.scans.get_mut(self.current) else {
            (self.current, self.end) = (0, catalog::wal_end(&mut self.session).await?);
            return Ok(None);
        };
        let key = scan.key();
        let range = self
            .last
            .as_ref()
            .map(|last| format!("AND ({key}) > {}", scan.tuple(last)));
        let sql = format!(
            "{} {} ORDER BY {key} LIMIT {}",
            scan.select(),
            range.unwrap_or_default(),
            self.rows
        );
        let (rows, is_cut) = self.session.rows(&sql, CHUNK_BYTES_MAX).await?;
        let mut events = Events::new(&self.settings);
        events.unix_micros = Timestamp::now().as_microsecond();
        let at = Provenance {
            unix_micros: events.unix_micros,
            snapshot: Some("true"),
            ..Provenance::default()
        };
        for row in &rows {
            events.read(&mut scan.table, &at, &data_row(row)?)?;
        }
        match rows.last().filter(|_| is_cut || rows.len() == self.rows) {
            Some(row) => {
                (self.last, self.rows) = (
                    Some(scan.table.key_texts(&data_row(row)?)),
                    SCAN_ROWS_MAX.min(2 * rows.len()),
                );
            }
            None => {
                (self.last, self.rows, self.current) = (None, CHUNK_ROWS_FIRST, self.current + 1);
            }
        }
        Ok(Some(events.records))
    }
}

impl Captured for Tables {
    fn topics(&self) -> Vec<(Arc<str>, bool)> {
        let topic = |scan: &Scan| {
            (
                scan.table.shape.topic.clone(),
                self.settings.copies(&scan.entry.full_name()),
            )
        };
        self.scans.iter().map(topic).collect()
    }

    fn retain(&mut self, topics: &[String]) {
        let is_kept = |topic: &str| topics.iter().any(|it| it == topic);
        self.scans.retain(|scan| is_kept(&scan.table.shape.topic));
        self.unchecked.retain(|topic, _| is_kept(topic));
    }

    fn scan(&mut self) -> Pending<'_, Option<Vec<Record>>> {
        Box::pin(async { Ok(self.next_rows().await?) })
    }

    /// The task confirms a position only after its records are in the log.
    fn is_sent<'a>(&'a mut self, offsets: &'a [SourceOffset]) -> Pending<'a, bool> {
        Box::pin(async move {
            let stored = offsets
                .iter()
                .find(|it| it.partition.contains_key("server"));
            let position = stored
                .map(|it| Position::from_offset(&it.offset))
                .transpose()?;
            let slot = catalog::slot(&mut self.session, &self.settings.slot).await?;
            let confirmed = slot
                .and_then(|it| it.confirmed)
                .map(|it| parse_lsn(&it))
                .transpose()?;
            Ok(position.is_some_and(|it| it.copied.is_none())
                && confirmed.is_some_and(|it| it >= self.end))
        })
    }

    fn print(&mut self, record: &Record) -> Result<RowFingerprint, BadRecord> {
        self.printing.print(record)
    }

    fn deletion(&self, last: Record) -> Vec<Record> {
        self.printing.deletion(last)
    }

    fn unchecked(&self) -> Unchecked {
        self.unchecked.clone()
    }
}
