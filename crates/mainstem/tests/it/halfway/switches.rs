//! The part of a `RENAME`, a widening or a replacement that a worker runs.

use std::collections::BTreeSet;
use std::sync::mpsc::{TryRecvError, channel};

use mainstem_protocol::ApiKey;

use super::proxy::Step;
use super::{CHANGES, Victim, expire, rows, start};
use crate::node::Node;
use crate::secured::{fails, succeeded};
use crate::sql_jobs::await_jobs;

const VIEW: &str = "CREATE MATERIALIZED VIEW v AS SELECT k, sum(n) AS n FROM s GROUP BY k";
const DEFINITIONS: &str = "mainstem.definitions";

/// Runs a worker for as long as the `work` takes. It is killed and started again before each step that `kills` chooses.
pub(super) fn with_worker(
    node: &Node,
    mut kills: impl FnMut(&Step) -> bool + Send,
    work: impl FnOnce(),
) {
    let worker = || {
        let command = node.command(&["worker", "--name", "w", "--with-parent"]);
        Victim::start(node, command, CHANGES)
    };
    let (working, ended) = channel::<()>();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            let mut victim = worker();
            while ended.try_recv() == Err(TryRecvError::Empty) {
                match victim.proxy.next_step() {
                    Some(step) if kills(&step) => {
                        drop(victim);
                        victim = worker();
                    }
                    Some(step) => step.release(),
                    None => {}
                }
            }
        });
        let _working = working;
        work();
    });
}

