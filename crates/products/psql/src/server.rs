//! Accepts connections. Each gets a thread, because planning blocks and needs a large stack.

use std::io;
use std::sync::Arc;

use mainstem_access::Surface;
use mainstem_sql::background;
use mainstem_web::{Guest, LimitedListener};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use crate::connection::Connection;
use crate::error::{PsqlError, Result};
use crate::limits::{CLOSE_TIME_MAX, CONNECTIONS_MAX, LOGIN_TIME_MAX};
use crate::options::PsqlOptions;
use crate::output::Output;
use crate::request::Input;
use crate::seats::Seats;
use crate::startup;

struct Server {
    options: PsqlOptions,
    seats: Seats,
    /// Its only receiver is dropped when the server stops.
    running: watch::Sender<()>,
}

/// Serves clients until the future is dropped. That ends their connections, too.
pub async fn serve(listener: TcpListener, options: PsqlOptions) {
    let mut listener = LimitedListener::new(listener, CONNECTIONS_MAX, LOGIN_TIME_MAX)
        .with_gate(options.gate.clone(), Surface::Psql);
    let (running, _receiver) = watch::channel(());
    let server = Arc::new(Server {
        options,
        seats: Seats::default(),
        running,
    });
    loop {
        let (stream, guest) = listener.accept_guest().await;
        if let Err(error) = spawn(server.clone(), stream, guest) {
            tracing::warn!(%error, "a PostgreSQL client got no thread");
        }
    }
}

fn spawn(server: Arc<Server>, stream: TcpStream, guest: Guest) -> io::Result<()> {
    let stream = stream.into_std()?;
    let work = move || {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().build().map_err(PsqlError::from);
        if let Err(error) = runtime.and_then(|it| it.block_on(server.attend(stream, &guest))) {
            tracing::debug!(%error, "a PostgreSQL client has gone");
        }
    };
    background::spawn("psql-client", work).map(drop)
}

impl Server {
    async fn attend(&self, stream: std::net::TcpStream, guest: &Guest) -> Result<()> {
        let deadline = Instant::now() + LOGIN_TIME_MAX;
        let opening = startup::open(TcpStream::from_std(stream)?, guest);
        let (stream, first) = before_login(guest, deadline, opening).await?;
        if let Some(key) = startup::cancel_key(&first)? {
            self.seats.cancel(key);
            return Ok(());
        }
        let (input, output) = tokio::io::split(stream);
        let (mut input, mut output) = (Input::new(input), Output::new(output));
        let talk = async {
            let login = startup::log_in(&first, guest, &mut input, &mut output);
            let (visitor, settings) = before_login(guest, deadline, login).await?;
            let rights = visitor.rights().ok_or(PsqlError::LoginEnded)?;
            let seat = self.seats.take(&rights)?;
            let connection = Connection::new(&self.options, rights, seat, settings, &mut output);
            tokio::select! {
                biased;
                ended = connection.serve(&mut input, &visitor) => ended,
                () = visitor.ended() => Err(PsqlError::LoginEnded),
                () = self.running.closed() => Err(PsqlError::Stopping),
            }
        };
        match talk.await {
            ended @ (Ok(()) | Err(PsqlError::Io(_))) => ended,
            Err(error) => {
                output.fatal(&error)?;
                let close = async { tokio::join!(output.close(), input.discard()).0 };
                timeout(CLOSE_TIME_MAX, close)
                    .await
                    .map_err(io::Error::from)?
            }
        }
    }
}

async fn before_login<T>(
    guest: &Guest,
    deadline: Instant,
    step: impl Future<Output = Result<T>>,
) -> Result<T> {
    tokio::select! {
        done = timeout_at(deadline, step) => done.map_err(io::Error::from)?,
        () = guest.evicted() => Err(PsqlError::Full(CONNECTIONS_MAX)),
    }
}
