//! Records, and the rows that they leave in a lake. `interop/connect` reads such tables with other programs.

mod catalog;
mod upserts;

use mainstem_plugin::{Error, Sink};
use mainstem_sinks::{IcebergOptions, read_lake};
use serde_json::json;
use tempfile::TempDir;

use super::CONNECTOR;
use super::limits::EARLY_ROWS;
use crate::fixtures::{self, claim, record, show};

/// Options with `~` for `iceberg.table`, values with `|` for a commit, the rows of the table `n.a`, and the start of the refusals.
#[rustfmt::skip]
const CASES: &[(&str, &str, &str, &str)] = &[
    ("~s=n.a ~s.evolve-schema-enabled=false", "{'x':1} null | null | {'x':2,'y':3}", "{x: 1} {x: 2}", ""),
    ("~s=n.a", "{'x':null} | {'x':1}", "{x: 1}", "0: all fields are null"),
    ("~s=n.a,n.b", "{'x':1} {'x':'one'} {'x':3}", "{x: 1} {x: 3}", "1: table n.a: field \"x\""),
    ("~s=n.a", "{'x':10115} | {'x':'01067'} {'x':'80331'}", "{x: 10115} {x: 80331}", "0: table n.a: field \"x\""),
    ("~s=n.a", "{'x':1} | {'y':true}", "{x: , y: true} {x: 1, y: }", ""),
    ("~s=n.a", "{'x':1} | {'a.b/c':2}", "{x: , a.b/c: 2} {x: 1, a.b/c: }", ""),
    ("~s=n.a", "{'x':{'a':1}} | {'x.a':2} {'x':{'a':3}}", "{x: {a: 1}} {x: {a: 3}}", "0: table n.a: readers can't tell \"x.a\""),
    ("~s=n.a", "{'x':[{'a':1}]} | {'x':[{'A':2}]}", "{x: [{a: 1}]}", "0: table n.a: readers can't tell \"x.element.A\""),
    ("~s=n.a", "{'id':1} {'ID':2} {'id':3}", "{id: 1} {id: 3}", "1: table n.a: readers can't tell \"ID\""),
    ("~s=n.a", "{'x.a':1,'x':{'a':2}} {'y':3}", "{y: 3}", "0: table n.a: readers can't tell"),
    ("~s=n.a", "{'':1} {'y':3}", "{y: 3}", "0: table n.a: readers refuse"),
    ("~s=n.a,n.b ~s.route-field=x.y ~.n.a.route-regex=1 ~.n.b.route-regex=.*", "{'x':{'y':1}} {'x':{'y':11}} {}", "{x: {y: 1}}", ""),
    ("~s.dynamic-enabled=true ~s.route-field=x", "{'x':'N.A'} {'x':'n.b'} {'x':'n./etc'}", "{x: N.A}", "2: \"n./etc\" isn't a table"),
    ("~s=n.a ~.n.a.partition-by=day(x),bucket(y,4)", "{'x':0,'y':1} {'x':9000000000000000}", "{x: 1970-01-01T00:00:00Z, y: 1}", "1: table n.a: field \"x\": the value"),
];

#[tokio::test]
async fn records_become_rows() {
    for (options, values, expected, refusal) in CASES {
        let dir = TempDir::new().unwrap();
        let (mut sink, _) = open(&dir, options).await;
        let mut refused = String::new();
        for commit in values.split('|') {
            refused += &store(&mut *sink, commit).await.unwrap();
        }
        assert_eq!(
            refused.lines().count(),
            refusal.lines().count(),
            "{refused}"
        );
        assert!(refused.starts_with(refusal), "{refused}");
        assert_eq!(rows(&dir).await, *expected, "{values}");
    }
}

#[test]
fn a_redrive_names_rows_by_the_id_columns_of_their_tables() {
    for (options, expected) in [
        ("~s=n.a", Some("")),
        ("~s=n.a,n.b ~s.default-id-columns=x,y", Some("x,y")),
        (
            "~s=n.a ~s.default-id-columns=x ~.n.a.id-columns=y",
            Some("y"),
        ),
        ("~s=n.a,n.b ~.n.a.id-columns=y", None),
        ("~s.dynamic-enabled=true ~s.route-field=to", Some("")),
        (
            "~s.dynamic-enabled=true ~s.route-field=to ~.n.a.id-columns=y",
            None,
        ),
    ] {
        let all = format!("iceberg.catalog.warehouse=lake ~s.upsert-mode-enabled=true {options}");
        let config = fixtures::config(&CONNECTOR, &all.replace('~', "iceberg.table"));
        let key = (crate::extras(&CONNECTOR).row_key)(&config, None).map(|fields| fields.join(","));
        assert_eq!(key.as_deref(), expected, "{options}");
    }
}

