//! The driver for MySQL and MariaDB.
//!
//! Many rows go to the server as literals in one request. [`literal`] writes the values, and [`request`] the statements.
//!
//! Invariant: the driver writes only to tables whose engine has transactions.

pub(super) mod literal;
mod request;
pub(crate) mod server;
mod spelling;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;

use super::action::Action;
use super::cell::DatabaseValue;
use super::dialect::DatabaseDialect;
use super::mysql_kind::Kind;
use super::plan::{Row, Statement};
use super::table::{Column, Table};
use super::{Driver, within};
use crate::SinkError;
use crate::error::mysql_codes;
use crate::limits::DEFINITION_MAX_WAIT;
use request::{Request, Requests};
use server::MysqlServer;

const SYSTEM: &str = "MySQL";

/// Without these modes, the server cuts values off, replaces the id 0, and may choose another engine.
const SESSION: &str = "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
    SET sql_mode = 'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO,NO_ENGINE_SUBSTITUTION', time_zone = '+00:00',
        autocommit = 1, completion_type = 0, sql_safe_updates = 0";

/// Between transactions, a connection may be idle for as long as every server allows: 24 days.
const IDLE: &str = "SET wait_timeout = 2147483";

/// Parameters: the database and the table. The result is its engine, if that has no transactions.
const ENGINE: &str = "SELECT coalesce(ENGINE, 'VIEW') FROM information_schema.TABLES
    WHERE TABLE_SCHEMA = $1 AND TABLE_NAME = $2
    AND coalesce(ENGINE, '') NOT IN (SELECT ENGINE FROM information_schema.ENGINES WHERE TRANSACTIONS = 'YES')";

pub(super) struct Mysql {
    connection: Conn,
    database: String,
    max_wait: Duration,
    /// The server's `max_allowed_packet`.
    packet_bytes: usize,
    /// The tables and keys whose unique index this transaction has seen.
    indexed: BTreeSet<(String, BTreeSet<String>)>,
    is_defining: bool,
}

/// A row of a result.
struct Texts(mysql_async::Row);

impl Texts {
    /// Empty for NULL.
    fn at(&self, column: usize) -> String {
        self.get(column).unwrap_or_default()
    }

    fn get(&self, column: usize) -> Option<String> {
        match self.0.as_ref(column)? {
            mysql_async::Value::Bytes(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
            _ => None,
        }
    }
}

impl Mysql {
    pub(super) async fn connect(server: &MysqlServer) -> Result<Self, SinkError> {
        // An update must count a row that it finds, even if no value changes.
        let connecting = server.connect_with(|options| options.client_found_rows(true));
        let mut driver = Self {
            connection: connecting.await?,
            database: server.database.clone().unwrap_or_default(),
            max_wait: server.max_wait,
            packet_bytes: usize::MAX,
            indexed: BTreeSet::new(),
            is_defining: false,
        };
        let seconds = server.max_wait.as_secs();
        let locks = format!("lock_wait_timeout = {seconds}, innodb_lock_wait_timeout = {seconds}");
        // These end a session whose worker vanishes in the middle of a packet, whatever the server's defaults are.
        let network = format!("net_read_timeout = {seconds}, net_write_timeout = {seconds}");
        let settings = format!("{SESSION}, {locks}, {network}; {IDLE}");
        driver.script(&settings).await?;
        let packet = driver.query("SELECT @@max_allowed_packet", &[]).await?;
        if let [Some(bytes)] = packet.concat()[..] {
            driver.packet_bytes = bytes.try_into().unwrap_or(usize::MAX);
        }
        Ok(driver)
    }

    async fn rows(&mut self, sql: &str) -> Result<Vec<Texts>, SinkError> {
        let rows = response(self.max_wait * 2, self.connection.query(sql)).await?;
        Ok(rows.into_iter().map(Texts).collect())
    }

