//! The driver for PostgreSQL.
//!
//! Each column goes to the server as one array of texts. PostgreSQL reads them exactly, whatever type the column has. So a commit takes a few
//! round trips, however many rows it has.
//!
//! Invariant: nothing outlives a transaction: no setting, lock or named statement. The [`Pool`], or a pooler, gives the connection to another client after each one.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio_postgres::error::{DbError, SqlState};
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, SimpleQueryMessage};

use super::cell::DatabaseValue;
use super::dialect::DatabaseDialect;
use super::fit::Fit;
use super::plan::{Row, Statement};
use super::pool::{Lease, Pool};
use super::server::{PostgresServer, SYSTEM};
use super::table::{Column, Table};
use super::{Driver, literal, within};
use crate::SinkError;
use crate::limits::{DEFINITION_MAX_WAIT, KEEPALIVE_IDLE};

/// Follows each domain to its base type, because a cast to a domain applies its limits without an error.
/// An array of a domain keeps its own type for the cast, which reads each item like a literal.
/// The fifth result is the number of decimals of `money`, unless the server's locale writes two after a point.
/// PostgreSQL 11 lacks `collisdeterministic` and `attgenerated`, so they are read through JSON.
const COLUMNS: &str = "WITH RECURSIVE levels (place, name, is_required, depth, type, modifier, list) AS (
        SELECT attnum, attname::text, attnotnull AND NOT atthasdef AND attidentity = '', 0, atttypid, atttypmod, NULL::oid
        FROM pg_attribute WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped
      UNION ALL
        SELECT place, name, is_required, depth + 1, CASE this.typtype WHEN 'd' THEN this.typbasetype ELSE this.typelem END, this.typtypmod,
            CASE this.typtype WHEN 'd' THEN list ELSE coalesce(list, this.oid) END
        FROM levels JOIN pg_type this ON this.oid = type LEFT JOIN pg_type item ON item.oid = this.typelem
        WHERE 'd' IN (this.typtype, item.typtype))
    SELECT DISTINCT ON (place) name, format_type(type, modifier) || CASE WHEN list IS NULL THEN '' ELSE '[]' END,
        format_type(coalesce(list, type), -1), is_required,
        CASE WHEN type = 'money'::regtype AND 1.25::money::text !~ '1[.]25([^0-9]|$)' THEN scale(0::money::numeric) END,
        (SELECT collname::text FROM pg_attribute JOIN pg_collation rules ON rules.oid = attcollation
            WHERE attrelid = to_regclass($1) AND attnum = place AND to_jsonb(rules) ->> 'collisdeterministic' = 'false'),
        EXISTS (SELECT FROM pg_attribute it WHERE attrelid = to_regclass($1) AND attnum = place AND to_jsonb(it) ->> 'attgenerated' <> '')
    FROM levels ORDER BY place, depth DESC";

/// Changes whenever the result of [`COLUMNS`] does, and costs a fraction of it. Each commit checks its tables.
const COLUMNS_VERSION: &str = "SELECT concat(current_setting('lc_monetary'), array_agg(
        (attnum, attname, format_type(atttypid, atttypmod), atttypid, attnotnull, atthasdef, attidentity, attcollation)::text ORDER BY attnum))
    FROM pg_attribute WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped";

/// Floats keep all their digits, and a policy that would hide rows causes an error.
const READING: &str = "SET LOCAL extra_float_digits = 3; SET LOCAL row_security = off";

/// Runs a statement, and returns its rows as text. NULL is empty.
pub async fn query_postgres(
    server: &PostgresServer,
    statement: &str,
) -> Result<Vec<Vec<String>>, SinkError> {
    let client = server.connect().await?;
    let messages = client.simple_query(statement).await?.into_iter();
    let rows = messages.filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => {
            let cells = (0..row.len()).map(|at| row.get(at).unwrap_or_default().to_owned());
            Some(cells.collect())
        }
        _ => None,
    });
    Ok(rows.collect())
}

pub(super) struct Postgres {
    pool: Arc<Pool>,
    /// `None` between the transactions of a sink.
    lease: Option<Lease>,
    is_shared: bool,
    /// The server ends statements that take too long. This is for a server that doesn't respond.
    limit: Duration,
    /// The statements that begin a transaction.
    begin: String,
    is_writing: bool,
    is_reading: bool,
    /// By the quoted name of a table: its columns, and their [`COLUMNS_VERSION`].
    known: BTreeMap<String, (String, Vec<Column>)>,
}

