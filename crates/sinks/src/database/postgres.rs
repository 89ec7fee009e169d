//! The driver for PostgreSQL.
//!
//! Each column goes to the server as one array of texts. PostgreSQL reads them exactly, whatever type the column has. So a commit takes a few
//! round trips, however many rows it has.

use std::borrow::Cow;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage, Statement, Transaction};

use super::net::{Net, Row};
use super::table::{Column, Dialect, Table};
use super::value::Value;
use super::{CHECK_EPOCH, FORGET_POSITIONS, JOB_TABLES, RAISE_EPOCH, READ_POSITIONS, SET_TOPIC};
use crate::limits::{COMMIT_ATTEMPTS, CONNECT_PATIENCE, POSTGRES_PATIENCE, REFUSED_MAX};
use crate::{Changes, Job, Layout, Positions, Sink, SinkError};

/// Parameters: job, partitions, offsets.
const STORE_POSITIONS: &str = "INSERT INTO mainstem_positions
    SELECT $1::text, new.place, new.next FROM unnest($2::int[], $3::bigint[]) AS new (place, next)
    ON CONFLICT (job, partition) DO UPDATE SET next_offset = excluded.next_offset";

/// Only one sink at a time may create or widen tables. Two would fail, even with `IF NOT EXISTS`.
const LOCK_TABLES: &str = "SELECT pg_advisory_xact_lock(hashtext('mainstem'))";

const COLUMNS: &str = "SELECT attname::text, format_type(atttypid, atttypmod), format_type(atttypid, -1),
        attnotnull AND NOT atthasdef AND attidentity = ''
    FROM pg_attribute WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped ORDER BY attnum";

/// Where the table is.
#[derive(Clone, Debug)]
pub struct PostgresOptions {
    server: Config,
    table: String,
    /// How long a statement may take, and how long a transaction may stay open without one.
    pub patience: Duration,
}

impl PostgresOptions {
    /// Reads a URL such as `postgres://user:password@host:5432/shop`. The table may have a schema: `public.orders`. It's created if it doesn't
    /// exist.
    pub fn new(url: &str, table: String) -> Result<Self, SinkError> {
        let prefixes = ["postgres://", "postgresql://"];
        if !prefixes.iter().any(|prefix| url.starts_with(prefix)) {
            return Err(SinkError::NoUrl);
        }
        let mut server: Config = url.parse()?;
        // Otherwise it takes hours to notice that a server has gone.
        server.keepalives_idle(Duration::from_secs(30));
        if server.get_application_name().is_none() {
            server.application_name("mainstem");
        }
        Ok(Self {
            server,
            table,
            patience: POSTGRES_PATIENCE,
        })
    }
}

