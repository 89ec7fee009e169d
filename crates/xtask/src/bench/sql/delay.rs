//! How long an event takes to a consumer of a view, and how much the demo can process.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{Bench, MAINSTEM};
use crate::interop::running::Process;

/// Orders and payments per second, each.
const RATE: i64 = 5_000;
const SECONDS: i64 = 10;
/// Events are sent in this many steps per second.
const TICKS: i64 = 100;
const WHAT: &str = "from an event to the joined row, 10,000 events a second";

const VIEW: &str = "
    CREATE TABLE live_orders (id BIGINT PRIMARY KEY, sent BIGINT);
    CREATE TABLE live_payments (id BIGINT PRIMARY KEY, sent BIGINT);
    CREATE MATERIALIZED VIEW live AS
    SELECT o.id, coalesce(p.sent, o.sent) AS sent FROM live_orders o LEFT JOIN live_payments p ON o.id = p.id;";
const DROP: &str = "DROP MATERIALIZED VIEW live; DROP TABLE live_orders; DROP TABLE live_payments;";
const TOPICS: [&str; 3] = ["live_orders", "live_payments", "live"];

/// The events of the demo, far more than it can process.
const DEMO: [&str; 6] = ["demo", "--headless", "--duration", "10", "--rate", "200000"];

fn now_ms() -> Result<i64> {
    Ok(i64::try_from(
        SystemTime::UNIX_EPOCH.elapsed()?.as_millis(),
    )?)
}

/// Sends payments that follow their orders by a second.
fn send(bench: &Bench) -> Result<()> {
    let producer = |topic| {
        let mut command = bench
            .mainstem
            .command(&["produce", topic, "--key-separator", "\\t"]);
        let mut process = Process(command.stdin(Stdio::piped()).spawn()?);
        let input = process.0.stdin.take().context("it reads its input")?;
        anyhow::Ok((process, input))
    };
    let (mut orders, mut payments) = (producer(TOPICS[0])?, producer(TOPICS[1])?);
    let began = Instant::now();
    let each = RATE / TICKS;
    for tick in 0..SECONDS * TICKS {
        let next = Duration::from_millis(u64::try_from(tick * 1000 / TICKS)?);
        std::thread::sleep(next.saturating_sub(began.elapsed()));
        let sent = now_ms()?;
        let lines = |tick: i64| {
            let ids = tick * each..(tick + 1) * each;
            let lines = ids.map(|id| format!("{id}\t{{\"id\":{id},\"sent\":{sent}}}\n"));
            lines.collect::<String>()
        };
        orders.1.write_all(lines(tick).as_bytes())?;
        if tick >= TICKS {
            payments.1.write_all(lines(tick - TICKS).as_bytes())?;
        }
    }
    for (mut process, input) in [orders, payments] {
        drop(input);
        process.0.wait()?;
    }
    Ok(())
}

pub(super) fn measure(bench: &mut Bench) -> Result<()> {
    for topic in TOPICS {
        let create = ["topic", "create", topic, "--partitions", "4"];
        bench.mainstem.run(&create)?;
    }
    bench.mainstem.run(&["sql", "-e", VIEW])?;
    let mut consumer = bench.mainstem.command(&["consume", "live"]);
    let mut consumer = Process(consumer.stdout(Stdio::piped()).spawn()?);
    let output = consumer.0.stdout.take().context("it prints")?;
    let reader = std::thread::spawn(move || -> Result<Vec<i64>> {
        let mut delays = Vec::new();
        for line in BufReader::new(output).lines() {
            let row: Value = serde_json::from_str(&line?)?;
            delays.push(now_ms()? - row["sent"].as_i64().context("a row has its time")?);
        }
        Ok(delays)
    });
    send(bench)?;
    // The view has written everything now, and the consumer gets it at once.
    bench
        .mainstem
        .run(&["sql", "--wait", "-e", "SELECT id FROM live LIMIT 0"])?;
    std::thread::sleep(Duration::from_secs(1));
    drop(consumer);
    let delays = reader.join().ok().context("the reader panicked")??;
    super::producers::note_latencies(
        bench,
        WHAT,
        delays.into_iter().map(|ms| ms as f64).collect(),
    );
    bench.mainstem.run(&["sql", "-e", DROP])?;
    for topic in TOPICS {
        bench.mainstem.run(&["topic", "delete", topic, "--yes"])?;
    }
    Ok(())
}

/// The demo with its own node: from topics through a view to SQLite and Iceberg.
pub(super) fn demo(bench: &mut Bench) -> Result<()> {
    let mut demo = Command::new(&bench.mainstem.binary);
    let mut demo = Process(demo.args(DEMO).stdout(Stdio::piped()).spawn()?);
    let output = demo.0.stdout.take().context("it prints")?;
    let (mut began, mut last) = (Instant::now(), None);
    for line in BufReader::new(output).lines() {
        let line = line?;
        if line.starts_with("node ") {
            began = Instant::now();
        } else if line.starts_with("orders ") {
            last = Some((line, began.elapsed().as_secs_f64()));
        }
    }
    ensure!(demo.0.wait()?.success(), "the demo failed");
    // The last line comes when everything is processed. Example: orders 1,234 · payments 1,230 · ...
    let (line, seconds) = last.context("the demo counts its events")?;
    let counts = line
        .split(' ')
        .filter_map(|word| word.replace(',', "").parse::<f64>().ok());
    let events: f64 = counts.take(2).sum();
    let row = ("the demo, with SQLite and Iceberg", "events per second");
    bench.report.note_rate(row, MAINSTEM, events / seconds);
    Ok(())
}
