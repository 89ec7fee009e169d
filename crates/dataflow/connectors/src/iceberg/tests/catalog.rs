//! Catalogues that are lost or stale, and tables that are dropped or new.

use std::fs;

use mainstem_plugin::{Error, Position, Sink};
use rusqlite::Connection;
use tempfile::TempDir;

use super::{open, rows, store};
use crate::fixtures::origin;

/// Steps, then the position of the last start, the values of `x` in `n.a`, and the start of the warning.
///
/// A list of tables starts a task, and `*` starts one with dynamic routes. A number is a commit of one row, at that position. With `!` it fails
/// at the table `n.b`, with `?` it needs a retry, and with `#` it fails for good. `=` stores a position without rows.
#[rustfmt::skip]
const CASES: &[(&str, Option<i64>, &str, &str)] = &[
    ("a 1 2 lose a", Some(2), "1 2", ""),
    ("* 1 2 lose * 3", Some(2), "1 2 3", ""),
    ("a,b 1 save 2 3 restore a,b 4", Some(3), "1 2 3 4", ""),
    ("a save 1 restore a", Some(1), "1", ""),
    ("a 1 =5 lose a", Some(5), "1", ""),
    ("a 1 2 =1 lose a", Some(1), "1 2", ""),
    // The task runs meanwhile.
    ("a 1 save 2 restore 3? a 3", Some(2), "1 2 3", ""),
    ("a 1 lose 2? a 2", Some(1), "1 2", ""),
    // The lake has metadata of a commit that only one table got.
    ("a,b 1 2! lose a,b 2", Some(1), "1 2", ""),
    ("a,b 1 2 tear lose a,b 2", Some(1), "1 2", ""),
    // Only the table has the positions.
    ("a 1 2 forget a", Some(2), "1 2", ""),
    ("a 1 2 =1 forget a", Some(1), "1 2", ""),
    ("a 1 b 1 2 a", Some(1), "1", ""),
    // Dropped and new tables.
    ("a 1 2 drop a 1", None, "1", ""),
    ("a 1 save drop a restore a 2", None, "2", ""),
    ("b 1 2 a 1", None, "1", ""),
    ("b 1 2 rename a 3", Some(2), "1 2 3", ""),
    ("a 1 a drop 2# a 1", None, "1", ""),
    ("a =5 a 6", Some(5), "6", ""),
    ("a,b 1 drop a,b 2 a,b", Some(2), "2", "table n.a: it may lack"),
    ("b 1 a,b 2", Some(1), "2", "table n.a: it may lack"),
    ("* 1 drop * 2", Some(1), "2", "table n.a: it may lack"),
    ("a,b 1 drop a,b =-1 a,b 1", Some(-1), "1", ""),
    // Release 232022b5 didn't store the tables of a connector.
    ("a 1 =5 unbind a", Some(5), "1", ""),
    ("a 1 unbind drop a 2", None, "2", ""),
];

#[tokio::test]
async fn positions_follow_their_tables() {
    for (steps, position, values, warning) in CASES {
        let dir = TempDir::new().unwrap();
        let (mut task, mut found) = (None::<Box<dyn Sink>>, None);
        for step in steps.split(' ') {
            if let "a" | "b" | "a,b" | "*" = step {
                let (sink, position) = open(&dir, &options(step)).await;
                (task, found) = (Some(sink), position);
            } else if step.contains(|letter: char| letter.is_ascii_digit()) {
                commit(&dir, task.as_deref_mut().unwrap(), step, steps).await;
            } else {
                damage(&dir, step);
            }
        }
        let expected = values.split(' ').map(|x| format!("{{to: n.a, x: {x}}}"));
        assert_eq!(found, *position, "{steps}");
        assert_eq!(
            rows(&dir).await,
            Vec::from_iter(expected).join(" "),
            "{steps}"
        );
        let text = task.unwrap().warning().unwrap_or_default();
        assert!(text.starts_with(warning), "{steps}: {text}");
        assert_eq!(text.is_empty(), warning.is_empty(), "{steps}: {text}");
    }
}

#[tokio::test]
async fn a_task_reads_its_positions_again_after_another_has_found_a_new_table() {
    let dir = TempDir::new().unwrap();
    let (mut old, _) = open(&dir, "~s=n.a").await;
    store(&mut *old, "{'x':1}").await.unwrap();
    // This is what the claim of a task with other partitions does.
    let clear = "UPDATE mainstem_connector_positions SET next_offset = NULL";
    run(&dir, clear);
    let late = store(&mut *old, "{'x':2}").await;
    assert!(matches!(late, Err(Error::Retry(_))), "{late:?}");
}

fn options(tables: &str) -> String {
    match tables {
        "*" => "~s.dynamic-enabled=true ~s.route-field=to".to_owned(),
        _ => format!("~s=n.{}", tables.replace(',', ",n.")),
    }
}

async fn commit(dir: &TempDir, sink: &mut dyn Sink, step: &str, steps: &str) {
    let next: i64 = step.trim_matches(['=', '!', '?', '#']).parse().unwrap();
    if !step.starts_with('=') {
        let value = format!(r#"{{"to":"n.a","x":{next}}}"#);
        let record = crate::fixtures::record("null", &value);
        sink.put(origin(next - 1), record).unwrap();
    }
    if step.ends_with('!') {
        let fail = "CREATE TRIGGER fail AFTER UPDATE ON iceberg_tables WHEN new.table_name = 'b' BEGIN SELECT raise(ABORT, 'failed'); END";
        run(dir, fail);
    }
    let partition = origin(0).partition;
    let outcome = sink.commit(&[Position { partition, next }]).await;
    let is_expected = match outcome {
        Ok(_) => !step.ends_with(['!', '?', '#']),
        Err(Error::Retry(_)) => step.ends_with('?'),
        Err(_) => step.ends_with(['!', '#']),
    };
    assert!(is_expected, "{steps}: {step}: {outcome:?}");
}

fn damage(dir: &TempDir, step: &str) {
    let [catalog, saved] = ["catalog.db", "saved.db"].map(|name| dir.path().join(name));
    match step {
        "lose" => fs::remove_file(catalog).unwrap(),
        "save" => drop(fs::copy(catalog, saved).unwrap()),
        "restore" => drop(fs::copy(saved, catalog).unwrap()),
        "tear" => {
            let files = fs::read_dir(dir.path().join("_catalog.backups/catalog.db")).unwrap();
            let files = files.map(|file| file.unwrap().path());
            let newest = files.max_by_key(|path| (path.as_os_str().len(), path.clone()));
            fs::write(newest.unwrap(), "{\"version\":1,").unwrap();
        }
        "drop" => run(dir, "DELETE FROM iceberg_tables WHERE table_name = 'a'"),
        "rename" => run(dir, "UPDATE iceberg_tables SET table_name = 'a'"),
        "unbind" => run(dir, "DROP TABLE mainstem_connector_tables"),
        "forget" => run(
            dir,
            "DROP TABLE mainstem_connector_tables; DROP TABLE mainstem_connector_positions",
        ),
        other => panic!("unknown step {other}"),
    }
}

fn run(dir: &TempDir, sql: &str) {
    let catalog = Connection::open(dir.path().join("catalog.db")).unwrap();
    catalog.execute_batch(sql).unwrap();
}
