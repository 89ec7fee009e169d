//! Undeclared topics, plain views, `INSERT ... VALUES`, `DELETE` and `CREATE OR REPLACE`.

use std::path::Path;

use crate::node::{Node, run};
use crate::secured::{Secured, fails, succeeded};
use crate::terminal::Terminal;

/// `>` starts SQL, and `$` a command, whose input follows `<` with a line for each word.
/// The next lines are its output, a part of its error (`!`), or a part of its messages (`~`).
fn play(dir: &Path, transcript: &str) -> Node {
    let node = Node::start(&dir.join("data"));
    let transcript = transcript.replace("DIR", dir.to_str().unwrap());
    let lines: Vec<&str> = transcript.lines().filter(|line| !line.is_empty()).collect();
    for step in lines.chunk_by(|_, next| !next.starts_with(['>', '$'])) {
        let done = match step[0].split_at(2) {
            ("> ", sql) => node.run_with(&["sql", "--wait"], sql),
            (_, command) => {
                let (command, input) = command.split_once(" < ").unwrap_or((command, ""));
                node.run_with(
                    &Vec::from_iter(command.split(' ')),
                    &input.replace(' ', "\n"),
                )
            }
        };
        let (notes, rows): (Vec<&str>, Vec<&str>) = step[1..]
            .iter()
            .partition(|line| line.starts_with(['!', '~']));
        let out = done.out.replace('\t', " ");
        let is_right = (done.code != Some(0)) == notes.iter().any(|note| note.starts_with('!'))
            && notes.iter().all(|note| done.err.contains(&note[2..]))
            && out.lines().map(str::trim_end).eq(rows);
        assert!(is_right, "{step:#?}\n{done:?}");
    }
    node
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_job_matches_its_columns_or_names_the_remedy() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/jobs.txt"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn topics_need_no_declaration() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/undeclared.txt"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_replacement_keeps_its_state_unless_records_have_failed() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/kept_state.txt"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn views_are_complete_after_a_switch_under_load() {
    let dir = tempfile::tempdir().unwrap();
    let view = |name: &str, query: &str| format!("MATERIALIZED VIEW {name} AS SELECT k, {query};");
    let base = |n| view("base", &format!("count(*) + {n} AS n FROM s GROUP BY k"));
    let readers = (0..6).map(|at| format!("CREATE {}", view(&format!("v{at}"), "n FROM base")));
    let all = format!("CREATE {}{}", base(0), readers.collect::<String>());
    let source = "CREATE SOURCE s (k INT); INSERT INTO s VALUES (1)";
    let node = play(
        dir.path(),
        &format!("> {source}; {all} SELECT n FROM v5\n1"),
    );
    std::thread::scope(|scope| {
        let replacements = scope.spawn(|| {
            for n in 1..3 {
                let replace = format!("CREATE OR REPLACE FORCE {}", base(n));
                let done = node.run_with(&["sql"], &format!("{replace} SELECT k FROM v5"));
                assert_eq!(done.out.trim(), "1", "{done:?}");
                assert!(!done.err.contains("warning"), "{done:?}");
            }
        });
        while !replacements.is_finished() {
            node.run_with(&["produce", "s"], "{\"k\":1}\n");
        }
    });
}

#[test]
fn queries_take_quoted_capitals_and_a_limit_of_changes() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/queries.txt"));
}

