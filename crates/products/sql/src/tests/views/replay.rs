//! A week of orders and payments gives the same rows and late records, whether it arrives bit by bit or is replayed with crashes.

use std::time::Duration;

use futures::executor::block_on;
use mainstem_dialect::computed::parse;
use mainstem_jobs::{Faults, Job, JobStatus, MemoryLog, run};
use mainstem_stdx::SeededRng;
use mainstem_syntax::statement::Statement;

use crate::plan;

const SOURCES: &str = "
    CREATE SOURCE o (id BIGINT, ts TIMESTAMP, WATERMARK FOR ts AS ts - INTERVAL '2' HOUR);
    CREATE SOURCE p (id BIGINT, ts TIMESTAMP, WATERMARK FOR ts AS ts - INTERVAL '1' HOUR);
";
const HOURLY: &str = "SELECT window_start, count(*) AS n FROM TUMBLE(o, ts, INTERVAL '1' HOUR) GROUP BY window_start";
const QUERIES: [&str; 4] = [
    HOURLY,
    "SELECT window_start, sum(id) AS s FROM HOP(o, ts, INTERVAL '1' HOUR, INTERVAL '3' HOUR) WHERE id % 5 > 0 GROUP BY window_start",
    "SELECT o.id, p.ts FROM o JOIN p ON o.id = p.id AND p.ts BETWEEN o.ts AND o.ts + INTERVAL '1' HOUR",
    "SELECT o.id, p.ts FROM o FULL JOIN p ON o.id = p.id AND p.ts BETWEEN o.ts AND o.ts + INTERVAL '1' HOUR",
];
const MINUTE: i64 = 60_000;
/// One order every 20 minutes.
const WEEK: i64 = 7 * 24 * 3;

fn log() -> MemoryLog {
    let log = MemoryLog::default();
    for (topic, partitions) in [("o", 3), ("p", 2), ("v", 1)] {
        log.create(topic, partitions);
    }
    log
}

fn write(log: &MemoryLog, topic: &str, id: i64, ts: impl std::fmt::Display) {
    let value = format!(r#"{{"id":{id},"ts":{ts}}}"#);
    log.write(
        topic,
        Some(id.to_string().as_bytes()),
        Some(value.as_bytes()),
    );
}

/// Writes an order and its payment. All are out of order, and some by many hours.
fn write_order(log: &MemoryLog, id: i64) {
    let mut rng = SeededRng::new(id.unsigned_abs());
    for topic in ["o", "p"] {
        let disorder = if rng.is_one_in(6) { 900 } else { 90 };
        write(
            log,
            topic,
            id,
            (900 + id * 20 - i64::from(rng.below(disorder))) * MINUTE,
        );
    }
}

/// Starts the view, and stops it when it has processed everything.
fn finish(log: &MemoryLog, query: &str, idle: Option<Duration>, faults: Faults) -> JobStatus {
    let Statement::Query(query) = parse(query).expect("valid").remove(0).statement else {
        panic!("{query}");
    };
    let body = || {
        let (mut body, _) = plan::view(&query, &super::topics_of(SOURCES), "v").expect("plans");
        (body.idle, body.has_idle_timeout) = (idle, true);
        body
    };
    let (job, status) = (Job::new("v", &["o", "p"]), JobStatus::default());
    status.finish();
    block_on(run(&mut log.client(faults), &job, body, &status)).expect("runs");
    status
}

pub(super) fn values(log: &MemoryLog, topic: &str) -> Vec<String> {
    let values = log
        .records(topic)
        .into_iter()
        .filter_map(|record| record.value);
    let mut values: Vec<String> = values
        .map(|value| String::from_utf8_lossy(&value).into())
        .collect();
    values.sort();
    values
}

/// A state that never shrinks would have two entries for each of the 168 hours, or more.
fn check_state(log: &MemoryLog, query: &str) {
    log.compact("mainstem.v.state");
    let entries = values(log, "mainstem.v.state").len();
    assert!(entries < 200, "{query}: {entries}");
}

#[test]
fn a_replay_of_a_week_equals_the_live_stream() {
    let idle = Some(mainstem_views::limits::IDLE_TIME);
    for query in QUERIES {
        let live = log();
        for id in 0..WEEK {
            write_order(&live, id);
            if id % 25 == 0 {
                // The stream goes on, so no partition is idle.
                finish(&live, query, None, Faults::None);
                check_state(&live, query);
            }
        }
        finish(&live, query, idle, Faults::None);
        let (rows, late) = (values(&live, "v"), values(&live, "late.v"));
        assert!(rows.len() > 100, "{query}: {rows:?}");
        assert!(late.len() > 10, "{query}: {late:?}");
        let crashes = (0..2).map(|seed| Faults::Often { seed, every: 200 });
        for faults in crashes.chain([Faults::None]) {
            let replay = log();
            (0..WEEK).for_each(|id| write_order(&replay, id));
            let time = finish(&replay, query, idle, faults)
                .event_time()
                .expect("has one");
            assert_eq!(values(&replay, "v"), rows, "{query} {faults:?}");
            assert_eq!(values(&replay, "late.v"), late, "{query} {faults:?}");
            assert_eq!(usize::try_from(time.late), Ok(late.len()));
            check_state(&replay, query);
        }
    }
}

#[test]
fn event_times_out_of_range_are_dead_letters_and_close_nothing() {
    let log = log();
    // The records are written on 2026-01-01.
    let wrong = [
        r#""9999-12-31T23:59:59Z""#,
        r#""2026-01-02T00:00:01Z""#,
        "-1",
        "null",
        "9223372036854775807",
    ];
    for ts in wrong {
        write(&log, "o", 1, ts);
    }
    for minutes in [0, 1, 180] {
        write(&log, "o", 1, minutes * MINUTE);
    }
    let status = finish(
        &log,
        HOURLY,
        Some(mainstem_views::limits::IDLE_TIME),
        Faults::None,
    );
    assert_eq!(values(&log, "dlq.v").len(), wrong.len());
    assert_eq!(
        values(&log, "v"),
        [r#"{"window_start":"1970-01-01T00:00:00Z","n":2}"#]
    );
    let time = status.event_time().expect("has one");
    assert_eq!((time.watermark, time.late), (Some(60 * MINUTE * 1000), 0));
}
