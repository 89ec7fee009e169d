//! The demo's own database on a PostgreSQL server. The server's other databases stay untouched.

mod server;

use std::error::Error;
use std::path::Path;
use std::time::Duration;

use tokio_postgres::config::Host;
use tokio_postgres::{Client, Config, NoTls};

use self::server::Server;
use super::Database;
use crate::failure::Failure;
use crate::output::{narrate, warn};

const CONNECT_MAX: Duration = Duration::from_secs(10);
const DEFAULT_PORT: u16 = 5432;
const NEEDS: &str =
    "the demo needs a server with wal_level=logical, and a user with CREATEDB and REPLICATION";
const IS_SUITABLE: &str = "SELECT 1 FROM pg_roles
    WHERE rolname = current_user AND (rolsuper OR rolreplication) AND current_setting('wal_level') = 'logical'";

/// Exists until it is dropped, also with `--keep`: a forgotten replication slot would fill the server's disk.
pub(super) struct Postgres {
    server: Config,
    host: String,
    name: String,
    client: Client,
    /// `None` on a server of the user.
    own: Option<Server>,
}

impl Postgres {
    pub(super) async fn start(dir: &Path) -> Result<Self, Failure> {
        let server = Server::start(dir)?;
        let mut database = Self::create(&server.url).await?;
        database.own = Some(server);
        Ok(database)
    }

    pub(super) async fn create(url: &str) -> Result<Self, Failure> {
        let invalid = || {
            Failure::usage(
                "--postgres needs a URL with a user and a host",
                "for example: postgres://user:password@localhost/postgres",
            )
        };
        let mut server: Config = url.parse().map_err(|_| invalid())?;
        server.connect_timeout(CONNECT_MAX);
        let ([Host::Tcp(host)], Some(_)) = (server.get_hosts(), server.get_user()) else {
            return Err(invalid());
        };
        let client = connect(&server).await?;
        if client
            .query_typed(IS_SUITABLE, &[])
            .await
            .map_err(refused)?
            .is_empty()
        {
            return Err(Failure::with_hint(
                "PostgreSQL doesn't allow logical replication",
                NEEDS,
            ));
        }
        let name = format!("mainstem_demo_{}", std::process::id());
        client
            .batch_execute(&format!("CREATE DATABASE {name}"))
            .await
            .map_err(refused)?;
        narrate(&format!(
            "PostgreSQL database {name} on {host}, until the demo ends"
        ));
        let mut database = Self {
            host: host.clone(),
            server,
            name,
            client,
            own: None,
        };
        database.client = connect(database.server.clone().dbname(&database.name)).await?;
        Ok(database)
    }

    /// Drops the database with its slots. PostgreSQL refuses until it notices that the connector is gone.
    async fn remove(&self) -> Result<(), Failure> {
        let client = connect(&self.server).await?;
        let statement = format!("DROP DATABASE {} WITH (FORCE)", self.name);
        while client.batch_execute(&statement).await.is_err() {
            tokio::time::sleep(super::TICK).await;
        }
        Ok(())
    }
}

impl Database for Postgres {
    const NAME: &str = "PostgreSQL";
    const PURCHASES: &str = "purchases (PostgreSQL)";
    const TABLES: &str =
        include_str!("../../../../../../../templates/cdc-to-warehouse/postgres/tables.sql");

    fn vars(&self) -> Vec<(&'static str, String)> {
        let port = self.server.get_ports().first().unwrap_or(&DEFAULT_PORT);
        vec![
            ("host", self.host.clone()),
            ("port", port.to_string()),
            ("database", self.name.clone()),
            ("slot", self.name.clone()),
            (
                "user",
                self.server.get_user().unwrap_or_default().to_owned(),
            ),
        ]
    }

    fn password(&self) -> &[u8] {
        self.server.get_password().unwrap_or_default()
    }

    async fn execute(&self, script: &str) -> Result<(), Failure> {
        self.client.batch_execute(script).await.map_err(refused)
    }

    /// Unlike `query`, `query_typed` leaves no named statement on a pooler's connection.
    async fn texts(&self, query: &str) -> Result<Vec<String>, Failure> {
        let rows = self.client.query_typed(query, &[]).await.map_err(refused)?;
        rows.iter()
            .map(|row| row.try_get(0).map_err(refused))
            .collect()
    }

    async fn crash(&mut self) -> Result<bool, Failure> {
        if let Some(server) = &self.own {
            server.crash()?;
            self.client = connect(self.server.clone().dbname(&self.name)).await?;
        }
        Ok(self.own.is_some())
    }
}

impl Drop for Postgres {
    /// This also runs after Ctrl-C. It blocks the command's runtime, so it needs a thread with its own.
    fn drop(&mut self) {
        let remove = || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .ok()?;
            runtime.block_on(async {
                tokio::time::timeout(CONNECT_MAX, self.remove())
                    .await
                    .ok()?
                    .ok()
            })
        };
        let removed = std::thread::scope(|scope| scope.spawn(remove).join());
        if !matches!(removed, Ok(Some(()))) {
            warn(&format!(
                "the demo's replication slot still holds WAL on {}. Run: DROP DATABASE {}",
                self.host, self.name
            ));
        }
    }
}

async fn connect(config: &Config) -> Result<Client, Failure> {
    let (client, connection) = config.connect(NoTls).await.map_err(refused)?;
    tokio::spawn(connection);
    Ok(client)
}

fn refused(error: impl Error) -> Failure {
    let cause = error
        .source()
        .map_or_else(|| error.to_string(), ToString::to_string);
    Failure::with_hint(format!("PostgreSQL: {cause}"), NEEDS)
}