impl Postgres {
    /// A driver with a connection of its own.
    pub(super) async fn connect(server: &PostgresServer) -> Result<Self, SinkError> {
        let mut driver = Self::new(server, false);
        driver.client().await?;
        Ok(driver)
    }

    /// A driver that takes a connection for each transaction.
    pub(super) fn pooled(server: &PostgresServer) -> Self {
        Self::new(server, true)
    }

    fn new(server: &PostgresServer, is_shared: bool) -> Self {
        let max_wait = server.max_wait;
        let (limit, max_wait) = (max_wait * 2, max_wait.as_millis());
        // Without the limits, a lost worker could hold locks for hours. And each statement must see what was committed before it.
        // A time without an offset is in UTC, whatever the database's own zone is.
        // Only TCP's limits end a session whose worker vanishes in the middle of a message. PostgreSQL 11 lacks `tcp_user_timeout`.
        let idle = KEEPALIVE_IDLE.as_secs();
        let begin = format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL TimeZone = 'UTC';
             SET LOCAL statement_timeout = {max_wait}; SET LOCAL idle_in_transaction_session_timeout = {max_wait};
             SET LOCAL tcp_keepalives_idle = {idle}; SET LOCAL tcp_keepalives_interval = {idle};
             SELECT set_config('tcp_user_timeout', '{max_wait}', true) WHERE current_setting('tcp_user_timeout', true) IS NOT NULL"
        );
        Self {
            pool: match is_shared {
                true => Pool::shared(server),
                false => Pool::new(server),
            },
            lease: None,
            is_shared,
            limit,
            begin,
            is_writing: false,
            is_reading: false,
            known: BTreeMap::new(),
        }
    }

    async fn client(&mut self) -> Result<&Client, SinkError> {
        let lease = match self.lease.take() {
            Some(lease) => lease,
            None => self.pool.take(false).await?,
        };
        Ok(&self.lease.insert(lease).client)
    }

    /// Follows each statement. Outside a transaction, the connection returns to the pool.
    fn release<T>(&mut self, done: Result<T, SinkError>) -> Result<T, SinkError> {
        let is_free = self.is_shared && !self.is_writing && !self.is_reading;
        if let Some(lease) = self.lease.take_if(|_| is_free)
            && done.is_ok()
        {
            self.pool.give_back(lease);
        }
        done
    }

    async fn rows(
        &mut self,
        sql: &str,
        parameters: &[(&(dyn ToSql + Sync), Type)],
    ) -> Result<Vec<tokio_postgres::Row>, SinkError> {
        let (limit, client) = (self.limit, self.client().await?);
        let rows = within(SYSTEM, limit, client.query_typed(sql, parameters)).await;
        self.release(rows)
    }

    async fn end_reading(&mut self, sql: &str) -> Result<(), SinkError> {
        self.is_reading = false;
        self.script(sql).await
    }

    /// Returns the statement that ends it. A repair reads while its own transaction is open, and keeps the locks that it takes.
    async fn begin_reading(&mut self) -> Result<fn(bool) -> &'static str, SinkError> {
        if self.is_writing {
            self.script(&format!("SAVEPOINT reading; {READING}"))
                .await?;
            return Ok(|is_ok| match is_ok {
                true => "SET LOCAL row_security = DEFAULT; RELEASE reading",
                false => "ROLLBACK TO reading; RELEASE reading",
            });
        }
        self.is_reading = true;
        self.script(&format!("{}; {READING}", self.begin)).await?;
        Ok(|_| "ROLLBACK")
    }
}

#[async_trait]
impl Driver for Postgres {
    fn dialect(&self) -> DatabaseDialect {
        DatabaseDialect::Postgres
    }

    async fn begin(&mut self) -> Result<(), SinkError> {
        self.is_writing = true;
        self.script(&self.begin.clone()).await
    }

    async fn begin_large(&mut self) -> Result<(), SinkError> {
        if self.lease.is_none() {
            self.lease = Some(self.pool.take(true).await?);
        }
        self.begin().await
    }

    async fn end_with(&mut self, word: &str) -> Result<(), SinkError> {
        self.is_writing = false;
        // A failed `COMMIT` has closed the connection.
        if self.lease.is_none() && word == "ROLLBACK" {
            return Ok(());
        }
        self.script(word).await
    }

    async fn begin_definition(&mut self) -> Result<(), SinkError> {
        self.begin().await?;
        // An ALTER TABLE that waits for its lock blocks every later reader of the table.
        let millis = DEFINITION_MAX_WAIT.as_millis();
        self.script(&format!(
            "SELECT pg_advisory_xact_lock(hashtext('mainstem')); SET LOCAL lock_timeout = {millis}"
        ))
        .await
    }

