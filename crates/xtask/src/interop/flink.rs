//! `cargo xtask interop flink`: Flink joins the demo's topics on two task managers, and one of them is killed.
//!
//! The demo sends orders and payments, and writes down what the join must give. `interop/flink/join.sql` is the same join in Flink's SQL.
//! Before that, the same cluster checks our queries over time: see [`time`]. Views that run on Flink are in [`engine`].

mod cluster;
mod engine;
pub mod events;
mod time;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::cli::Mainstem;
use super::running::{Run, wait};
use super::systems::{Profile, Settings, System, TempDir, Which, binary};
pub use cluster::bounded::BoundedJobs;
pub use cluster::{Flink, Job};

/// The heap of a task manager in MiB, and the time between checkpoints.
const HEAP: u32 = 256;
const INTERVAL: Duration = Duration::from_secs(1);
/// How long the demo sends events. Flink must plan its job in this time, and then has [`START`] for the checkpoints.
const SECONDS: &str = "150";
/// The task manager is killed after this many checkpoints.
const CHECKPOINTS: u64 = 3;
/// Time limits for Flink: to complete these checkpoints, and to process the remaining events.
const START: Duration = Duration::from_secs(60);
const DRAIN: Duration = Duration::from_secs(180);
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
    let mut flink = Flink::start(dir.path().join("flink"), HEAP, INTERVAL)?;
    time::compare(&mainstem, &flink).with_context(|| flink.logs())?;
    let (_gateway, variables) = flink.start_gateway()?;
    engine::compare(&mainstem, &flink, &variables).with_context(|| flink.logs())?;
    engine::demo(&mainstem, &mut flink, &variables).with_context(|| flink.logs())?;
    flink.add_worker(HEAP)?;
    join(&mainstem, &mut flink).with_context(|| flink.logs())?;
    node.stop()
}

/// `cargo xtask flink`: the cluster of these tests, until the standard input ends.
pub fn serve() -> Result<()> {
    let dir = TempDir::new("flink")?;
    let flink = Flink::start(dir.path().to_owned(), HEAP, INTERVAL)?;
    let (_gateway, variables) = flink.start_gateway().with_context(|| flink.logs())?;
    eprintln!(
        "Flink runs until Ctrl-D, with its logs in {}. Start nodes and workers with:",
        dir.path().display()
    );
    for (name, value) in variables {
        println!("export {name}={value}");
    }
    std::io::copy(&mut std::io::stdin(), &mut std::io::sink())?;
    Ok(())
}

/// Runs the demo and the join, and compares their results.
fn join(mainstem: &Mainstem, flink: &mut Flink) -> Result<()> {
    let demo = ["demo", "--headless", "--keep", "--duration", SECONDS];
    let mut demo = Run::start(mainstem.command(&demo).arg("--rate=400"))?;
    let topics = demo.wait_for(1, "topics ")?;
    let prefix = topics.trim_start_matches("topics ");
    let prefix = prefix.split('*').next().unwrap_or_default();
    let script = std::fs::read_to_string(cluster::folder().join("join.sql"))?;
    let script = script.replace("{prefix}", prefix);
    let job = flink.run(&script.replace("{bootstrap}", &mainstem.bootstrap))?;
    wait("Flink completes checkpoints", START, || {
        Ok(flink.checkpoints(&job)? >= CHECKPOINTS)
    })?;
    drop(flink.workers.pop()); // SIGKILL
    let early = payments(mainstem, &format!("{prefix}payments"))?;
    let count = early.lines().count();
    println!("  killed one of Flink's two task managers after {count} payments");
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
    let sent = payments(mainstem, &format!("{prefix}payments"))?;
    // That the demo still ran proves nothing: it also waits for its own views.
    ensure!(early != sent, "no payment was sent after the kill");
    let copied = payments(mainstem, "flink.receipts")?;
    same("the copies of all payments", &sent, &copied)
}

/// How often each payment is in a topic.
fn payments(mainstem: &Mainstem, topic: &str) -> Result<String> {
    mainstem.run(&["sql", "-e", &PAYMENTS.replace("{topic}", topic)])
}

/// Waits until the job has processed everything, and stops it.
fn finish(mainstem: &Mainstem, flink: &Flink, job: Job) -> Result<()> {
    wait("Flink has processed every event", DRAIN, || {
        mainstem.has_no_lag("flink")
    })?;
    ensure!(flink.was_restarted(&job.id)?, "the job was never restarted");
    flink.stop(job)
}

/// Compares two results line by line.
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
