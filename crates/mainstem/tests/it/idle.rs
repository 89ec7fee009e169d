//! What isn't used costs nothing.

use std::collections::BTreeMap;

use crate::connect::{JSON, request, until};
use crate::node::Node;

/// The threads of the products that the test doesn't use.
const UNUSED: [&str; 4] = ["connect", "psql", "registry", "sql-supervisor"];
/// The threads may still be starting during the first attempts. A thread that polls fails all of them.
const ATTEMPTS: usize = 10;
/// Seconds in an attempt.
const TICKS: usize = 3;

/// How often each of these threads has gone to sleep.
fn wake_ups(node: &Node, names: &[&str]) -> BTreeMap<String, u64> {
    let count = |status: String| {
        let value = |name| status.lines().find_map(|line| line.strip_prefix(name));
        let name = value("Name:")?.trim();
        let count = value("voluntary_ctxt_switches:")?.trim().parse().ok()?;
        names.contains(&name).then(|| (name.to_owned(), count))
    };
    node.entries("task")
        .filter_map(|thread| std::fs::read_to_string(thread.path().join("status")).ok())
        .filter_map(count)
        .collect()
}

#[tokio::test]
async fn unused_products_never_wake_up_while_the_monitor_works() {
    let dir = tempfile::tempdir().unwrap();
    assert_asleep(&Node::start(dir.path()), &UNUSED).await;
}

/// Waits until a page of the console has this text. The monitor behind it connects to the node only a second after the start.
pub(crate) fn await_monitor(node: &Node, path: &str, expected: &str) {
    let (console, line) = (node.url("console").unwrap(), format!("GET {path}"));
    until("the monitor", || {
        request(console, &line, JSON).contains(expected)
    });
}

/// Fails unless these threads sleep through some seconds in a row.
pub(crate) async fn assert_asleep(node: &Node, names: &[&str]) {
    let console = node.url("console").unwrap();
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let get = async |path| {
        let response = http.get(format!("{console}{path}")).send().await;
        response.unwrap().error_for_status().unwrap()
    };
    // The node's own clock: an event every second.
    let mut live = get("/api/live").await;
    let mut seen = Vec::new();
    for _ in 0..ATTEMPTS {
        let before = wake_ups(node, names);
        for _ in 0..TICKS {
            get("/api/topics").await;
            live.chunk().await.unwrap().unwrap();
        }
        if before.len() == names.len() && wake_ups(node, names) == before {
            return;
        }
        seen.push(before);
    }
    panic!("a thread polls: {seen:?}");
}
