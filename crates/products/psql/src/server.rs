//! Accepts connections, logs their users in, and relays the rest. Each gets a thread, so that a large result delays no other.

use std::io;
use std::sync::Arc;

use mainstem_access::{Permissions, Surface};
use mainstem_web::{AcceptedConnection, LimitedListener};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use crate::error::{PsqlError, Result};
use crate::limits::{CLOSE_TIME_MAX, CONNECTIONS_MAX, LOGIN_TIME_MAX, RELAY_STACK_BYTES};
use crate::options::PsqlOptions;
use crate::relay::{self, Purpose, halves};
use crate::slots::CancelKey;
use crate::startup;

struct Server {
    options: PsqlOptions,
    /// Its only receiver is dropped when the server stops.
    running: watch::Sender<()>,
}

/// Serves clients until the future is dropped. That ends their connections, too.
pub async fn serve(listener: TcpListener, options: PsqlOptions) {
    let mut listener = LimitedListener::new(listener, CONNECTIONS_MAX, LOGIN_TIME_MAX)
        .with_gate(options.gate.clone(), Surface::Psql);
    let (running, _receiver) = watch::channel(());
    let server = Arc::new(Server { options, running });
    loop {
        let (stream, accepted_connection) = listener.accept_connection().await;
        if let Err(error) = spawn(server.clone(), stream, accepted_connection) {
            tracing::warn!(%error, "a PostgreSQL client got no thread");
        }
    }
}

fn spawn(
    server: Arc<Server>,
    stream: TcpStream,
    accepted_connection: AcceptedConnection,
) -> io::Result<()> {
    let stream = stream.into_std()?;
    let work = move || {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().build().map_err(PsqlError::from);
        if let Err(error) =
            runtime.and_then(|it| it.block_on(server.attend(stream, &accepted_connection)))
        {
            tracing::debug!(%error, "a PostgreSQL client has gone");
        }
    };
    let thread = std::thread::Builder::new().name("psql-client".to_owned());
    thread.stack_size(RELAY_STACK_BYTES).spawn(work).map(drop)
}

impl Server {
    async fn attend(
        &self,
        stream: std::net::TcpStream,
        accepted_connection: &AcceptedConnection,
    ) -> Result<()> {
        let deadline = Instant::now() + LOGIN_TIME_MAX;
        let opening = startup::open(TcpStream::from_std(stream)?, accepted_connection);
        let (mut stream, first) = before_login(accepted_connection, deadline, opening).await?;
        if let Some(key) = startup::cancel_key(&first)? {
            let cancel = async {
                self.cancel(key).await?;
                // Without TLS's own goodbye, libpq reports that the cancel has failed.
                Ok(stream.shutdown().await?)
            };
            return before_login(accepted_connection, deadline, cancel).await;
        }
        let (mut input, mut output) = halves(stream);
        let talk = async {
            let login = startup::log_in(&first, accepted_connection, &mut input, &mut output);
            let (http_caller, settings) =
                before_login(accepted_connection, deadline, login).await?;
            let rights = http_caller.rights().ok_or(PsqlError::LoginEnded)?;
            let (changes, purpose) = (
                self.options.metadata_changes.clone(),
                Purpose::Session(settings),
            );
            let child = self
                .options
                .queries
                .visit(Surface::Psql, &rights, &purpose)
                .await?;
            let (from_child, to_child) = halves(Box::new(child));
            tokio::select! {
                Err(error) = relay::requests(&mut input, to_child, &http_caller, changes) => Err(error),
                ended = relay::responses(from_child, &mut output) => ended,
                () = http_caller.ended() => Err(PsqlError::LoginEnded),
                () = self.running.closed() => Err(PsqlError::Stopping),
            }
        };
        match talk.await {
            Ok(()) => {}
            Err(error @ PsqlError::Io(_)) => return Err(error),
            Err(error) => output.fatal(&error)?,
        }
        let close = async { tokio::join!(output.close(), input.discard()).0 };
        timeout(CLOSE_TIME_MAX, close)
            .await
            .map_err(io::Error::from)?
    }

    /// The key is the only permission that this needs. A client waits for the end, so that it can't cancel its next statement.
    async fn cancel(&self, key: CancelKey) -> Result<()> {
        let (queries, purpose) = (&self.options.queries, Purpose::Cancel(key));
        if queries.is_started() {
            let mut child = queries
                .visit(Surface::Psql, &Permissions::UNRESTRICTED, &purpose)
                .await?;
            tokio::io::copy(&mut child, &mut tokio::io::sink()).await?;
        }
        Ok(())
    }
}

async fn before_login<T>(
    accepted_connection: &AcceptedConnection,
    deadline: Instant,
    step: impl Future<Output = Result<T>>,
) -> Result<T> {
    tokio::select! {
        done = timeout_at(deadline, step) => done.map_err(io::Error::from)?,
        () = accepted_connection.evicted() => Err(PsqlError::Full(CONNECTIONS_MAX)),
    }
}
