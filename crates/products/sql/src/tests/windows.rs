//! Compares windows with batch queries, whatever the steps, the order of partitions and the crashes.

mod clauses;
mod harness;
mod joins;
mod moving;
mod ttl;

use mainstem_client::Record;
use mainstem_jobs::{Faults, Job, JobStatus, MemoryLog, run};
use mainstem_stdx::SeededRng;

use harness::{END, Running, batch_answer, event, events, names, query, rows, topics};

const COUNTS: &str =
    "SELECT window_start, window_end, k, count(*) AS n FROM {tumble} WHERE {open} GROUP BY 1, 2, 3";

fn queries() -> impl Iterator<Item = &'static str> {
    let lines = include_str!("../../testdata/windows.sql").lines();
    lines.filter(|line| !line.is_empty() && !line.starts_with("--"))
}

/// The topics and the queries, for the fuzz test.
pub(crate) fn samples() -> (&'static str, Vec<String>) {
    let all = queries().map(str::to_owned);
    let all = all.chain(joins::cases().map(|(view, _)| view));
    let all = all.chain(moving::queries().map(moving::whole));
    (
        harness::TOPICS,
        all.map(|sql| harness::filled(&sql, "")).collect(),
    )
}

/// Runs records in random steps of at most `most`.
fn in_steps(sql: &str, records: &[Record], most: u32, rng: &mut SeededRng) -> Running {
    feed(Running::new(sql, &topics()), records, most, rng)
}

fn feed(mut view: Running, mut records: &[Record], most: u32, rng: &mut SeededRng) -> Running {
    view.step(&names());
    while !records.is_empty() {
        let (step, rest) = records.split_at(records.len().min(1 + rng.below(most) as usize));
        view.step(step);
        records = rest;
    }
    view
}

#[test]
fn windows_equal_the_batch_answer_without_late_rows() {
    let mut rng = SeededRng::new(1);
    for (turn, sql) in (0..).zip(queries()) {
        let mut records = events(&mut rng, 2);
        let wanted = batch_answer(sql, &records);
        assert!(wanted.len() > 2, "{sql}");
        let live = feed(Running::in_turn(sql, turn), &records, 8, &mut rng);
        assert_eq!(rows(&live.written), wanted, "{sql}");
        assert_eq!(
            live.written.len(),
            wanted.len(),
            "each is written once: {sql}"
        );
        assert!(live.is_in_time_order(), "{sql}");

        records.sort_by_key(|record| record.partition);
        let changes = if sql.contains("EMIT") {
            ""
        } else {
            " EMIT CHANGES"
        };
        let replay = Running::in_turn(&format!("{sql}{changes}"), turn + 1);
        let replay = feed(replay, &records, 30, &mut rng);
        assert_eq!(rows(&replay.written), wanted, "{sql}{changes}");
        assert_eq!(live.late, replay.late, "{sql}");
        // Only the layout and the table are left. DISTINCT ON keeps its keys.
        let left = live.entries().max(replay.entries());
        assert!(
            left <= 1 + names().len() || sql.contains("ON (id)"),
            "{left}: {sql}"
        );
    }
}

#[test]
fn windows_that_can_be_corrected_are_written_once_if_no_partition_is_idle() {
    let (mut rng, mut corrected) = (SeededRng::new(3), 0);
    for sql in queries() {
        let view = Running::correcting(sql);
        if view.schema.has_corrections {
            corrected += 1;
            let records = events(&mut rng, 2);
            let (view, wanted) = (
                feed(view, &records, 8, &mut rng),
                batch_answer(sql, &records),
            );
            assert_eq!(rows(&view.written), wanted, "{sql}");
            assert_eq!(view.written.len(), wanted.len(), "{sql}");
        }
    }
    assert!(corrected > 5, "{corrected}");
}