#[tokio::test]
async fn a_record_with_too_many_fields_costs_only_itself() {
    let object = |value: &str| {
        let fields = Vec::from_iter((0..101).map(|at| format!("'f{at}':{value}")));
        format!("{{{}}}", fields.join(","))
    };
    let dir = TempDir::new().unwrap();
    let (mut sink, _) = open(&dir, "~s=n.a").await;
    let values = format!("{} {{'x':1}}", object(&object("1")));
    let refused = store(&mut *sink, &values).await.unwrap();
    assert!(refused.starts_with("0: table n.a: one commit"), "{refused}");
    assert_eq!(rows(&dir).await, "{x: 1}");
}

#[tokio::test]
async fn a_missing_field_gets_the_default_of_its_column() {
    let field = |id, name, kind, default| json!({"id": id, "name": name, "type": kind, "required": id == 2, "write-default": default});
    let inner =
        json!({"type": "struct", "fields": [field(5, "d", json!("date"), json!("2026-01-31"))]});
    let list = json!({"type": "list", "element-id": 6, "element": "int", "element-required": true});
    let fields = json!([
        field(1, "x", json!("long"), json!(null)),
        field(2, "c", json!("string"), json!("EUR")),
        field(3, "s", inner, json!({})),
        field(4, "l", list, json!([7, 8])),
    ]);
    let dir = TempDir::new().unwrap();
    let (mut sink, _) = open(&dir, "~s=n.a").await;
    store(&mut *sink, "{'x':0}").await.unwrap();
    let catalog = rusqlite::Connection::open(dir.path().join("catalog.db")).unwrap();
    let sql = "SELECT replace(metadata_location, 'file://', '') FROM iceberg_tables";
    let path: String = catalog.query_row(sql, [], |row| row.get(0)).unwrap();
    let mut metadata: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    metadata["schemas"][0]["fields"] = fields;
    (metadata["format-version"], metadata["next-row-id"]) = (json!(3), json!(0));
    // The first row has only created the table.
    for name in ["current-snapshot-id", "snapshots", "snapshot-log", "refs"] {
        metadata.as_object_mut().unwrap().remove(name);
    }
    std::fs::write(path, metadata.to_string()).unwrap();
    let values = "{'x':1} {'x':2,'c':'USD','s':{},'l':[]} {'x':3,'s':{'d':null},'l':null} {'x':4,'s':null} {'c':null}";
    let refused = store(&mut *sink, values).await.unwrap();
    assert!(
        refused.starts_with("4: table n.a: field \"c\": it is required"),
        "{refused}"
    );
    let expected = [
        "{x: 1, c: EUR, s: {d: 2026-01-31}, l: [7, 8]}",
        "{x: 2, c: USD, s: {d: 2026-01-31}, l: []}",
        "{x: 3, c: EUR, s: {d: }, l: }",
        "{x: 4, c: EUR, s: , l: [7, 8]}",
    ];
    assert_eq!(rows(&dir).await, expected.join(" "));
}

#[tokio::test]
async fn a_value_without_a_column_gives_a_warning() {
    const FIXED: &str = "~s.evolve-schema-enabled=false";
    for (options, value, field) in [
        (FIXED, "{'y':null,'x':{'a':1}}", None),
        (FIXED, "{'y':1}", Some("y")),
        (FIXED, "{'x':{'a':null,'b':1}}", Some("b")),
        ("", "{'y':1,'z':[]}", None),
    ] {
        let dir = TempDir::new().unwrap();
        let (mut sink, _) = open(&dir, &format!("~s=n.a {options}")).await;
        for commit in ["{'x':{'a':1}}", value, "{'x':null}"] {
            store(&mut *sink, commit).await.unwrap();
        }
        let warning = sink.warning();
        let named = warning.as_ref().and_then(|text| text.split('"').nth(1));
        assert_eq!(named, field, "{value}");
    }
}

#[tokio::test]
async fn rows_that_were_converted_early_are_stored_once() {
    let dir = TempDir::new().unwrap();
    let (mut sink, _) = open(&dir, "~s=n.a").await;
    let (many, mut refused) = ("{'x':1} ".repeat(EARLY_ROWS), String::new());
    for commit in ["{'x':0}", "*", "* {'x':'bad'} *", "* {'y':2} *"] {
        refused += &store(&mut *sink, &commit.replace('*', &many))
            .await
            .unwrap();
    }
    assert!(refused.starts_with(&format!("{EARLY_ROWS}: ")), "{refused}");
    let rows = rows(&dir).await;
    assert_eq!(
        ["x: 0", "x: 1", "y: 2"].map(|row| rows.matches(row).count()),
        [1, 5 * EARLY_ROWS, 1]
    );
}

