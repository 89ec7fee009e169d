//! Reads changes from the slot.
//!
//! Invariants: a batch may end anywhere in a transaction, so its size doesn't matter. The batch with the rest ends at the commit.
//! The slot never passes the stored position.

use std::collections::{BTreeMap, VecDeque};
use std::io::ErrorKind;
use std::time::Duration;

use jiff::Timestamp;
use pgwire_replication::Lsn;
use pgwire_replication::protocol::BackendMessage;
use pgwire_replication::protocol::replication::{PG_EPOCH_MICROS, encode_standby_status_update};
use tokio::time::Instant;

use super::captured_tables::Sighting;
use super::catalog;
use super::error::{CaptureError, Result, is_publication_missing};
use super::events::Events;
use super::generated::{GeneratedColumns, GeneratedValues};
use super::limits::{RECENT_MAX, RELATIONS_MAX, SILENCE_MAX, STATUS_INTERVAL};
use super::pgoutput::{self, Message, Relation};
use super::position::Position;
use super::provenance::Provenance;
use super::session::{COMMAND_COMPLETE, COPY_DATA, NOTICE, Session, identifier, literal};
use super::settings::Settings;
use super::table::Table;
use crate::cdc::limits::{BATCH_BYTES_MAX, BATCH_MESSAGES_MAX, POLL_TIMEOUT};

/// The bytes of the flushed position in a status update.
const FLUSHED_AT: std::ops::Range<usize> = 9..17;

/// The pure part of the stream: it applies messages to the position, and emits their events.
#[derive(Default)]
pub struct Follower {
    /// `None` for a table that isn't captured.
    pub tables: BTreeMap<u32, Option<Table>>,
    /// The position doesn't move past this.
    pub until: Option<Lsn>,
    /// How many changes of the open transaction have arrived. `None` between transactions.
    changes: Option<u64>,
    at: Provenance,
    /// The last relation since the last change. For a change in a partition, PostgreSQL describes the root and then the partition.
    described: Option<u32>,
}

impl Follower {
    /// Returns a relation that the caller must add to `tables`.
    pub fn apply(
        &mut self,
        message: Message,
        position: &mut Position,
        events: &mut Events,
    ) -> Result<Option<Relation>> {
        let mut advance =
            |lsn: Lsn| position.advance(self.until.map_or(lsn, |until| lsn.min(until)));
        match message {
            Message::Relation(relation) => {
                self.described = Some(relation.oid);
                return Ok(Some(relation));
            }
            // This lets the slot move while only other tables change.
            Message::Keepalive(lsn) if self.changes.is_none() => advance(lsn),
            Message::Keepalive(_) | Message::Type => {}
            Message::Begin {
                commit,
                unix_micros,
                xid,
            } => {
                advance(commit);
                // After a restart, the end of the previous transaction is unknown. This keeps `sequence` growing.
                let previous = self.at.previous.or(Some(commit));
                self.at = Provenance {
                    unix_micros,
                    xid: Some(xid),
                    previous,
                    ..Provenance::default()
                };
                self.changes = Some(0);
            }
            Message::Origin { lsn, name } => self.at.origin = Some((name.to_owned(), lsn)),
            Message::Commit { end } => {
                advance(end);
                (self.changes, self.at.previous) = (None, Some(end));
            }
            Message::Change { lsn, oid, change } => {
                if let Some(described) = self.described.take() {
                    let part = (described != oid).then_some(described);
                    let sighting = self.sight(position, oid);
                    events
                        .sightings
                        .extend(sighting.map(|sighting| Sighting { part, ..sighting }));
                }
                if let Some((table, at)) = self.admit(position, lsn, oid)? {
                    events.change(table, at, &change)?;
                }
            }
            Message::Truncate { lsn, oids } => {
                self.described = None;
                for oid in oids {
                    let sighting = self.sight(position, oid);
                    events.sightings.extend(sighting.map(|sighting| Sighting {
                        truncated_by: self.at.xid,
                        ..sighting
                    }));
                    if let Some((table, at)) = self.admit(position, lsn, oid)? {
                        events.truncate(table, at)?;
                    }
                }
            }
        }
        Ok(None)
    }

    pub fn has_arrived(&self, position: &Position) -> bool {
        self.until.is_some_and(|until| position.lsn >= until)
    }

    /// The table of the next change. `None` if that change is done, or if a copy will include it.
    fn sight(&self, position: &Position, oid: u32) -> Option<Sighting> {
        let table = self.tables.get(&oid)?.as_ref();
        let is_pending = position.is_pending(oid) && table.is_none_or(|table| table.is_in_snapshot);
        (self.changes? >= position.changes_done && !is_pending).then(|| Sighting {
            oid,
            topic: table.map(|table| table.shape.topic.to_string()),
            key: table.map(Table::key_names).unwrap_or_default(),
            columns: table.map(Table::value_names).unwrap_or_default(),
            ..Sighting::default()
        })
    }

