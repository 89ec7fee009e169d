//! Hands a request to the process for queries, and reads the parts of its response. A console without a node uses a thread instead.

use std::io;
use std::sync::LazyLock;

use axum::http::StatusCode;
use futures::{Stream, stream};
use mainstem_access::Surface;
use mainstem_child::frame;
use mainstem_sql::background;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::sync::mpsc;

use super::run::{self, Form, SqlRequest};
use crate::console::UserConsole;
use crate::http::ApiError;
use crate::limits::{PARTS_AHEAD, STATEMENTS_MAX};
use crate::slots::{Slot, Slots};

static THREADS: LazyLock<Slots> = LazyLock::new(|| {
    Slots::new(
        STATEMENTS_MAX,
        "SQL requests",
        "Try again when one has ended.",
    )
});

const BYTES: u8 = b'B';
const WARNING: u8 = b'W';
const FAILED: u8 = b'F';
/// Without this last frame, a crash would look like a complete result.
pub(super) const END: u8 = b'E';

pub(super) enum Part {
    /// Whole lines, or a piece of a file.
    Bytes(Vec<u8>),
    /// Only for a file, which has no place for it.
    Warning(String),
    Failed(ApiError),
}

impl Part {
    pub(super) async fn write(&self, to: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        match self {
            Self::Bytes(bytes) => frame::write(to, BYTES, bytes).await,
            Self::Warning(text) => frame::write(to, WARNING, text.as_bytes()).await,
            Self::Failed(error) => {
                let body = serde_json::to_vec(&(error.status.as_u16(), error))?;
                frame::write(to, FAILED, &body).await
            }
        }
    }

    async fn read(from: &mut UnixStream) -> io::Result<Option<Self>> {
        Ok(match frame::read(from).await? {
            (BYTES, body) => Some(Self::Bytes(body)),
            (WARNING, body) => Some(Self::Warning(String::from_utf8_lossy(&body).into())),
            (END, _) => None,
            (_, body) => {
                let (status, error): (u16, ApiError) = serde_json::from_slice(&body)?;
                let status = StatusCode::from_u16(status).map_err(io::Error::other)?;
                Some(Self::Failed(ApiError { status, ..error }))
            }
        })
    }

    pub(super) fn into_lines(self, error_line: fn(ApiError) -> String) -> Vec<u8> {
        match self {
            Self::Bytes(lines) => lines,
            Self::Warning(_) => unreachable!("only a file has separate warnings"),
            Self::Failed(error) => error_line(error).into(),
        }
    }
}

/// Dropping the stream cancels the statements.
pub(super) async fn start(
    console: &UserConsole,
    request: SqlRequest,
    form: Form,
) -> Result<impl Stream<Item = Part> + Unpin + use<>, ApiError> {
    let slot = THREADS.take(console.rights())?;
    let stream = match console.query_process() {
        Some(child) => {
            child
                .visit(Surface::Console, console.rights(), &(request, form))
                .await
        }
        None => on_thread(console, request, form),
    };
    let (parts, mut receiver) = mpsc::channel(PARTS_AHEAD);
    tokio::spawn(receive(stream.map_err(ApiError::unavailable)?, parts, slot));
    Ok(stream::poll_fn(move |context| receiver.poll_recv(context)))
}

fn on_thread(console: &UserConsole, request: SqlRequest, form: Form) -> io::Result<UnixStream> {
    let (ours, theirs) = UnixStream::pair()?;
    let (theirs, session) = (theirs.into_std()?, console.sql_session());
    let work =
        async move || run::respond(session, (request, form), UnixStream::from_std(theirs)?).await;
    // The thread inherits the low priority of the console's.
    background::spawn("http-sql", move || {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?
            .block_on(work())
    })?;
    Ok(ours)
}

async fn receive(mut stream: UnixStream, parts: mpsc::Sender<Part>, _slot: Slot) {
    let pass_on = async {
        while let Some(read) = Part::read(&mut stream).await.transpose() {
            let is_last = read.is_err();
            if parts
                .send(read.unwrap_or_else(|_| crashed()))
                .await
                .is_err()
                || is_last
            {
                break;
            }
        }
    };
    tokio::select! {
        () = pass_on => {}
        () = parts.closed() => {}
    }
    drop(parts);
    // A cancelled query keeps its slot until its threads have ended. That closes the socket.
    if stream.shutdown().await.is_ok() {
        let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
    }
}

fn crashed() -> Part {
    let error = ApiError::unavailable("The process for queries has ended while the statement ran.")
        .why("This or another query may have used up the memory. The node's log has the cause.")
        .remedy("Run a query again. After a change, check first whether it has taken effect.");
    Part::Failed(error)
}