    /// Returns how many rows the statements found.
    async fn send(&mut self, request: Request) -> Result<usize, SinkError> {
        let work = async {
            let mut results = self.connection.query_iter(request.sql).await?;
            let mut found = results.affected_rows();
            for _ in 1..request.statements {
                results.collect::<mysql_async::Row>().await?;
                found += results.affected_rows();
            }
            results.drop_result().await.map(|()| found as usize)
        };
        response(self.max_wait * 2, work).await
    }

    /// Without a unique index on its key, an upsert adds a second row and reports no error.
    async fn check_index(&mut self, table: &Table) -> Result<(), SinkError> {
        let key = table.key.iter().map(|at| &table.columns[*at].name);
        let key: BTreeSet<String> = key.map(|name| DatabaseDialect::Mysql.fold(name)).collect();
        let wanted = (table.name.clone(), key);
        if self.indexed.contains(&wanted) {
            return Ok(());
        }
        let show = format!("SHOW INDEX FROM {} WHERE Non_unique = 0", table.quoted);
        let mut indexes: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for row in self.rows(&show).await? {
            let (index, column) = (row.at(2), DatabaseDialect::Mysql.fold(&row.at(4)));
            indexes.entry(index).or_default().insert(column);
        }
        if !indexes.values().any(|columns| *columns == wanted.1) {
            let (table, key) = (wanted.0, Vec::from_iter(wanted.1).join(", "));
            return Err(SinkError::NoIndex { table, key });
        }
        self.indexed.insert(wanted);
        Ok(())
    }

    async fn check_engine(&mut self, table: &Table) -> Result<(), SinkError> {
        let parts = table.name.split_once('.');
        let (database, name) = parts.unwrap_or((&self.database, &table.name));
        let sql = literal::fill(ENGINE, &[database, name]);
        match self.rows(&sql).await?.first() {
            Some(row) => Err(SinkError::NoTransactions {
                table: table.name.clone(),
                engine: row.at(0),
            }),
            None => Ok(()),
        }
    }
}

#[async_trait]
impl Driver for Mysql {
    fn dialect(&self) -> DatabaseDialect {
        DatabaseDialect::Mysql
    }

    async fn begin(&mut self) -> Result<(), SinkError> {
        self.indexed.clear();
        // Without the limit, a lost worker could hold its locks for hours.
        let seconds = self.max_wait.as_secs();
        let begin = format!("SET wait_timeout = {seconds}; START TRANSACTION");
        self.script(&begin).await
    }

    /// Each definition commits by itself, so a lock of the session keeps other tasks out.
    async fn begin_definition(&mut self) -> Result<(), SinkError> {
        self.begin().await?;
        let (system, after) = (SYSTEM, self.max_wait);
        let lock = format!("SELECT GET_LOCK('mainstem', {})", after.as_secs());
        self.is_defining = self.query(&lock, &[]).await?.concat() == [Some(1)];
        match self.is_defining {
            // An ALTER TABLE that waits for its lock blocks every later reader of the table.
            true => {
                self.script(&format!(
                    "SET lock_wait_timeout = {}",
                    DEFINITION_MAX_WAIT.as_secs()
                ))
                .await
            }
            false => Err(SinkError::NoResponse { system, after }),
        }
    }

    async fn end_with(&mut self, word: &str) -> Result<(), SinkError> {
        let unlock = match std::mem::take(&mut self.is_defining) {
            true => format!(
                ", lock_wait_timeout = {}; DO RELEASE_LOCK('mainstem')",
                self.max_wait.as_secs()
            ),
            false => String::new(),
        };
        self.script(&format!("{word}; {IDLE}{unlock}")).await
    }

    async fn script(&mut self, sql: &str) -> Result<(), SinkError> {
        if sql.is_empty() {
            return Ok(());
        }
        response(self.max_wait * 2, self.connection.query_drop(sql)).await
    }

