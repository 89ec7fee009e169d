//! Measures a view without a cluster: input rows per second of CPU time, for steps of different sizes.
//!
//! `cargo run --profile dist -p mainstem-sql --example view_speed`

#![allow(clippy::print_stdout, reason = "it's a program")]

use std::collections::BTreeMap;
use std::time::Instant;

use bytes::Bytes;
use mainstem_client::{Record, RecordList};
use mainstem_jobs::{Body, Clock, JobState, Output};
use mainstem_sql::{Statement, parse, plan_view};

const TOPICS: &str = "
    CREATE TABLE orders (order_id BIGINT PRIMARY KEY, customer TEXT, amount DECIMAL(10,2));
    CREATE TABLE payments (order_id BIGINT PRIMARY KEY, status TEXT);
";

const QUERIES: [(&str, &str); 3] = [
    (
        "join by primary key",
        "SELECT o.order_id, o.customer, o.amount, coalesce(p.status, 'PENDING') AS status
         FROM orders o LEFT JOIN payments p ON o.order_id = p.order_id",
    ),
    (
        "totals",
        "SELECT customer, count(*) AS orders, sum(amount) AS total FROM orders GROUP BY customer",
    ),
    (
        "filter",
        "SELECT order_id, amount FROM orders WHERE amount > 50",
    ),
];

fn record(topic: &str, offset: i64, id: i64, fields: &str) -> Record {
    Record {
        topic: topic.into(),
        partition: 0,
        offset,
        growths: 0,
        timestamp: offset,
        key: Some(Bytes::from(id.to_string())),
        value: Some(Bytes::from(format!(r#"{{"order_id":{id},{fields}}}"#))),
        headers: Vec::new(),
    }
}

/// Orders and their payments, which come two steps later.
fn steps(rows: i64, size: i64) -> Vec<Vec<Record>> {
    let step = |at: i64| {
        // Ids are spread, as those of many producers are.
        let id = |row: i64| row.wrapping_mul(7_919) % 10_000_019;
        let orders = (at * size..(at + 1) * size).filter(|row| *row < rows);
        let orders = orders.map(|row| {
            let fields = format!(r#""customer":"c{}","amount":{}.50"#, row % 1000, row % 100);
            record("orders", row, id(row), &fields)
        });
        let payments = ((at - 2) * size..(at - 1) * size).filter(|row| *row >= 0);
        let payments = payments.map(|row| record("payments", row, id(row), r#""status":"PAID""#));
        orders.chain(payments).collect()
    };
    (0..rows / size + 2).map(step).collect()
}

fn main() {
    if cfg!(debug_assertions) {
        panic!("benchmarks refuse a debug build; add --profile dist");
    }
    let rows: i64 = std::env::args()
        .nth(1)
        .map_or(300_000, |rows| rows.parse().expect("a number"));
    let topics = parse(TOPICS).expect("valid").into_iter();
    let topics: BTreeMap<_, _> = topics
        .filter_map(|parsed| match parsed.statement {
            Statement::CreateTopic { name, schema } => Some((name.text, schema)),
            _ => None,
        })
        .collect();
    for (name, query) in QUERIES {
        for size in [10_000, 1_000, 100] {
            let Statement::Query(query) = parse(query).expect("valid").remove(0).statement else {
                return;
            };
            let (mut view, _) = plan_view(&query, &topics, "v").expect("plans");
            let mut state = JobState::default();
            let steps =
                Vec::from_iter(steps(rows, size).iter().map(|it| RecordList::copy_from(it)));
            let (mut read, mut written) = (0, 0);
            let begin = Instant::now();
            for step in &steps {
                let mut output = Output::default();
                view.step(step, &mut Clock::at(i64::MAX), &mut state, &mut output)
                    .expect("computes");
                state.commit();
                read += step.len();
                written += output.count();
            }
            let speed = read as f64 / begin.elapsed().as_secs_f64();
            println!("{name}, steps of {size}: {speed:.0} rows/s, {read} in, {written} out");
        }
    }
}
