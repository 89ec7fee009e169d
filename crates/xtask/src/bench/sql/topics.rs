//! The orders and payments that the queries read.

use anyhow::Result;

use super::queries::TABLES;
use crate::interop::Mainstem;
use crate::interop::flink::events::{SECOND, closing, scattered, time_text};

/// Creates a topic and fills it.
pub(super) fn send(
    mainstem: &Mainstem,
    topic: &str,
    lines: impl Iterator<Item = String>,
) -> Result<()> {
    mainstem.run(&["topic", "create", topic, "--partitions", "4"])?;
    mainstem.produce(topic, lines)
}

/// Fills and declares the topics that the queries read.
pub fn fill(mainstem: &Mainstem, orders: i64) -> Result<()> {
    let ids = || (0..orders).map(spread);
    send(mainstem,
            "orders",
            ids().map(|id| {
                let (customer, amount) = (id % 1000, id % 100);
                format!("{{\"order_id\":{id}}}\t{{\"order_id\":{id},\"customer\":\"c{customer}\",\"amount\":{amount}.50}}")
            }),
        )?;
    send(
        mainstem,
        "payments",
        ids().map(|id| format!("{{\"order_id\":{id}}}\t{{\"order_id\":{id},\"status\":\"PAID\"}}")),
    )?;
    // An order every millisecond, up to a second out of order. Every third payment comes too late for the join.
    let time = |at: i64| at + scattered(at, SECOND);
    let timed = (0..orders).map(|at| {
        let id = spread(at);
        let (customer, amount) = (id % 1000, id % 100);
        event(
            id,
            &format!(r#""customer":"c{customer}","amount":{amount}"#),
            time(at),
        )
    });
    send(mainstem, "timed_orders", timed.chain(closing("order_id")))?;
    let timed = (0..orders).map(|at| {
        event(
            spread(at),
            r#""status":"PAID""#,
            time(at) + (9 + at % 3) * SECOND,
        )
    });
    send(mainstem, "timed_payments", timed.chain(closing("order_id")))?;
    TABLES.iter().try_for_each(|table| table.declare(mainstem))
}

fn event(id: i64, fields: &str, time: i64) -> String {
    let time = time_text(time);
    format!("{{\"order_id\":{id}}}\t{{\"order_id\":{id},{fields},\"ts\":\"{time}\"}}")
}

/// Turns consecutive numbers into distinct ids that are far apart, like those of many producers.
pub(super) fn spread(at: i64) -> i64 {
    at * 7_919 % 10_000_019
}
