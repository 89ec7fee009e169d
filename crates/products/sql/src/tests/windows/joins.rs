//! Joins within a time bound, and `DISTINCT ON` by event time. Events with even ids are the source `a`, and the others are `b`.

use mainstem_client::{Record, RecordList};
use mainstem_jobs::{Body, Clock, JobState, Output};
use mainstem_stdx::SeededRng;

use super::harness::{END, Running, batch_answer, event, events, names, query, rows, topics};

const BOUND: &str = "b.ts BETWEEN a.ts AND a.ts + 9s";

/// Defines `a` and `b` with these conditions, and fills in the placeholders.
fn expand(sql: &str, [a, b]: [&str; 2]) -> String {
    let sql = format!(
        "WITH a AS (SELECT * FROM o WHERE id >= 0 AND id % 2 = 0 {a}), b AS (SELECT * FROM o WHERE id % 2 = 1 {b}) {sql}"
    );
    let sql = sql.replace("{pair}", "a.id, a.ts, b.id AS partner, b.ts AS met");
    (0..=30).fold(sql, |sql, n| {
        sql.replace(&format!(" {n}s"), &format!(" INTERVAL '{n}' SECOND"))
    })
}

fn view(sql: &str) -> Running {
    Running::new(&expand(sql, [""; 2]), &topics())
}

/// Each query as a view, and as a batch query that leaves out the late rows.
pub(super) fn cases() -> impl Iterator<Item = (String, String)> {
    let lines = include_str!("../../../testdata/joins.sql").lines();
    lines
        .filter(|line| !line.is_empty() && !line.starts_with("--"))
        .map(|line| {
            let parts: Vec<&str> = line.splitn(3, ' ').collect();
            let [a, b] =
                [0, 1].map(|at| format!("AND ts + {}s >= seen", parts[at].replace('-', "0")));
            let batch = expand(parts[2], [&a, &b]);
            match parts[0] {
                "-" => (batch.clone(), batch),
                _ => (expand(parts[2], [""; 2]), batch),
            }
        })
}

/// Moves the watermark to `time`.
fn reach(time: i64) -> [Record; 2] {
    [0, 1].map(|partition| event(-1, partition, time + 5000))
}

#[test]
fn only_an_inner_join_awaits_the_first_events_of_its_topics() {
    for (kind, awaits) in [("INNER", true), ("LEFT", false), ("FULL", false)] {
        let view = view(&format!(
            "SELECT {{pair}} FROM a {kind} JOIN b ON a.k = b.k AND {BOUND}"
        ));
        assert_eq!(view.body.timing().awaits_first_events, awaits, "{kind}");
    }
}

#[test]
fn joins_equal_the_batch_answer_without_late_rows() {
    let mut rng = SeededRng::new(3);
    for (sql, batch) in cases() {
        let mut records = events(&mut rng, 2);
        let wanted = batch_answer(&batch, &records);
        assert!(!wanted.is_empty(), "{sql}");
        let live = super::in_steps(&sql, &records, 6, &mut rng);
        assert_eq!(rows(&live.written), wanted, "{sql}");
        records.sort_by_key(|record| record.partition);
        let replay = super::in_steps(&sql, &records, 40, &mut rng);
        assert_eq!(rows(&replay.written), wanted, "{sql}");
        assert_eq!(live.late, replay.late, "{sql}");
        // The layout, the table and a counter for each side are left.
        let stores_more = sql.contains("DISTINCT ON") || sql.contains("EMIT");
        assert!(live.entries() <= 5 + names().len() || stores_more, "{sql}");
    }
}

#[test]
fn crashes_change_no_join() {
    for (seed, (sql, batch)) in (0..4).zip(cases()) {
        super::check_crashes_against(&sql, &batch, seed);
    }
}

