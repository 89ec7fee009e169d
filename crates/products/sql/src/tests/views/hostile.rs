//! Difficult input: broken records, nulls everywhere, values out of range, skewed keys, and records that change their form.

use mainstem_client::{Record, RecordList};
use mainstem_jobs::{Body, Clock, JobState, Output};
use mainstem_views::body::{BodyError, ViewBody};
use mainstem_views::limits::KEY_ROWS;

use super::{Change, Running, event, record, view};

/// Records of `e` with these values.
fn records(topic: &str, values: &[&str]) -> Vec<Record> {
    let values = (0..).zip(values);
    let records = values.map(|(offset, value)| Record {
        offset,
        ..record(topic, "", Some((*value).to_owned()))
    });
    records.collect()
}

/// A view over a source: the values of its records, then its events, and its dead letters.
fn check(query: &str, values: &[&str], events: &[&str], rejected: &[&str]) {
    let mut view = Running::new(query);
    view.step(&records("e", values));
    assert_eq!(view.events, events, "{query}");
    assert_eq!(view.rejected, rejected, "{query}");
}

#[test]
fn broken_records_are_rejected_with_their_cause() {
    check(
        "SELECT id, at, m FROM e",
        &[
            r#"{"id":1,"at":"2026-01-31T12:00:00Z","m":1.50}"#,
            "",
            "{\"id\":2",
            "[1]",
            "\u{1}\u{0}",
            r#"{"id":"x"}"#,
            r#"{"id":1.5}"#,
            r#"{"id":9223372036854775808}"#,
            r#"{"id":3,"at":"yesterday"}"#,
            r#"{"id":4,"m":1.005}"#,
            r#"{"id":5,"m":100000000}"#,
            r#"{"at":0}"#,
            r#"{"id":6,"ID":7}"#,
            r#"{"Id":7,"ID":8}"#,
            r#"{"id":9,"at":null}"#,
        ],
        &[
            r#"{"id":1,"at":"2026-01-31T12:00:00Z","m":1.50}"#,
            r#"{"id":6,"at":null,"m":null}"#,
            r#"{"id":9,"at":null,"m":null}"#,
        ],
        &[
            "1: the value isn't valid JSON",
            "2: the value isn't valid JSON",
            "3: the value isn't a JSON object",
            "4: the value isn't valid JSON",
            r#"5: "id" isn't a BIGINT"#,
            r#"6: "id" isn't a BIGINT"#,
            r#"7: "id" isn't a BIGINT"#,
            r#"8: "at" isn't a TIMESTAMP"#,
            r#"9: "m" isn't a DECIMAL(10,2)"#,
            r#"10: "m" isn't a DECIMAL(10,2)"#,
            r#"11: "id" is missing"#,
            r#"13: several fields match column "id""#,
        ],
    );
    // Bytes that aren't text, and no value at all
    let mut view = Running::new("SELECT id FROM e");
    let mut broken = records("e", &["", ""]);
    broken[0].value = Some(bytes::Bytes::from_static(b"\xff\xfe"));
    broken[1].value = None;
    view.step(&broken);
    let wanted = [
        "0: the value isn't UTF-8 text",
        "1: the record has no value",
    ];
    assert_eq!(view.rejected, wanted);
}

