//! SQL for programs: `POST /sql` sends each row as a JSON object on a line of its own.

use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use futures::{StreamExt, stream};
use mainstem_sql::Cells;
use mainstem_sql::arrow::error::ArrowError;
use serde_json::{Value, json};

use super::files;
use super::remote::{self, Part};
use super::run::{Form, SqlRequest, Step};
use crate::console::UserConsole;
use crate::error::ErrorResponse;
use crate::http::{ApiError, Json, json_line, ndjson};
use crate::limits::KEEP_ALIVE;

pub(crate) async fn run(
    console: UserConsole,
    headers: HeaderMap,
    request: Result<Json<SqlRequest>, ApiError>,
) -> Response {
    let request = match request {
        Ok(Json(request)) => request,
        Err(error) => return refuse(error),
    };
    if let Some(format) = files::accepted(&headers) {
        let file = files::respond(&console, request, format).await;
        return file.unwrap_or_else(refuse);
    }
    let mut parts = match remote::start(&console, request, Form::Objects).await {
        Ok(parts) => parts,
        Err(error) => return refuse(error),
    };
    // An error before the first row has a status code of its own.
    let first = match tokio::time::timeout(KEEP_ALIVE, parts.next()).await {
        Ok(Some(Part::Failed(error))) => return refuse(error),
        first => first.ok().flatten(),
    };
    ndjson(
        stream::iter(first)
            .chain(parts)
            .map(|part| part.into_lines(error_line))
            .boxed(),
    )
}

fn refuse(error: ApiError) -> Response {
    let kind = [(CONTENT_TYPE, "application/json")];
    (error.status, kind, error_line(error)).into_response()
}

fn error_line(error: ApiError) -> String {
    json_line(&ErrorResponse { error })
}

pub(super) fn parts(step: Step) -> Result<Vec<Part>, ArrowError> {
    let lines: String = match step {
        Step::Columns { .. } | Step::Progress { .. } | Step::Done(None) | Step::End => {
            return Ok(Vec::new());
        }
        Step::Listing(names, rows) => rows
            .into_iter()
            .map(|row| json_line(&names.iter().copied().zip(row).collect::<Value>()))
            .collect(),
        Step::Rows(batch) => {
            let cells = Cells::new(&batch)?;
            let lines = (0..batch.num_rows()).map(|row| cells.json(row).map(|row| row + "\n"));
            lines.collect::<Result<_, _>>()?
        }
        Step::Warning(warning) => json_line(&json!({ "warning": warning })),
        Step::Done(Some(done)) => json_line(&json!({ "done": done })),
        Step::Failed(error) => return Ok(vec![Part::Failed(error.into())]),
    };
    Ok(vec![Part::Bytes(lines.into())])
}
