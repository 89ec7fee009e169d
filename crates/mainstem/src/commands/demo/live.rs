//! The database with the live table: a SQLite file, or a PostgreSQL server.

use std::path::{Path, PathBuf};
use std::time::Duration;

use mainstem_sql::{PostgresServer, query_postgres};
use rusqlite::{Connection, OpenFlags, TransactionBehavior};

use super::events::{Checksum, Row};
use super::reconcile::failed;
use crate::failure::Failure;

/// How long chaos locks the SQLite file.
const LOCK: Duration = Duration::from_millis(700);

pub(super) enum Live {
    Sqlite(PathBuf),
    Postgres {
        url: String,
        /// Each run has its own table, and its own name for connections.
        table: String,
    },
}

impl Live {
    pub(super) fn new(dir: &Path, postgres: Option<&str>) -> Self {
        let Some(url) = postgres else {
            return Self::Sqlite(dir.join("live.db"));
        };
        let table = format!("demo_order_payment_status_{}", std::process::id());
        let separator = if url.contains('?') { '&' } else { '?' };
        let url = format!("{url}{separator}application_name={table}");
        Self::Postgres { url, table }
    }

    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Sqlite(_) => "SQLite",
            Self::Postgres { .. } => "Postgres",
        }
    }

    async fn query(&self, statement: &str) -> Result<Vec<Vec<String>>, Failure> {
        let Self::Postgres { url, .. } = self else {
            return Ok(Vec::new());
        };
        let server = PostgresServer::from_url(url, None).map_err(failed)?;
        query_postgres(&server, statement).await.map_err(failed)
    }

    /// The rows of the table.
    pub(super) async fn checksum(&self) -> Result<Checksum, Failure> {
        match self {
            Self::Sqlite(path) => rows(path).map(Checksum::of).map_err(failed),
            Self::Postgres { table, .. } => {
                let query = format!("SELECT order_id, customer, amount, status FROM {table}");
                let rows = self.query(&query).await?.into_iter().map(|cells| {
                    let cells = <[String; 4]>::try_from(cells);
                    let [order_id, customer, amount, status] =
                        cells.map_err(|_| Failure::no("the table has other columns"))?;
                    let order_id = order_id.parse().map_err(failed)?;
                    Ok(Row {
                        order_id,
                        customer,
                        amount,
                        status,
                    })
                });
                Ok(Checksum::of(rows.collect::<Result<Vec<_>, Failure>>()?))
            }
        }
    }

    /// Locks the file, or cuts the connections of the sink.
    pub(super) fn disturb(&self) {
        match self {
            Self::Sqlite(path) => {
                let path = path.clone();
                std::thread::spawn(move || lock(&path));
            }
            Self::Postgres { url, table } => {
                let cut = format!(
                    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity
                     WHERE application_name = '{table}' AND pid <> pg_backend_pid()"
                );
                if let Ok(server) = PostgresServer::from_url(url, None) {
                    tokio::spawn(async move { query_postgres(&server, &cut).await });
                }
            }
        }
    }

    /// Removes the table from a server that others use.
    pub(super) async fn drop(&self) -> Result<(), Failure> {
        if let Self::Postgres { table, .. } = self {
            self.query(&format!("DROP TABLE IF EXISTS {table}")).await?;
        }
        Ok(())
    }
}

fn rows(database: &Path) -> Result<Vec<Row>, rusqlite::Error> {
    let connection = Connection::open_with_flags(database, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    let mut query = connection.prepare(
        "SELECT order_id, customer, printf('%.2f', amount), status FROM order_payment_status",
    )?;
    let rows = query.query_map([], |row| {
        Ok(Row {
            order_id: row.get(0)?,
            customer: row.get(1)?,
            amount: row.get(2)?,
            status: row.get(3)?,
        })
    })?;
    rows.collect()
}

fn lock(database: &Path) -> rusqlite::Result<()> {
    let mut connection = Connection::open(database)?;
    let lock = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    std::thread::sleep(LOCK);
    lock.rollback()
}