#[tokio::test]
async fn a_doubtful_time_gives_a_warning() {
    for (value, expected) in [
        ("{'at':1769860800000}", None),
        ("{'at':'2026-01-31T12:00:00.123456000Z'}", None),
        ("{'at':1769860800}", Some("near 1970")),
        (
            "{'at':'2026-01-31T12:00:00.123456789Z'}",
            Some("below a microsecond"),
        ),
    ] {
        let dir = TempDir::new().unwrap();
        let (mut sink, _) = open(&dir, "~s=n.a ~s.default-partition-by=day(at)").await;
        for commit in [value, "{'at':0}"] {
            store(&mut *sink, commit).await.unwrap();
        }
        let found = sink
            .warning()
            .map(|text| expected.is_some_and(|part| text.contains(part)));
        assert_eq!(found, expected.map(|_| true), "{value}");
    }
}

#[tokio::test]
async fn the_second_committer_from_one_base_is_refused() {
    let dir = TempDir::new().unwrap();
    let (mut old, _) = open(&dir, "~s=n.a").await;
    let (mut new, _) = open(&dir, "~s=n.a").await;
    store(&mut *new, "{'x':1}").await.unwrap();
    let late = store(&mut *old, "{'x':1}").await;
    assert!(matches!(late, Err(Error::Fenced)), "{late:?}");
    assert_eq!(rows(&dir).await, "{x: 1}");
}

#[tokio::test]
async fn a_failure_after_the_first_table_commits_nothing() {
    let dir = TempDir::new().unwrap();
    let (mut sink, _) = open(&dir, "~s=n.a,n.b").await;
    store(&mut *sink, "{'x':1}").await.unwrap();
    let catalog = rusqlite::Connection::open(dir.path().join("catalog.db")).unwrap();
    let fail = "CREATE TRIGGER fail AFTER UPDATE ON iceberg_tables WHEN new.table_name = 'b' BEGIN SELECT raise(ABORT, 'failed'); END";
    catalog.execute_batch(fail).unwrap();
    store(&mut *sink, "{'x':2} {'x':3}").await.unwrap_err();
    assert_eq!(open(&dir, "~s=n.a,n.b").await.1, Some(1));
    assert_eq!(rows(&dir).await, "{x: 1}");
}

#[tokio::test]
async fn a_missing_partition_column_names_the_option() {
    let dir = TempDir::new().unwrap();
    let (mut sink, _) = open(&dir, "~s=n.a ~s.default-partition-by=region").await;
    let error = store(&mut *sink, "{'x':1}").await.unwrap_err().to_string();
    assert!(
        error.contains("region") && error.contains("default-partition-by"),
        "{error}"
    );
}

#[test]
fn unsupported_options_are_refused_by_name() {
    for (option, expected) in [
        ("catalog.type=hive", "hive isn't supported"),
        ("catalog.type=rest", "expected a URL"),
        ("catalog.type=rest iceberg.tables=n.a,n.b", "name one table"),
        (
            "catalog.type=rest iceberg.catalog.warehouse=hdfs://a",
            "hdfs isn't",
        ),
        (
            "catalog.type=rest iceberg.catalog.s3.sse.type=kms",
            "this option",
        ),
        ("catalog.uri=jdbc:postgresql://h", "postgresql isn't"),
        ("catalog.warehouse=s3://lake", "set it to jdbc:sqlite"),
        ("tables.cdc-field=op", "this isn't"),
        ("tables.id-columns=id", "use iceberg.tables.default-id"),
        ("tables.default-partition-by=bucket(a,0)", "expected"),
        ("tables=orders", "\"orders\" isn't a table"),
    ] {
        let options = format!("iceberg.tables=n.a iceberg.catalog.warehouse=w iceberg.{option}");
        let problem = (CONNECTOR.check)(&fixtures::config(&CONNECTOR, &options)).unwrap_err();
        assert!(problem.message.starts_with(expected), "{problem}");
    }
}

async fn open(dir: &TempDir, options: &str) -> (Box<dyn Sink>, Option<i64>) {
    let options = format!("~s.auto-create-enabled=true {options}").replace('~', "iceberg.table");
    let options = format!(
        "{options} iceberg.catalog.warehouse={}",
        dir.path().display()
    );
    let mut sink = fixtures::sink(&CONNECTOR, &options).await;
    let position = claim(&mut *sink).await;
    (sink, position)
}

async fn store(sink: &mut dyn Sink, values: &str) -> Result<String, Error> {
    let values = values.replace('\'', "\"");
    fixtures::store(
        sink,
        values.split_whitespace().map(|value| record("null", value)),
    )
    .await
}

async fn rows(dir: &TempDir) -> String {
    let table = IcebergOptions {
        warehouse: dir.path().to_owned(),
        namespace: "n".to_owned(),
        table: "a".to_owned(),
    };
    let mut rows: Vec<String> = read_lake(&table)
        .await
        .unwrap()
        .iter()
        .flat_map(show)
        .collect();
    rows.sort();
    rows.join(" ")
}
