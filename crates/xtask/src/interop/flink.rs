//! `cargo xtask interop flink`: Flink joins the demo's topics on two task managers, and one of them is killed.
//!
//! The demo sends orders and payments, and writes down what the join must give. `interop/flink/join.sql` is the same join in Flink's SQL.

mod cluster;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::running::Run;
use super::systems::{Profile, Settings, System, TempDir, Which, binary};
use cluster::{Flink, Job};

/// How long the demo sends events.
const SECONDS: &str = "60";
/// The task manager is killed after this many checkpoints.
const CHECKPOINTS: u64 = 3;
/// Time limits for Flink: to complete these checkpoints, and to process the remaining events.
const START: Duration = Duration::from_secs(60);
const DRAIN: Duration = Duration::from_secs(180);
/// How often to check progress.
const GLANCE: Duration = Duration::from_millis(200);

const TOPICS: [&str; 2] = ["flink.order_payment_status", "flink.receipts"];
/// The latest rows of the join, in the form of the demo's ledger.
const ROWS: &str = "
    CREATE TABLE flink (order_id BIGINT PRIMARY KEY, customer TEXT, amount DECIMAL(12,2), status TEXT)
    WITH (topic = 'flink.order_payment_status');
    SELECT order_id, customer, amount, status FROM flink ORDER BY order_id;";
/// How often each payment is in a topic.
const PAYMENTS: &str = "
    CREATE SOURCE \"all {topic}\" (payment_id TEXT) WITH (topic = '{topic}');
    SELECT payment_id, count(*) FROM \"all {topic}\" GROUP BY payment_id ORDER BY payment_id;";

/// Waits until a check is successful.
fn wait(what: &str, limit: Duration, mut check: impl FnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + limit;
    while !check()? {
        let seconds = limit.as_secs();
        ensure!(
            Instant::now() < deadline,
            "not true after {seconds} s: {what}"
        );
        std::thread::sleep(GLANCE);
    }
    Ok(())
}

/// Mainstem's command line, for one cluster.
struct Mainstem {
    binary: PathBuf,
    bootstrap: String,
}

impl Mainstem {
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(arguments);
        command.args(["--quiet", "--bootstrap", &self.bootstrap]);
        command
    }

    /// Runs a command. Returns what it prints.
    fn run(&self, arguments: &[&str]) -> Result<String> {
        let done = self.command(arguments).stderr(Stdio::inherit()).output()?;
        ensure!(done.status.success(), "mainstem {arguments:?} failed");
        Ok(String::from_utf8(done.stdout)?)
    }

    /// How often each payment is in a topic.
    fn payments(&self, topic: &str) -> Result<String> {
        self.run(&["sql", "-e", &PAYMENTS.replace("{topic}", topic)])
    }
}

pub fn run(which: Which, profile: Profile) -> Result<()> {
    let dir = TempDir::new("flink")?;
    let node = System::start(which, dir.path().to_owned(), Settings::of(profile))?;
    let mainstem = Mainstem {
        binary: binary(profile)?,
        bootstrap: node.bootstrap(),
    };
    for topic in TOPICS {
        mainstem.run(&["topic", "create", topic, "--partitions", "3"])?;
    }
    let mut flink = Flink::start(dir.path().join("flink"))?;
    join(&mainstem, &mut flink).with_context(|| flink.logs())?;
    node.stop()
}

/// Runs the demo and the join, and compares their results.
fn join(mainstem: &Mainstem, flink: &mut Flink) -> Result<()> {
    let demo = ["demo", "--headless", "--keep", "--seconds", SECONDS];
    let mut demo = Run::start(&mut mainstem.command(&demo))?;
    let topics = demo.wait_for(1, "topics ")?;
    let prefix = topics.trim_start_matches("topics ");
    let prefix = prefix.split('*').next().unwrap_or_default();
    let job = flink.run(prefix, &mainstem.bootstrap)?;
    wait("Flink completes checkpoints", START, || {
        Ok(flink.checkpoints(&job)? >= CHECKPOINTS)
    })?;
    ensure!(!demo.is_over()?, "the demo ended before the kill");
    drop(flink.workers.pop()); // SIGKILL
    println!("  killed one of Flink's two task managers");
    let printed = demo.finish()?;
    finish(mainstem, flink, job)?;
    let mut kept = printed
        .iter()
        .filter_map(|line| line.strip_prefix("kept in "));
    let kept = Path::new(kept.next().context("the demo keeps its data")?);
    let ledger = std::fs::read_to_string(kept.join("ledger.tsv"))?;
    std::fs::remove_dir_all(kept)?;
    let rows = mainstem.run(&["sql", "-e", ROWS])?;
    same("the latest rows", &ledger, &rows)?;
    let sent = mainstem.payments(&format!("{prefix}payments"))?;
    let copied = mainstem.payments("flink.receipts")?;
    same("the copies of all payments", &sent, &copied)
}

/// Waits until the job has processed everything, and stops it.
fn finish(mainstem: &Mainstem, flink: &Flink, job: Job) -> Result<()> {
    wait("Flink has processed every event", DRAIN, || {
        let lines = mainstem.run(&["group", "describe", "flink", "--json"])?;
        let lags = lines.lines().map(|line| {
            let line: Value = serde_json::from_str(line)?;
            Ok(line["lag"].as_u64())
        });
        let lags = lags.collect::<Result<Vec<_>>>()?;
        Ok(!lags.is_empty() && lags.iter().all(|lag| *lag == Some(0)))
    })?;
    flink.stop(job)
}

/// Compares what was expected with what Flink has written.
fn same(what: &str, expected: &str, found: &str) -> Result<()> {
    let (wanted, found): (Vec<_>, Vec<_>) = (expected.lines().collect(), found.lines().collect());
    let mut pairs = wanted.iter().zip(&found);
    if let Some((wanted, found)) = pairs.find(|(wanted, found)| wanted != found) {
        anyhow::bail!("{what} differ: expected {wanted:?}, found {found:?}");
    }
    let (expected, found) = (wanted.len(), found.len());
    ensure!(
        expected == found && found > 0,
        "{what}: expected {expected}, found {found}"
    );
    println!("  {what} are correct: {found}");
    Ok(())
}
