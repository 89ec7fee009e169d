//! `DROP`, `RENAME`, `DELETE` and `CREATE` over a dropped view. In a case, `#` stands for a suffix that makes its names unique.

use std::fmt::Write;

use mainstem_client::{
    Cluster, ClusterOptions, NewRecord, TransactionOutcome, TransactionalWriter, WriterOptions,
};
use mainstem_protocol::ApiKey;

use super::{CHANGES, Victim, expire, rows, start};
use crate::connect::until;
use crate::node::Node;
use crate::psql::Client;
use crate::secured::{fails, succeeded};
use crate::sql::sql;
use crate::terminal::Terminal;

const VIEW: &str = "CREATE SOURCE s# (k TEXT, n BIGINT); INSERT INTO s# VALUES ('a', 1), ('a', 2);
    CREATE MATERIALIZED VIEW v# AS SELECT k, sum(n) AS n FROM s# GROUP BY k;";
const READER: &str = "CREATE MATERIALIZED VIEW w# AS SELECT sum(n) AS n FROM v#;";
/// It leaves the topic `u#` with the rows 7 and 14.
const DROPPED: &str = "CREATE MATERIALIZED VIEW u# AS SELECT n * 7 AS n FROM s#; SELECT * FROM u#;
    DROP MATERIALIZED VIEW u#;";
const CASCADE: &str = "DROP MATERIALIZED VIEW v# CASCADE";
const RENAME: &str = "ALTER MATERIALIZED VIEW v# RENAME TO u#";
/// It could read the state of the old `v#`.
const NEW_V: &str =
    "CREATE MATERIALIZED VIEW v# AS SELECT k, sum(n) AS n FROM s# WHERE n > 1 GROUP BY k";
const NEW_U: &str =
    "CREATE MATERIALIZED VIEW u# AS SELECT k, sum(n) AS n FROM s# WHERE n > 1 GROUP BY k";

/// One run of a case.
struct Scene<'a> {
    node: &'a Node,
    suffix: String,
}

impl Scene<'_> {
    fn text(&self, text: &str) -> String {
        text.replace('#', &self.suffix)
    }

    #[track_caller]
    fn rows(&self, script: &str) -> String {
        rows(self.node, &self.text(script))
    }

    fn begin(&self, statement: &str, steps: &'static [ApiKey]) -> Victim {
        let command = self.node.command(&["sql", "-e", &self.text(statement)]);
        Victim::start(self.node, command, steps)
    }

    /// The first words of a listing that have the suffix, without it.
    fn names(&self, listing: &str) -> String {
        let names = listing.lines().flat_map(|it| it.split_whitespace().next());
        let names = names.filter(|it| it.contains(&self.suffix));
        let mut names = Vec::from_iter(names.map(|it| it.replace(&self.suffix, "")));
        names.sort();
        names.join(" ")
    }

    fn definitions(&self) -> String {
        self.names(&succeeded(sql(self.node, &[], "SHOW TABLES")).out)
    }

    fn topics(&self) -> String {
        self.names(&self.node.must("topic list --internal").out)
    }

    /// The definitions, and the records that a statement could destroy.
    fn state(&self) -> [String; 3] {
        let records = |it| {
            self.node
                .run(&self.text(&format!("consume {it}# --until-end")))
        };
        [self.definitions(), records("u").out, records("v").out]
    }
}

