//! The results that PostgreSQL gives, from `testdata/meaning.txt`, and what views of the older edition do instead.

use mainstem_client::RecordList;
use mainstem_dialect::meaning::{Edition, digits, guarded};
use mainstem_dialect::now::run_now;
use mainstem_jobs::{Body, Clock, JobState, Output};
use mainstem_syntax::planner_error::explain;
use mainstem_syntax::statement::{Name, WithOptions};

use super::*;
use crate::jobs::view::View;
use crate::plan;

/// The rows of the tables, and the cases.
fn data() -> (BTreeMap<(&'static str, String), Record>, &'static str) {
    let text = include_str!("../../../testdata/meaning.txt");
    let (rows, cases) = text.split_once("\n\n").expect("has cases");
    let rows = rows.lines().filter(|line| !line.starts_with("--"));
    let rows = rows.map(|line| {
        let (table, value) = line.split_once(' ').expect("a table and a row");
        let key = format!("{}}}", value.split([',', '}']).next().expect("has an id"));
        let record = record(table, &key, Some(value.to_owned()));
        ((table, key), record)
    });
    (rows.collect(), cases)
}

/// The values of each row, without names, in the order of their text.
fn shown(rows: impl IntoIterator<Item = String>) -> String {
    let values = |row: String| {
        let cells = row.trim_matches(['{', '}']).split(",\"");
        let cells = cells.map(|cell| cell.split_once("\":").expect("a name").1.trim_matches('"'));
        cells.collect::<Vec<_>>().join(" ")
    };
    let mut rows: Vec<String> = rows.into_iter().map(values).collect();
    rows.sort();
    rows.join(" | ")
}

fn as_view(query: &str, records: &[Record], edition: Edition) -> Result<String, SqlError> {
    let (mut body, _) = plan::view_by(&select(query), &topics(), "v", edition)?;
    let (mut state, mut output) = (JobState::default(), Output::default());
    let stepped = body.step(
        &RecordList::copy_from(records),
        &mut Clock::at(0),
        &mut state,
        &mut output,
    );
    stepped.expect("computes");
    assert!(output.rejected().is_empty(), "{query}");
    let values = output.records().filter_map(|it| it.value);
    Ok(shown(values.map(|it| {
        super::without_hidden_key(&String::from_utf8_lossy(it))
    })))
}

#[test]
fn queries_and_views_mean_what_postgresql_means() {
    let (latest, cases) = data();
    let records: Vec<Record> = latest.values().cloned().collect();
    let mut wrong = Vec::new();
    for case in cases.split("\n\n") {
        let mut lines = case.lines().filter(|line| !line.starts_with("--"));
        let (query, wanted) = lines.next().zip(lines.next()).expect(case);
        let in_view = lines.next().and_then(|line| line.strip_prefix("view "));
        let batch = try_batch(query, &latest).map(shown);
        let view = as_view(query, &records, Edition::PostgreSql);
        for (found, wanted) in [
            (
                batch.map_err(|error| explain(&error, &[]).to_string()),
                wanted,
            ),
            (
                view.map_err(|error| error.message),
                in_view.unwrap_or(wanted),
            ),
        ] {
            let is_right = match (&found, wanted.strip_prefix("error: ")) {
                (Ok(rows), None) => rows == wanted.trim_start_matches("no rows"),
                (Err(error), Some(cause)) => error.contains(cause),
                _ => false,
            };
            if !is_right {
                wrong.push(format!("{query}\n  {found:?}, not {wanted}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_view_of_the_older_edition_keeps_its_results_and_warns() {
    let records: Vec<Record> = data().0.into_values().collect();
    let name = Name {
        text: "v".to_owned(),
        place: None,
    };
    for (query, rows, doubt) in [
        (
            "SELECT id, CAST(m AS INT) AS n FROM t WHERE id = 4",
            "4 19",
            Some("can differ"),
        ),
        (
            "SELECT x, avg(m) AS m FROM t WHERE x = 'abc' GROUP BY x",
            "abc 1.666666",
            Some("can differ"),
        ),
        (
            "SELECT id, n ^ 3 AS n FROM t WHERE id = 2",
            "2 1",
            Some("can differ"),
        ),
        (
            "SELECT s.id FROM s WHERE k IN (SELECT count(*) FROM e GROUP BY id)",
            "",
            Some("would miss"),
        ),
        (
            "SELECT id, round(m, 1) AS m, f * 2 AS f FROM t WHERE id = 3",
            "3 2.0 2.0",
            None,
        ),
        (
            "SELECT id FROM t WHERE at - (at - INTERVAL '2 days') < INTERVAL '1 day' AND id = 1",
            "1",
            Some("can differ"),
        ),
        (
            "SELECT id FROM t WHERE at > '2024-11-01' AND m = '2' AND at - at < INTERVAL '1' HOUR",
            "3",
            None,
        ),
    ] {
        let found = as_view(query, &records, Edition::DataFusion);
        assert_eq!(found.as_deref(), Ok(rows), "{query}");
        let view = View::new(
            &name,
            select(query),
            WithOptions::default(),
            Arc::new(topics()),
        );
        let mut view = view.expect("has valid options");
        assert_eq!(view.doubt(), None);
        view.edition = Edition::DataFusion;
        let found = view.doubt();
        assert_eq!(found.is_some(), doubt.is_some(), "{query}");
        assert!(
            found
                .unwrap_or_default()
                .contains(doubt.unwrap_or_default()),
            "{query}"
        );
    }
}

#[test]
fn queries_and_views_warn_if_rounding_leaves_few_digits() {
    let row = |id: i64| {
        let (key, value) = (
            format!(r#"{{"id":{id}}}"#),
            format!(r#"{{"id":{id},"m":2}}"#),
        );
        (("t", key.clone()), record("t", &key, Some(value)))
    };
    let latest: BTreeMap<_, _> = (1..=300).map(row).collect();
    let records: Vec<Record> = latest.values().cloned().collect();
    for (columns, warns) in [
        ("sum(m / 10000000 / 1000000000000000)", true),
        ("max(0.13 / 3000000000000000000)", true),
        (
            "avg(CAST(id / 300 AS DECIMAL(9,0)) * 0.00000000000000001)",
            true,
        ),
        ("sum(m / 10000000)", false),
        ("max(12 / 1000000.0)", false),
        ("max(1 / 300.0)", false),
        ("avg(CAST(id / 300 AS DECIMAL(9,0)))", false),
        ("max(0 / 7.0)", false),
        ("max(round(m / 10000000, 2))", false),
        ("max(m / 10000000 * 1000000)", false),
    ] {
        let query = format!("SELECT 'all' AS name, {columns} AS n FROM t");
        try_batch(&query, &latest).expect("computes");
        assert_eq!(digits::take_warning().is_some(), warns, "{query}");
        let (mut body, _) = plan::view(&select(&query), &topics(), "v").expect("plans");
        let (mut state, mut output) = (JobState::default(), Output::default());
        let stepped = body.step(
            &RecordList::copy_from(&records),
            &mut Clock::at(0),
            &mut state,
            &mut output,
        );
        stepped.expect("computes");
        assert_eq!(!output.doubts.is_empty(), warns, "{query}");
    }
}

#[test]
fn a_panic_of_the_planner_is_an_error() {
    let query = select("SELECT id, n * 1e6 AS n FROM t");
    let planned = plan::view_by(&query, &topics(), "v", Edition::DataFusion);
    assert!(planned.is_err_and(|error| error.message.contains("panicked")));
    assert_eq!(run_now(guarded(async { 7 })), Ok(7));
}
