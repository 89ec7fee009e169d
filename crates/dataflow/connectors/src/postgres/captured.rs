//! The captured tables for `reconcile`. It reads them in ranges of their keys, with the connector's own login.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use jiff::Timestamp;
use mainstem_plugin::{
    BadRecord, Captured, Context, Error, Pending, Record, RowFingerprint, SourceOffset, Unchecked,
};
use pgwire_replication::Lsn;
use tokio::time::Instant;

use super::catalog::{self, TableEntry, TableName};
use super::error::Result;
use super::events::Events;
use super::lock_watch::LockWatch;
use super::pgoutput::data_row;
use super::position::{Copied, Position, parse_lsn};
use super::provenance::Provenance;
use super::session::{DATA_ROW, Login, READY, Session};
use super::settings::Settings;
use super::snapshot::Scan;
use crate::cdc::limits::{CHUNK_BYTES_MAX, CHUNK_ROWS_FIRST, CHUNK_TIMEOUT, SCAN_ROWS_MAX};
use crate::cdc::prints::Printing;
use crate::cdc::rules::{TABLE_LIST, is_plain_name};

struct Tables {
    settings: Settings,
    login: Login,
    session: Session,
    /// The running query of a table with a hidden key.
    whole: Option<(Session, LockWatch)>,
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
    (settings.load_topics(&context.source_offsets)).map_err(Error::fatal)?;
    let login = settings.login(&context.files)?;
    let mut session = Session::for_queries(&login).await?;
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
            match scan.order.is_empty() && !scan.table.shape.has_hidden_key() {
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
        login,
        session,
        whole: None,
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
    /// The next rows in the order of their key, and whether more follow.
    async fn next_range(&mut self) -> Result<(Vec<Bytes>, bool)> {
        let scan = &self.scans[self.current];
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
        (self.last, self.rows) = match rows.last().filter(|_| is_cut || rows.len() == self.rows) {
            Some(row) => (
                Some(scan.table.key_texts(&data_row(row)?)),
                SCAN_ROWS_MAX.min(2 * rows.len()),
            ),
            None => (None, CHUNK_ROWS_FIRST),
        };
        Ok((rows, self.last.is_some()))
    }

    /// The same without a key. Only one query can count equal rows, so it gives way to migrations as a snapshot does.
    async fn next_of_whole(&mut self) -> Result<(Vec<Bytes>, bool)> {
        let (mut session, mut watch) = if let Some(running) = self.whole.take() {
            running
        } else {
            let (scan, mut session) = (
                &mut self.scans[self.current],
                Session::for_queries(&self.login).await?,
            );
            scan.table.shape.forget_copies();
            session.execute("BEGIN READ ONLY").await?;
            let watch = LockWatch::start(&self.login, &mut session).await?;
            session
                .send(&format!("{}; ROLLBACK", scan.select()))
                .await?;
            (session, watch)
        };
        let (mut rows, mut bytes, deadline) = (Vec::new(), 0, Instant::now() + CHUNK_TIMEOUT);
        while rows.len() < SCAN_ROWS_MAX && bytes < CHUNK_BYTES_MAX {
            let message = match session.next_before(deadline).await {
                Ok(Some(message)) => message,
                Ok(None) => break,
                Err(error) => return Err(watch.check().await.err().unwrap_or(error)),
            };
            match message.tag {
                DATA_ROW => {
                    bytes += message.payload.len();
                    rows.push(message.payload);
                }
                READY => return Ok((rows, false)),
                _ => {}
            }
        }
        self.whole = Some((session, watch));
        Ok((rows, true))
    }

    async fn next_rows(&mut self) -> Result<Option<Vec<Record>>> {
        let (rows, has_more) = match self.scans.get(self.current) {
            Some(scan) if scan.table.shape.has_hidden_key() => self.next_of_whole().await?,
            Some(_) => self.next_range().await?,
            None => {
                (self.current, self.end) = (0, catalog::wal_end(&mut self.session).await?);
                return Ok(None);
            }
        };
        let scan = &mut self.scans[self.current];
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
        if !has_more {
            scan.table.shape.forget_copies();
            self.current += 1;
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
