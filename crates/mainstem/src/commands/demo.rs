//! `mainstem demo`: copies orders and payments to a live table and a lake, and checks the totals at the end.

mod chaos;
mod events;
mod live;
mod reconcile;
mod screen;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use mainstem_client::{
    ClientError, Cluster, ClusterOptions, Deliveries, NewRecord, NewTopic, Producer,
    ProducerOptions,
};
use mainstem_protocol::Str;
use mainstem_sql::{Session, SqlError};

use super::own_process::{Node, OwnProcess, Scratch, free_address};
use crate::cli::{DemoOptions, Global};
use crate::failure::Failure;
use chaos::Chaos;
use events::Generator;
use live::Live;
use screen::Screen;

const PIPELINE: &str = include_str!("demo/pipeline.sql");
/// Partitions of the input topics.
const PARTITIONS: i32 = 3;
/// Events are sent in this many steps per second.
const TICKS: u64 = 50;
/// How long the pipeline may take to process the remaining events.
const DRAIN_MAX: Duration = Duration::from_secs(120);

/// How long to wait for the numbers on the screen.
const SHOW_MAX: Duration = Duration::from_millis(200);

/// The state of a run.
struct Run {
    /// The demo's own node. `None` with `--bootstrap`.
    node: Option<Node>,
    /// Runs views and sinks beside the node's own worker. With `--bootstrap`, it may be the only one.
    worker: Option<OwnProcess>,
    /// With `--bootstrap`, the console is a process of its own.
    _console: Option<OwnProcess>,
    http: SocketAddr,
    live: Live,
    cluster: Cluster,
    bootstrap: String,
    /// The start of all topic names. On an existing cluster, every run has its own topics.
    prefix: String,
    /// The last field, because fields are dropped in order and the node writes to this directory.
    dir: Scratch,
}

pub(crate) async fn run(global: &Global, options: &DemoOptions) -> Result<(), Failure> {
    let run = Run::begin(global, options).await?;
    run.introduce();
    let result = run.pipeline(options).await;
    let finished = run.finish().await;
    result.and(finished)
}

impl Run {
    async fn begin(global: &Global, options: &DemoOptions) -> Result<Self, Failure> {
        let dir = Scratch::new("demo", options.keep)?;
        let http = free_address(options.http)?;
        let (node, bootstrap, prefix) = if global.names_cluster() {
            crate::address::check_bootstrap(&global.bootstrap)?;
            let prefix = format!("demo-{}.", std::process::id());
            (None, global.bootstrap.clone(), prefix)
        } else {
            let node = Node::start(&dir.path, Some(http))?;
            let address = node.address.clone();
            (Some(node), address, String::new())
        };
        if let Some(node) = &node {
            node.connect().await?; // waits until it listens
        }
        let cluster = Cluster::connect(cluster_options(&bootstrap)).await?;
        let needs_worker = options.chaos || node.is_none();
        let worker = needs_worker.then(|| OwnProcess::worker(&dir.path, &bootstrap));
        let console = node
            .is_none()
            .then(|| OwnProcess::console(&dir.path, &bootstrap, http));
        let run = Self {
            _console: console.transpose()?,
            http,
            live: Live::new(&dir.path, options.postgres.as_deref()),
            worker: worker.transpose()?,
            dir,
            node,
            cluster,
            bootstrap,
            prefix,
        };
        for topic in ["orders", "payments"] {
            let topic = NewTopic {
                name: format!("{}{topic}", run.prefix),
                partitions: Some(PARTITIONS),
                replication_factor: None,
                configs: Vec::new(),
            };
            run.cluster.create_topic(&topic, false).await?;
        }
        Ok(run)
    }

    fn introduce(&self) {
        match &self.node {
            Some(node) => println!(
                "node {}, process {}: kill -9 it if you like, nothing is lost",
                node.address,
                node.process.id()
            ),
            None if self.dir.is_kept => println!("topics {}* on {}", self.prefix, self.bootstrap),
            None => println!(
                "topics {}* on {}, until the demo ends",
                self.prefix, self.bootstrap
            ),
        }
        println!(
            "console http://{} until the demo ends   ·   more time to look: mainstem demo --seconds 600",
            self.http
        );
    }

    /// Sends events through the pipeline, and checks the results.
    async fn pipeline(&self, options: &DemoOptions) -> Result<(), Failure> {
        let cluster = cluster_options(&self.bootstrap);
        let mut session = Session::new(cluster, self.dir.path.clone());
        self.start_pipeline(&mut session).await?;
        let mut generator = Generator::new(options.seed);
        let mut screen = Screen::new(options.headless, self.live.name());
        let mut chaos = Chaos::new(options);
        self.send(options, &mut generator, async |generator| {
            chaos.strike(self);
            // Without an answer in time, the screen stays as it is.
            if let Ok(Ok(jobs)) = tokio::time::timeout(SHOW_MAX, session.jobs()).await {
                screen.show(generator, &jobs, 1);
            }
        })
        .await?;
        let drained = tokio::time::timeout(DRAIN_MAX, session.catch_up()).await;
        let drained = drained.map_err(|_| Failure::no("the pipeline didn't finish in time"))?;
        drained.map_err(|error| Failure::no(error.message))?;
        let jobs = session.jobs().await;
        let jobs = jobs.map_err(|error| Failure::no(error.message))?;
        screen.finish(&generator, &jobs, options.seconds);
        for job in &jobs {
            let report = job.report.as_ref();
            if let Some(cause) = report.and_then(|report| report.failure()) {
                return Err(Failure::no(format!("{} has failed: {cause}", job.name)));
            }
        }
        generator.ledger.write(&self.dir.path)?;
        reconcile::run(
            (&self.dir.path, &self.live),
            &self.cluster,
            &self.prefix,
            &generator.ledger,
        )
        .await
    }