#[test]
fn many_windows_that_can_be_corrected_appear_in_several_steps() {
    let sql = "SELECT window_start, id, sum(count(*)) OVER (PARTITION BY window_start) AS n FROM {tumble} WHERE {open} GROUP BY 1, 2";
    let mut view = Running::correcting(sql);
    let records: Vec<Record> = (0..300).map(|id| event(id, 0, id * 1500)).collect();
    view.step(&records);
    view.room = 8000;
    assert!(view.step(&[event(-1, 0, END), event(-2, 1, END)]) > 5);
    assert_eq!(rows(&view.written), batch_answer(sql, &records));
    assert_eq!(view.written.len(), records.len());
    assert_eq!(view.entries(), 3, "the layout, and a key for each stage");
}

#[test]
fn a_window_closes_exactly_when_the_watermark_reaches_its_end() {
    // The window ends at 10 s, and the watermark trails by 5 s.
    for (lateness, closing) in [(0, 15_000), (2_000_000, 17_000)] {
        let mut view = Running::new(COUNTS, &topics());
        view.body.lateness = lateness;
        view.step(&[
            event(0, 0, closing),
            event(1, 1, closing - 1),
            event(2, 1, 9_999),
        ]);
        assert_eq!((view.written.len(), view.late.len()), (0, 0));
        view.step(&[
            event(3, 1, closing),
            event(4, 1, 9_999),
            event(5, 1, 10_000),
        ]);
        let wanted = r#"{"window_start":"1970-01-01T00:00:00Z","window_end":"1970-01-01T00:00:10Z","k":null,"n":1}"#;
        assert_eq!(rows(&view.written), [wanted]);
        assert_eq!(view.late, [4].into());
    }
}

#[test]
fn many_windows_close_in_several_steps() {
    let sql = "SELECT window_start, id, sum(count(*)) OVER (PARTITION BY window_start) AS n FROM {tumble} WHERE {open} GROUP BY 1, 2";
    let mut view = Running::new(sql, &topics());
    let records: Vec<Record> = (0..300).map(|id| event(id, 0, id * 1500)).collect();
    view.step(&records);
    view.room = 8000;
    assert!(view.step(&[event(-1, 0, END), event(-2, 1, END)]) > 5);
    assert_eq!(rows(&view.written), batch_answer(sql, &records));
    assert!(view.is_in_time_order());
    assert_eq!(view.entries(), 1);
}

