//! Reads the binlog as a replica.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use futures::{FutureExt, StreamExt};
use mysql_async::binlog::events::Event as Raw;
use mysql_async::{BinlogStream, BinlogStreamRequest, Sid};
use tokio::time::{Instant, timeout_at};

use super::binlog::Decoder;
use super::changes::Changes;
use super::error::{CaptureError, Loss, Result, code};
use super::limits::{HEARTBEAT_PERIOD, LINGER, SILENCE_MAX};
use super::position::{Point, Position};
use super::server::Server;
use super::session::{Login, PANICKED, Session, guarded};
use super::transactions::Transactions;
use crate::cdc::limits::POLL_TIMEOUT;

pub struct Stream {
    events: BinlogStream,
    decoder: Decoder,
    transactions: Transactions,
    server_id: u32,
    /// How long the polls have waited since the last event.
    silence: Duration,
    /// How long a poll waits for its first event.
    pub timeout: Duration,
    /// True if the last poll ended before it had read all that had arrived. The next one doesn't wait.
    pub has_more: bool,
}

impl Stream {
    pub async fn open(
        login: &Login,
        server: &Server,
        server_id: u32,
        position: Position,
    ) -> Result<Self> {
        let mut session = Session::open(login).await?;
        let period = HEARTBEAT_PERIOD.as_nanos();
        // With a lower capability, MariaDB hides its GTIDs.
        session.execute(&format!("SET @master_heartbeat_period = {period}, @source_heartbeat_period = {period}, @mariadb_slave_capability = 4")).await?;
        let (start, request) = (position.start(), BinlogStreamRequest::new(server_id));
        let request = match &start.gtids {
            Some(gtids) if server.is_mariadb => {
                session
                    .execute(&format!(
                        "SET @slave_connect_state = '{gtids}', @slave_gtid_strict_mode = 1"
                    ))
                    .await?;
                request
            }
            Some(gtids) => {
                let origins: Result<Vec<Sid>, _> = gtids.items().map(|item| item.parse()).collect();
                request
                    .with_gtid()
                    .with_gtid_set(origins.map_err(|_| CaptureError::BadOffset("gtids"))?)
            }
            None => request
                .with_filename(start.file.as_bytes())
                .with_pos(start.pos),
        };
        let events = match guarded(
            login.max_wait,
            session.connection.get_binlog_stream(request),
        )
        .await
        {
            // The server's own text blames the password.
            Err(error) if error.has_code(&code::DENIED) => {
                return Err(CaptureError::CannotReplicate);
            }
            events => events?,
        };
        Ok(Self {
            events,
            decoder: Decoder::default(),
            transactions: Transactions::new(position),
            server_id,
            silence: Duration::ZERO,
            timeout: POLL_TIMEOUT,
            has_more: false,
        })
    }

    pub fn position(&self) -> &Position {
        self.transactions.position()
    }

    /// Reads until the batch is full, the server has no more, or the position is `until`. A batch with the rest of a transaction ends with it.
    pub async fn poll(&mut self, changes: &mut Changes<'_>, until: Option<&Point>) -> Result<()> {
        let mut deadline = match std::mem::replace(&mut self.has_more, true) {
            true => Instant::now(),
            false => Instant::now() + self.timeout,
        };
        let is_rest = self.position().partial.is_some();
        loop {
            let can_pause = self.transactions.can_pause();
            if can_pause && changes.is_full() {
                return Ok(());
            }
            if let Some(step) = self.transactions.next_step() {
                if changes.records.is_empty() {
                    changes.unix_micros = jiff::Timestamp::now().as_microsecond();
                }
                changes.apply(&step, &self.transactions.label, &self.position().point.file)?;
                continue;
            }
            if (is_rest && self.position().partial.is_none())
                || until.is_some_and(|until| self.position().point.has_reached(until))
            {
                return Ok(());
            }
            match self
                .next_event(&mut deadline, !changes.records.is_empty())
                .await?
            {
                Some(raw) => {
                    changes.count(raw.data().len());
                    let decoded = catch_unwind(AssertUnwindSafe(|| self.decoder.decode(&raw)));
                    if let Some(event) = decoded.map_err(|_| PANICKED)?? {
                        self.transactions.accept(event, self.decoder.place)?;
                    }
                }
                None if can_pause => {
                    self.has_more = false;
                    return Ok(());
                }
                None => deadline = Instant::now() + POLL_TIMEOUT,
            }
        }
    }

    /// Sets a timer only if it has to wait.
    async fn next_event(&mut self, deadline: &mut Instant, is_urgent: bool) -> Result<Option<Raw>> {
        let mut next = AssertUnwindSafe(self.events.next()).catch_unwind();
        let mut outcome = (&mut next).now_or_never();
        if outcome.is_none() {
            let now = Instant::now();
            if is_urgent {
                *deadline = (*deadline).min(now + LINGER);
            }
            outcome = timeout_at(*deadline, next).await.ok();
            self.silence += deadline.saturating_duration_since(now);
        }
        let Some(outcome) = outcome else {
            return if self.silence < SILENCE_MAX {
                Ok(None)
            } else {
                Err(CaptureError::Silent(SILENCE_MAX))
            };
        };
        self.silence = Duration::ZERO;
        let event = outcome.map_err(|_| PANICKED)?.ok_or(CaptureError::Closed)?;
        event.map(Some).map_err(|error| self.explain(error))
    }

    fn explain(&self, error: mysql_async::Error) -> CaptureError {
        let mysql_async::Error::Server(refusal) = &error else {
            return error.into();
        };
        match refusal.code {
            code::SAME_SERVER_ID => CaptureError::SameId(self.server_id),
            // Foreign text: MySQL uses this code for several causes.
            code::BINLOG_UNREADABLE if refusal.message.contains("same server_uuid") => {
                CaptureError::SameId(self.server_id)
            }
            code::BINLOG_UNREADABLE => Loss::Refused(refusal.message.clone()).into(),
            _ => error.into(),
        }
    }
}