#[test]
fn values_out_of_range_are_rejected_and_the_others_pass() {
    check(
        "SELECT id + 1 AS next, id * 2 AS twice FROM e",
        &[
            r#"{"id":1}"#,
            r#"{"id":9223372036854775807}"#,
            r#"{"id":-4611686018427387905}"#,
            r#"{"id":2}"#,
        ],
        &[r#"{"next":2,"twice":2}"#, r#"{"next":3,"twice":4}"#],
        &[
            "1: Arithmetic overflow: Overflow happened on: 9223372036854775807 + 1",
            "2: Arithmetic overflow: Overflow happened on: -4611686018427387905 * 2",
        ],
    );
    check(
        "SELECT CAST(m AS INT) AS n, 10 / id AS share FROM e",
        &[
            r#"{"id":5,"m":7.49}"#,
            r#"{"id":0,"m":1}"#,
            r#"{"id":2,"m":null}"#,
        ],
        &[r#"{"n":7,"share":2}"#, r#"{"n":null,"share":5}"#],
        &["1: Divide by zero error"],
    );
}

/// "Forever" is often written as the year 9999.
#[test]
fn an_event_from_the_year_9999_harms_no_other() {
    let mut values: Vec<String> = (0..1000)
        .map(|id| format!(r#"{{"id":{id},"at":"2026-01-31T12:{:02}:00Z"}}"#, id % 60))
        .collect();
    values[500] = r#"{"id":500,"at":"9999-12-31T23:59:59Z"}"#.to_owned();
    let values: Vec<&str> = values.iter().map(String::as_str).collect();
    for function in ["date_trunc('hour', at)", "date_bin(INTERVAL '1 hour', at)"] {
        let mut view = Running::new(&format!(
            "SELECT {function} AS hour, count(*) AS n FROM e GROUP BY 1"
        ));
        view.step(&records("e", &values));
        let rows: Vec<&str> = view.rows.values().map(String::as_str).collect();
        assert_eq!(rows, [r#"{"hour":"2026-01-31T12:00:00Z","n":999}"#]);
        let name = function.split('(').next().unwrap_or_default();
        let cause = format!("500: {name} can't handle times before 1678 or after 2261");
        assert_eq!(view.rejected, [cause]);
    }
}

#[test]
fn nulls_are_values_like_others() {
    let nulls = ["{}", r#"{"id":null,"k":null,"x":null}"#, "{}"];
    for (query, events, rows) in [
        (
            "SELECT id + 1 AS id, upper(x) AS x, k > 1 AS large FROM s",
            &[r#"{"id":null,"x":null,"large":null}"#; 3][..],
            &[][..],
        ),
        ("SELECT id FROM s WHERE k = k", &[], &[]),
        (
            "SELECT s.id, a.x FROM s LEFT JOIN a ON s.k = a.id",
            &[r#"{"id":null,"x":null}"#; 3],
            &[],
        ),
        (
            "SELECT x, count(*) AS n, count(id) AS ids, sum(id) AS total, avg(id) AS mean, max(k) AS high FROM s GROUP BY x",
            &[],
            &[r#"{"x":null,"n":3,"ids":0,"total":null,"mean":null,"high":null}"#],
        ),
        (
            "SELECT DISTINCT ON (k) k, x FROM s",
            &[],
            &[r#"{"k":null,"x":null}"#],
        ),
    ] {
        let mut view = Running::new(query);
        view.step(&records("s", &nulls));
        assert_eq!(view.events, events, "{query}");
        assert_eq!(view.rows.values().collect::<Vec<_>>(), rows, "{query}");
        assert!(view.rejected.is_empty(), "{query}: {:?}", view.rejected);
    }
}

/// Fields come and go while the view runs.
#[test]
fn records_may_change_their_form() {
    let mut view = Running::new("SELECT id, m FROM e");
    for values in [
        [r#"{"id":1,"m":1}"#],
        [r#"{"id":2,"m":"2.5","new":[1]}"#],
        [r#"{"id":3}"#],
        [r#"{"id":4,"m":{"amount":1}}"#],
        [r#"{"number":5}"#],
        [r#"{"id":6,"m":6}"#],
    ] {
        view.step(&records("e", &values));
    }
    let wanted = [
        r#"{"id":1,"m":1.00}"#,
        r#"{"id":2,"m":2.50}"#,
        r#"{"id":3,"m":null}"#,
        r#"{"id":6,"m":6.00}"#,
    ];
    assert_eq!(view.events, wanted);
    let rejected = [r#"0: "m" isn't a DECIMAL(10,2)"#, r#"0: "id" is missing"#];
    assert_eq!(view.rejected, rejected);
}

#[test]
fn the_state_of_another_query_is_refused() {
    let mut state = JobState::default();
    let mut step = |query: &str| {
        let mut body = view(query).expect("plans").0;
        let done = body.step(
            RecordList::EMPTY,
            &mut Clock::at(0),
            &mut state,
            &mut Output::default(),
        );
        state.commit();
        done.map_err(|error| error.to_string())
    };
    assert_eq!(step("SELECT k, count(*) AS n FROM a GROUP BY k"), Ok(()));
    assert_eq!(step("SELECT k, count(*) AS n FROM a GROUP BY k"), Ok(()));
    assert_eq!(
        step("SELECT k, sum(id) AS n FROM a GROUP BY k").expect_err("another query"),
        "the state was written by another query or version; go back to that version, or drop the view, delete its topic and create it again"
    );
}

fn row(table: &'static str, id: i64, k: i64) -> Record {
    let (k, x) = (Some(k), Some("one"));
    Change { table, id, k, x }.record()
}

/// A view that has this much room for its output, and the error of a step.
fn too_large(
    body: &mut ViewBody,
    records: &[Record],
    state: &mut JobState,
    room: usize,
) -> BodyError {
    let mut output = Output::with_room(room);
    let done = body.step(
        &RecordList::copy_from(records),
        &mut Clock::at(0),
        state,
        &mut output,
    );
    state.abort();
    let error = done.expect_err("the output is too large");
    assert!(ViewBody::is_too_large(&error), "{error}");
    error
}

#[test]
fn a_step_with_too_many_changes_is_refused_and_can_be_repeated_in_parts() {
    let query = "SELECT a.id, b.id AS other, a.x FROM a JOIN b ON a.k = b.k";
    let mut running = Running::new(query);
    let many: Vec<Record> = (0..300).map(|id| row("a", id, 1)).collect();
    running.step(&many);
    // Each of them matches 300 rows.
    let others: Vec<Record> = (0..100).map(|id| row("b", id, 1)).collect();
    for (room, wanted) in [
        (500_000, "more than 0 MB of rows change"),
        (1_500_000, "its result has more than 1 MB"),
    ] {
        let error = too_large(&mut running.body, &others, &mut running.state, room);
        assert_eq!(error.to_string(), wanted);
    }
    for part in others.chunks(25) {
        running.step(part);
    }
    assert_eq!(running.rows.len(), 300 * 100);
}

#[test]
fn a_key_with_many_rows_is_reported() {
    let mut view = Running::new("SELECT k, string_agg(x, ',' ORDER BY id) AS xs FROM a GROUP BY k");
    let count = i64::try_from(KEY_ROWS).expect("a small number");
    let rows: Vec<Record> = (0..count).map(|id| row("a", id, 7)).collect();
    view.step(&rows);
    assert!(view.warnings.is_empty(), "{:?}", view.warnings);
    for id in 0..5 {
        view.step(&[row("a", count + id, 7), row("a", count + 10 + id, 8)]);
    }
    let wanted =
        [r#"the key {"k":7} has more than 10000 rows, and each change computes all of them again"#];
    assert_eq!(view.warnings, wanted);
}

/// The result of one key would take gigabytes.
#[test]
fn a_skewed_key_ends_the_view_with_its_name() {
    let mut view =
        Running::new("SELECT a.id, b.id AS other, a.x, b.x AS y FROM a JOIN b ON a.k = b.k");
    let large = |table: &'static str, id: i64| {
        let text = "x".repeat(10_000);
        let value = format!(r#"{{"id":{id},"k":7,"x":"{text}"}}"#);
        record(table, &id.to_string(), Some(value))
    };
    let rows: Vec<Record> = (0..300).map(|id| large("a", id)).collect();
    view.step(&rows);
    let rows: Vec<Record> = (0..300).map(|id| large("b", id)).collect();
    let room = usize::MAX;
    let error = too_large(&mut view.body, &rows, &mut view.state, room);
    assert_eq!(
        error.to_string(),
        r#"the rows with the key {"k":7} are too many: the result has more than 256 MB"#
    );
    view.step(&[event(0, 0, "other topics go on")]);
}

#[test]
fn a_bad_row_leaves_the_other_rows_of_its_key_alone() {
    let orders = |ids: &[i64]| -> Vec<Record> {
        let order = |id| record("a", "", Some(format!(r#"{{"id":{id},"k":7}}"#)));
        ids.iter().map(order).collect()
    };
    for (select, rest, rows) in [
        (
            "a.id, b.k / a.id AS n",
            "",
            &[r#"{"id":1,"n":6}"#, r#"{"id":2,"n":3}"#][..],
        ),
        (
            "b.x, sum(b.k / a.id) AS n",
            "GROUP BY b.x",
            &[r#"{"x":null,"n":9}"#],
        ),
    ] {
        let mut view = Running::new(&format!(
            "SELECT {select} FROM a JOIN b ON a.k = b.id {rest}"
        ));
        view.step(&records("b", &[r#"{"id":7,"k":6}"#]));
        view.step(&orders(&[0, 1]));
        view.step(&orders(&[2]));
        assert_eq!(view.rows.values().collect::<Vec<_>>(), rows);
        assert_eq!(view.rejected, [r#"{"id":0}: Divide by zero error"#]);
    }
}

#[test]
fn a_time_after_the_year_9999_keeps_its_row() {
    let mut view = Running::new("SELECT id, to_timestamp_micros(k) AS at FROM a");
    view.step(&records("a", &[r#"{"id":1,"k":0}"#]));
    view.step(&records(
        "a",
        &[r#"{"id":1,"k":9e18}"#, r#"{"id":2,"k":0}"#],
    ));
    let far = &view.rows[r#"{"id":1}"#];
    assert!(far.contains("287168-08-24T16:00:00Z"), "{far}");
    assert_eq!((view.rows.len(), view.rejected.len()), (2, 0));
}

#[test]
fn only_distinct_on_forgets_keys() {
    for (rows, forgets) in [
        ("SELECT DISTINCT ON (id) id, k FROM s", true),
        ("SELECT DISTINCT ON (lower(x)) id FROM s", true),
        ("SELECT DISTINCT id FROM s", false),
    ] {
        let (body, _) = view(&format!(
            "SELECT 'all' AS name, count(*) AS n FROM ({rows})"
        ))
        .expect(rows);
        let mut stages = body.explain().iter();
        assert_eq!(
            stages.any(|stage| stage.state.contains("dedupe.within")),
            forgets,
            "{rows}"
        );
        // Readers of a TABLE would store all events.
        assert_eq!(view(rows).expect(rows).1.is_table(), !forgets, "{rows}");
    }
}

#[test]
fn products_of_decimals_can_be_summed() {
    let mut view = Running::new("SELECT at, sum(m * id) AS total FROM e GROUP BY at");
    view.step(&records(
        "e",
        &[r#"{"id":3,"m":1.50}"#, r#"{"id":2,"m":0.01}"#],
    ));
    assert_eq!(
        view.rows.values().collect::<Vec<_>>(),
        [r#"{"at":null,"total":4.52}"#]
    );
}

#[test]
fn a_row_that_needs_too_much_memory_is_rejected() {
    let copies = vec!["x"; 300].join(", ");
    let mut view = Running::new(&format!("SELECT length(concat({copies})) AS n FROM s"));
    view.step(&[event(0, 0, &"x".repeat(1 << 20)), event(1, 0, "x")]);
    assert_eq!(view.events, [r#"{"n":300}"#]);
    let cause = "0: one row would need more than 256 MiB of memory; make its values shorter";
    assert_eq!(view.rejected, [cause]);
}

#[test]
fn rows_that_fit_alone_must_also_fit_together() {
    let (mut body, _) = view("SELECT repeat(x, 40000) AS x FROM s").unwrap();
    let records: Vec<Record> = (0..1000)
        .map(|at| event(at, 0, &"x".repeat(1000)))
        .collect();
    let (mut state, mut output) = (JobState::default(), Output::default());
    let stepped = body.step(
        &RecordList::copy_from(&records),
        &mut Clock::at(0),
        &mut state,
        &mut output,
    );
    assert!(ViewBody::is_too_large(&stepped.unwrap_err()));
}