    /// Counts a change before any filter, so that the position stays valid if the options change.
    fn admit(
        &mut self,
        position: &mut Position,
        lsn: Lsn,
        oid: u32,
    ) -> Result<Option<(&mut Table, &Provenance)>> {
        let (Some(number), Some(table)) = (&mut self.changes, self.tables.get_mut(&oid)) else {
            return Err(CaptureError::Malformed("transaction"));
        };
        *number += 1;
        self.at.lsn = lsn;
        let is_new = position.admit(*number);
        // A table that is still to be copied will include this change.
        let is_pending = |table: &Table| table.is_in_snapshot && position.is_pending(oid);
        Ok(table
            .as_mut()
            .filter(|table| is_new && !is_pending(table))
            .map(|table| (table, &self.at)))
    }
}

pub struct Stream {
    session: Session,
    follower: Follower,
    /// By the oid of their table.
    generated: BTreeMap<u32, GeneratedColumns>,
    /// The messages that were read ahead, so that one query computes the generated columns of many.
    ahead: VecDeque<(BackendMessage, Option<GeneratedValues>)>,
    /// The position that is stored. Zero until the first commit, which PostgreSQL ignores.
    pub durable: Lsn,
    /// The position to confirm instead, while the slot is held back.
    pub held: Option<Lsn>,
    /// The ids of the latest transactions.
    pub recent: VecDeque<u32>,
    /// True if the last poll ended before it had read all that had arrived. The next one doesn't wait.
    pub has_more: bool,
    /// How long a poll waits for its first record.
    pub timeout: Duration,
    reported: Instant,
    silence: Duration,
}

impl Stream {
    pub async fn start(
        mut session: Session,
        settings: &Settings,
        from: Lsn,
        until: Option<Lsn>,
    ) -> Result<Self> {
        let (slot, publication) = (
            identifier(&settings.slot),
            literal(&identifier(&settings.publication)),
        );
        session.send(&format!("START_REPLICATION SLOT {slot} LOGICAL {from} (proto_version '1', publication_names {publication})")).await?;
        let follower = Follower {
            until,
            ..Follower::default()
        };
        Ok(Self {
            session,
            follower,
            generated: BTreeMap::new(),
            ahead: VecDeque::new(),
            durable: Lsn::ZERO,
            held: None,
            recent: VecDeque::new(),
            has_more: false,
            timeout: POLL_TIMEOUT,
            reported: Instant::now(),
            silence: Duration::ZERO,
        })
    }

    /// Reads what has arrived, or waits a moment for the first record. The session of a snapshot describes tables as they are in it.
    pub async fn poll(
        &mut self,
        (queries, mut snapshot): (&mut Session, Option<&mut Session>),
        position: &mut Position,
        events: &mut Events<'_>,
    ) -> Result<()> {
        let start = Instant::now();
        let deadline = match std::mem::replace(&mut self.has_more, true) {
            true => start,
            false => start + self.timeout,
        };
        let is_rest = position.changes_done > 0;
        self.report_if_due(start).await?;
        self.silence += self.timeout;
        while !events.is_full() && !self.follower.has_arrived(position) {
            let is_first = events.records.is_empty();
            let Some((message, computed)) = self
                .next(queries, if is_first { deadline } else { start })
                .await?
            else {
                self.has_more = false;
                break;
            };
            self.silence = Duration::ZERO;
            events.count(&message.payload);
            let mut message = match message.tag {
                COPY_DATA => pgoutput::decode(&message.payload)?,
                COMMAND_COMPLETE => {
                    return Err(std::io::Error::other("the server is shutting down").into());
                }
                NOTICE if is_publication_missing(&message.payload) => {
                    let name = events.settings.publication.clone();
                    return Err(CaptureError::PublicationDropped(name));
                }
                _ => continue,
            };
            if is_first || matches!(message, Message::Begin { .. }) {
                events.unix_micros = Timestamp::now().as_microsecond();
            }
            if let Message::Begin { xid, .. } = message {
                self.recent.truncate(RECENT_MAX - 1);
                self.recent.push_front(xid);
            }
            if let (Message::Change { oid, change, .. }, Some(computed)) = (&mut message, &computed)
                && !self.generated[oid].complete(change, computed)?
                && let Some(Some(table)) = self.follower.tables.get(oid)
            {
                events.incomplete.insert(table.shape.topic.clone());
            }
            if let Some(relation) = self.follower.apply(message, position, events)? {
                let catalog = snapshot.as_deref_mut().unwrap_or(queries);
                self.describe(catalog, events.settings, relation).await?;
            }
            if is_rest && position.changes_done == 0 {
                break;
            }
        }
        match self.silence > SILENCE_MAX {
            true => Err(CaptureError::Disconnected(ErrorKind::TimedOut.into())),
            false => Ok(()),
        }
    }