    async fn script(&mut self, sql: &str) -> Result<(), SinkError> {
        let (limit, client) = (self.limit, self.client().await?);
        let done = within(SYSTEM, limit, client.batch_execute(sql)).await;
        self.release(done)
    }

    async fn query(
        &mut self,
        sql: &str,
        parameters: &[&str],
    ) -> Result<Vec<Vec<Option<i64>>>, SinkError> {
        let parameters = typed(parameters, &Type::TEXT);
        let rows = self.rows(sql, &parameters).await?;
        let rows = rows.iter();
        rows.map(|row| (0..row.len()).map(|at| Ok(row.try_get(at)?)).collect())
            .collect()
    }

    async fn run(
        &mut self,
        statement: &Statement<'_>,
        rows: &[Row<'_>],
    ) -> Result<usize, SinkError> {
        let mut buffers = vec![String::new(); statement.columns.len()];
        let mut arrays = Vec::new();
        for (column, buffer) in statement.columns.iter().zip(&mut buffers) {
            let data_type = statement.table.found_type(*column);
            arrays.push(texts(rows, *column, data_type, buffer)?);
        }
        let (sql, parameters) = (statement.sql(), typed(&arrays, &Type::TEXT_ARRAY));
        let (limit, client) = (self.limit, self.client().await?);
        let changed = within(SYSTEM, limit, client.execute_typed(&sql, &parameters)).await;
        Ok(self.release(changed)? as usize)
    }

    async fn columns(&mut self, table: &Table) -> Result<Vec<Column>, SinkError> {
        let name = typed(std::slice::from_ref(&table.quoted), &Type::TEXT);
        let version = self.rows(COLUMNS_VERSION, &name).await?;
        let version: String = version
            .first()
            .map_or(Ok(String::new()), |it| it.try_get(0))?;
        if let Some((_, known)) = self.known.get(&table.quoted).filter(|it| it.0 == version) {
            return Ok(known.clone());
        }
        let rows = self.rows(COLUMNS, &name).await?;
        let columns = rows.iter().map(|row| {
            let column = Column {
                name: row.try_get(0)?,
                data_type: row.try_get(1)?,
                cast: keep_offset(row.try_get(2)?),
                is_required: row.try_get(3)?,
                is_generated: row.try_get(6)?,
                loose_collation: row.try_get(5)?,
            };
            Ok(match row.try_get(4)? {
                Some(places) => local_money(column, places),
                None => column,
            })
        });
        let columns = columns.collect::<Result<Vec<_>, SinkError>>()?;
        self.known
            .insert(table.quoted.clone(), (version, columns.clone()));
        Ok(columns)
    }

    async fn select(
        &mut self,
        sql: &str,
        _: &[Column],
    ) -> Result<Vec<Vec<DatabaseValue<'static>>>, SinkError> {
        let end = self.begin_reading().await?;
        let (limit, client) = (self.limit, self.client().await?);
        let messages = within(SYSTEM, limit, client.simple_query(sql)).await;
        let ended = self.end_reading(end(messages.is_ok())).await;
        let rows = messages
            .and_then(|messages| ended.map(|()| messages))?
            .into_iter()
            .filter_map(|message| {
                let SimpleQueryMessage::Row(row) = message else {
                    return None;
                };
                let cell = |at| {
                    row.get(at).map_or(DatabaseValue::Null, |text| {
                        DatabaseValue::Text(text.to_owned().into())
                    })
                };
                Some((0..row.len()).map(cell).collect())
            });
        Ok(rows.collect())
    }