#[test]
fn a_row_without_a_partner_comes_when_its_bound_has_passed() {
    for lateness in [0, 2000] {
        let mut view = view(&format!(
            "SELECT a.id, b.id AS b FROM a LEFT JOIN b ON {BOUND}"
        ));
        view.body.lateness = lateness * 1000;
        view.step(&[event(0, 0, 0), event(2, 0, 1)]);
        view.step(&reach(9000 + lateness));
        assert_eq!(view.written.len(), 0);
        view.step(&reach(9001 + lateness));
        assert_eq!(view.written.len(), 1);
        view.step(&[event(1, 0, 9000), event(3, 0, 9001), event(4, 0, 0)]);
        view.step(&reach(END));
        assert_eq!(
            rows(&view.written),
            [r#"{"id":0,"b":null}"#, r#"{"id":2,"b":3}"#]
        );
        assert_eq!(view.late, [1, 4].into());
    }
}

#[test]
fn a_key_that_is_always_active_stores_only_its_newest_rows() {
    for join in ["JOIN", "FULL JOIN"] {
        let mut view = view(&format!("SELECT a.id FROM a {join} b ON {BOUND}"));
        let records: Vec<Record> = (0..1000)
            .map(|id| event(id, id as i32 % 2, id * 1000))
            .collect();
        for step in records.chunks(10) {
            view.step(step);
            assert!(view.entries() < 40, "{join}");
        }
        assert_eq!(view.written.len(), 500 * 5 - 10);
    }
}

#[test]
fn many_rows_close_in_several_steps_and_windows_wait_for_them() {
    let mut view = view(&format!(
        ", j AS (SELECT a.ts FROM a LEFT JOIN b ON {BOUND}) SELECT window_start, count(*) AS n FROM TUMBLE(j, ts, 5s) GROUP BY 1"
    ));
    view.step(&Vec::from_iter((0..3000).map(|id| event(2 * id, 0, 7))));
    view.room = 30_000;
    assert!(view.step(&reach(END)) > 5);
    assert_eq!(
        rows(&view.written),
        [r#"{"window_start":"1970-01-01T00:00:00Z","n":3000}"#]
    );
}

#[test]
fn a_pair_that_fails_is_rejected_and_the_others_pass() {
    let mut body = view(&format!(
        "SELECT b.id FROM a JOIN b ON {BOUND} AND 9 / (b.id - a.id - 3) <> 0"
    ))
    .body;
    let (records, mut output) = ([0, 1, 3, 5].map(|id| event(id, 0, 0)), Output::default());
    body.step(
        &RecordList::copy_from(&records),
        &mut Clock::at(0),
        &mut JobState::default(),
        &mut output,
    )
    .unwrap();
    assert_eq!((output.count(), output.rejected().len()), (2, 1));
}

#[test]
fn distinct_on_drops_keys_by_event_time() {
    // A copy within the time, a copy after it, and the same id for a new event with its copy
    let script = [
        (1, 0),
        (2, 15_000),
        (1, 0),
        (3, 15_001),
        (1, 0),
        (1, 16_000),
        (1, 16_000),
        (2, 15_000),
    ];
    let records = script.map(|(id, time)| event(id, 0, time));
    for size in [1, 3, 8] {
        let mut view = Running::new("SELECT DISTINCT ON (id) id FROM o WHERE id > 0", &topics());
        view.body.dedupe_within = Some(10_000_000);
        view.step(&reach(END)[1..]);
        for step in records.chunks(size) {
            view.step(step);
        }
        assert_eq!((view.written.len(), &view.late), (4, &[1].into()));
        view.step(&reach(END));
        assert_eq!(view.entries(), 1);
    }
}

/// The first step stores a key with a timer, as release 0.5 did by default.
#[test]
fn distinct_on_keeps_keys_with_event_time_by_default() {
    let mut view = Running::new("SELECT DISTINCT ON (id) id FROM o WHERE id > 0", &topics());
    let default = view.body.dedupe_within.replace(10_000_000);
    view.step(&[event(1, 0, 0)]);
    view.body.dedupe_within = default;
    view.step(&[event(2, 0, 0)]);
    let days = 3 * 86_400_000;
    let later = |record| Record {
        timestamp: days,
        ..record
    };
    view.step(&reach(days).map(later));
    view.step(&[event(1, 0, days), event(2, 0, days), event(3, 0, 0)].map(later));
    assert_eq!((view.written.len(), view.late.len()), (3, 0));
}

#[test]
fn a_join_explains_its_bound_and_its_state() {
    let view = view(&format!(
        "SELECT a.id FROM a LEFT JOIN b ON a.k = b.k AND {BOUND} AND a.v < b.v"
    ));
    let join = view.body.explain().last().unwrap();
    assert_eq!(
        join.plan,
        "Left Join: b.ts BETWEEN a.ts AND a.ts + 9 s AND a.v < b.v\n  stage 1\n  stage 2"
    );
    assert_eq!(join.key, ["k"]);
    assert_eq!(
        join.state,
        "rows until the watermark passes a.ts + 9 s (left) or b.ts + 9 s (right)"
    );
}

#[test]
fn joins_that_cant_run_are_refused_with_a_remedy() {
    let cases = [
        (
            "a JOIN b ON a.k = b.k",
            "declare b as a TABLE with a PRIMARY KEY, or add a time bound",
        ),
        ("a, b", "add a time bound"),
        (
            "a JOIN b ON a.k = b.k OR b.ts BETWEEN a.ts AND a.ts + 9s",
            "add a time bound",
        ),
        ("a JOIN b ON b.ts > a.ts", "limit both ends"),
        (
            "a JOIN b ON b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' MONTH",
            "not months",
        ),
        (
            "a JOIN b ON b.ts BETWEEN a.ts AND a.ts + INTERVAL '2000000000' DAY",
            "limit both ends",
        ),
        (
            "a JOIN b ON b.ts BETWEEN a.ts + 9s AND a.ts",
            "the earlier time first",
        ),
        (
            "a JOIN b ON b.seen BETWEEN a.ts AND a.ts + 9s",
            "WATERMARK FOR seen",
        ),
        (
            "a LEFT JOIN b ON a.ts = b.ts EMIT CHANGES",
            "when its bound has passed",
        ),
        (
            "a JOIN t FOR SYSTEM_TIME AS OF a.ts ON a.k = t.k",
            "for the current row, write AS OF PROCTIME()",
        ),
    ];
    for (from, remedy) in cases {
        let parsed = query(&expand(&format!("SELECT a.id FROM {from}"), [""; 2]), "");
        let error = parsed
            .and_then(|query| crate::plan::view(&query, &topics(), "v"))
            .err()
            .expect(from);
        assert!(
            error
                .hint
                .as_ref()
                .is_some_and(|hint| hint.contains(remedy)),
            "{from}: {error:?}"
        );
    }
}
