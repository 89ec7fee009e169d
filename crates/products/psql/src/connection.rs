//! A connection after its login: it takes messages in turn, and ends a statement that is cancelled or that nobody waits for.

mod changes;
mod commands;
mod copying;
mod cursors;
mod extended;
mod portal;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use mainstem_access::Permissions;
use mainstem_sql::Session;
use pgwire::messages::response::{EmptyQueryResponse, ReadyForQuery, TransactionStatus};
use pgwire::messages::startup::{BackendKeyData, ParameterStatus, SecretKey};

use crate::error::{PsqlError, Result};
use crate::limits::MESSAGE_BYTES_MAX;
use crate::options::SessionOptions;
use crate::output::Output;
use crate::recent::Recent;
use crate::relay::{COPY_DONE, EXECUTE, METADATA_CHANGED, QUERY};
use crate::request::{COPY_DATA, Fields, Formats, Input};
use crate::settings::{FIXED, REPORTED, Settings};
use crate::slots::ConnectionSlot;
use crate::statement::{Source, split};
use commands::Transaction;
use copying::{COPY_FAIL, Copying};
use extended::Prepared;
use portal::Portal;

const PARSE: u8 = b'P';
const BIND: u8 = b'B';
const DESCRIBE: u8 = b'D';
const CLOSE: u8 = b'C';
const FLUSH: u8 = b'H';
const SYNC: u8 = b'S';
const TERMINATE: u8 = b'X';

pub(crate) struct Connection<'a> {
    options: &'a SessionOptions,
    rights: Permissions,
    connection_slot: Arc<ConnectionSlot>,
    session: Session,
    settings: Settings,
    output: &'a mut Output,
    transaction: Option<Transaction>,
    prepared: BTreeMap<String, Prepared>,
    portals: BTreeMap<String, Portal>,
    /// The statement that an error's place refers to.
    source: Source,
    recent: Recent,
    copying: Option<Copying>,
    /// The rows that an unfinished `COPY FROM` has stored. A cancel drops [`Copying`], but its error needs them.
    copied: usize,
    /// The new view whose rows a `CREATE` waits for.
    filling: Option<String>,
    /// The values of [`REPORTED`] that the client has.
    reported: [Option<String>; REPORTED.len()],
}

impl<'a> Connection<'a> {
    pub(crate) fn new(
        options: &'a SessionOptions,
        rights: Permissions,
        connection_slot: Arc<ConnectionSlot>,
        settings: Settings,
        output: &'a mut Output,
    ) -> Self {
        let mut session = options.session(rights.clone());
        // An `Arc` of its own, whose count tells how many queries run.
        session.lease = Arc::new(connection_slot.clone());
        Self {
            options,
            rights,
            connection_slot,
            session,
            settings,
            output,
            transaction: None,
            prepared: BTreeMap::new(),
            portals: BTreeMap::new(),
            source: Source::default(),
            recent: Recent::default(),
            copying: None,
            copied: 0,
            filling: None,
            reported: Default::default(),
        }
    }

    pub(crate) async fn serve(mut self, input: &mut Input) -> Result<()> {
        for (name, value) in FIXED {
            self.output
                .send(&ParameterStatus::new(name.to_owned(), value.to_owned()))?;
        }
        let (id, secret) = self.connection_slot.key;
        self.output
            .send(&BackendKeyData::new(id, SecretKey::I32(secret)))?;
        self.output
            .warn(std::mem::take(&mut self.settings.warnings))?;
        self.ready().await?;
        // After an error, the protocol skips everything up to the next Sync.
        let mut has_failed = false;
        loop {
            let (kind, body) = input.next(MESSAGE_BYTES_MAX).await?;
            let is_copying = self.copying.is_some();
            let is_simple = self
                .copying
                .as_ref()
                .map_or(kind == QUERY, |it| it.rest.is_some());
            match kind {
                TERMINATE => return Ok(()),
                METADATA_CHANGED => self.options.node.forget_rights(),
                SYNC | FLUSH if is_copying => continue,
                // The rest of a COPY that has failed.
                COPY_DATA | COPY_DONE | COPY_FAIL if !is_copying => continue,
                SYNC => has_failed = false,
                FLUSH => self.output.flush().await?,
                _ if has_failed => continue,
                _ => {
                    if let Err(error) = self.until_cancelled(kind, Fields(&body), input).await {
                        has_failed = !is_simple;
                        self.fail(error).await?;
                    }
                }
            }
            match (is_simple || kind == SYNC) && self.copying.is_none() {
                true => self.ready().await?,
                false => self.output.flush_if_full().await?,
            }
        }
    }