    /// Only the server knows how each type reads and prints a value.
    async fn spell(
        &mut self,
        column: &Column,
        cells: &[&DatabaseValue<'_>],
    ) -> Result<Vec<Option<String>>, SinkError> {
        let data_type = column.data_type.as_str();
        let is_plain = |cell: &&DatabaseValue| match cell {
            DatabaseValue::Null | DatabaseValue::Unchanged => true,
            DatabaseValue::Int(_) => {
                ["smallint", "integer", "bigint", "numeric"].contains(&data_type)
            }
            DatabaseValue::Text(_) => column.cast == "text" || column.cast == "character varying",
            DatabaseValue::Boolean(_) => data_type == "boolean",
            _ => false,
        };
        if cells.iter().all(is_plain) {
            return Ok(cells.iter().map(|cell| cell.text()).collect());
        }
        let rows = Vec::from_iter(cells.iter().map(|cell| Row {
            change: 0,
            cells: match cell {
                DatabaseValue::Unchanged => vec![DatabaseValue::Null].into(),
                _ => std::slice::from_ref(*cell).into(),
            },
        }));
        let mut buffer = String::new();
        let array = [texts(&rows, 0, data_type, &mut buffer)?];
        // `money(2)` is our own name.
        let limited = if data_type.starts_with("money") {
            "text"
        } else {
            data_type
        };
        let sql = format!(
            "SELECT cell::{}::{limited}::text FROM unnest($1::text[]) WITH ORDINALITY AS cells (cell, place) ORDER BY place",
            column.cast
        );
        let end = self.begin_reading().await?;
        let parameters = typed(&array, &Type::TEXT_ARRAY);
        let rows = self.rows(&sql, &parameters).await;
        self.end_reading(end(rows.is_ok())).await?;
        rows?.iter().map(|row| Ok(row.try_get(0)?)).collect()
    }
}

/// A cast from text to `timestamp` ignores the offset in `12:00+02:00`. A `timestamptz` in between applies it.
fn keep_offset(cast: String) -> String {
    match cast.strip_prefix("timestamp without time zone") {
        Some(brackets) => format!("timestamptz{brackets}::{cast}"),
        None => cast,
    }
}

/// A cast from text to `money` follows the server's locale, so in a German one `12.55` is 1,255 euros. A `numeric` in between has no locale.
fn local_money(column: Column, places: i32) -> Column {
    let brackets = if column.data_type.ends_with("[]") {
        "[]"
    } else {
        ""
    };
    Column {
        data_type: format!("money({places}){brackets}"),
        cast: format!("numeric{brackets}::{}", column.cast),
        ..column
    }
}

/// With the types of its parameters, a statement needs no round trip to prepare it.
fn typed<'a>(values: &'a [impl ToSql + Sync], of: &Type) -> Vec<(&'a (dyn ToSql + Sync), Type)> {
    values
        .iter()
        .map(|value| (value as _, of.clone()))
        .collect()
}

/// The cells of a column as texts. Those that aren't text already share one buffer.
fn texts<'a>(
    rows: &'a [Row<'_>],
    column: usize,
    data_type: &str,
    buffer: &'a mut String,
) -> Result<Vec<Option<&'a str>>, SinkError> {
    let cells = rows
        .iter()
        .map(|row| row.cells[column].in_column(data_type));
    let fit = Fit::of(DatabaseDialect::Postgres, data_type);
    let respell = literal::reader(data_type);
    let mut ranges = Vec::with_capacity(rows.len());
    for cell in cells.clone() {
        let start = buffer.len();
        match cell {
            DatabaseValue::Text(json) => buffer.extend(respell(json)),
            _ => write!(buffer, "{cell}").expect("a string accepts any text"),
        }
        match cell {
            DatabaseValue::Text(_) if buffer.len() > start => {
                fit.check(&buffer[start..].into(), data_type)?;
            }
            _ => fit.check(cell, data_type)?,
        }
        ranges.push(start..buffer.len());
    }
    let buffer = buffer.as_str();
    let texts = cells.zip(ranges).map(|(cell, range)| match cell {
        DatabaseValue::Null => Ok(None),
        DatabaseValue::Text(text) if text.contains('\0') => Err(SinkError::Value {
            value: format!("{text:?}"),
            why: "it contains a NUL character",
        }),
        DatabaseValue::Text(text) if range.is_empty() => Ok(Some(&**text)),
        _ => Ok(Some(&buffer[range])),
    });
    texts.collect()
}

/// True if another transaction got in the way, and this one was rolled back.
pub(super) fn is_conflict(error: &tokio_postgres::Error) -> bool {
    let conflicts = [
        SqlState::T_R_DEADLOCK_DETECTED,
        SqlState::T_R_SERIALIZATION_FAILURE,
    ];
    error.code().is_some_and(|code| conflicts.contains(code))
}

/// True if the login lacks a right.
pub(super) fn is_denied(error: &tokio_postgres::Error) -> bool {
    error.code() == Some(&SqlState::INSUFFICIENT_PRIVILEGE)
}

/// True if the values of some row are the problem.
pub(super) fn is_refusal(error: &tokio_postgres::Error) -> bool {
    // Two spellings of one key, wrong data, constraints, a key that is too long for its index, and a trigger's RAISE EXCEPTION.
    let classes = ["21", "22", "23", "54000", "P0001"];
    let code = error.code().map_or("", SqlState::code);
    // Types such as `ltree` report a bad value as a syntax error. One in a statement has a position.
    let is_bad_literal = |error: &DbError| code == "42601" && error.position().is_none();
    classes.iter().any(|class| code.starts_with(class))
        || error.as_db_error().is_some_and(is_bad_literal)
}
