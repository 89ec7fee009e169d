//! The demo of `cdc-to-warehouse`. An application changes PostgreSQL tables. The lake and the report must end up with the same rows.

mod database;
mod server;
mod workload;

use std::path::{Path, PathBuf};

use mainstem_client::{Cluster, Consumer, ConsumerOptions, Isolation, Start};
use mainstem_pipeline::Template;
use mainstem_protocol::Str;
use mainstem_sql::{Cells, latest_in_lake};
use rusqlite::{Connection, OpenFlags};
use tokio::sync::watch;

use super::{Deployment, Scenario, TICK, announce, scratch};
use crate::cli::{DemoOptions, Global};
use crate::commands::demo::DRAIN_MAX;
use crate::commands::demo::events::Checksum;
use crate::commands::demo::reconcile::{Line, failed};
use crate::commands::demo::screen::number;
use crate::failure::Failure;
use crate::output::narrate;
use database::Database;
use server::Server;
use workload::Workload;

const TABLES: &str =
    include_str!("../../../../../../templates/cdc-to-warehouse/postgres/tables.sql");
const TOPICS: [&str; 2] = ["raw.store.customers", "raw.store.purchases"];
const FACTS: &str = "SELECT concat_ws(' ', purchase_id, country, amount, status)
    FROM store.purchases JOIN store.customers USING (customer_id)";
const REPORT: &str = "SELECT printf('%s %d %.2f', country, purchases, revenue) FROM revenue_report ORDER BY revenue DESC";

struct Cdc<'a> {
    database: &'a Database,
    workload: Workload,
    /// The number of change events in the topics.
    captured: watch::Receiver<u64>,
    dir: PathBuf,
}

pub(crate) async fn run(global: &Global, options: &DemoOptions) -> Result<(), Failure> {
    // Variables are dropped in reverse order: the node releases its replication slot before the database is dropped.
    let dir = scratch(global, options)?;
    let server;
    let url = if let Some(url) = &options.postgres {
        url
    } else {
        server = Server::start(&dir.path.join("postgres"))?;
        &server.url
    };
    let database = Database::create(url).await?;
    let mut workload = Workload::new(options.seed);
    database.execute(TABLES).await?;
    database.execute(&workload.existing_rows()).await?;
    let vars = database.vars(&dir.path)?;
    let mut deployment =
        Deployment::start(Template::CDC_TO_WAREHOUSE, &vars, &dir, options).await?;

    // A snapshot merges earlier changes of a row. The workload waits for it, so that each change is an event.
    let mut captured = count_changes(&deployment.cluster).await?;
    let snapshot = captured.wait_for(|count| *count >= workload.changes);
    if tokio::time::timeout(DRAIN_MAX, snapshot).await.is_err() {
        return Err(Failure::with_hint(
            "the connector didn't copy the tables",
            "run the demo with --keep, and read node.log",
        ));
    }
    narrate(&format!(
        "the snapshot has copied {} existing rows",
        workload.changes
    ));
    let mut cdc = Cdc {
        database: &database,
        workload,
        captured,
        dir: dir.path.clone(),
    };
    deployment.play(&mut cdc, options).await
}

impl Scenario for Cdc<'_> {
    async fn advance(&mut self, events: u64) -> Result<(), Failure> {
        self.database.execute(&self.workload.until(events)).await
    }

    fn status(&self) -> String {
        // The report doesn't exist before the sink's first commit.
        let report = report(&self.dir).unwrap_or_default();
        format!(
            "PostgreSQL {} changes → topics {} → top country, purchases, revenue: {}",
            number(self.workload.changes),
            number(*self.captured.borrow()),
            report.first().map_or("none yet", String::as_str)
        )
    }

    fn is_drained(&self) -> bool {
        *self.captured.borrow() >= self.workload.changes
    }

    async fn compare(&self) -> Result<Vec<Line>, Failure> {
        let facts = Checksum::of(self.workload.facts());
        let stored = Checksum::of(self.database.texts(FACTS).await?);
        let [changes, captured] =
            [self.workload.changes, *self.captured.borrow()].map(Checksum::of_count);
        let report = Checksum::of(report(&self.dir).map_err(failed)?);
        Ok(vec![
            Line::new("purchases (PostgreSQL)", facts, stored),
            Line::new("one event for each committed change", changes, captured),
            Line::new(
                "latest rows in the lake (Iceberg)",
                facts,
                lake(&self.dir).await?,
            ),
            Line::new(
                "revenue by country (SQLite)",
                Checksum::of(self.workload.revenue()),
                report,
            ),
        ])
    }
}

/// Counts the committed change events until the receiver is dropped. The tombstone after a delete doesn't count.
async fn count_changes(cluster: &Cluster) -> Result<watch::Receiver<u64>, Failure> {
    let options = ConsumerOptions {
        isolation: Isolation::ReadCommitted,
        ..ConsumerOptions::default()
    };
    let mut consumer = Consumer::new(cluster, options);
    for topic in TOPICS {
        for partition in 0..cluster.partition_count(topic).await? {
            consumer
                .assign(&Str::from(topic), partition, Start::Earliest)
                .await?;
        }
    }
    let (writer, count) = watch::channel(0);
    tokio::spawn(async move {
        while !writer.is_closed() {
            match consumer.next().await {
                Ok(record) => {
                    writer.send_modify(|count| *count += u64::from(record.value.is_some()));
                }
                Err(error) => {
                    announce(&error.to_string());
                    tokio::time::sleep(TICK).await;
                }
            }
        }
    });
    Ok(count)
}

fn report(dir: &Path) -> rusqlite::Result<Vec<String>> {
    let database =
        Connection::open_with_flags(dir.join("reports.db"), OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    database
        .prepare(REPORT)?
        .query_map([], |row| row.get(0))?
        .collect()
}

async fn lake(dir: &Path) -> Result<Checksum, Failure> {
    let columns = ["purchase_id", "country", "amount", "status"];
    let latest = latest_in_lake(
        &dir.join("lake"),
        ("store", "purchases"),
        "purchase_id",
        &columns,
    )
    .await;
    let mut rows = Checksum::default();
    for batch in latest.map_err(|error| Failure::no(error.message))? {
        let cells = Cells::new(&batch).map_err(failed)?;
        for row in 0..batch.num_rows() {
            rows.add(cells.row(row).map_err(failed)?.join(" ").as_bytes());
        }
    }
    Ok(rows)
}