#[test]
fn closed_windows_are_a_source_for_the_next_view() {
    let mut rng = SeededRng::new(2);
    let records = events(&mut rng, 2);
    let first = in_steps(COUNTS, &records, 20, &mut rng);
    let closed = first.schema.closed.as_ref().unwrap();
    assert_eq!(
        (first.schema.is_table(), &closed.key[..]),
        (false, &[0, 2][..])
    );
    for sql in [
        "SELECT window_start, sum(n) AS n FROM TUMBLE(v, window_start, INTERVAL '30' SECOND) GROUP BY 1",
        "SELECT window_start, sum(n) AS n FROM TUMBLE(v, window_end, INTERVAL '30' SECOND) GROUP BY 1",
        "SELECT window_start, k, row_number() OVER (PARTITION BY window_start ORDER BY n, k) AS place FROM v",
    ] {
        let mut next = Running::new(sql, &[("v".to_owned(), first.schema.clone())].into());
        let value =
            Some(format!(r#"{{"window_start":{END},"window_end":{}}}"#, END + 10_000).into());
        let end = Record {
            value,
            ..first.written[0].clone()
        };
        for step in first.written.chunks(3).chain([&[end][..]]) {
            next.step(step);
        }
        assert_eq!(
            rows(&next.written),
            batch_answer(&format!("WITH v AS ({COUNTS}) {sql}"), &records)
        );
    }
}

#[test]
fn closed_windows_can_be_joined() {
    let sql = format!(
        "WITH c AS ({COUNTS}) SELECT a.*, b.n AS other FROM c a JOIN c b ON a.window_start = b.window_start AND a.k < b.k"
    );
    let mut rng = SeededRng::new(5);
    let records = events(&mut rng, 2);
    let view = in_steps(&sql, &records, 10, &mut rng);
    assert_eq!(rows(&view.written), batch_answer(&sql, &records));
    assert_eq!(view.entries(), 3, "the layout, and a counter for each side");
}

#[test]
fn crashes_change_nothing() {
    for (seed, sql) in (0..6).zip(queries()) {
        check_crashes(sql, seed);
    }
}

fn check_crashes(sql: &str, seed: u64) {
    check_crashes_against(sql, sql, seed);
}

/// Compares a view that crashes often with the query `batch`.
fn check_crashes_against(sql: &str, batch: &str, seed: u64) {
    let log = MemoryLog::default();
    log.create("o", 1);
    log.create("v", 2);
    let records = events(&mut SeededRng::new(seed), 1);
    for part in records.chunks(25) {
        for record in part {
            log.write("o", None, record.value.as_deref());
        }
        let status = JobStatus::default();
        status.finish();
        let mut client = log.client(Faults::Often { seed, every: 25 });
        let body = || {
            let mut body = Running::in_turn(sql, seed).body;
            // No start lasts long enough to wait out the leap to the closing event.
            body.has_idle_timeout = true;
            body
        };
        futures::executor::block_on(run(&mut client, &Job::new("v", &["o"]), body, &status))
            .unwrap();
    }
    let wanted = batch_answer(batch, &records);
    assert_eq!(log.records("v").len(), wanted.len(), "{sql}");
    assert_eq!(rows(&log.records("v")), wanted, "{sql}");
}

#[test]
fn history_has_windows_for_any_time() {
    let times = [
        r#""9999-12-31T12:34:56Z""#,
        r#""1969-12-31T23:59:59Z""#,
        "null",
    ];
    let records = times.map(|time| Record {
        value: Some(format!(r#"{{"ts":0,"seen":{time}}}"#).into()),
        ..event(0, 0, 0)
    });
    let sql = "SELECT window_start AS s, window_end AS e FROM HOP(o, seen, INTERVAL '1' HOUR, INTERVAL '2' HOUR)";
    let wanted = [
        r#"{"s":"1969-12-31T22:00:00Z","e":"1970-01-01T00:00:00Z"}"#,
        r#"{"s":"1969-12-31T23:00:00Z","e":"1970-01-01T01:00:00Z"}"#,
        r#"{"s":"9999-12-31T11:00:00Z","e":"9999-12-31T13:00:00Z"}"#,
        r#"{"s":"9999-12-31T12:00:00Z","e":"9999-12-31T14:00:00Z"}"#,
    ];
    assert_eq!(batch_answer(sql, &records), wanted);
}

#[test]
fn other_queries_dont_see_tickets() {
    let records = events(&mut SeededRng::new(3), 2);
    for sql in [
        "SELECT * FROM o",
        "SELECT * FROM {hop}",
        "SELECT 'all' AS name, count(*) AS n FROM {hop}",
        "SELECT DISTINCT ON (id) * FROM o",
        "SELECT ts, name FROM o JOIN t USING (k) UNION ALL SELECT seen, 'x' FROM o",
        "SELECT k, max(ts) AS ts FROM (SELECT k, since AS ts FROM t UNION ALL SELECT k, ts FROM o) GROUP BY k",
        "SELECT 'all' AS name, count(*) AS n FROM (SELECT k FROM t UNION ALL SELECT k FROM o WHERE ts > seen)",
    ] {
        let view = in_steps(sql, &records, 50, &mut SeededRng::new(4));
        assert_eq!(rows(&view.written), batch_answer(sql, &records), "{sql}");
    }
}

#[test]
fn wrong_windows_are_refused_with_a_remedy() {
    for case in include_str!("../../testdata/windows-refused.txt").split("\n\n") {
        let (sql, wanted) = case.trim().split_once('\n').unwrap();
        let planned = query(sql, "").and_then(|query| crate::plan::view(&query, &topics(), "v"));
        let error = planned.err().expect(sql);
        assert_eq!(error.message, wanted);
        assert!(error.hint.is_some(), "{sql}");
    }
}