    /// The next message, unless the deadline passes first. A change comes with its generated columns, if the stream lacks some.
    async fn next(
        &mut self,
        queries: &mut Session,
        deadline: Instant,
    ) -> Result<Option<(BackendMessage, Option<GeneratedValues>)>> {
        if self.ahead.is_empty() {
            let Some(first) = self.session.next_before(deadline).await? else {
                return Ok(None);
            };
            if self.generated.is_empty() {
                return Ok(Some((first, None)));
            }
            self.read_ahead(first).await?;
        }
        if let Some((first, None)) = self.ahead.front()
            && let Some(Message::Change { oid, .. }) = decoded(first)
            && let Some(generated) = self.generated.get(&oid)
        {
            let all = self.ahead.iter().enumerate();
            let (places, changes): (Vec<_>, Vec<_>) = all
                .filter_map(|(at, (message, _))| match decoded(message)? {
                    Message::Change {
                        oid: other, change, ..
                    } if other == oid => Some((at, change)),
                    _ => None,
                })
                .unzip();
            let begun = self
                .ahead
                .iter()
                .filter_map(|(message, _)| match decoded(message)? {
                    Message::Begin { xid, .. } => Some(xid),
                    _ => None,
                });
            let transactions = Vec::from_iter(begun.chain(self.recent.front().copied()));
            let results = generated.compute(queries, &changes, &transactions).await?;
            for (at, computed) in places.into_iter().zip(results) {
                self.ahead[at].1 = Some(computed);
            }
        }
        Ok(self.ahead.pop_front())
    }

    /// Takes what has arrived. It stops at a relation, because the changes after that may have other columns.
    async fn read_ahead(&mut self, first: BackendMessage) -> Result<()> {
        let (mut next, mut bytes, now) = (Some(first), 0, Instant::now());
        while let Some(message) = next.take() {
            bytes += message.payload.len();
            let is_last = matches!(decoded(&message), None | Some(Message::Relation(_)));
            self.ahead.push_back((message, None));
            if !is_last && self.ahead.len() < BATCH_MESSAGES_MAX && bytes < BATCH_BYTES_MAX {
                next = self.session.next_before(now).await?;
            }
        }
        Ok(())
    }

    /// Ends the session, and waits until the slot is free.
    pub async fn close(self) -> Result<()> {
        self.session.close().await
    }

    async fn report_if_due(&mut self, now: Instant) -> Result<()> {
        if now - self.reported < STATUS_INTERVAL {
            return Ok(());
        }
        self.reported = now;
        let clock = Timestamp::now().as_microsecond() - PG_EPOCH_MICROS;
        let confirmed = self.held.unwrap_or(self.durable);
        self.session
            .send_copy_data(&encode_standby_status_update(confirmed, clock, true))
            .await?;
        if confirmed < self.durable {
            // A server that shuts down waits for the last flushed position. Without one, it takes the written position, which confirms nothing.
            let mut written = encode_standby_status_update(self.durable, clock, false);
            written[FLUSHED_AT].fill(0);
            self.session.send_copy_data(&written).await?;
        }
        Ok(())
    }

    async fn describe(
        &mut self,
        session: &mut Session,
        settings: &Settings,
        mut relation: Relation,
    ) -> Result<()> {
        let (oid, tables) = (relation.oid, &mut self.follower.tables);
        if tables.len() >= RELATIONS_MAX {
            return Err(std::io::Error::other("the session has seen too many tables").into());
        }
        let previous = tables.insert(oid, None).flatten();
        self.generated.remove(&oid);
        if settings.captures(&relation.schema, &relation.name) {
            catalog::check_generated_key(session, &relation).await?;
            let sent = Vec::from_iter(relation.columns.iter().map(|column| column.name.clone()));
            let mut columns = match (catalog::columns(session, oid, &sent).await?, previous) {
                (dropped, Some(previous)) if dropped.is_empty() => previous.entries,
                (columns, _) => columns,
            };
            let generated =
                GeneratedColumns::add(session, settings, &mut relation, &mut columns).await?;
            self.generated.extend(generated.map(|it| (oid, it)));
            let types = catalog::types(session, &relation).await?;
            tables.insert(oid, Some(Table::new(settings, relation, &columns, &types)?));
        }
        Ok(())
    }
}

/// `None` for any other message. [`Stream::poll`] reports a malformed one.
fn decoded(message: &BackendMessage) -> Option<Message<'_>> {
    (message.tag == COPY_DATA).then(|| pgoutput::decode(&message.payload).ok())?
}