    async fn ready(&mut self) -> Result<()> {
        let status = match &self.transaction {
            Some(transaction) if transaction.has_failed => TransactionStatus::Error,
            Some(_) => TransactionStatus::Transaction,
            None => {
                self.end_portals(true);
                TransactionStatus::Idle
            }
        };
        for (name, known) in REPORTED.iter().zip(&mut self.reported) {
            let value = self.settings.values.get(&name.to_ascii_lowercase());
            if let Some(value) = value.filter(|_| value != known.as_ref()) {
                *known = Some(value.clone());
                self.output.send(&ParameterStatus::new(
                    (*name).to_owned(),
                    value.replace('\0', ""),
                ))?;
            }
        }
        self.output.send(&ReadyForQuery::new(status))?;
        self.output.flush().await
    }

    async fn fail(&mut self, error: PsqlError) -> Result<()> {
        if error.is_fatal() {
            return Err(error);
        }
        self.copying = None;
        if let Some(transaction) = &mut self.transaction {
            transaction.has_failed |= !matches!(error, PsqlError::NotUndone(_));
        }
        if matches!(error, PsqlError::Cancelled | PsqlError::Timeout) {
            // The old session may have stopped in the middle of a change.
            let new = self.options.session(self.rights.clone());
            let old = std::mem::replace(&mut self.session, new);
            (self.session.lease, self.session.transaction) = (old.lease, old.transaction);
        }
        let error = self.with_effects(error);
        self.output.error(&error, &self.source)?;
        self.output.flush().await
    }

    /// Adds what the failed statement has done for good.
    fn with_effects(&mut self, cause: PsqlError) -> PsqlError {
        if let Some(view) = self.filling.take() {
            let cause = cause.into();
            return PsqlError::Unfilled { view, cause };
        }
        match std::mem::take(&mut self.copied) {
            rows if rows == 0 || self.transaction.is_some() => cause,
            rows => PsqlError::CopiedPartly {
                rows,
                cause: cause.into(),
            },
        }
    }

    async fn until_cancelled(
        &mut self,
        kind: u8,
        fields: Fields<'_>,
        input: &mut Input,
    ) -> Result<()> {
        let (connection_slot, limit) = (self.connection_slot.clone(), self.settings.timeout());
        let mut cancelled = std::pin::pin!(connection_slot.cancel.notified());
        let timeout = async { tokio::time::sleep(limit.unwrap_or_default()).await };
        let mut is_committing = self.session.is_committing.subscribe();
        let interruption = async {
            let cause = tokio::select! {
                biased;
                () = &mut cancelled => PsqlError::Cancelled,
                () = timeout, if limit.is_some() => PsqlError::Timeout,
                error = input.closed() => error.into(),
            };
            // A commit runs to its end. Otherwise the client would get an error for rows that may be stored.
            let _ = is_committing.wait_for(|it| !it).await;
            cause
        };
        tokio::select! {
            biased;
            handled = self.handle(kind, fields) => handled?,
            cause = interruption => return Err(cause),
        }
        // Planning doesn't yield. A cancel in that time must stop the Execute that follows.
        match matches!(kind, PARSE | BIND | DESCRIBE) && cancelled.enable() {
            true => Err(PsqlError::Cancelled),
            false => Ok(()),
        }
    }

    async fn handle(&mut self, kind: u8, mut fields: Fields<'_>) -> Result<()> {
        if let Some(copying) = self.copying.take() {
            return Box::pin(self.copy_message(copying, kind, fields)).await;
        }
        match kind {
            QUERY => self.query(fields.text()?).await,
            PARSE => self.parse(fields),
            BIND => self.bind(fields).await,
            DESCRIBE => self.describe(fields).await,
            EXECUTE => self.execute(fields).await,
            CLOSE => self.close(fields),
            _ => Err(PsqlError::Protocol("its type is unknown")),
        }
    }

    /// As in PostgreSQL, nothing runs if any statement has a syntax error.
    async fn query(&mut self, text: &str) -> Result<()> {
        self.source = Source {
            text: text.into(),
            start: 0,
        };
        let mut portals = VecDeque::new();
        for range in split(text) {
            self.source.start = range.start;
            portals.push_back(Portal::new(
                self.recent.parse(&text[range])?,
                self.source.clone(),
                Formats::default(),
            ));
        }
        if portals.is_empty() {
            return self.output.send(&EmptyQueryResponse::new());
        }
        self.run_all(portals).await
    }

    /// Runs the statements of a simple query. A `COPY FROM` keeps the rest until its data has come.
    async fn run_all(&mut self, mut portals: VecDeque<Portal>) -> Result<()> {
        while let Some(mut portal) = portals.pop_front() {
            if let Some(schema) = self.open(&mut portal).await? {
                self.output.columns(&schema, &portal.formats)?;
            }
            self.advance(&mut portal, usize::MAX).await?;
            if let Some(copying) = &mut self.copying {
                copying.rest = Some(portals);
                break;
            }
            self.output.flush_if_full().await?;
        }
        Ok(())
    }
}
