//! `cargo xtask bench http`: requests and events per CPU second of a node, through `POST /topics/NAME` and through the Kafka port.
//!
//! Both get the same events on the same number of connections. Each connection has one request in flight, and waits for the disk.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};

use super::lean::{self, Outcome};
use super::node::{self, Contender, Node};
use super::report::Report;
use super::{Beside, Run, wire};
use crate::interop::{Profile, Which, binary};

const HTTP: Contender = Contender {
    name: "HTTP",
    which: Which::Mainstem,
    binary: None,
    properties: &[],
    durable: Some(&[]),
};
const KAFKA_PORT: Contender = Contender {
    name: "Kafka port",
    ..HTTP
};
/// Events in a request, connections, and requests of each connection in a round.
const LOADS: [(usize, i32, usize); 4] = [
    (100, 32, 1500),
    (100, 1, 10_000),
    (1, 32, 4000),
    (1000, 32, 200),
];
const SILENCE: Duration = Duration::from_secs(60);

pub(super) fn run(beside: &Beside) -> Result<Run> {
    // The usual build for benchmarks has no products.
    node::use_binary(
        &beside
            .built
            .clone()
            .map_or_else(|| binary(Profile::Dist), Ok)?,
    );
    let mut run = Run::start(beside, &[HTTP, KAFKA_PORT])?;
    for (events, connections, requests) in LOADS {
        let what = format!("batches of {events}, {connections} at a time");
        let requests = run.bytes(requests as f64) as usize;
        run.by_turns(0, &what, |on| {
            turn(on, &what, (events, connections, requests))
        })?;
    }
    Ok(run)
}

fn turn(
    (node, report): (&mut Node, &mut Report),
    what: &str,
    (count, connections, requests): (usize, i32, usize),
) -> Result<()> {
    let (name, topic) = (node.contender.name, node.create_topic(1, &[])?);
    let (bootstrap, http) = (node.system.bootstrap(), node.system.http()?);
    lean::wait_until_led(&bootstrap, &topic, 1)?;
    let events: Vec<String> = (0..count).map(event).collect();
    let body = events.join("\n");
    let request = format!(
        "POST /topics/{topic} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-ndjson\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let now_ms = i64::try_from(SystemTime::UNIX_EPOCH.elapsed()?.as_millis())?;
    let batch = wire::batch_of(events.into_iter().map(|it| (None, it.into_bytes())), now_ms);
    let frame = wire::produce(&topic, &[0], &batch);
    let (usage, outcome) = node.measure(|| {
        lean::on_each(connections, |_| match name == HTTP.name {
            true => post(&http, &request, count, requests),
            false => lean::send(&bootstrap, std::iter::repeat_n(&frame, requests), 1),
        })
    })?;
    let (requests, cpu) = (
        requests as f64 * f64::from(connections),
        usage.user + usage.system,
    );
    let events = requests * count as f64;
    report.note_rate((what, "events per CPU s"), name, events / cpu);
    report.note_rate((what, "requests per CPU s"), name, requests / cpu);
    report.note_rate((what, "events/s"), name, events / outcome.seconds);
    Ok(())
}

/// About 100 bytes.
fn event(number: usize) -> String {
    let (user, product, cents) = (number * 7919 % 10_000, number * 31 % 500, number % 100);
    format!(
        r#"{{"id":{number},"user":"user-{user}","page":"/products/{product}","amount":12.{cents},"time":"2026-01-31T12:00:00Z"}}"#
    )
}

fn post(address: &str, request: &str, events: usize, times: usize) -> Result<Outcome> {
    let mut socket = TcpStream::connect(address)?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(SILENCE))?;
    let mut reader = BufReader::new(socket.try_clone()?);
    let (stored, mut line) = (
        format!(r#""records":{events},"duplicate":false"#),
        String::new(),
    );
    for _ in 0..times {
        socket.write_all(request.as_bytes())?;
        let mut length: u64 = 0;
        while line != "\r\n" {
            line.clear();
            ensure!(
                reader.read_line(&mut line)? > 0,
                "the node closed the connection"
            );
            if let Some(value) = line.strip_prefix("content-length:") {
                length = value.trim().parse()?;
            }
        }
        reader.by_ref().take(length).read_to_string(&mut line)?;
        ensure!(line.contains(&stored), "the events weren't stored: {line}");
    }
    Ok(Outcome::default())
}
