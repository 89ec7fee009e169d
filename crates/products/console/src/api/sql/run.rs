//! Runs the statements of one request, and encodes their results. This needs a thread, because planning blocks and needs a large stack.

use std::io;
use std::os::fd::AsFd;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures::{FutureExt, StreamExt};
use mainstem_child::{ChildConnection, frame};
use mainstem_client::ClusterOptions;
use mainstem_sql::arrow::array::RecordBatch;
use mainstem_sql::arrow::datatypes::SchemaRef;
use mainstem_sql::arrow::error::ArrowError;
use mainstem_sql::export::FileFormat;
use mainstem_sql::{Files, Rows, Session, SqlError, StatementResult, batch_bytes};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;
use tokio::net::unix::WriteHalf;

use super::remote::{END, Part};
use super::{files, objects};
use crate::console::sql_session;
use crate::limits::{QUERY_PROGRESS, RESULT_ROW_BYTES_MAX, ROWS_PART_BYTES};

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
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
}

/// How results are encoded.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Form {
    Editor,
    Objects,
    File(FileFormat),
}

/// What happens while statements run.
pub(super) enum Step {
    Listing(&'static [&'static str], Vec<Vec<Value>>),
    Columns {
        schema: SchemaRef,
        is_endless: bool,
    },
    Rows(RecordBatch),
    Progress {
        records: u64,
        bytes: u64,
    },
    Warning(String),
    Done(Option<String>),
    Failed(SqlError),
    /// All statements have succeeded.
    End,
}

/// Turns a step into parts of the response.
type Format = Box<dyn FnMut(Step) -> Result<Vec<Part>, ArrowError>>;

impl Form {
    fn format(self) -> Format {
        match self {
            Self::Editor => Box::new(super::parts),
            Self::Objects => Box::new(objects::parts),
            Self::File(format) => {
                let mut file = files::Encoder::new(format);
                Box::new(move |step| {
                    file.parts(step)
                        .or_else(|error| Ok(vec![Part::Failed(error)]))
                })
            }
        }
    }
}

/// Runs a request of a node's console in its process for queries. `cluster` is the node's own login.
pub async fn attend_sql(
    visit: ChildConnection,
    cluster: &ClusterOptions,
    files: &Files,
) -> io::Result<()> {
    let session = sql_session(cluster, files, visit.rights);
    respond(
        session,
        serde_json::from_value(visit.request)?,
        visit.stream,
    )
    .await
}

/// The other side cancels by closing its half of the stream. This half stays open until all threads of the request have ended.
pub(super) async fn respond(
    mut session: Session,
    (request, form): (SqlRequest, Form),
    mut stream: UnixStream,
) -> io::Result<()> {
    session.waits = request.wait;
    session.lease = Arc::new(stream.as_fd().try_clone_to_owned()?);
    let (mut input, output) = stream.split();
    let run = Run {
        session,
        format: form.format(),
        is_for_file: matches!(form, Form::File(_)),
        output,
    };
    tokio::select! {
        biased;
        _ = input.read_u8() => Ok(()),
        sent = run.all(&request) => sent,
    }
}

struct Run<'a> {
    session: Session,
    format: Format,
    is_for_file: bool,
    output: WriteHalf<'a>,
}

impl Run<'_> {
    async fn all(mut self, request: &SqlRequest) -> io::Result<()> {
        let done = AssertUnwindSafe(self.statements(request))
            .catch_unwind()
            .await;
        if let Err(error) = done.unwrap_or_else(|_| Err(SqlError::new("the statement panicked"))) {
            self.send(Step::Failed(error))
                .await
                .map_err(io::Error::other)?;
        }
        frame::write(&mut self.output, END, &[]).await
    }

    async fn send(&mut self, step: Step) -> Result<(), SqlError> {
        for part in (self.format)(step).map_err(|error| SqlError::new(error.to_string()))? {
            let sent = part.write(&mut self.output).await;
            sent.map_err(|error| SqlError::new(error.to_string()))?;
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
            .of(mainstem_sql::ErrorClass::ReadOnly)
            .at(write.place));
        }
        let mut statements = statements.into_iter();
        while let Some(statement) = statements.next() {
            let mut confirmation = None;
            let outcome = self.session.run(statement).await;
            let rest = statements.by_ref().map(|parsed| parsed.text);
            match outcome.map_err(|error| error.followed_by(rest))? {
                StatementResult::Done(message) => confirmation = Some(message),
                StatementResult::Listing(names, rows) => {
                    self.send(Step::Listing(names, rows)).await?;
                }
                StatementResult::Rows(rows) if rows.is_endless && self.is_for_file => {
                    return Err(mainstem_sql::export::endless());
                }
                StatementResult::Rows(rows) => self.rows(rows).await?,
            }
            for warning in self.session.take_warnings() {
                self.send(Step::Warning(warning)).await?;
            }
            self.send(Step::Done(confirmation)).await?;
        }
        self.send(Step::End).await
    }

    async fn rows(&mut self, mut rows: Rows) -> Result<(), SqlError> {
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
