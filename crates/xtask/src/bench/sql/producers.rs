//! How long producers wait for the node, with and without queries on it.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use anyhow::{Context, Result, ensure};

use super::super::lean::{self, Load, Shape};
use super::super::loads::SINGLE;
use super::{Bench, MAINSTEM};

/// Queries that run at the same time.
const QUERIES: usize = 4;
const REQUESTS: i64 = 40_000;
/// Four clients that each wait for the answer before they send the next record.
const SHAPE: Shape = Shape {
    connections: 4,
    in_flight: 1,
    ..SINGLE
};
const BODY: &str =
    r#"{"sql": "SELECT customer, sum(amount) AS total FROM all_orders GROUP BY customer"}"#;

pub(super) fn note_latencies(bench: &mut Bench, what: &str, mut milliseconds: Vec<f64>) {
    milliseconds.sort_by(f64::total_cmp);
    for (unit, percent) in [("median in ms", 50), ("p99 in ms", 99)] {
        if let Some(value) = milliseconds.get(milliseconds.len() * percent / 100) {
            bench.report.note((what, unit), MAINSTEM, *value);
        }
    }
}

pub(super) fn measure(bench: &mut Bench) -> Result<()> {
    let topic = "appends";
    let partitions = SHAPE.partitions.to_string();
    let create = ["topic", "create", topic, "--partitions", &partitions];
    bench.mainstem.run(&create)?;
    let bootstrap = bench.node.bootstrap();
    lean::wait_until_led(&bootstrap, topic, SHAPE.partitions)?;
    let load = Load {
        target: (&bootstrap).into(),
        topic,
        shape: SHAPE,
        requests: usize::try_from(bench.count(REQUESTS))?,
    };
    let milliseconds = |outcome: lean::Outcome| {
        let latencies = outcome.latencies.into_iter();
        latencies
            .map(|latency| latency.as_secs_f64() * 1000.0)
            .collect()
    };
    let calm = lean::produce(load)?;
    note_latencies(bench, "a record, nothing else", milliseconds(calm));
    let http = bench.node.http()?;
    let is_over = AtomicBool::new(false);
    let finished = AtomicU32::new(0);
    // The process for queries must be running when the flood begins.
    ask(&http)?;
    let busy = std::thread::scope(|scope| {
        let queries: Vec<_> = (0..QUERIES)
            .map(|_| scope.spawn(|| ask_until(&http, &is_over, &finished)))
            .collect();
        let busy = lean::produce(load);
        is_over.store(true, Ordering::Relaxed);
        for query in queries {
            query.join().ok().context("a query panicked")??;
        }
        busy
    })?;
    note_latencies(bench, "a record, during four queries", milliseconds(busy));
    let finished = f64::from(finished.into_inner());
    bench.report.note(
        ("queries that finished meanwhile", "count"),
        MAINSTEM,
        finished,
    );
    bench.mainstem.run(&["topic", "delete", topic, "--yes"])?;
    Ok(())
}

/// Sends the same query again and again.
fn ask_until(http: &str, is_over: &AtomicBool, finished: &AtomicU32) -> Result<()> {
    loop {
        ask(http)?;
        if is_over.load(Ordering::Relaxed) {
            return Ok(());
        }
        finished.fetch_add(1, Ordering::Relaxed);
    }
}

fn ask(http: &str) -> Result<()> {
    let mut stream = TcpStream::connect(http)?;
    let length = BODY.len();
    write!(
        stream,
        "POST /sql HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{BODY}"
    )?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    ensure!(answer.contains("\"total\""), "no rows: {answer}");
    Ok(())
}