#[test]
fn rows_are_inserted_and_deleted_under_the_keys_of_their_topic() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/writes.txt"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_guessed_type_widens_and_a_declared_one_stays() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/widening.txt"));
    let copy = rusqlite::Connection::open(dir.path().join("live.db")).unwrap();
    let sum = copy.query_row("SELECT sum(n) FROM s", [], |row| row.get(0));
    assert_eq!(sum, Ok(8.5));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_replacement_rebuilds_its_readers() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/replace.txt"));
    let copy = rusqlite::Connection::open(dir.path().join("live.db")).unwrap();
    let all = "SELECT group_concat(k || n ORDER BY k) FROM s";
    let rows = copy.query_row(all, [], |row| row.get(0));
    assert_eq!(rows, Ok("a10,b20,c30".to_owned()));
    let sum = copy.query_row("SELECT sum(id + n) FROM report", [], |row| row.get(0));
    assert_eq!(sum, Ok(6_000_000_016_i64));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_replacement_names_what_it_would_lose() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/losses.txt"));
    let copy = rusqlite::Connection::open(dir.path().join("live.db")).unwrap();
    let rows = copy.query_row("SELECT group_concat(k || n) FROM copy", [], |row| {
        row.get(0)
    });
    assert_eq!(rows, Ok("b7".to_owned()));
}

#[test]
fn habits_from_other_databases_work_or_name_the_remedy() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/habits.txt"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_view_names_the_columns_that_lose_their_capitals() {
    let dir = tempfile::tempdir().unwrap();
    let table = rusqlite::Connection::open(dir.path().join("live.db")).unwrap();
    table
        .execute_batch("CREATE TABLE s (voter PRIMARY KEY, n)")
        .unwrap();
    let node = play(dir.path(), include_str!("sql_statements/capitals.txt"));
    let kept = r#"CREATE MATERIALIZED VIEW kept AS SELECT userid AS "userId", n FROM votes"#;
    let done = node.run_with(&["sql"], kept);
    assert!(
        done.code == Some(0) && !done.err.contains("lower case"),
        "{done:?}"
    );
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_drop_deletes_a_topic_only_on_request() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/drops.txt"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_truncate_reaches_views_and_sinks_or_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/truncate.txt"));
    let copy = rusqlite::Connection::open(dir.path().join("live.db")).unwrap();
    let rows = copy.query_row("SELECT group_concat(id) FROM copy", [], |row| row.get(0));
    assert_eq!(rows, Ok("3".to_owned()));
}

#[test]
fn a_table_with_only_a_key_takes_the_columns_of_its_topic() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/keyed.txt"));
}

#[test]
fn a_field_without_a_column_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let (long, many) = (
        "q".repeat(129),
        (0..200).map(|at| format!(r#","c{at}":{at}"#)),
    );
    let record = format!(r#"{{"a\nb":5,"{long}":6{}}}"#, String::from_iter(many));
    let warnings = r#"~ "a\nb", because its name has a line break
~ because its name has more than 128 bytes
~ "c198" and all later fields"#;
    let sink = |name| {
        format!(
            "> CREATE SINK {name} FROM t WITH (connector = 'sqlite', path = 'DIR/{name}.db')\n{warnings}"
        )
    };
    let steps = [
        format!("$ produce t --format json < {record}\n{warnings}"),
        format!("> SELECT * FROM t LIMIT 0\n{warnings}"),
        sink("first"),
        sink("second"),
        format!("> CREATE MATERIALIZED VIEW v AS SELECT * FROM t\n{warnings}"),
        format!("$ reconcile second\n! can't tell\n{warnings}"),
    ];
    let node = play(dir.path(), &steps.join("\n"));
    let declared = format!(
        "CREATE SOURCE d (\"a\nb\" INT, {long} INT, c199 INT) WITH (topic = 't'); SELECT * FROM d"
    );
    assert_eq!(node.run_with(&["sql"], &declared).out, "5\t6\t199\n");
}

#[test]
fn a_binary_key_has_one_spelling() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let records = "\0\0\0\0\0\0\0\x01|{\"n\":1}\na\x01é|{\"n\":2}\n";
    node.run_with(&["produce", "t", "--key-separator", "|"], records);
    let rows = [r#"{"k":"\\x0000000000000001"}"#, r#"{"k":"a\u0001é"}"#];
    crate::sql::check(&node, "SELECT _key AS k FROM t", &rows);
    let view = "CREATE MATERIALIZED VIEW v AS SELECT _key AS k FROM t; SELECT k FROM v";
    crate::sql::check(&node, view, &rows);
}

#[test]
fn names_can_be_changed_dropped_and_used_again() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/names.txt"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_view_keeps_the_version_of_its_functions() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/functions.txt"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_view_equals_its_query_or_warns() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/lasting.txt"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_sale_before_its_product_counts() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/joins.txt"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_table_takes_updates_and_new_columns() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/updates.txt"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_view_can_store_all_rows_of_loaded_files() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/loaded.txt"));
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn columns_follow_renamed_and_wider_fields_at_any_depth() {
    let dir = tempfile::tempdir().unwrap();
    play(dir.path(), include_str!("sql_statements/evolution.txt"));
}