/// Runs a statement, and returns its rows as text. NULL is empty.
pub async fn query_postgres(
    options: &PostgresOptions,
    statement: &str,
) -> Result<Vec<Vec<String>>, SinkError> {
    let (client, connection) = options.server.connect(NoTls).await?;
    tokio::spawn(connection);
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

/// Writes to one table.
pub struct PostgresSink {
    options: PostgresOptions,
    job: Job,
    /// The job and its table. So a job with a new table starts from the beginning.
    id: String,
    table: Table,
    /// `None` before the first claim, and after an error.
    session: Option<Session>,
}

/// A connection with the right to commit.
struct Session {
    client: Client,
    /// A worker with an older epoch can't commit.
    epoch: i64,
    write: Statement,
    delete: Option<Statement>,
}

impl PostgresSink {
    /// The first claim connects and creates the table.
    pub fn open(options: &PostgresOptions, job: Job, layout: Layout) -> Result<Self, SinkError> {
        Ok(Self {
            id: format!("{}/{}", options.table, job.name),
            table: Table::new(Dialect::Postgres, &options.table, layout)?,
            options: options.clone(),
            job,
            session: None,
        })
    }

    async fn connect(&self) -> Result<Client, SinkError> {
        // A server that hangs still accepts connections.
        let limit = CONNECT_PATIENCE.min(self.options.patience);
        let connected = tokio::time::timeout(limit, self.options.server.connect(NoTls)).await;
        let no_response = |_| SinkError::NoResponse { after: limit };
        let (client, connection) = connected.map_err(no_response)??;
        // Ends with the client, which also reports the errors.
        tokio::spawn(connection);
        let patience = self.options.patience.as_millis();
        // Without the limits, a lost worker could hold locks for hours. And each statement must see what was committed before it.
        let settings = format!(
            "SET statement_timeout = {patience}; SET idle_in_transaction_session_timeout = {patience};
             SET default_transaction_isolation = 'read committed'"
        );
        client.batch_execute(&settings).await?;
        Ok(client)
    }

    async fn take_over(&self) -> Result<(Session, Positions), SinkError> {
        let mut client = self.connect().await?;
        create_job_tables(&mut client).await?;
        let (epoch, is_new) = self.raise_epoch(&mut client).await?;
        // From here on, an old worker can't commit. So the positions are final.
        let transaction = client.transaction().await?;
        transaction.batch_execute(LOCK_TABLES).await?;
        if is_new {
            let (job, id) = (&self.job, &self.id);
            transaction
                .execute(SET_TOPIC, &[&job.topic, &job.topic_id, id])
                .await?;
            transaction.execute(FORGET_POSITIONS, &[id]).await?;
        }
        let columns = self.prepare_table(&transaction).await?;
        let write = transaction.prepare(&self.table.write(&columns)).await?;
        let delete = match self.table.delete(&columns) {
            Some(delete) => Some(transaction.prepare(&delete).await?),
            None => None,
        };
        // Fails if the table has no unique index for the primary key.
        let all = self.all_columns();
        run(&transaction, &write, &[], &all).await?;
        let rows = transaction.query(READ_POSITIONS, &[&self.id]).await?;
        let positions = rows
            .iter()
            .map(|row| Ok((row.try_get(0)?, row.try_get(1)?)));
        let positions = positions.collect::<Result<Positions, SinkError>>()?;
        transaction.commit().await?;
        let session = Session {
            client,
            epoch,
            write,
            delete,
        };
        Ok((session, positions))
    }

    /// Fences other workers. Returns the new epoch, and whether the table is missing.
    async fn raise_epoch(&self, client: &mut Client) -> Result<(i64, bool), SinkError> {
        let job = &self.job;
        let transaction = client.transaction().await?;
        let parameters: [&(dyn ToSql + Sync); 3] = [&self.id, &job.topic, &job.topic_id];
        let row = transaction.query_one(RAISE_EPOCH, &parameters).await?;
        let (epoch, topic_id): (i64, String) = (row.try_get(0)?, row.try_get(1)?);
        let is_new = columns(&transaction, &self.table).await?.is_empty();
        if !is_new && topic_id != job.topic_id {
            return Err(SinkError::topic_replaced(job));
        }
        transaction.commit().await?;
        Ok((epoch, is_new))
    }

    /// Creates or widens the table. Returns its columns.
    async fn prepare_table(&self, transaction: &Transaction<'_>) -> Result<Vec<Column>, SinkError> {
        let mut found = columns(transaction, &self.table).await?;
        if found.is_empty() {
            transaction.batch_execute(&self.table.create()).await?;
            found = columns(transaction, &self.table).await?;
        }
        let missing = self.table.widen(&found)?;
        if missing.is_empty() {
            return Ok(found);
        }
        transaction.batch_execute(&missing.join("; ")).await?;
        columns(transaction, &self.table).await
    }

    fn all_columns(&self) -> Vec<usize> {
        (0..self.table.layout.schema.fields().len()).collect()
    }

    async fn write(
        &self,
        session: &mut Session,
        changes: &[Changes],
        positions: &Positions,
    ) -> Result<(), SinkError> {
        let net = Net::of(changes, &self.table.layout)?;
        let mut attempt = 1;
        loop {
            let done = match self.attempt(session, &net, positions).await {
                Err(SinkError::Postgres(error)) if is_duplicate(&error) => {
                    let history = Net::history(changes, &self.table.layout);
                    self.attempt_in_parts(session, &history, positions).await
                }
                Err(error) if is_refusal(&error) => {
                    let net = std::slice::from_ref(&net);
                    self.attempt_in_parts(session, net, positions).await
                }
                done => done,
            };
            match done {
                // The server has rolled the transaction back.
                Err(SinkError::Postgres(error))
                    if is_conflict(&error) && attempt < COMMIT_ATTEMPTS =>
                {
                    attempt += 1;
                }
                done => return done,
            }
        }
    }

    /// Commits, or finds rows that the server refuses. One refused row fails a whole statement, so a failed part is halved until the row is alone.
    async fn attempt_in_parts(
        &self,
        session: &mut Session,
        nets: &[Net<'_>],
        positions: &Positions,
    ) -> Result<(), SinkError> {
        let mut refused = Vec::new();
        let began = Instant::now();
        let transaction = session.client.transaction().await?;
        let at_once = "SET CONSTRAINTS ALL IMMEDIATE";
        transaction.batch_execute(at_once).await?;
        let all = self.all_columns();
        // A stack: the next part is at the end.
        let mut parts = Vec::new();
        for net in nets.iter().rev() {
            parts.push((&session.write, &net.written[..], &all));
            if let Some(delete) = &session.delete {
                parts.push((delete, &net.deleted[..], &self.table.layout.primary_key));
            }
        }
        parts.retain(|(_, rows, _)| !rows.is_empty());
        while let Some((statement, rows, columns)) = parts.pop() {
            let is_late = began.elapsed() > self.options.patience && !refused.is_empty();
            if is_late || refused.len() >= REFUSED_MAX {
                break; // the next commit finds the others
            }
            transaction.batch_execute("SAVEPOINT part").await?;
            let cause = match run(&transaction, statement, rows, columns).await {
                Err(error) if is_refusal(&error) => error,
                done => {
                    done?;
                    let release = "RELEASE SAVEPOINT part";
                    transaction.batch_execute(release).await?;
                    continue;
                }
            };
            let undo = "ROLLBACK TO SAVEPOINT part; RELEASE SAVEPOINT part";
            transaction.batch_execute(undo).await?;
            if let [row] = rows {
                refused.push(row.refused(&cause));
                continue;
            }
            let (first, second) = rows.split_at(rows.len() / 2);
            parts.push((statement, second, columns));
            parts.push((statement, first, columns));
        }
        if refused.is_empty() {
            return self.finish(transaction, session.epoch, positions).await;
        }
        transaction.rollback().await?;
        Err(SinkError::Refused { rows: refused })
    }

    async fn attempt(
        &self,
        session: &mut Session,
        net: &Net<'_>,
        positions: &Positions,
    ) -> Result<(), SinkError> {
        let transaction = session.client.transaction().await?;
        if let Some(delete) = &session.delete
            && !net.deleted.is_empty()
        {
            let key = &self.table.layout.primary_key;
            run(&transaction, delete, &net.deleted, key).await?;
        }
        if !net.written.is_empty() {
            run(
                &transaction,
                &session.write,
                &net.written,
                &self.all_columns(),
            )
            .await?;
        }
        self.finish(transaction, session.epoch, positions).await
    }

    /// Stores the positions and commits, unless another worker has claimed the job.
    async fn finish(
        &self,
        transaction: Transaction<'_>,
        epoch: i64,
        positions: &Positions,
    ) -> Result<(), SinkError> {
        let (partitions, offsets): (Vec<i32>, Vec<i64>) = positions.iter().unzip();
        let parameters: [&(dyn ToSql + Sync); 3] = [&self.id, &partitions, &offsets];
        transaction.execute(STORE_POSITIONS, &parameters).await?;
        // Last, so that a claim never waits for the rows of an old worker.
        let mine = transaction
            .execute(CHECK_EPOCH, &[&self.id, &epoch])
            .await?;
        if mine == 0 {
            return Err(SinkError::fenced(&self.job));
        }
        Ok(transaction.commit().await?)
    }

    /// The server ends statements that take too long. This is for a server that doesn't respond.
    async fn within<T>(
        &self,
        work: impl Future<Output = Result<T, SinkError>>,
    ) -> Result<T, SinkError> {
        let limit = self.options.patience * 2;
        let done = tokio::time::timeout(limit, work).await;
        done.unwrap_or(Err(SinkError::NoResponse { after: limit }))
    }
}

async fn create_job_tables(client: &mut Client) -> Result<(), SinkError> {
    // `CREATE TABLE IF NOT EXISTS` needs the right to create tables, even if they exist.
    let are_missing = "SELECT to_regclass('mainstem_positions') IS NULL";
    if client.query_one(are_missing, &[]).await?.try_get(0)? {
        let transaction = client.transaction().await?;
        transaction.batch_execute(LOCK_TABLES).await?;
        transaction.batch_execute(JOB_TABLES).await?;
        transaction.commit().await?;
    }
    Ok(())
}

/// Empty if the table doesn't exist.
async fn columns(transaction: &Transaction<'_>, table: &Table) -> Result<Vec<Column>, SinkError> {
    let rows = transaction.query(COLUMNS, &[&table.quoted]).await?;
    let columns = rows.iter().map(|row| {
        Ok(Column {
            name: row.try_get(0)?,
            data_type: row.try_get(1)?,
            cast: row.try_get(2)?,
            is_required: row.try_get(3)?,
        })
    });
    columns.collect()
}

/// Runs a statement once for all rows.
async fn run(
    transaction: &Transaction<'_>,
    statement: &Statement,
    rows: &[Row<'_>],
    columns: &[usize],
) -> Result<(), SinkError> {
    let mut arrays = vec![Vec::with_capacity(rows.len()); columns.len()];
    for row in rows {
        for (array, value) in arrays.iter_mut().zip(row.values(columns)) {
            array.push(text(value)?);
        }
    }
    let parameters = arrays.iter().map(|array| array as &(dyn ToSql + Sync));
    let parameters: Vec<_> = parameters.collect();
    transaction.execute(statement, &parameters).await?;
    Ok(())
}

fn text(value: Value<'_>) -> Result<Option<Cow<'_, str>>, SinkError> {
    let text = value.text()?;
    match text {
        Some(text) if text.contains('\0') => Err(SinkError::Value {
            value: format!("{text:?}"),
            why: "it contains a NUL character",
        }),
        text => Ok(text),
    }
}

impl Sink for PostgresSink {
    fn claim(&mut self) -> BoxFuture<'_, Result<Positions, SinkError>> {
        Box::pin(async {
            self.session = None;
            let (session, positions) = self.within(self.take_over()).await?;
            self.session = Some(session);
            Ok(positions)
        })
    }

    fn commit<'a>(
        &'a mut self,
        changes: &'a [Changes],
        positions: &'a Positions,
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async {
            // After an error the transaction may be committed or not. Only a claim can tell.
            let mut session = self.session.take().ok_or(SinkError::Unclaimed)?;
            let work = self.write(&mut session, changes, positions);
            let written = self.within(work).await;
            if let Ok(()) | Err(SinkError::Refused { .. }) = &written {
                self.session = Some(session);
            }
            written
        })
    }
}

/// True if another transaction got in the way, and this one was rolled back.
fn is_conflict(error: &tokio_postgres::Error) -> bool {
    let conflicts = [
        SqlState::T_R_DEADLOCK_DETECTED,
        SqlState::T_R_SERIALIZATION_FAILURE,
    ];
    error.code().is_some_and(|code| conflicts.contains(code))
}

fn is_duplicate(error: &tokio_postgres::Error) -> bool {
    error.code() == Some(&SqlState::UNIQUE_VIOLATION)
}

/// True if the values of some row are the problem.
fn is_refusal(error: &SinkError) -> bool {
    match error {
        SinkError::Value { .. } => true,
        // Wrong data, constraints, a key that is too long for its index, and a trigger's RAISE EXCEPTION.
        SinkError::Postgres(error) => error.code().is_some_and(|code| {
            let is_in = |class: &str| code.code().starts_with(class);
            ["22", "23", "54000", "P0001"].into_iter().any(is_in) && !may_pass(error)
        }),
        _ => false,
    }
}

/// True if the same work may succeed later.
pub(crate) fn may_pass(error: &tokio_postgres::Error) -> bool {
    let Some(code) = error.code() else {
        let cause = std::error::Error::source(error);
        return error.is_closed() || cause.is_some_and(|cause| cause.is::<std::io::Error>());
    };
    // Connection lost, transaction rolled back, resources missing, stopped by an operator, and a failure of the system.
    let classes = ["08", "40", "53", "57", "58"];
    let others = [
        SqlState::LOCK_NOT_AVAILABLE,
        SqlState::IDLE_IN_TRANSACTION_SESSION_TIMEOUT,
        // The server has become a standby.
        SqlState::READ_ONLY_SQL_TRANSACTION,
        // Another sink may still write the row that this one refers to.
        SqlState::FOREIGN_KEY_VIOLATION,
    ];
    let is_in = |class: &&str| code.code().starts_with(*class);
    classes.iter().any(is_in) || others.contains(code)
}

/// The message of the server, or of the network.
pub(crate) fn describe(error: &tokio_postgres::Error) -> String {
    if let Some(error) = error.as_db_error() {
        let detail = error.detail().map(|detail| format!(" ({detail})"));
        return error.message().to_owned() + &detail.unwrap_or_default();
    }
    match std::error::Error::source(error) {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    }
}
