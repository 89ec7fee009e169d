//! Queries, views and sinks see the transactions of producers whole, also where those overlap.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use mainstem_client::when::now_ms;
use mainstem_client::{Cluster, NewRecord, TransactionOutcome, TransactionalWriter, WriterOptions};
use mainstem_protocol::Str;
use mainstem_stdx::SeededRng;

use super::{MAX_WAIT, Scene, ask, block_on, indexed, options};
use crate::connect::until;
use crate::node::Node;
use crate::secured::succeeded;
use crate::sql::sql;

async fn claim(cluster: &Cluster, id: &str) -> TransactionalWriter {
    TransactionalWriter::claim(cluster, id, WriterOptions::default())
        .await
        .unwrap()
}

/// Returns once the record is in the log.
async fn send(writer: &mut TransactionalWriter, (topic, partition): (&str, u32), id: u32, n: i64) {
    let (topic, key, value) = (
        Str::from(topic),
        format!(r#"{{"id":{id}}}"#),
        format!(r#"{{"id":{id},"n":{n}}}"#),
    );
    let mut record = NewRecord::new(&topic, Some(key.as_bytes()), Some(value.as_bytes()));
    (record.partition, record.timestamp) = (Some(partition.cast_signed()), now_ms());
    writer.append(record).await.unwrap().await.unwrap();
}

async fn commit(writer: &mut TransactionalWriter) {
    assert!(matches!(
        writer.commit().await,
        TransactionOutcome::Committed
    ));
}

#[test]
fn a_query_reads_a_committed_transaction_past_an_open_one() {
    const QUERIES: [&str; 3] = [
        "SELECT (SELECT sum(n) FROM x), (SELECT sum(n) FROM y)",
        "SELECT n FROM y WHERE id = 1",
        "SELECT count(*), sum(n) FROM events",
    ];
    block_on(async || {
        let mut scene = Scene::new().await;
        scene.node.must("topic create events --partitions 1");
        ask(&mut scene.scanning, "CREATE SOURCE events (id INT, n INT)")
            .await
            .unwrap();
        let (mut long, mut short) = (
            claim(&scene.cluster, "long").await,
            claim(&scene.cluster, "short").await,
        );
        send(&mut short, ("events", 0), 1, 5).await;
        for topic in ["y", "events"] {
            send(&mut long, (topic, 0), 1, 100).await;
        }
        for (topic, n) in [("x", 5), ("y", -5), ("events", -5)] {
            send(&mut short, (topic, 0), 1, n).await;
        }
        commit(&mut short).await;
        scene.send("events", "plain", r#"{"id":2,"n":1000}"#).await;
        // The later offset wins, although its transaction has ended first.
        for wanted in [["5 -5", "-5", "3 1000"], ["5 -5", "-5", "4 1100"]] {
            for (query, wanted) in QUERIES.iter().zip(wanted) {
                for session in [&mut scene.indexed, &mut scene.scanning] {
                    let answer = ask(session, query).await.unwrap();
                    assert_eq!(
                        (&*answer.values, &*answer.warnings),
                        (wanted, ""),
                        "{query}"
                    );
                }
            }
            commit(&mut long).await;
        }
    });
}

/// Each producer begins its next transaction at once, so one is always open. A transaction adds up to 0 over the two topics.
async fn overlap(bootstrap: &str, [credits, debits]: [&str; 2], is_done: impl Fn() -> bool) -> u32 {
    let (cluster, mut rng) = (
        Cluster::connect(options(bootstrap)).await.unwrap(),
        SeededRng::new(1),
    );
    let (mut writers, mut id) = (Vec::new(), 0);
    for name in ["a", "b", "c"] {
        let mut writer = claim(&cluster, name).await;
        send(&mut writer, (credits, rng.below(3)), 0, 2).await;
        writers.push(writer);
    }
    while !is_done() {
        let writer = &mut writers[rng.below(3) as usize];
        for _ in 0..2 {
            send(writer, (debits, rng.below(3)), id, -1).await;
        }
        commit(writer).await;
        send(writer, (credits, rng.below(3)), id, 2).await;
        id += 1;
    }
    for writer in &mut writers {
        writer.abort().await.unwrap();
    }
    3 * id
}

#[test]
fn no_reader_sees_a_part_while_producers_always_overlap() {
    const WITH_INPUT: &str = "SELECT t.moves, t.n, m.n, m.moves - t.moves FROM total t, (SELECT count(*) AS moves, sum(n) AS n FROM moves) m";
    block_on(async || {
        let dir = tempfile::tempdir().unwrap();
        let (node, path) = (
            Node::spawn(Node::server(dir.path(), "127.0.0.1:0")),
            dir.path().join("copy.db"),
        );
        node.must("topic create moves --partitions 3");
        let statements = format!(
            "CREATE SOURCE moves (id INT, n INT);
            CREATE MATERIALIZED VIEW total AS SELECT count(*) AS moves, coalesce(sum(n), 0) AS n FROM moves;
            CREATE SINK copy FROM moves WITH (connector = 'sqlite', path = '{}', table = 'moves')",
            path.display()
        );
        succeeded(sql(&node, &["--wait"], &statements));
        let (is_done, mut session) = (std::cell::Cell::new(false), indexed(&node.address));
        let copied = || {
            let database = rusqlite::Connection::open(&path).unwrap();
            database.busy_timeout(Duration::from_secs(60)).unwrap();
            let totals = database.query_row(
                "SELECT count(*), coalesce(sum(n), 0) FROM moves",
                [],
                |it| Ok((it.get::<_, u32>(0)?, it.get::<_, i64>(1)?)),
            );
            totals.unwrap_or_default()
        };
        let check = async {
            let (began, mut counts) = (Instant::now(), [Vec::new(), Vec::new()]);
            while counts.iter().any(|it| it.len() < 15) {
                assert!(began.elapsed() < MAX_WAIT, "{counts:?}");
                let alone = ask(&mut session, "SELECT coalesce(sum(n), 0) FROM moves")
                    .await
                    .unwrap();
                let (answer, (rows, sum)) =
                    (ask(&mut session, WITH_INPUT).await.unwrap(), copied());
                let (moves, zeros) = answer.values.split_once(' ').unwrap();
                assert_eq!((&*alone.values, sum), ("0", 0));
                assert!(
                    moves == "0" || (zeros, &*answer.warnings) == ("0 0 0", ""),
                    "{answer:?}"
                );
                for (counts, count) in counts.iter_mut().zip([moves.parse().unwrap(), rows]) {
                    counts.push(count);
                    counts.dedup();
                }
            }
            is_done.set(true);
        };
        let (sent, ()) = futures::join!(
            overlap(&node.address, ["moves"; 2], || is_done.get()),
            check
        );
        until("the copy", || copied() == (sent, 0));
        assert_eq!(
            ask(&mut session, WITH_INPUT).await.unwrap().values,
            format!("{sent} 0 0 0")
        );
    });
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn views_without_a_common_input_have_the_same_transactions() {
    const QUERIES: [&str; 2] = [
        "SELECT c.moves, c.n + d.n FROM credited c, debited d",
        "SELECT c.moves, c.n + (SELECT coalesce(sum(n), 0) FROM debits) FROM credited c",
    ];
    block_on(async || {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::spawn(Node::server(dir.path(), "127.0.0.1:0"));
        for (topic, view) in [("credits", "credited"), ("debits", "debited")] {
            node.must(&format!("topic create {topic} --partitions 3"));
            let statements = format!(
                "CREATE SOURCE {topic} (id INT, n INT);
                CREATE MATERIALIZED VIEW {view} AS SELECT count(*) AS moves, coalesce(sum(n), 0) AS n FROM {topic}"
            );
            succeeded(sql(&node, &["--wait"], &statements));
        }
        let (is_done, mut session) = (std::cell::Cell::new(false), indexed(&node.address));
        let check = async {
            let (began, mut counts) = (Instant::now(), BTreeSet::new());
            let mut queries = &QUERIES[..];
            while counts.len() < 40 {
                assert!(began.elapsed() < MAX_WAIT, "{counts:?}");
                for query in queries {
                    let answer = match ask(&mut session, query).await {
                        // Two busy views may have no common moment. A topic always has one with a view.
                        Err(it) if *query == QUERIES[0] && it.contains("commit separately") => {
                            queries = &QUERIES[1..];
                            continue;
                        }
                        answer => answer.unwrap(),
                    };
                    let (moves, sum) = answer.values.split_once(' ').unwrap();
                    assert_eq!(sum, "0", "{query}: {answer:?}");
                    counts.insert(moves.to_owned());
                }
            }
            is_done.set(true);
        };
        let (sent, ()) = futures::join!(
            overlap(&node.address, ["credits", "debits"], || is_done.get()),
            check
        );
        let last = succeeded(sql(&node, &["--wait"], QUERIES[0]));
        assert_eq!(last.out.trim(), format!("{}\t0", sent / 3));
    });
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_view_and_a_sink_name_the_open_transaction_that_they_wait_for() {
    block_on(async || {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::spawn(Node::server(dir.path(), "127.0.0.1:0"));
        node.must("topic create moves --partitions 1");
        let statements = format!(
            "CREATE SOURCE moves (id INT, n INT);
            CREATE MATERIALIZED VIEW total AS SELECT count(*) AS moves FROM moves;
            CREATE SINK copy FROM moves WITH (connector = 'sqlite', path = '{}', table = 'moves')",
            dir.path().join("copy.db").display()
        );
        succeeded(sql(&node, &["--wait"], &statements));
        let cluster = Cluster::connect(options(&node.address)).await.unwrap();
        let mut long = claim(&cluster, "long").await;
        send(&mut long, ("moves", 0), 1, 1).await;
        let waiting = || {
            let jobs = sql(&node, &[], "SHOW JOBS").out;
            jobs.matches("an open transaction in moves-0").count()
        };
        until("both to name it", || waiting() == 2);
        commit(&mut long).await;
        until("both to go on", || waiting() == 0);
    });
}
