//! Runs the statements of one request. They get a thread, because planning blocks and needs a large stack.

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, LazyLock};

use futures::{FutureExt, Stream, StreamExt, stream};
use mainstem_sql::arrow::array::RecordBatch;
use mainstem_sql::arrow::datatypes::SchemaRef;
use mainstem_sql::arrow::error::ArrowError;
use mainstem_sql::{Outcome, Rows, Session, SqlError, background, batch_bytes};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::mpsc;

use crate::console::UserConsole;
use crate::http::ApiError;
use crate::limits::{
    PARTS_AHEAD, QUERY_PROGRESS, RESULT_ROW_BYTES_MAX, ROWS_PART_BYTES, STATEMENTS_MAX,
};
use crate::slots::Slots;

static THREADS: LazyLock<Slots> = LazyLock::new(|| {
    Slots::new(
        STATEMENTS_MAX,
        "SQL requests",
        "Try again when one has ended.",
    )
});

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SqlRequest {
    /// Statements, separated by semicolons.
    sql: String,
    /// Whether queries wait until their views have processed everything.
    #[serde(default)]
    wait: bool,
    /// Refuse the request if a statement would change something.
    #[serde(default)]
    read_only: bool,
    #[serde(skip)]
    pub(super) is_for_file: bool,
}

/// What happens while statements run.
pub(super) enum Step {
    Listing(&'static [&'static str], Vec<Vec<Value>>),
    Columns { schema: SchemaRef, is_endless: bool },
    Rows(RecordBatch),
    Progress { records: u64, bytes: u64 },
    Warning(String),
    Done(Option<String>),
    Failed(SqlError),
}

/// Turns a step into parts of the response.
type Format<Part> = fn(Step) -> Result<Vec<Part>, ArrowError>;

/// Dropping the stream cancels the statements.
pub(super) fn start<Part: Send + 'static>(
    console: &UserConsole,
    request: SqlRequest,
    format: Format<Part>,
) -> Result<impl Stream<Item = Part> + use<Part>, ApiError> {
    let slot = Arc::new(THREADS.take(console.rights())?);
    let mut session = console.sql_session();
    let (parts, mut receiver) = mpsc::channel(PARTS_AHEAD);
    let run = move || {
        session.waits = request.wait;
        session.lease = slot.clone();
        let run = Run {
            session,
            format,
            parts,
        };
        match tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
        {
            Ok(runtime) => runtime.block_on(run.until_cancelled(&request)),
            Err(error) => run.fail_to_start(&error),
        }
        drop(slot);
    };
    // The thread inherits the low priority of the console's.
    background::spawn("http-sql", run).map_err(ApiError::unavailable)?;
    Ok(stream::poll_fn(move |context| receiver.poll_recv(context)))
}

struct Run<Part> {
    session: Session,
    format: Format<Part>,
    parts: mpsc::Sender<Part>,
}

impl<Part> Run<Part> {
    fn fail_to_start(&self, error: &std::io::Error) {
        for part in (self.format)(Step::Failed(SqlError::new(error.to_string())))
            .into_iter()
            .flatten()
        {
            drop(self.parts.blocking_send(part));
        }
    }

    async fn until_cancelled(mut self, request: &SqlRequest) {
        let client = self.parts.clone();
        let done = tokio::select! {
            // Without this error, the response would look complete.
            done = AssertUnwindSafe(self.statements(request)).catch_unwind() => {
                done.unwrap_or_else(|_| Err(SqlError::new("the statement panicked")))
            }
            () = client.closed() => Ok(()),
        };
        if let Err(error) = done {
            drop(self.send(Step::Failed(error)).await);
        }
    }

    async fn send(&self, step: Step) -> Result<(), SqlError> {
        for part in (self.format)(step).map_err(|error| SqlError::new(error.to_string()))? {
            self.parts
                .send(part)
                .await
                .map_err(|_| SqlError::new("the client has disconnected"))?;
        }
        Ok(())
    }

    async fn statements(&mut self, request: &SqlRequest) -> Result<(), SqlError> {
        let statements = mainstem_sql::parse(&request.sql)?;
        if let Some(write) = statements
            .iter()
            .find(|parsed| request.read_only && !parsed.statement.is_read())
        {
            return Err(SqlError::new(
                "this statement makes a change, but the request is read-only",
            )
            .at(write.place));
        }
        let mut statements = statements.into_iter();
        while let Some(statement) = statements.next() {
            let mut confirmation = None;
            let outcome = self.session.run(statement).await;
            let rest = statements.by_ref().map(|parsed| parsed.text);
            match outcome.map_err(|error| error.followed_by(rest))? {
                Outcome::Done(message) => confirmation = Some(message),
                Outcome::Listing(names, rows) => self.send(Step::Listing(names, rows)).await?,
                Outcome::Rows(rows) if rows.is_endless && request.is_for_file => {
                    return Err(mainstem_sql::export::endless());
                }
                Outcome::Rows(rows) if request.is_for_file => self.rows(rows).await?,
                Outcome::Rows(rows) => self.rows(rows.in_default_format()).await?,
            }
            for warning in self.session.take_warnings() {
                self.send(Step::Warning(warning)).await?;
            }
            self.send(Step::Done(confirmation)).await?;
        }
        Ok(())
    }

    async fn rows(&self, mut rows: Rows) -> Result<(), SqlError> {
        let (schema, is_endless) = (rows.batches.schema(), rows.is_endless);
        self.send(Step::Columns { schema, is_endless }).await?;
        loop {
            let next = tokio::time::timeout(QUERY_PROGRESS, rows.batches.next()).await;
            let (records, bytes) = rows.scanned.records_and_bytes();
            self.send(Step::Progress { records, bytes }).await?;
            for warning in rows.new_warnings() {
                self.send(Step::Warning(warning)).await?;
            }
            let Ok(next) = next else { continue };
            let Some(batch) = next else { break };
            for part in split(batch.map_err(|error| self.session.explain(&error))?)? {
                self.send(Step::Rows(part)).await?;
            }
        }
        for broken in rows.broken.report() {
            self.send(Step::Warning(broken.warning())).await?;
        }
        for warning in rows.all_warnings() {
            self.send(Step::Warning(warning)).await?;
        }
        Ok(())
    }
}

/// Halves a batch until its parts are small. Each row of a response can repeat the names of the columns.
fn split(batch: RecordBatch) -> Result<Vec<RecordBatch>, SqlError> {
    let fields = batch.schema_ref().fields().iter();
    let names: usize = fields.map(|field| field.name().len()).sum();
    let (mut rest, mut parts) = (vec![batch], Vec::new());
    while let Some(part) = rest.pop() {
        let rows = part.num_rows();
        let bytes = batch_bytes(&part) + rows * names;
        if rows > 1 && bytes > ROWS_PART_BYTES {
            rest.extend([
                part.slice(rows / 2, rows - rows / 2),
                part.slice(0, rows / 2),
            ]);
        } else if bytes > RESULT_ROW_BYTES_MAX {
            let limit = RESULT_ROW_BYTES_MAX >> 20;
            let error = SqlError::new(format!("a row of the result has more than {limit} MiB"));
            return Err(error.hint("select less of it, for example: left(text, 1000)"));
        } else if rows > 0 {
            parts.push(part);
        }
    }
    Ok(parts)
}
