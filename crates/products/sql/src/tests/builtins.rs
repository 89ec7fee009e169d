//! Compares the functions with recorded results of Flink and PostgreSQL, in queries and as computed columns.

use bytes::Bytes;
use datafusion::arrow::array::RecordBatch;
use mainstem_client::Record;
use mainstem_dialect::planner::{frame_in, planner};
use mainstem_dialect::zone::{session_zone, zone_name, zone_offset};
use mainstem_rows::encode::Cells;
use mainstem_rows::scalar::timestamp;
use mainstem_syntax::planner_error::explain;
use mainstem_syntax::statement::{Statement, expand_calls, generated};
use mainstem_views::decode::RowDecoder;
use serde_json::Value;

fn last_value(batch: &RecordBatch) -> Value {
    let row = Cells::new(batch).unwrap().json(0).unwrap();
    serde_json::from_str::<Value>(&row).unwrap()["v"].take()
}

/// `wanted` is JSON, or `error:` and a part of the message.
fn is_right(found: &Result<Value, String>, wanted: &str) -> bool {
    let time = |value: &Value| timestamp(value.as_str().filter(|text| text.find('T') == Some(10))?);
    match (found, serde_json::from_str::<Value>(wanted)) {
        (Ok(found), Ok(wanted)) if found.is_number() => found.as_f64() == wanted.as_f64(),
        (Ok(found), Ok(wanted)) => {
            *found == wanted || (time(found).is_some() && time(found) == time(&wanted))
        }
        (Err(error), _) => wanted
            .strip_prefix("error: ")
            .is_some_and(|part| error.contains(part)),
        _ => false,
    }
}

fn check(cases: &str, compute: impl Fn(&str) -> Result<Value, String>) {
    let cases = cases
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with("--"));
    let wrong = cases.filter_map(|case| {
        let mut parts = case.split(" => ");
        let found = compute(parts.next().unwrap());
        (!is_right(&found, parts.last().expect(case))).then(|| format!("{case}\n  but {found:?}\n"))
    });
    let wrong: String = wrong.collect();
    assert!(wrong.is_empty(), "{wrong}");
}

fn check_queries(cases: &str, zone: Option<&str>) {
    let (context, zone) = (planner(), session_zone(zone).unwrap());
    // A subquery spawns tasks.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    check(cases, |expression| {
        let query =
            generated(&format!("SELECT {expression} AS v")).map_err(|error| error.message)?;
        let batches = runtime.block_on(async {
            frame_in(&context, &query, zone)
                .await?
                .frame
                .collect()
                .await
        });
        Ok(last_value(
            &batches.map_err(|error| explain(&error, &[]).message)?[0],
        ))
    });
}

#[test]
fn functions_give_the_recorded_results() {
    let cases = [
        include_str!("../../testdata/flink-functions.txt"),
        include_str!("../../testdata/time-patterns.txt"),
        include_str!("../../testdata/postgresql.txt"),
    ];
    check_queries(&cases.concat(), None);
}

#[test]
fn queries_compute_in_the_zone_of_their_session() {
    let cases = include_str!("../../testdata/time-zone.txt");
    check_queries(cases, Some("America/Denver"));
}

#[test]
fn a_function_takes_and_returns_arrays_with_brackets() {
    let function = "CREATE FUNCTION f(a INT[], TEXT[]) RETURNS BIGINT[] RETURN a";
    let mut query = generated("SELECT f('{1,2}', '{x}') AS v").unwrap();
    expand_calls(&mut query, &[("f", function)].into()).unwrap();
    let context = planner();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    let batches = runtime.block_on(async {
        frame_in(&context, &query, None)
            .await?
            .frame
            .collect()
            .await
    });
    assert_eq!(last_value(&batches.unwrap()[0]).to_string(), "[1,2]");
}

#[test]
fn a_mixture_of_unrelated_types_is_refused() {
    let (time, array) = (Some("a number"), Some("a text to an array"));
    for (text, wanted) in [
        ("SELECT ARRAY[1, 2] || '{3}'", array),
        ("SELECT '{0}' || ARRAY[1, 2]", array),
        ("SELECT ARRAY['a'] || upper('b')", array),
        ("SELECT ARRAY[1, 2] || '{3}'::int[]", None),
        ("SELECT 'counts: ' || ARRAY[1, 2]", None),
        ("SELECT 1 UNION SELECT DATE '2024-01-01'", time),
        ("SELECT 1 EXCEPT SELECT DATE '2024-01-01'", time),
        ("SELECT CASE 1 WHEN 1 THEN 1 ELSE current_date END", time),
        ("SELECT CASE 1 WHEN 1 THEN current_date END", None),
    ] {
        let (context, query) = (planner(), generated(text).unwrap());
        let planned = mainstem_dialect::now::run_now(frame_in(&context, &query, None));
        match (planned, wanted) {
            (Ok(planned), None) => assert!(planned.warnings.is_empty(), "{text}"),
            (Err(error), Some(cause)) => assert!(error.to_string().contains(cause), "{error}"),
            _ => panic!("{text}"),
        }
    }
}

#[test]
fn names_of_zones_give_their_offsets() {
    for (name, minutes) in [
        ("UTC", Some(0)),
        ("asia/tokyo", Some(540)),
        ("GMT-02:00", Some(120)),
        ("<-07>+07", Some(-420)),
        ("<+05:30>-05:30", Some(330)),
        ("+02:00", None),
        ("Mars/Olympus", None),
    ] {
        let found = zone_offset(name, 0).ok().map(|it| it / 60_000_000);
        assert_eq!(found, minutes, "{name}");
    }
    assert_eq!(zone_name("america/new_york").unwrap(), "America/New_York");
}

#[test]
fn declarations_give_their_columns() {
    let record = Record {
        topic: "t".into(),
        partition: 2,
        offset: 5,
        growths: 0,
        timestamp: 1_700_000_000_000,
        key: Some(Bytes::from_static(b"k")),
        value: Some(Bytes::from_static(
            br#"{"n":3,"s":"a,b","r":{"ms":1000},"v":"a field"}"#,
        )),
        headers: Vec::new(),
    };
    check(include_str!("../../testdata/computed.txt"), |declaration| {
        let parsed = mainstem_dialect::computed::parse(declaration)
            .map_err(|error| error.message)?
            .remove(0);
        let Statement::CreateTopic { schema, .. } = parsed.statement else {
            panic!("{declaration}")
        };
        let mut decoder = RowDecoder::new(schema);
        let pushed = decoder.push(&record);
        let rows = decoder.finish().unwrap().rows;
        assert_eq!(
            rows.num_rows(),
            usize::from(pushed.is_ok()),
            "{declaration}"
        );
        pushed.map_err(|cause| cause.to_string())?;
        Ok(decoder
            .watermark()
            .map_or_else(|| last_value(&rows), Value::from))
    });
}