#[test]
fn the_shell_completes_describes_and_asks() {
    let dir = tempfile::tempdir().unwrap();
    let node = play(
        dir.path(),
        "$ produce orders < {\"amount\":21}\n> CREATE MATERIALIZED VIEW v AS SELECT amount FROM orders",
    );
    let (mut terminal, mut command) = (Terminal::new(), node.command(&["sql", "--wait"]));
    command
        .env("TERM", "xterm")
        .env("XDG_STATE_HOME", dir.path());
    let mut shell = terminal.run(&command).spawn().unwrap();
    let replace = "CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT amount * 201 AS n FROM ord\t; SELECT * FROM v;\r";
    for (keys, wanted, prompt) in [
        ("", "Tab completes", "sql> "),
        ("\\d ord\t\r", "BIGINT", "sql> "),
        (replace, "rebuild the view v", "[y/N] "),
        ("\r", "not confirmed", "sql> "),
        (replace, "rebuild the view v", "[y/N] "),
        ("y\r", "4221", "sql> "),
    ] {
        terminal.press(keys);
        terminal.read_until(|shown| {
            shown
                .split_once(wanted)
                .is_some_and(|(_, rest)| rest.contains(prompt))
        });
    }
    terminal.press("\\q\r");
    assert!(shell.wait().unwrap().success());
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn each_statement_needs_the_rights_for_what_it_does() {
    let dir = tempfile::tempdir().unwrap();
    let secured = Secured::start(dir.path(), &[]);
    secured.add_user("ann");
    for topic in ["orders", "secret"] {
        secured.must(&format!("topic create {topic}"));
        succeeded(run(
            secured.admin(&format!("produce {topic}")),
            "{\"n\":7}\n",
        ));
    }
    secured.must("acl allow ann read orders");
    let sql = |statement: &str| {
        let file = dir.path().join("admin.properties");
        let mut command = secured.user(
            "ann",
            &format!("sql --wait --yes --command-config {}", file.display()),
        );
        command.args(["-e", statement]);
        command
    };
    let out = |statement: &str| succeeded(run(sql(statement), "")).out;
    let refused = |statement: &str, why: &str| fails(sql(statement), 1, &[why]);
    assert_eq!(out("SELECT * FROM orders"), "7\n");
    for start in [
        "SELECT * FROM",
        "DESCRIBE",
        "CREATE VIEW p AS SELECT * FROM",
        "DELETE FROM",
    ] {
        refused(&format!("{start} secret"), "there is no source");
    }
    refused("SELECT * FROM secrat", "CREATE SOURCE secrat");
    refused("INSERT INTO orders VALUES (1)", "WRITE on topic orders");
    succeeded(run(
        secured.admin("sql"),
        "CREATE VIEW hidden AS SELECT * FROM secret; CREATE VIEW shown AS SELECT * FROM orders",
    ));
    refused("SELECT * FROM hidden", "there is no source");
    refused("CREATE OR REPLACE VIEW hidden AS SELECT 1", "is taken");
    refused("CREATE OR REPLACE VIEW shown AS SELECT 1", "only its owner");
    for start in ["CREATE", "CREATE OR REPLACE"] {
        let statement = format!("{start} VIEW later AS SELECT 1");
        refused(&statement, "CREATE on topic later");
    }
    secured.must("acl allow ann create later");
    out("CREATE VIEW later AS SELECT 1");
    hiding_a_topic_needs_its_rights(&secured, &sql);
    for grant in "read v,write v,create v,write dlq.v,create dlq.v,write orders".split(',') {
        secured.must(&format!("acl allow ann {grant}"));
    }
    out("INSERT INTO orders VALUES (1); CREATE MATERIALIZED VIEW v AS SELECT n FROM shown");
    let replace = |factor| {
        format!(
            "CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT n * {factor} AS n FROM shown; SELECT * FROM v"
        )
    };
    refused(&replace(2), "DELETE on topic v");
    secured.must("acl allow ann delete v");
    assert_eq!(out(&replace(2)), "14\n2\n");
    succeeded(run(
        secured.admin("sql"),
        "CREATE MATERIALIZED VIEW w AS SELECT n FROM v",
    ));
    refused(&replace(3), "something that you may not see uses v");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn deleting_records_needs_the_right_to_delete_their_topic() {
    let dir = tempfile::tempdir().unwrap();
    let secured = Secured::start(dir.path(), &[]);
    secured.add_user("ann");
    for topic in ["own", "file", "secret"] {
        secured.must(&format!("topic create {topic}"));
        succeeded(run(
            secured.admin(&format!("produce {topic}")),
            "{\"n\":7}\n",
        ));
    }
    for grant in ["read own", "write own", "read file"] {
        secured.must(&format!("acl allow ann {grant}"));
    }
    let sql = |statement: &str| {
        let file = dir.path().join("admin.properties");
        let mut command = secured.user("ann", &format!("sql --command-config {}", file.display()));
        command.args(["-e", statement]);
        command
    };
    succeeded(run(sql("CREATE SOURCE own (n INT)"), ""));
    for (statement, why) in [
        ("DROP SOURCE own DELETE TOPIC", "DELETE on topic own"),
        ("TRUNCATE own", "DELETE on topic own"),
        ("TRUNCATE secret", "there is no source"),
        (
            "CREATE TABLE keyed (PRIMARY KEY (n)) WITH (topic = 'secret')",
            "READ on topic secret",
        ),
        (
            "CREATE TABLE file (n INT PRIMARY KEY); TRUNCATE file",
            "WRITE on topic file",
        ),
        (
            "DROP TABLE file; DROP TABLE file DELETE TOPIC",
            "DELETE on topic file",
        ),
        ("DROP TABLE secret DELETE TOPIC", "there is no \"secret\""),
    ] {
        fails(sql(statement), 1, &[why]);
    }
    secured.must("acl allow ann delete own");
    succeeded(run(
        secured.admin("sql"),
        "CREATE MATERIALIZED VIEW hidden AS SELECT n FROM own",
    ));
    fails(
        sql("TRUNCATE own"),
        1,
        &["a job that you may not see uses own"],
    );
    succeeded(run(secured.admin("sql"), "DROP MATERIALIZED VIEW hidden"));
    let allowed = "SELECT n FROM own; TRUNCATE own; SELECT n FROM own; DROP SOURCE own DELETE TOPIC; SHOW TOPICS";
    assert_eq!(succeeded(run(sql(allowed), "")).out, "7\nfile\t1\t\n");
}

fn hiding_a_topic_needs_its_rights(secured: &Secured, sql: &dyn Fn(&str) -> std::process::Command) {
    let takeover = "CREATE SOURCE payouts (n BIGINT) WITH (topic = 'orders')";
    secured.must("topic create payouts");
    for right in ["create", "read", "write"] {
        let why = format!("{} on topic payouts", right.to_uppercase());
        fails(sql(takeover), 1, &[&why]);
        secured.must(&format!("acl allow ann {right} payouts"));
    }
    succeeded(run(sql(takeover), ""));
}
