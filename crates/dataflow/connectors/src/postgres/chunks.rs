//! Reads the chunks of incremental snapshots, and writes their watermarks.

use std::collections::BTreeSet;

use jiff::Timestamp;
use pgwire_replication::Lsn;

use super::captured_tables::CapturedTables;
use super::catalog::{self, TableEntry};
use super::error::{CaptureError, LOCK_TIMEOUT, Result};
use super::events::Events;
use super::pgoutput::data_row;
use super::position::Copied;
use super::provenance::Provenance;
use super::session::{Session, commas, identifier};
use super::settings::Settings;
use super::snapshot::{Scan, describe};
use super::snapshot_session::lock;
use super::stream::Stream;
use crate::cdc::incremental::{Chunk, ChunkError, Cursor, Database, MARKER, TableCopy};
use crate::cdc::limits::{CHUNK_BYTES_MAX, CHUNK_TIMEOUT};
use crate::cdc::warnings::Warnings;

/// The SQLSTATE after `statement_timeout`.
const CANCELED: &str = "57014";

pub struct Chunks<'a> {
    pub session: &'a mut Session,
    pub settings: &'a Settings,
    pub stream: &'a Stream,
    pub lsn: Lsn,
    pub captured_tables: &'a mut CapturedTables,
    pub warnings: &'a mut Warnings,
}

impl Database for Chunks<'_> {
    fn quote(name: &str) -> String {
        identifier(name)
    }

    async fn tables(&mut self) -> Result<BTreeSet<String>, ChunkError> {
        self.begin("READ ONLY").await?;
        let tables = self.captured(None).await;
        self.end().await?;
        Ok(tables?.iter().map(TableEntry::full_name).collect())
    }

    async fn write(&mut self, sql: &str) -> Result<(), ChunkError> {
        self.begin("READ WRITE").await?;
        let written = self
            .session
            .execute(&format!("{sql}; COMMIT AND CHAIN"))
            .await;
        self.end().await?;
        Ok(written?)
    }

    async fn read(&mut self, copy: &TableCopy, rows_max: usize) -> Result<Chunk, ChunkError> {
        self.begin("READ ONLY").await?;
        let chunk = self.chunk(copy, rows_max).await;
        self.end().await?;
        chunk
    }
}

impl Chunks<'_> {
    /// The stream gets an asynchronous commit only after the next flush, and such a commit doesn't wait for earlier ones.
    async fn begin(&mut self, access: &str) -> Result<()> {
        let sql = format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED {access};
             SELECT set_config('synchronous_commit', 'local', true) WHERE current_setting('synchronous_commit') = 'off';
             SET LOCAL lock_timeout = '50ms'; SET LOCAL statement_timeout = {}",
            CHUNK_TIMEOUT.as_millis()
        );
        self.session.execute(&sql).await
    }

    /// A rollback also undoes the settings that a filter may have changed.
    async fn end(&mut self) -> Result<(), ChunkError> {
        self.session
            .roll_back()
            .await
            .map_err(|error| ChunkError::Lost(error.into()))
    }

    async fn captured(&mut self, name: Option<&str>) -> Result<Vec<TableEntry>> {
        let mut tables = catalog::tables(self.session, &self.settings.publication, name).await?;
        tables.retain(|table| table.is_captured(self.settings));
        Ok(tables)
    }

    /// Commits become visible in any order. If one that the stream has had is still invisible, a chunk would undo it.
    async fn sees_the_stream(&mut self) -> Result<bool> {
        let sql =
            "SELECT string_agg(id::xid::text, ' ') FROM pg_snapshot_xip(pg_current_snapshot()) id";
        let [running] = self.session.row(sql).await?;
        let running = running
            .split(' ')
            .filter_map(|id| id.parse::<u32>().ok())
            .collect::<BTreeSet<_>>();
        Ok(!self.stream.recent.iter().any(|id| running.contains(id)))
    }

    async fn chunk(&mut self, copy: &TableCopy, rows_max: usize) -> Result<Chunk, ChunkError> {
        if !self.sees_the_stream().await? {
            return Err(ChunkError::Busy);
        }
        let entry = self
            .captured(Some(&copy.table))
            .await?
            .pop()
            .ok_or(ChunkError::Gone)?;
        lock(self.session, &entry).await?;
        let mut scan = Scan::new(self.session, self.settings, entry, &Copied::default()).await?;
        if scan.order.is_empty() {
            return Err(ChunkError::NoKey);
        }
        let order = format!("{}: {}", scan.table.relation.oid, describe(&scan.order));
        let (key, mut sql) = (scan.key(), vec![scan.select()]);
        let last = if let Some(cursor) = copy.cursor.as_ref().filter(|cursor| cursor.order == order)
        {
            sql.push(format!("({key}) > {}", scan.tuple(&cursor.after)));
            cursor.last.clone()
        } else {
            self.captured_tables
                .begin_repair(&scan.table.shape.topic, copy.filter.is_none());
            self.last_key(&scan).await?
        };
        if last.is_empty() {
            return Ok(Chunk::default());
        }
        sql.push(format!("({key}) <= {}", scan.tuple(&last)));
        sql.extend(copy.filter.clone());
        let sql = format!("{} ORDER BY {key} LIMIT {rows_max}", sql.join(" AND "));
        let (rows, is_cut) = self.session.rows(&sql, CHUNK_BYTES_MAX).await?;
        let mut events = Events::new(self.settings);
        events.unix_micros = Timestamp::now().as_microsecond();
        let at = Provenance {
            unix_micros: events.unix_micros,
            lsn: self.lsn,
            snapshot: Some(MARKER),
            ..Provenance::default()
        };
        for row in &rows {
            events.read(&mut scan.table, &at, &data_row(row)?)?;
        }
        self.warnings.extend(events.warnings);
        let rest = match rows.last().filter(|_| is_cut || rows.len() == rows_max) {
            Some(row) => Some(Cursor {
                order,
                after: scan.table.key_texts(&data_row(row)?),
                last,
            }),
            None => None,
        };
        Ok(Chunk {
            records: events.records,
            placeholders: scan.table.placeholders(),
            rest,
        })
    }

    /// Empty if the table is.
    async fn last_key(&mut self, scan: &Scan) -> Result<Vec<String>> {
        let order = commas(
            scan.order
                .iter()
                .map(|column| format!("{} DESC", identifier(&column.name))),
        );
        let sql = format!("{} ORDER BY {order} LIMIT 1", scan.select());
        match self.session.rows(&sql, CHUNK_BYTES_MAX).await?.0.first() {
            Some(row) => Ok(scan.table.key_texts(&data_row(row)?)),
            None => Ok(Vec::new()),
        }
    }
}

impl From<CaptureError> for ChunkError {
    fn from(error: CaptureError) -> Self {
        match error {
            CaptureError::Server { code, .. } if code == LOCK_TIMEOUT => Self::Busy,
            CaptureError::Server { code, .. } if code == CANCELED => Self::Slow,
            CaptureError::Rewritten(_) | CaptureError::Vanished(_) => Self::Busy,
            error if error.is_retriable() => Self::Lost(error.into()),
            // The usual remedies are about the slot and the publication.
            CaptureError::Server { message, .. } => Self::Refused(message.into()),
            error => Self::Refused(error.into()),
        }
    }
}
