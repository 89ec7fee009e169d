//! `reconcile` for the sinks and views of release 0.4.

use serde_json::Value;

use super::Shell;
use super::data::unpack;
use crate::connect::until;

#[track_caller]
fn must(shell: &Shell, line: &str, input: &str) -> String {
    let done = shell.run(line, input);
    assert_eq!(done.code, Some(0), "{line} {input}: {done:?}");
    done.out
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_repair_keeps_the_rows_beside_an_old_sink_that_is_created_again() {
    let mut shell = unpack("4/jobs.zip");
    let file = shell.dir.path().join("live.db");
    let database = rusqlite::Connection::open(&file).unwrap();
    let insert = "INSERT INTO live (customer, n, total) VALUES (99, 1, 1)";
    database.execute_batch(insert).unwrap();
    shell.start("--data-dir data -o log.retention.ms=-1 -o offsets.retention.minutes=2147483647");
    let create = format!(
        "DROP SINK live; CREATE SINK live FROM totals WITH (connector = 'sqlite', path = '{}')",
        file.display()
    );
    for statements in ["SELECT * FROM totals", &create] {
        must(&shell, "mainstem sql --wait --yes", statements);
        let done = shell.run("mainstem reconcile live --repair --yes --json", "");
        let count = "SELECT count(*) FROM live WHERE customer = 99";
        let count: i64 = database.query_row(count, [], |row| row.get(0)).unwrap();
        assert_eq!((done.code, count), (Some(3), 1), "{statements}: {done:?}");
        assert!(done.out.contains("release 0.4"), "{done:?}");
    }
}

/// No archive has a view of `_key`. So this stores a definition as release 0.4 does, before the view has a row.
#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn an_old_view_is_compared_in_its_spelling_of_keys() {
    let mut shell = Shell::new();
    shell.start("--data-dir data");
    let create = "CREATE SOURCE taps (n BIGINT);
        CREATE MATERIALIZED VIEW old AS SELECT _key AS k, sum(n) AS n FROM taps GROUP BY _key;
        CREATE MATERIALIZED VIEW new AS SELECT _key AS k, sum(n) AS n FROM taps GROUP BY _key";
    must(
        &shell,
        "mainstem topic create taps && mainstem sql --wait",
        create,
    );
    let read = "mainstem consume mainstem.definitions --until-end --committed --json";
    let records = must(&shell, read, "");
    let mut records = records.lines().map(|it| it.parse::<Value>().unwrap());
    let stored = records.rfind(|it| it["key"] == "old").unwrap();
    let old = stored["value"]
        .as_str()
        .unwrap()
        .replace(r#""has_raw_keys":false"#, r#""has_raw_keys":true"#);
    let produce = |topic| format!("mainstem produce {topic} --format=lines -K =");
    must(
        &shell,
        &produce("mainstem.definitions"),
        &format!("old={old}"),
    );
    shell.start("--data-dir data");
    must(&shell, &produce("taps"), "a\0={\"n\":1}");

    for (view, key) in [("old", "a\0"), ("new", "\\x6100")] {
        let row = must(
            &shell,
            "mainstem sql --wait --json",
            &format!("SELECT k FROM {view}"),
        );
        assert_eq!(row.parse::<Value>().unwrap()["k"], key);
        until(view, || {
            shell.run(&format!("mainstem reconcile {view}"), "").code == Some(0)
        });
    }
}
