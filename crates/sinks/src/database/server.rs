//! Connects to a PostgreSQL server.

use std::time::Duration;

use pgwire_replication::TlsConfig;
use pgwire_replication::tls::rustls::maybe_upgrade_to_tls;
use tokio::net::TcpStream;
use tokio_postgres::config::Host;
use tokio_postgres::{Client, Config, NoTls};

use crate::SinkError;

/// How to reach a server.
#[derive(Clone, Debug)]
pub struct PostgresServer {
    config: Config,
    tls: Option<TlsConfig>,
}

impl PostgresServer {
    /// With `tls`, only the first host is used.
    pub fn new(mut config: Config, tls: Option<TlsConfig>) -> Self {
        // Otherwise it takes hours to notice that a server has gone.
        config.keepalives_idle(Duration::from_secs(30));
        if config.get_application_name().is_none() {
            config.application_name("mainstem");
        }
        Self { config, tls }
    }

    pub(super) async fn connect(&self) -> Result<Client, SinkError> {
        let (Some(tls), [Host::Tcp(host), ..]) = (&self.tls, self.config.get_hosts()) else {
            return Ok(spawn(self.config.connect(NoTls).await?));
        };
        let port = self.config.get_ports().first().copied().unwrap_or(5432);
        let unreachable = |cause| SinkError::Unreachable {
            address: format!("{host}:{port}"),
            cause,
        };
        let socket = TcpStream::connect((&**host, port))
            .await
            .map_err(unreachable)?;
        socket.set_nodelay(true).map_err(unreachable)?;
        let socket = maybe_upgrade_to_tls(socket, tls, host).await?;
        Ok(spawn(self.config.connect_raw(socket, NoTls).await?))
    }
}

/// The connection ends with the client, which also reports its errors.
fn spawn((client, connection): (Client, impl Future<Output: Send> + Send + 'static)) -> Client {
    tokio::spawn(connection);
    client
}