fn produce(node: &Node, topic: &str, n: &str) {
    let done = node.run_with(&["produce", topic], &format!(r#"{{"k":"a","n":{n}}}"#));
    assert_eq!(done.code, Some(0), "{done:?}");
}

/// A node without a worker. The view `v` has added up 1 and 2, and the columns of its input are guessed.
fn scene(dir: &std::path::Path) -> Node {
    let node = start(dir, &["--no-sql-jobs"]);
    produce(&node, "s", "1");
    produce(&node, "s", "2");
    let work = || assert_eq!(rows(&node, &format!("{VIEW}; SELECT n FROM v")), "3");
    with_worker(&node, |_| false, work);
    node
}

/// Kills the worker once before each step, and adds 1 to the input each time. Returns the number of kills.
fn with_crashes(node: &Node, work: impl FnOnce()) -> i32 {
    let (mut seen, mut count) = (BTreeSet::new(), 0);
    let kills = |step: &Step| {
        // Reports and groups have topics too.
        let is_own = step.name == DEFINITIONS || step.name.split('.').any(|it| it.len() == 1);
        if is_own && seen.insert((step.api, step.name.clone())) {
            produce(node, "s", "1");
            count += 1;
            return true;
        }
        // The next phase has commits of its own.
        seen.retain(|(api, _)| *api != ApiKey::EndTxn || step.name != DEFINITIONS);
        false
    };
    with_worker(node, kills, work);
    count
}

/// The topics of the test's views and of their jobs.
fn topics(node: &Node) -> Vec<String> {
    let listing = node.must("topic list --internal").out;
    let names = listing.lines().flat_map(|it| it.split_whitespace().next());
    let names = names.filter(|name| name.split('.').any(|it| it == "u" || it == "v"));
    Vec::from_iter(BTreeSet::from_iter(names.map(str::to_owned)))
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_rename_survives_a_crash_at_each_step_while_records_arrive() {
    let dir = tempfile::tempdir().unwrap();
    let node = scene(dir.path());
    let dropped =
        "CREATE MATERIALIZED VIEW u AS SELECT n FROM s; SELECT * FROM u; DROP MATERIALIZED VIEW u";
    with_worker(&node, |_| false, || drop(rows(&node, dropped)));
    // Only the state still has the first record.
    expire(&node, "s", 1);
    let rename = "ALTER MATERIALIZED VIEW v RENAME TO u";
    let kills = with_crashes(&node, || drop(rows(&node, rename)));
    assert!(kills > 5, "{kills}");
    let work = || assert_eq!(rows(&node, "SELECT * FROM u"), format!("a {}", 3 + kills));
    with_worker(&node, |_| false, work);
    assert_eq!(
        topics(&node),
        ["__mainstem_trash.u", "mainstem.u.state", "u"]
    );
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_widening_survives_a_crash_at_each_step_while_records_arrive() {
    let dir = tempfile::tempdir().unwrap();
    let node = scene(dir.path());
    produce(&node, "s", "0.5");
    let select = "SELECT n FROM v";
    let kills = with_crashes(&node, || {
        crate::connect::until("the wider column", || {
            node.run_with(&["sql"], select).out.ends_with(".5\n")
        });
    });
    assert!(kills > 10, "{kills}");
    let work = || assert_eq!(rows(&node, select), format!("{}.5", 3 + kills));
    with_worker(&node, |_| false, work);
    assert_eq!(topics(&node), ["mainstem.v.state", "v"]);
}

/// Lets the first record of the input expire before a next version starts.
fn expiring(node: &Node) -> impl FnMut(&Step) -> bool {
    |step| {
        if (step.api, &*step.name) == (ApiKey::CreateTopics, "mainstem.v.next.rows") {
            expire(node, "s", 1);
        }
        false
    }
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_widening_keeps_the_rows_of_an_input_that_expires() {
    for has_expired in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let node = scene(dir.path());
        if has_expired {
            expire(&node, "s", 1);
        }
        produce(&node, "s", "0.5");
        with_worker(&node, expiring(&node), || {
            assert_eq!(rows(&node, "SELECT n FROM v"), "3");
            await_jobs(&node, "records that topic s no longer has");
        });
        let letters = node.must("consume dlq.v --until-end");
        assert_eq!(letters.lines(), [r#"{"k":"a","n":0.5}"#]);
    }
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_replacement_asks_again_if_its_input_expires_during_the_backfill() {
    let dir = tempfile::tempdir().unwrap();
    let node = scene(dir.path());
    let replace = VIEW
        .replace("CREATE", "CREATE OR REPLACE CONFIRMED")
        .replace("sum", "max");
    with_worker(&node, expiring(&node), || {
        let command = node.command(&["sql", "--wait", "-e", &replace]);
        fails(command, 2, &["expired during its backfill"]);
        assert_eq!(rows(&node, "SELECT n FROM v"), "3");
    });
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_query_of_two_views_outlasts_a_crash_between_their_handovers() {
    let dir = tempfile::tempdir().unwrap();
    let node = scene(dir.path());
    let copy = "CREATE MATERIALIZED VIEW w AS SELECT k, n FROM v; SELECT n FROM w";
    with_worker(&node, |_| false, || assert_eq!(rows(&node, copy), "3"));
    let agree = "SELECT 1 / CASE WHEN v.n = w.n THEN 1 ELSE 0 END FROM v, w";
    let mut query = None;
    let kills = |step: &Step| {
        let is_between = query.is_none()
            && (step.api, &*step.name) == (ApiKey::EndTxn, "mainstem.w")
            && node.run_with(&["sql"], "SELECT n FROM v").out == "6\n";
        if is_between {
            let command = node.command(&["sql", "-e", agree]);
            let mut victim = Victim::start(&node, command, &[ApiKey::ListOffsets]);
            // It takes far fewer requests to run the query.
            victim.hold_after(100).into_iter().for_each(Step::release);
            query = Some(victim);
        }
        is_between
    };
    let replace = "CREATE OR REPLACE FORCE MATERIALIZED VIEW v AS SELECT k, 2 * sum(n) AS n FROM s GROUP BY k";
    with_worker(&node, kills, || drop(rows(&node, replace)));
    let work = || drop(succeeded(query.unwrap().finish()));
    with_worker(&node, |_| false, work);
}
