//! Compares views with batch queries: whatever changes come in whatever steps, the records of a view add up to the result of one query over the
//! latest rows.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::RecordBatch;
use datafusion::datasource::MemTable;
use datafusion::sql::sqlparser::ast::Query;
use mainstem_client::Record;
use mainstem_jobs::{Faults, Job, JobStatus, MemoryLog, run};
use proptest::prelude::*;

use crate::plan;
use changes::{Change, change};
use mainstem_dialect::computed::parse;
use mainstem_dialect::planner::{frame, planner};
use mainstem_rows::encode::Cells;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Statement;
use mainstem_views::body::ViewBody;
use mainstem_views::decode::RowDecoder;
use running::Running;

mod chains;
mod changes;
mod clocked;
mod cost;
mod duplicates;
mod groups;
mod hostile;
mod layouts;
mod meaning;
mod nested;
mod quiet;
mod ranks;
mod replay;
mod running;
mod stream_joins;
mod subqueries;
mod waiting;

const TOPICS: &str = "
    CREATE TABLE a (id BIGINT PRIMARY KEY, k BIGINT, x TEXT);
    CREATE TABLE b (id BIGINT PRIMARY KEY, k BIGINT, x TEXT);
    CREATE TABLE c (id BIGINT, k BIGINT, x TEXT, PRIMARY KEY (id, k));
    CREATE TABLE d (id BIGINT PRIMARY KEY, k BIGINT, x TEXT, v DOUBLE, m DECIMAL(10,2));
    CREATE TABLE t (id BIGINT PRIMARY KEY, n BIGINT, m DECIMAL(10,2), f DOUBLE, x TEXT, at TIMESTAMPTZ);
    CREATE TABLE n (id BIGINT PRIMARY KEY, user ROW<name TEXT, home ROW<city TEXT>>, items ARRAY<ROW<sku TEXT, qty INT>>,
        tags ARRAY<TEXT>, m MAP<TEXT, INT>, grid ARRAY<ARRAY<INT>>);
    CREATE SOURCE s (id BIGINT, k BIGINT, x TEXT);
    CREATE SOURCE e (id BIGINT NOT NULL, at TIMESTAMP, m DECIMAL(10,2));
";

fn topics() -> BTreeMap<String, TopicSchema> {
    topics_of(TOPICS)
}

fn topics_of(script: &str) -> BTreeMap<String, TopicSchema> {
    let statements = parse(script).expect("valid").into_iter();
    let topics = statements.map(|parsed| match parsed.statement {
        Statement::CreateTopic { name, schema } => (name.text, schema),
        other => panic!("{other:?}"),
    });
    topics.collect()
}

fn select(query: &str) -> Box<Query> {
    match parse(query).expect(query).remove(0).statement {
        Statement::Query(query) => query,
        other => panic!("{other:?}"),
    }
}

fn view(query: &str) -> Result<(ViewBody, TopicSchema), SqlError> {
    plan::view(&select(query), &topics(), "v")
}

fn record(topic: &str, key: &str, value: Option<String>) -> Record {
    Record {
        topic: topic.into(),
        partition: 0,
        offset: 0,
        growths: 0,
        timestamp: 0,
        key: Some(Bytes::copy_from_slice(key.as_bytes())),
        value: value.map(Bytes::from),
        headers: Vec::new(),
    }
}

fn lines(batches: &[RecordBatch]) -> Vec<String> {
    let mut lines = Vec::new();
    for batch in batches {
        let cells = Cells::new(batch).expect("printable");
        lines.extend((0..batch.num_rows()).map(|row| cells.json(row).expect("printable")));
    }
    lines.sort();
    lines
}

fn without_hidden_key(row: &str) -> String {
    let parts = row.rsplit_once(r#","_row":"#);
    parts.map_or_else(|| row.to_owned(), |(shown, _)| format!("{shown}}}"))
}

/// The result of one query over the latest records.
fn batch_answer(query: &str, latest: &BTreeMap<(&str, String), Record>) -> Vec<String> {
    try_batch(query, latest).unwrap_or_else(|error| panic!("{query}: {error}"))
}

fn try_batch(
    query: &str,
    latest: &BTreeMap<(&str, String), Record>,
) -> datafusion::common::Result<Vec<String>> {
    let context = planner();
    for (name, schema) in topics() {
        let mut decoder = RowDecoder::new(schema.clone());
        for ((table, _), record) in latest {
            if *table == name {
                decoder.push(record).expect("valid");
            }
        }
        let declared: Vec<usize> = (0..schema.columns.len()).collect();
        let rows = decoder.finish().expect("a batch").rows;
        let rows = rows.project(&declared).expect("declared columns");
        let table = MemTable::try_new(rows.schema(), vec![vec![rows]]).expect("a table");
        context
            .register_table(name, Arc::new(table))
            .expect("registers");
    }
    // The batch engine reads the parts of a union in tasks.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .expect("a runtime");
    let parsed = select(query);
    let answer = runtime.block_on(async { frame(&context, &parsed).await?.collect().await });
    Ok(lines(&answer?))
}

/// The queries that `cargo xtask interop duckdb` also checks.
fn queries() -> impl Iterator<Item = &'static str> {
    let lines = include_str!("../../testdata/views.sql").lines();
    lines.filter(|line| !line.is_empty() && !line.starts_with("--"))
}