struct Crash {
    prepare: fn(&Scene<'_>),
    statement: &'static str,
    /// False if a crash may leave something between the old and the new state.
    is_atomic: bool,
    /// The topics after the statement.
    topics: &'static str,
    /// A script that runs afterwards, and its rows.
    probe: (&'static [&'static str], &'static str),
}

/// Kills the statement before each of its steps, and runs it again.
fn check_crashes(case: &Crash) {
    let dir = tempfile::tempdir().unwrap();
    let node = &start(dir.path(), &[]);
    for count in 0.. {
        let suffix = format!("_{count}x");
        let scene = Scene { node, suffix };
        (case.prepare)(&scene);
        let old = scene.state();
        let mut victim = scene.begin(case.statement, CHANGES);
        let Some(step) = victim.hold_after(count) else {
            succeeded(victim.finish());
            return assert!(count > 1, "the proxy has seen too few steps");
        };
        drop(victim);
        let (crashed, at) = (scene.state(), (step.api, &step.name));
        scene.rows(case.statement);
        let new = scene.state();
        let is_whole = crashed == old || crashed == new;
        assert!(is_whole || !case.is_atomic, "{at:?}: {crashed:?}");
        assert_eq!(scene.topics(), case.topics, "{at:?}");
        assert_eq!(scene.rows(&case.probe.0.join(";")), case.probe.1, "{at:?}");
    }
}

const GROW: &str = "INSERT INTO s# VALUES ('a', 4)";

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_crashed_cascade_drops_all_or_nothing() {
    check_crashes(&Crash {
        prepare: |it| drop(it.rows(&[VIEW, READER].concat())),
        statement: CASCADE,
        is_atomic: true,
        topics: "s v w",
        probe: (&[NEW_V, GROW, "SELECT n FROM v#"], "6"),
    });
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_crashed_drop_of_a_table_can_be_repeated() {
    check_crashes(&Crash {
        prepare: |it| {
            let mut client = Client::log_in(it.node);
            let create = it.text("CREATE TABLE t# (n INT); INSERT INTO t# VALUES (1)\0");
            client.send(b"Q", create.as_bytes());
            assert!(client.responses(b'Z').ends_with("C C ZI"));
        },
        statement: "DROP TABLE IF EXISTS t#",
        is_atomic: true,
        topics: "__mainstem_trash.t",
        probe: (&["CREATE VIEW t# AS SELECT 1", "SELECT * FROM t#"], "1"),
    });
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_crashed_rename_keeps_both_topics() {
    check_crashes(&Crash {
        prepare: |it| drop(it.rows(&[VIEW, DROPPED].concat())),
        statement: RENAME,
        is_atomic: true,
        topics: "__mainstem_trash.u mainstem.u.state s u",
        probe: (&[GROW, "SELECT n FROM u#"], "7"),
    });
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_crashed_create_over_a_dropped_view_can_be_repeated() {
    check_crashes(&Crash {
        prepare: |it| drop(it.rows(&[VIEW, DROPPED].concat())),
        statement: NEW_U,
        is_atomic: false,
        topics: "__mainstem_trash.u mainstem.u.state mainstem.v.state s u v",
        probe: (&[GROW, "SELECT n FROM u#"], "6"),
    });
}

struct Race {
    setup: &'static [&'static str],
    statement: &'static str,
    steps: &'static [ApiKey],
    /// It runs while the statement is held.
    rival: &'static str,
    /// It gets whether the statement and its rival have succeeded.
    check: fn(&Scene<'_>, [bool; 2]),
}

/// Runs the rival before each step of the statement.
fn check_races(cases: &[Race]) {
    let dir = tempfile::tempdir().unwrap();
    let node = &start(dir.path(), &[]);
    for (number, case) in cases.iter().enumerate() {
        for count in 0.. {
            let suffix = format!("_{number}_{count}x");
            let scene = Scene { node, suffix };
            scene.rows(&case.setup.concat());
            let mut victim = scene.begin(case.statement, case.steps);
            let Some(step) = victim.hold_after(count) else {
                succeeded(victim.finish());
                assert!(count > 0, "the proxy has seen no step");
                break;
            };
            let rival = sql(node, &[], &scene.text(case.rival));
            step.release();
            let done = [victim.finish(), rival];
            (case.check)(&scene, done.map(|it| it.code == Some(0)));
        }
    }
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_cascade_that_meets_a_new_reader_drops_nothing() {
    check_races(&[Race {
        setup: &[VIEW, READER],
        statement: CASCADE,
        steps: &[ApiKey::EndTxn],
        rival: "CREATE VIEW x# AS SELECT k FROM v#",
        check: |it, [is_dropped, _]| {
            assert_eq!(it.definitions().contains('w'), !is_dropped);
            assert_eq!(it.rows("SELECT n FROM v#"), "3");
        },
    }]);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_drop_never_mixes_its_state_with_a_new_view() {
    check_races(&[Race {
        setup: &[VIEW],
        statement: CASCADE,
        steps: CHANGES,
        rival: NEW_V,
        check: |it, [is_dropped, _]| {
            assert!(is_dropped);
            assert_eq!(it.rows(&[NEW_V, GROW, "SELECT n FROM v#"].join(";")), "6");
        },
    }]);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_rename_that_loses_a_race_deletes_nothing() {
    let race = |rival, check| Race {
        setup: &[VIEW, DROPPED],
        statement: RENAME,
        steps: CHANGES,
        rival,
        check,
    };
    check_races(&[
        race(NEW_U, |it, done| {
            assert_eq!(done, [false, true]);
            assert_eq!(it.rows("SELECT n FROM v#; SELECT n FROM u#"), "3 2");
        }),
        race(READER, |it, done| {
            assert_eq!(done, [false, true]);
            assert_eq!(it.rows("SELECT n FROM v#; SELECT n FROM u#"), "3 7 14");
        }),
    ]);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_delete_keeps_a_row_that_is_updated_meanwhile() {
    check_races(&[Race {
        setup: &["CREATE TABLE t# (k TEXT PRIMARY KEY, n INT);
            INSERT INTO t# VALUES ('a', 0), ('b', 0), ('c', 1)"],
        statement: "DELETE FROM t# WHERE n = 0",
        steps: &[ApiKey::Produce],
        rival: "INSERT INTO t# VALUES ('a', 2)",
        check: |it, done| {
            assert_eq!(done, [true, true]);
            assert_eq!(it.rows("SELECT * FROM t# ORDER BY k"), "a 2 c 1");
        },
    }]);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn an_update_that_another_overtakes_runs_again() {
    check_races(&[Race {
        setup: &["CREATE TABLE t# (k TEXT PRIMARY KEY, n INT); INSERT INTO t# VALUES ('a', 0)"],
        statement: "UPDATE t# SET n = n + 1",
        steps: &[ApiKey::InitProducerId, ApiKey::Produce],
        rival: "UPDATE t# SET n = n + 10",
        check: |it, done| {
            assert_eq!(done, [true, true]);
            assert_eq!(it.rows("SELECT n FROM t#"), "11");
        },
    }]);
}

#[tokio::test]
#[ignore = "slow: `cargo tests` runs all tests"]
async fn a_delete_sends_nothing_while_a_transaction_is_open() {
    let dir = tempfile::tempdir().unwrap();
    let node = &start(dir.path(), &[]);
    rows(
        node,
        "CREATE TABLE t (k BIGINT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 0)",
    );
    let options = ClusterOptions {
        bootstrap: node.address.clone(),
        ..ClusterOptions::default()
    };
    let (cluster, topic) = (Cluster::connect(options).await.unwrap(), "t".into());
    let mut writer = TransactionalWriter::claim(&cluster, "other", WriterOptions::default())
        .await
        .unwrap();
    let update = NewRecord::new(&topic, Some(b"1"), Some(br#"{"k":1,"n":2}"#));
    writer.append(update).await.unwrap().await.unwrap();
    // The proxy has its own runtime.
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let command = node.command(&["sql", "-e", "DELETE FROM t WHERE n = 0"]);
            let mut victim = Victim::start(node, command, &[ApiKey::ListOffsets, ApiKey::Produce]);
            let mut looks = 0..100;
            victim.hold(|it| it.api == ApiKey::Produce || looks.next().is_none());
            assert!(looks.is_empty());
        });
    });
    assert!(matches!(
        writer.commit().await,
        TransactionOutcome::Committed
    ));
    until("the update", || rows(node, "SELECT n FROM t") == "2");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_delete_that_fails_or_crashes_removes_no_row() {
    let dir = tempfile::tempdir().unwrap();
    let node = &start(dir.path(), &[]);
    let suffix = String::new();
    let scene = Scene { node, suffix };
    let (delete, count) = ("DELETE FROM t WHERE n = 0", "SELECT count(*) FROM t");
    // Several batches of tombstones. The last key doesn't compress, and is too large for the lower limit.
    let noise = (1..20_000_u64).fold(String::new(), |mut all, it| {
        write!(all, "{:x}", it.wrapping_mul(0x9e37_79b9_7f4a_7c15)).unwrap();
        all
    });
    let keys = (0..20)
        .map(|it| format!("{it:010}").repeat(10_000))
        .chain([format!("z{noise}")]);
    let values = String::from_iter(keys.map(|key| format!("{key}|{{\"k\":\"{key}\",\"n\":0}}\n")));
    node.must("topic create t --set cleanup.policy=compact");
    succeeded(node.run_with(&["produce", "t", "--key-separator", "|"], &values));
    scene.rows("CREATE TABLE t (k TEXT PRIMARY KEY, n INT); INSERT INTO t VALUES ('good', 1)");

    node.must("topic alter t --set max.message.bytes=150000");
    let refused = node.command(&["sql", "-e", delete]);
    fails(refused, 1, &["MESSAGE_TOO_LARGE"]);
    assert_eq!(scene.rows(count), "22");
    node.must("topic alter t --set max.message.bytes=1048576");

    let end = || {
        node.must("consume t --until-end --uncommitted")
            .lines()
            .len()
    };
    let (before, mut victim) = (end(), scene.begin(delete, &[ApiKey::Produce]));
    let step = victim.hold(|_| end() > before);
    drop(victim);
    assert!(step.is_some());
    assert_eq!(scene.rows(count), "22");
    assert_eq!(scene.rows(&format!("{delete}; SELECT * FROM t")), "good 1");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn rows_from_an_expired_input_are_deleted_only_with_consent() {
    let dir = tempfile::tempdir().unwrap();
    let node = &start(dir.path(), &[]);
    let replace = NEW_V.replace("CREATE", "CREATE OR REPLACE");
    // A script confirms a replacement with `--yes`, and the loss of a dropped view's rows with its `DROP`.
    for (suffix, statement, view, old, flags) in [
        ("a", &*replace, "v#", "3", &["--yes"][..]),
        ("b", NEW_U, "u#", "7 14", &[]),
    ] {
        let suffix = suffix.to_owned();
        let scene = Scene { node, suffix };
        scene.rows(&[VIEW, DROPPED, "SELECT * FROM v#"].concat());
        expire(node, &scene.text("s#"), 1);
        let (statement, select) = (scene.text(statement), format!("SELECT n FROM {view}"));
        let loss = scene.text("records that topic s# no longer has");
        let mut terminal = Terminal::new();
        let mut asking = terminal
            .run(&node.command(&["sql", "-e", &statement]))
            .spawn()
            .unwrap();
        assert!(
            terminal
                .read_until(|it| it.contains("[y/N]"))
                .contains(&loss)
        );
        terminal.press("n\n");
        asking.wait().unwrap();
        assert_eq!(scene.rows(&select), old);
        assert!(succeeded(sql(node, flags, &statement)).err.contains(&loss));
        assert_eq!(scene.rows(&select), "2");
    }
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_new_version_that_rejects_more_records_asks_before_the_switch() {
    let dir = tempfile::tempdir().unwrap();
    let node = &start(dir.path(), &[]);
    let suffix = String::new();
    let scene = Scene { node, suffix };
    scene.rows(VIEW);
    node.run_with(&["produce", "s"], "broken");
    let replace = |word: &str, value: &str| {
        format!(
            "CREATE OR REPLACE {word} MATERIALIZED VIEW v AS SELECT k, sum({value}) AS n FROM s GROUP BY k"
        )
    };
    let (question, select) = ("rejects 1 of the records", "SELECT n FROM v");
    // The old version has rejected the broken record too.
    scene.rows(&replace("CONFIRMED", "n * 2"));
    let confirmed = node.command(&["sql", "-e", &replace("CONFIRMED", "10 / (n - 1)")]);
    fails(confirmed, 2, &[question, "zero"]);
    assert_eq!(scene.rows(select), "6");

    let confirmed = succeeded(sql(node, &["--yes"], &replace("", "10 / (n - 1)")));
    assert!(confirmed.err.contains(question), "{confirmed:?}");
    assert_eq!(scene.rows(select), "10");
    let letters = node.must("consume dlq.v --until-end").out;
    assert_eq!(letters, "broken\n{\"k\":\"a\",\"n\":1}\n");
    scene.rows(&replace("FORCE", "10 / (n - 2)"));
    assert_eq!(scene.rows(select), "-10");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_row_that_a_refilled_table_refuses_can_be_redriven() {
    let dir = tempfile::tempdir().unwrap();
    let (node, path) = (
        &start(&dir.path().join("data"), &[]),
        dir.path().join("a.db"),
    );
    let view = |factor| format!("MATERIALIZED VIEW v AS SELECT n * {factor} AS n FROM s");
    let create = format!(
        "CREATE SOURCE s (n BIGINT); INSERT INTO s VALUES (1), (2); CREATE {};
        CREATE SINK t FROM v WITH (connector = 'sqlite', path = '{}')",
        view(1),
        path.display()
    );
    rows(node, &create);
    let database = rusqlite::Connection::open(path).unwrap();
    let sum = || database.query_row("SELECT sum(n) FROM t", [], |row| row.get::<_, i64>(0));
    let refusal = "CREATE TRIGGER small BEFORE INSERT ON t WHEN new.n > 10 BEGIN SELECT raise(ABORT, 'large'); END";
    database.execute_batch(refusal).unwrap();

    let replace = format!("CREATE OR REPLACE {}", view(10));
    let unconfirmed = node.command(&["sql", "-e", &replace]);
    fails(unconfirmed, 2, &["new rows that it refuses go to the DLQ"]);
    assert_eq!(sum(), Ok(3));
    succeeded(sql(node, &["--yes", "--wait"], &replace));
    until("the refill", || sum() == Ok(10));
    database.execute_batch("DROP TRIGGER small").unwrap();
    until("the refused row", || {
        node.must("redrive t --yes");
        sum() == Ok(30)
    });
}
