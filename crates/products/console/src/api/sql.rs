//! SQL for the editor: cells are text, so that a browser keeps every digit. [`objects`] has the form for programs.

mod files;
pub(super) mod objects;
mod remote;
mod run;

use futures::StreamExt;
use mainstem_sql::arrow::array::RecordBatch;
use mainstem_sql::arrow::error::ArrowError;
use mainstem_sql::{Cells, TextSpan};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use crate::console::UserConsole;
use crate::http::{ApiError, Json, Lines, Need, Routes, json_line};
use remote::Part;
pub use run::attend_sql;
use run::{Form, SqlRequest, Step};

pub(super) fn routes(routes: Routes) -> Routes {
    routes.post(
        "/api/sql",
        Need::Delegated,
        "Run statements. Disconnect to cancel.",
        run,
    )
}

#[derive(Serialize, JsonSchema)]
#[serde(tag = "type", rename_all = "lowercase")]
enum SqlLine {
    /// Starts a result.
    Columns {
        columns: Vec<SqlColumn>,
        /// True for the result of `SHOW`, `DESCRIBE` and `EXPLAIN`.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_listing: bool,
        /// True for `EMIT CHANGES`: rows follow until the client disconnects.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_endless: bool,
    },
    Rows {
        rows: Vec<Vec<Option<String>>>,
    },
    /// What the query has read from topics so far.
    Progress {
        records: u64,
        bytes: u64,
    },
    /// Why the rows may be incomplete or stale.
    Warning {
        message: String,
    },
    /// Ends a statement. The message is null after a result.
    Done {
        message: Option<String>,
    },
    /// Ends the response.
    Error {
        error: ApiError,
        place: Option<SqlPlace>,
        /// Set if the statement only needs the user's consent: the SQL that confirms it, and runs the remaining statements.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        confirmed: Option<Box<str>>,
        /// True if the statement makes a change, but the request is read-only.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        needs_write: bool,
    },
}

#[derive(Serialize, JsonSchema)]
struct SqlColumn {
    name: String,
    numeric: bool,
}

/// A range of characters in one line. Lines and columns count from 1.
#[derive(Serialize, JsonSchema)]
struct SqlPlace {
    line: usize,
    column: usize,
    width: usize,
}

async fn run(
    console: UserConsole,
    Json(request): Json<SqlRequest>,
) -> Result<Lines<SqlLine>, ApiError> {
    let parts = remote::start(&console, request, Form::Editor).await?;
    Ok(Lines::encoded(
        parts.map(|part| part.into_lines(error_line)),
    ))
}

fn error_line(error: ApiError) -> String {
    json_line(&SqlLine::Error {
        needs_write: false,
        error,
        place: None,
        confirmed: None,
    })
}

fn parts(step: Step) -> Result<Vec<Part>, ArrowError> {
    let part = |line: &SqlLine| Part::Bytes(json_line(line).into());
    let lines = lines(step)?;
    Ok(lines.iter().map(part).collect())
}

fn lines(step: Step) -> Result<Vec<SqlLine>, ArrowError> {
    Ok(vec![match step {
        Step::End => return Ok(Vec::new()),
        Step::Listing(names, rows) => return Ok(listing(names, rows)),
        Step::Columns { schema, is_endless } => {
            let columns = schema.fields().iter().map(|field| SqlColumn {
                name: field.name().clone(),
                numeric: field.data_type().is_numeric(),
            });
            SqlLine::Columns {
                is_listing: false,
                is_endless,
                columns: columns.collect(),
            }
        }
        Step::Rows(batch) => SqlLine::Rows {
            rows: cells(&batch)?,
        },
        Step::Progress { records, bytes } => SqlLine::Progress { records, bytes },
        Step::Warning(message) => SqlLine::Warning { message },
        Step::Done(message) => SqlLine::Done { message },
        Step::Failed(error) => SqlLine::Error {
            place: error.place.map(
                |TextSpan {
                     line,
                     column,
                     width,
                 }| SqlPlace {
                    line,
                    column,
                    width,
                },
            ),
            confirmed: error.confirmed.clone(),
            needs_write: error.fault == mainstem_sql::ErrorClass::ReadOnly,
            error: error.into(),
        },
    }])
}

fn cells(batch: &RecordBatch) -> Result<Vec<Vec<Option<String>>>, ArrowError> {
    let cells = Cells::new(batch)?;
    let nulls: Vec<_> = batch
        .columns()
        .iter()
        .map(|column| column.logical_nulls())
        .collect();
    let row = |row| {
        let texts = cells.row(row)?.into_iter().zip(&nulls);
        Ok(texts
            .map(|(text, nulls)| {
                nulls
                    .as_ref()
                    .is_none_or(|nulls| nulls.is_valid(row))
                    .then_some(text)
            })
            .collect())
    };
    (0..batch.num_rows()).map(row).collect()
}

fn listing(names: &[&str], rows: Vec<Vec<Value>>) -> Vec<SqlLine> {
    let columns = names.iter().enumerate().map(|(at, &name)| SqlColumn {
        name: name.to_owned(),
        numeric: rows
            .iter()
            .any(|row| row.get(at).is_some_and(Value::is_number)),
    });
    let columns = columns.collect();
    let text = |cell| match cell {
        Value::Null => None,
        Value::String(text) => Some(text),
        other => Some(other.to_string()),
    };
    let rows = rows
        .into_iter()
        .map(|row| row.into_iter().map(text).collect());
    vec![
        SqlLine::Columns {
            is_listing: true,
            is_endless: false,
            columns,
        },
        SqlLine::Rows {
            rows: rows.collect(),
        },
    ]
}