/// The tables and the queries, for the fuzz test.
pub(crate) fn samples() -> (&'static str, Vec<String>) {
    (TOPICS, queries().map(str::to_owned).collect())
}

/// Compares what a view has written after all steps.
fn check(query: &str, steps: &[Vec<Change>]) {
    let mut view = Running::new(query);
    let mut latest = BTreeMap::new();
    for step in steps {
        for change in step {
            let key = (change.table, change.key());
            match change.x {
                Some(_) => drop(latest.insert(key, change.record())),
                None => drop(latest.remove(&key)),
            }
        }
        let records: Vec<Record> = step.iter().map(|change| change.record()).collect();
        view.step(&records);
    }
    let mut decoder = RowDecoder::new(view.schema);
    for (key, value) in &view.rows {
        let read = decoder.push(&record("v", key, Some(value.clone())));
        assert_eq!(read, Ok(()), "{query}: a view must be able to read {value}");
    }
    let mut found: Vec<String> = view.rows.into_values().collect();
    found.sort();
    assert_eq!(found, batch_answer(query, &latest), "{query}");
    assert!(view.rejected.is_empty(), "{:?}", view.rejected);
}

#[test]
fn every_query_is_planned() {
    let failed = queries().filter_map(|query| Some((query, view(query).err()?)));
    let failed: Vec<String> = failed
        .map(|(query, error)| {
            format!(
                "{query}: {error} ({})",
                error.hint.clone().unwrap_or_default()
            )
        })
        .collect();
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

#[test]
fn each_step_writes_only_the_differences() {
    let change = |table, id, k, x| Change { table, id, k, x };
    let query =
        "SELECT a.id, a.x, coalesce(b.x, 'PENDING') AS status FROM a LEFT JOIN b ON a.id = b.id";
    let row = |x: &str, status: &str| Some(format!(r#"{{"id":7,"x":"{x}","status":"{status}"}}"#));
    let steps = [
        (
            vec![change("a", 7, None, Some("ada"))],
            vec![row("ada", "PENDING")],
        ),
        (
            vec![change("b", 7, None, Some("PAID"))],
            vec![row("ada", "PAID")],
        ),
        // A copy, and a payment without an order
        (
            vec![
                change("b", 7, None, Some("PAID")),
                change("b", 8, None, Some("PAID")),
            ],
            vec![],
        ),
        // Only the last state of a step counts.
        (
            vec![
                change("b", 7, None, None),
                change("b", 7, None, Some("PAID")),
            ],
            vec![],
        ),
        (
            vec![change("b", 7, None, None)],
            vec![row("ada", "PENDING")],
        ),
        (
            vec![
                change("b", 7, None, Some("FAILED")),
                change("a", 7, None, Some("bob")),
            ],
            vec![row("bob", "FAILED")],
        ),
        (vec![change("a", 7, None, None)], vec![None]),
        (vec![change("a", 7, None, None)], vec![]),
    ];
    let mut view = Running::new(query);
    for (changes, wanted) in steps {
        let records: Vec<Record> = changes.iter().map(|change| change.record()).collect();
        let written = view.step(&records).into_iter();
        let written: Vec<Option<String>> = written.map(|(_, value)| value).collect();
        assert_eq!(written, wanted, "{changes:?}");
    }
}

/// A failed payment and a later good one count as paid, in both orders.
#[test]
fn the_best_payment_of_an_order_wins() {
    let query = "SELECT k AS order_id, x AS status FROM (
        SELECT *, row_number() OVER (PARTITION BY k ORDER BY x = 'PAID' DESC, id DESC) AS n FROM b
    ) WHERE n = 1";
    let payment = |id, x| {
        Change {
            table: "b",
            id,
            k: Some(7),
            x: Some(x),
        }
        .record()
    };
    for payments in [
        [payment(1, "FAILED"), payment(2, "PAID")],
        [payment(2, "PAID"), payment(1, "FAILED")],
    ] {
        let mut view = Running::new(query);
        for payment in &payments {
            view.step(std::slice::from_ref(payment));
        }
        let rows: Vec<&str> = view.rows.values().map(String::as_str).collect();
        assert_eq!(rows, [r#"{"order_id":7,"status":"PAID"}"#]);
    }
}

fn event(offset: i64, k: i64, x: &str) -> Record {
    let value = format!(r#"{{"id":{offset},"k":{k},"x":"{x}"}}"#);
    Record {
        offset,
        timestamp: offset * 1000,
        ..record("s", "", Some(value))
    }
}

#[test]
fn one_bad_row_is_rejected_and_the_others_pass() {
    let mut view = Running::new("SELECT id, 10 / (k - 2) AS share FROM s");
    let records: Vec<Record> = (0..1000)
        .map(|at| event(at, if at == 700 { 2 } else { 3 }, "x"))
        .collect();
    view.step(&records);
    assert_eq!(view.events.len(), 999);
    assert_eq!(view.rejected, ["700: Divide by zero error"]);

    let change = |id| {
        Change {
            table: "a",
            id,
            k: None,
            x: Some("x"),
        }
        .record()
    };
    let records: Vec<Record> = (0..600).map(change).collect();
    for query in [
        "SELECT id, 10 / (id - 2) AS share FROM a",
        "SELECT a.id, 10 / (a.id - 2) AS share FROM a LEFT JOIN b ON a.id = b.id",
    ] {
        let mut view = Running::new(query);
        view.step(&records);
        assert_eq!(view.rows.len(), 599, "{query}");
        assert_eq!(
            view.rejected,
            [r#"{"id":2}: Divide by zero error"#],
            "{query}"
        );
    }
}

#[test]
fn sources_look_up_tables_and_are_never_corrected() {
    let mut view =
        Running::new("SELECT s.id, a.x AS name FROM s LEFT JOIN a ON s.k = a.id WHERE s.x <> 'no'");
    let table = |x| {
        Change {
            table: "a",
            id: 7,
            k: None,
            x,
        }
        .record()
    };
    view.step(&[event(1, 7, "x"), table(Some("ada"))]);
    view.step(&[table(Some("bob"))]);
    view.step(&[
        event(2, 8, "x"),
        event(3, 7, "x"),
        event(4, 7, "no"),
        event(5, 9, "x"),
    ]);
    let wanted = [
        r#"{"id":1,"name":"ada"}"#,
        r#"{"id":2,"name":null}"#,
        r#"{"id":3,"name":"bob"}"#,
        r#"{"id":5,"name":null}"#,
    ];
    assert_eq!(view.events, wanted);
}

#[test]
fn crashes_change_nothing() {
    let query = "SELECT coalesce(b.x, 'none') AS status, count(*) AS n FROM a LEFT JOIN b ON a.id = b.id GROUP BY 1";
    let change = |table, id, x| Change {
        table,
        id,
        k: None,
        x,
    };
    for seed in 0..6 {
        let log = MemoryLog::default();
        ["a", "b", "v"]
            .into_iter()
            .for_each(|topic| log.create(topic, 2));
        let job = Job {
            tables: vec!["a".into(), "b".into()],
            ..Job::new("v", &[])
        };
        let mut latest = BTreeMap::new();
        for start in 0..3 {
            for id in 0..20 {
                let x = [Some("one"), Some("two"), None][(id + start + seed as i64) as usize % 3];
                for change in [change("a", id, Some("x")), change("b", id, x)] {
                    let (key, record) = (change.key(), change.record());
                    log.write(change.table, Some(key.as_bytes()), record.value.as_deref());
                    match change.x {
                        Some(_) => drop(latest.insert((change.table, key), record)),
                        None => drop(latest.remove(&(change.table, key))),
                    }
                }
            }
            let status = JobStatus::default();
            status.finish();
            let mut client = log.client(Faults::Often { seed, every: 15 });
            let body = || view(query).expect("plans").0;
            futures::executor::block_on(run(&mut client, &job, body, &status)).expect("runs");
        }
        let mut rows = BTreeMap::new();
        for record in log.records("v") {
            match record.value {
                Some(value) => drop(rows.insert(record.key, value)),
                None => drop(rows.remove(&record.key)),
            }
        }
        let mut found: Vec<Bytes> = rows.into_values().collect();
        found.sort();
        assert_eq!(found, batch_answer(query, &latest), "{seed}");
    }
}

#[test]
fn a_view_explains_its_stages() {
    let query = "SELECT coalesce(b.x, 'none') AS status, count(*) AS n FROM a LEFT JOIN b ON a.id = b.id GROUP BY 1";
    let (view, _) = view(query).expect("plans");
    let lines = view
        .explain()
        .iter()
        .map(|stage| format!("{} [{}] {}", stage.name, stage.key.join(", "), stage.state));
    let wanted = [
        "a [id] the latest row of each key",
        "b [id] the latest row of each key",
        "stage 1 [id] the rows of its inputs",
        "stage 2 [c0] partial results of each group",
    ];
    assert_eq!(lines.collect::<Vec<_>>(), wanted);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn steps_add_up_to_the_batch_result(steps in prop::collection::vec(prop::collection::vec(change(), 1..8), 1..8)) {
        for query in queries() {
            check(query, &steps);
        }
    }
}
