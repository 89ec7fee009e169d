//! Runs snapshot and stream in turn.
//!
//! | snapshot | stream | phase |
//! |---|---|---|
//! | open | open | the stream catches up with the snapshot |
//! | open | | copying |
//! | | open | streaming |
//! | | | the copy has just ended, new tables were just found, or `initial_only` is done |

use super::captured_tables::CapturedTables;
use super::catalog::TableEntry;
use super::chunks::Chunks;
use super::error::{CaptureError, Result};
use super::events::Events;
use super::position::{Copied, Position};
use super::session::{Login, Session};
use super::settings::{Settings, SnapshotMode};
use super::snapshot::Snapshot;
use super::stream::Stream;
use super::{setup, startup};
use crate::cdc::limits::POLL_TIMEOUT;
use crate::cdc::warnings::{Warnings, list};

pub struct Reader {
    login: Login,
    pub queries: Session,
    pub position: Position,
    pub captured_tables: CapturedTables,
    pub snapshot: Option<Snapshot>,
    pub stream: Option<Stream>,
}

impl Reader {
    pub async fn open(
        login: Login,
        settings: &Settings,
        stored: Option<Position>,
        captured_tables: CapturedTables,
    ) -> Result<Self> {
        let mut queries = Session::for_queries(&login).await?;
        if stored.is_none() && settings.tables_topic.is_some() {
            setup::check(&login, &mut queries, settings).await?;
        }
        startup::check_server(&mut queries, &settings.config).await?;
        let position = stored.clone().unwrap_or_default();
        let mut reader = Self {
            login,
            queries,
            position,
            captured_tables,
            snapshot: None,
            stream: None,
        };
        if !stored
            .as_ref()
            .is_some_and(|stored| is_done(settings, stored))
        {
            reader.begin(settings, stored).await?;
        }
        Ok(reader)
    }

    async fn begin(&mut self, settings: &Settings, stored: Option<Position>) -> Result<()> {
        let mut replication = Session::for_replication(&self.login).await?;
        self.position = startup::prepare(
            &mut replication,
            settings,
            stored,
            &mut self.captured_tables,
        )
        .await?;
        let is_always = settings.snapshot == SnapshotMode::Always;
        if let Some(copied) = self
            .position
            .copied
            .clone()
            .or(is_always.then(Copied::default))
        {
            let snapshot = Snapshot::open(
                &self.login,
                (&mut replication, &mut self.queries),
                settings,
                &copied,
                &mut self.captured_tables,
            )
            .await?;
            if self.position.lsn.is_zero() {
                self.position.advance(snapshot.lsn());
            }
            self.snapshot = Some(snapshot);
        }
        let (from, until) = (self.position.lsn, self.snapshot.as_ref().map(Snapshot::lsn));
        if until != Some(from) {
            self.stream = Some(Stream::start(replication, settings, from, until).await?);
        }
        Ok(())
    }

    pub fn is_streaming(&self) -> bool {
        self.stream.is_some() && self.snapshot.is_none()
    }

    /// `None` during a snapshot.
    pub fn chunks<'a>(
        &'a mut self,
        settings: &'a Settings,
        warnings: &'a mut Warnings,
    ) -> Option<Chunks<'a>> {
        Some(Chunks {
            stream: self.stream.as_ref().filter(|_| self.snapshot.is_none())?,
            session: &mut self.queries,
            settings,
            lsn: self.position.lsn,
            captured_tables: &mut self.captured_tables,
            warnings,
        })
    }

    /// Ends the stream at a position that looks as if a snapshot of these tables had been interrupted before its first row.
    pub async fn plan_copy(
        &mut self,
        tables: &[TableEntry],
        events: &mut Events<'_>,
    ) -> Result<()> {
        let names = list(&Vec::from_iter(tables.iter().map(TableEntry::full_name)));
        tracing::info!(tables = names, "capturing new tables");
        if events.settings.snapshot == SnapshotMode::NoData {
            events.warnings.push(format!(
                "{names}: captured without earlier rows, as snapshot.mode demands"
            ));
        }
        self.position.copied = Some(Copied {
            only: Some(tables.iter().map(|table| table.oid).collect()),
            ..Copied::default()
        });
        match self.stream.take() {
            Some(stream) => stream.close().await,
            None => Ok(()),
        }
    }

    /// Returns true if the next poll won't have to wait.
    pub async fn poll(&mut self, events: &mut Events<'_>) -> Result<bool> {
        let position = &mut self.position;
        match (&mut self.snapshot, &mut self.stream) {
            (Some(snapshot), Some(stream)) => {
                events.partial_table = snapshot.partial_table();
                stream
                    .poll(
                        (&mut self.queries, Some(&mut snapshot.session)),
                        position,
                        events,
                    )
                    .await?;
                snapshot.discard_uncopied(events).await?;
                if let Some(stream) = self.stream.take_if(|_| position.lsn >= snapshot.lsn()) {
                    stream.close().await?;
                    // `snapshot.mode=always` starts over only now, so no delete is lost.
                    position.copied.get_or_insert_default();
                }
            }
            (Some(snapshot), None) => {
                let has_more = snapshot
                    .poll(
                        &mut self.queries,
                        position,
                        &mut self.captured_tables,
                        events,
                    )
                    .await?;
                self.snapshot.take_if(|_| position.copied.is_none());
                return Ok(has_more && self.snapshot.is_some());
            }
            (None, Some(stream)) => {
                stream
                    .poll((&mut self.queries, None), position, events)
                    .await?;
            }
            (None, None) if is_done(events.settings, position) => {
                tokio::time::sleep(POLL_TIMEOUT).await;
            }
            (None, None) if position.copied.is_some() => {
                let planned = position.clone();
                self.begin(events.settings, Some(planned)).await?;
            }
            // The slot was idle during the copy, so it is checked again.
            (None, None) => {
                let mut replication = Session::for_replication(&self.login).await?;
                match startup::check_slot(&mut replication, events.settings, position).await {
                    Err(CaptureError::Gap { .. }) if events.settings.heals() => {
                        let stored = position.clone();
                        return self
                            .begin(events.settings, Some(stored))
                            .await
                            .map(|()| false);
                    }
                    checked => checked?,
                }
                self.stream =
                    Some(Stream::start(replication, events.settings, position.lsn, None).await?);
            }
        }
        Ok(events.is_full() || self.stream.as_ref().is_some_and(|it| it.has_more))
    }
}

pub fn is_done(settings: &Settings, position: &Position) -> bool {
    settings.snapshot == SnapshotMode::InitialOnly && position.copied.is_none()
}