    /// MySQL has no `RETURNING`, so a statement may be followed by a semicolon, a line feed and a query.
    async fn query(
        &mut self,
        sql: &str,
        parameters: &[&str],
    ) -> Result<Vec<Vec<Option<i64>>>, SinkError> {
        let mut rows = Vec::new();
        for statement in sql.split(";\n") {
            rows = self.rows(&literal::fill(statement, parameters)).await?;
        }
        let number = |text: String| {
            text.parse::<i64>()
                .map_err(|_| SinkError::unreadable(&self.database, "a value isn't a number"))
        };
        let numbers = |row: &Texts| {
            let cells = (0..row.0.len()).map(|at| row.get(at).map(number).transpose());
            cells.collect()
        };
        rows.iter().map(numbers).collect()
    }

    async fn run(
        &mut self,
        statement: &Statement<'_>,
        mut rows: &[Row<'_>],
    ) -> Result<usize, SinkError> {
        if matches!(statement.action, Action::Upsert | Action::Replace) {
            self.check_index(statement.table).await?;
        }
        let (requests, mut found) = (Requests::new(statement, self.packet_bytes), 0);
        while !rows.is_empty() {
            let request = requests.take(&mut rows)?;
            found += match self.send(request).await {
                Err(error) if request::is_collision(&error) => {
                    let table = statement.table.name.clone();
                    return Err(SinkError::Collision { table });
                }
                sent => sent?,
            };
        }
        Ok(found)
    }

    async fn columns(&mut self, table: &Table) -> Result<Vec<Column>, SinkError> {
        let show = format!("SHOW FULL COLUMNS FROM {}", table.quoted);
        let rows = match self.rows(&show).await {
            Err(error) if error.mysql_code() == Some(mysql_codes::NO_SUCH_TABLE) => {
                return Ok(Vec::new());
            }
            rows => rows?,
        };
        self.check_engine(table).await?;
        Ok(rows.iter().map(column).collect())
    }

    async fn select(
        &mut self,
        sql: &str,
        columns: &[Column],
    ) -> Result<Vec<Vec<DatabaseValue<'static>>>, SinkError> {
        let kinds = Vec::from_iter(columns.iter().map(|it| Kind::of(&it.data_type)));
        let cells = |Texts(row): Texts| {
            let values = mysql_async::Row::unwrap(row).into_iter().enumerate();
            Vec::from_iter(values.map(|(at, value)| match value {
                mysql_async::Value::Bytes(bytes) => spelling::cell(kinds.get(at).copied(), bytes),
                _ => DatabaseValue::Null,
            }))
        };
        Ok(self.rows(sql).await?.into_iter().map(cells).collect())
    }

    async fn spell(
        &mut self,
        column: &Column,
        cells: &[&DatabaseValue<'_>],
    ) -> Result<Vec<Option<String>>, SinkError> {
        Ok(spelling::all(column, cells))
    }
}

/// Waits for the server. `mysql_async` panics on some malformed packets, such as an empty row.
async fn response<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, impl Into<SinkError>>>,
) -> Result<T, SinkError> {
    // The caller drops the connection after this error.
    let work = AssertUnwindSafe(within(SYSTEM, limit, work)).catch_unwind();
    work.await.unwrap_or(Err(SinkError::MalformedPacket))
}

/// Reads a row of `SHOW FULL COLUMNS`.
fn column(row: &Texts) -> Column {
    let (collation, nullable, default, extra) = (row.get(2), row.at(3), row.get(5), row.at(6));
    let is_filled = extra.contains("auto_increment") || extra.contains("GENERATED");
    let is_loose = |name: &String| !name.ends_with("_nopad_bin") && !name.ends_with("_0900_bin");
    Column {
        name: row.at(0),
        data_type: row.at(1),
        cast: String::new(),
        is_required: nullable == "NO" && default.is_none() && !is_filled,
        is_generated: extra.contains("VIRTUAL GENERATED") || extra.contains("STORED GENERATED"),
        loose_collation: collation.filter(is_loose),
    }
}

#[cfg(test)]
mod tests;