    /// Runs the statements that create the view and the sinks.
    async fn start_pipeline(&self, session: &mut Session) -> Result<(), Failure> {
        let failed = |error: SqlError| Failure::no(error.message);
        let dir = self.dir.path.display().to_string().replace('\'', "''");
        let script = PIPELINE
            .replace("{live}", &self.live.options())
            .replace("{dir}", &dir)
            .replace("{prefix}", &self.prefix);
        for statement in mainstem_sql::parse(&script).map_err(failed)? {
            session.run(statement).await.map_err(failed)?;
        }
        Ok(())
    }

    /// Sends events at the requested rate, and waits until all are stored.
    async fn send(
        &self,
        options: &DemoOptions,
        generator: &mut Generator,
        mut each_second: impl AsyncFnMut(&Generator),
    ) -> Result<(), Failure> {
        let producer = Producer::new(&self.cluster, ProducerOptions::default());
        let mut deliveries = Deliveries::default();
        let began = Instant::now();
        for tick in 1..=options.seconds * TICKS {
            let now = jiff::Timestamp::now();
            while generator.ledger.events < options.rate * tick / TICKS {
                for event in generator.next(&now.to_string()) {
                    let topic = Str::from(&format!("{}{}", self.prefix, event.topic));
                    let (key, value) = (event.key.as_bytes(), event.value.as_bytes());
                    let record = NewRecord {
                        timestamp: now.as_millisecond(),
                        ..NewRecord::new(&topic, Some(key), Some(value))
                    };
                    let sent = producer.send(record).await.map_err(ClientError::from);
                    deliveries.push(sent?);
                }
            }
            deliveries.check().map_err(ClientError::from)?;
            if tick % TICKS == 0 {
                each_second(generator).await;
            }
            let next = began + Duration::from_millis(1000 * tick / TICKS);
            tokio::time::sleep_until(next.into()).await;
        }
        deliveries.settle().await.map_err(ClientError::from)?;
        Ok(())
    }

    /// Removes the definitions from a cluster that others use, the last one first.
    async fn drop_pipeline(&self) -> Result<(), Failure> {
        let failed = |error: SqlError| Failure::no(error.message);
        let drops = [
            ("MATERIALIZED VIEW", "payment_counts"),
            ("SOURCE", "payment_events"),
            ("SINK", "lake"),
            ("SINK", "live"),
            ("MATERIALIZED VIEW", "order_payment_status"),
            ("TABLE", "payments"),
            ("TABLE", "orders"),
        ];
        let mut session = Session::new(cluster_options(&self.bootstrap), self.dir.path.clone());
        for (kind, name) in drops {
            let drop = format!("DROP {kind} IF EXISTS \"{}{name}\"", self.prefix);
            for statement in mainstem_sql::parse(&drop).map_err(failed)? {
                session.run(statement).await.map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Cleans up, or tells the user where the data is.
    async fn finish(&self) -> Result<(), Failure> {
        let processes = [
            ("node", self.node.as_ref().map(|node| &node.process)),
            ("worker", self.worker.as_ref()),
        ];
        for (name, process) in processes {
            let restarts = process.map_or(0, OwnProcess::restarts);
            if restarts > 0 {
                println!("the {name} was killed and started again: {restarts}");
            }
        }
        if self.dir.is_kept {
            println!("\nkept in {}", self.dir.path.display());
            if let Live::Sqlite(path) = &self.live {
                println!(
                    "  sqlite3 {} 'SELECT * FROM order_payment_status LIMIT 5'",
                    path.display()
                );
            }
            return Ok(());
        }
        if self.node.is_some() {
            return self.live.drop().await;
        }
        self.drop_pipeline().await?;
        self.live.drop().await?;
        for topic in self.cluster.topics().await? {
            let is_ours = topic.name.starts_with(&self.prefix)
                || topic.name.starts_with(&format!("dlq.{}", self.prefix))
                || topic.name.starts_with(&format!("mainstem.{}", self.prefix));
            if is_ours {
                self.cluster.delete_topic(&topic.name).await?;
            }
        }
        Ok(())
    }
}

fn cluster_options(bootstrap: &str) -> ClusterOptions {
    ClusterOptions {
        bootstrap: bootstrap.to_owned(),
        client_id: "demo-shop".to_owned(),
        ..ClusterOptions::default()
    }
}

/// The file with the expected content of the sinks, so that other programs can check it.
fn ledger_file(dir: &Path) -> PathBuf {
    dir.join("ledger.tsv")
}
