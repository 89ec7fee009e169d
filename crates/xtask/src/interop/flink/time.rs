//! Windows, time-bounded joins, a lookup and moving averages: views and Flink read the same topics, and must write the same rows.
//!
//! The events are out of order, but none is late. Flink moves its watermarks on a timer, so its late rows differ from run to run.

use anyhow::Result;
use serde_json::json;

use super::cluster::folder;
use super::events::{HOUR, MINUTE, SECOND, closing, event, scattered};
use super::{DRAIN, Flink, Mainstem, same, wait};

/// The views of `interop/flink/time.mainstem.sql`. Flink writes to `flink_<view>`.
const VIEWS: [&str; 9] = [
    "w",
    "paid",
    "hopping",
    "changing",
    "left_join",
    "full_join",
    "looked_up",
    "moving",
    "recent",
];
const ORDERS: i64 = 3000;
/// The times from an order to its payment: on, inside and outside both bounds of the joins.
const DELAYS: [i64; 7] = [-1, 0, 1, 20 * SECOND, MINUTE - 1, MINUTE, MINUTE + 1];

pub(super) fn compare(mainstem: &Mainstem, flink: &Flink) -> Result<()> {
    let results = VIEWS.map(|view| format!("flink_{view}"));
    for topic in results.iter().map(String::as_str).chain(["o", "p", "fees"]) {
        mainstem.run(&["topic", "create", topic, "--partitions", "3"])?;
    }
    mainstem.produce("o", orders().chain(closing("order_id")))?;
    mainstem.produce("p", payments().chain(closing("order_id")))?;
    mainstem.produce("fees", fees().chain(closing("amount")))?;
    let views = folder().join("time.mainstem.sql");
    mainstem.run(&["sql", "--wait", &views.to_string_lossy()])?;
    let script = std::fs::read_to_string(folder().join("time.sql"))?;
    let job = flink.run(&script.replace("{bootstrap}", &mainstem.bootstrap))?;
    // The group shows a partition only after a checkpoint with its offset. A first row of each result proves that Flink reads every topic.
    for result in &results {
        wait(&format!("Flink writes to {result}"), DRAIN, || {
            Ok(flink.checkpoints(&job)? > 1 && !mainstem.sorted_rows(result)?.is_empty())
        })?;
    }
    flink.wait_for_checkpoint(&job)?;
    wait("Flink has read every event", DRAIN, || {
        mainstem.has_no_lag("flink-time")
    })?;
    // The last watermarks follow the last events.
    flink.wait_for_checkpoint(&job)?;
    flink.stop(job)?;
    for (view, result) in VIEWS.iter().zip(&results) {
        let (ours, theirs) = (mainstem.sorted_rows(view)?, mainstem.sorted_rows(result)?);
        same(&format!("the rows of {view}"), &theirs, &ours)?;
    }
    Ok(())
}

/// An order every second, up to 55 seconds out of order. Pauses leave some windows empty.
fn ordered_at(id: i64) -> i64 {
    HOUR + (id + scattered(id, 55)) * SECOND + id / 1000 * 10 * MINUTE
}

/// Every eleventh order is missing, and some have no amount.
fn orders() -> impl Iterator<Item = String> {
    (0..ORDERS).filter(|id| id % 11 != 0).map(|id| {
        let amount = (id % 13 != 0).then(|| scattered(id, 97));
        event(
            "order_id",
            ordered_at(id),
            json!({"order_id": id, "amount": amount}),
        )
    })
}

/// An order has up to two payments.
fn payments() -> impl Iterator<Item = String> {
    let attempts = (0..ORDERS).flat_map(|id| [(id, "FAILED", 1), (id, "PAID", 2)]);
    let attempts = attempts.filter(|(id, _, share)| scattered(*id, 3) < *share);
    attempts
        .zip(DELAYS.iter().cycle())
        .map(|((id, status, _), delay)| {
            event(
                "order_id",
                ordered_at(id) + delay,
                json!({"order_id": id, "status": status}),
            )
        })
}

/// Each fee changes once. The largest amounts have none.
fn fees() -> impl Iterator<Item = String> {
    (0..160).map(|at| event("amount", at, json!({"amount": at % 80, "fee": at})))
}
