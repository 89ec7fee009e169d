//! SQL for programs: `POST /sql` sends each row as a JSON object on a line of its own.

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use futures::{StreamExt, stream};
use mainstem_sql::arrow::error::ArrowError;
use mainstem_sql::{Cells, Unavailable};
use serde_json::{Value, json};

use super::run::{self, SqlRequest, Step};
use crate::console::UserConsole;
use crate::http::{ApiError, Json, ndjson};
use crate::limits::KEEP_ALIVE;

/// Lines of the result, or the status and the line of an error.
type Part = Result<String, (StatusCode, String)>;

pub(crate) async fn run(
    console: UserConsole,
    request: Result<Json<SqlRequest>, ApiError>,
) -> Response {
    let mut parts = match request.and_then(|Json(request)| run::start(&console, request, parts)) {
        Ok(parts) => parts,
        Err(error) => return refuse(error.status, error_line(&error.what, error.remedy)),
    };
    // An error before the first row has a status code of its own.
    let first = match tokio::time::timeout(KEEP_ALIVE, parts.next()).await {
        Ok(Some(Err((status, error)))) => return refuse(status, error),
        first => first.ok().flatten(),
    };
    ndjson(
        stream::iter(first)
            .chain(parts)
            .map(|(Ok(text) | Err((_, text)))| text)
            .boxed(),
    )
}

fn refuse(status: StatusCode, line: String) -> Response {
    (status, [(CONTENT_TYPE, "application/json")], line).into_response()
}

fn line(value: &Value) -> String {
    value.to_string() + "\n"
}

fn error_line(message: &str, hint: Option<String>) -> String {
    match hint {
        Some(hint) => line(&json!({ "error": message, "hint": hint })),
        None => line(&json!({ "error": message })),
    }
}

fn parts(step: Step) -> Result<Vec<Part>, ArrowError> {
    Ok(vec![match step {
        Step::Columns(_) | Step::Progress { .. } | Step::Done(None) => return Ok(Vec::new()),
        Step::Listing(names, rows) => Ok(rows
            .into_iter()
            .map(|row| line(&names.iter().copied().zip(row).collect()))
            .collect()),
        Step::Rows(batch) => {
            let cells = Cells::new(&batch)?;
            let lines = (0..batch.num_rows()).map(|row| cells.json(row).map(|row| row + "\n"));
            Ok(lines.collect::<Result<_, _>>()?)
        }
        Step::Warning(warning) => Ok(line(&json!({ "warning": warning }))),
        Step::Done(Some(done)) => Ok(line(&json!({ "done": done }))),
        Step::Failed(error) => {
            let status = match error.cluster {
                Some(Unavailable::Denied) => StatusCode::FORBIDDEN,
                _ => StatusCode::BAD_REQUEST,
            };
            Err((status, error_line(&error.message, error.hint)))
        }
    }])
}
