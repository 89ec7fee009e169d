//! A connection for queries. Every wait has a limit, and the session's settings don't depend on the server's.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use mainstem_sinks::MysqlServer;
use mainstem_stdx::text::hex;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row, Value};

use super::error::{CaptureError, Result};
use super::limits::EVENT_BYTES_MAX;

#[derive(Clone)]
pub struct Login {
    pub server: Arc<MysqlServer>,
    /// How long a query may send nothing.
    pub max_wait: Duration,
    pub lock_seconds: u64,
}

pub struct Session {
    pub connection: Conn,
    pub login: Login,
}

impl Session {
    pub async fn open(login: &Login) -> Result<Self> {
        let connecting = login
            .server
            .connect_with(|options| options.max_allowed_packet(Some(EVENT_BYTES_MAX)));
        let mut session = Self {
            connection: guarded(login.max_wait, connecting).await?,
            login: login.clone(),
        };
        // The server must wait while the log is slow or the stream catches up.
        session.execute(&format!(
            "SET time_zone = '+00:00', sql_mode = '', autocommit = 1, sql_quote_show_create = 1, sql_select_limit = {}, \
             net_write_timeout = 3600, wait_timeout = 604800, lock_wait_timeout = {} \
             /*!50708 , max_execution_time = 0 */ /*M! , max_statement_time = 0 */ \
             /*!80030 , show_gipk_in_create_table_and_information_schema = ON */",
            u64::MAX, login.lock_seconds
        )).await?;
        Ok(session)
    }

    /// Call this before a transaction or a lock. A dead machine closes no connection, so the server would keep them for hours.
    pub async fn expire_after(&mut self, silence: Duration) -> Result<()> {
        let seconds = silence.as_secs();
        self.execute(&format!(
            "SET wait_timeout = {seconds}, net_write_timeout = {seconds}"
        ))
        .await
    }

    /// Its id in the server's list of processes.
    pub async fn id(&mut self) -> Result<u64> {
        let [id] = self.row("SELECT CONNECTION_ID()").await?;
        id.parse()
            .map_err(|_| CaptureError::Garbled("the id of a connection is malformed"))
    }

    /// Keeps the session from expiring. Success proves that its transaction and its locks have lasted.
    pub async fn ping(&mut self) -> Result<()> {
        self.execute("DO 0").await
    }

    pub async fn execute(&mut self, sql: &str) -> Result<()> {
        guarded(self.login.max_wait, self.connection.query_drop(sql)).await
    }

    /// The first `N` columns as texts. NULL and a missing column are empty.
    pub async fn rows<const N: usize>(&mut self, sql: &str) -> Result<Vec<[String; N]>> {
        let rows: Vec<Row> = guarded(self.login.max_wait, self.connection.query(sql)).await?;
        let text = |row: &Row, index| match row.as_ref(index) {
            Some(Value::Bytes(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
            _ => String::new(),
        };
        Ok(rows
            .iter()
            .map(|row| std::array::from_fn(|index| text(row, index)))
            .collect())
    }

    pub async fn row<const N: usize>(&mut self, sql: &str) -> Result<[String; N]> {
        self.rows(sql)
            .await?
            .pop()
            .ok_or(CaptureError::Garbled("a result has no row"))
    }
}

/// The library panics on some corrupt packets. The caller drops the connection after any error.
pub const PANICKED: CaptureError = CaptureError::Garbled("a packet is malformed");

pub async fn guarded<T, E: Into<CaptureError>>(
    max_wait: Duration,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T> {
    let outcome = tokio::time::timeout(max_wait, AssertUnwindSafe(work).catch_unwind()).await;
    outcome
        .map_err(|_| CaptureError::Silent(max_wait))?
        .map_err(|_| PANICKED)?
        .map_err(Into::into)
}

pub fn literal(text: &str) -> String {
    format!("_utf8mb4 x'{}'", hex(text.as_bytes()))
}
