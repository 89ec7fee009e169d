//! Quiet partitions and wrong clocks cost no event.
//!
//! A case is a list of lines. `0: 1 2` writes events of those minutes to partition 0, and `grow o 3` adds partitions. `= 1:2` lets the views run
//! until all partitions are idle. The result must then have 2 events for minute 1. `late 1` and `waits o-0` are about the last view.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::executor::block_on;
use mainstem_client::NewRecord;
use mainstem_dialect::computed::parse;
use mainstem_jobs::limits::LEAP_OFFSETS;
use mainstem_jobs::{Faults, JobLog, JobStatus, MemoryLog, run};
use mainstem_protocol::Str;

use super::replay::values;
use crate::script::{Script, ScriptError};

const SOURCES: &str = "
    CREATE SOURCE o (m BIGINT, ts TIMESTAMP, WATERMARK FOR ts AS ts);
    CREATE TABLE t (n BIGINT PRIMARY KEY, name TEXT);
";
const MINUTE: i64 = 60_000;
const COUNTS: &str = "SELECT window_start, min(m) AS m, count(*) AS n FROM TUMBLE(o, ts, INTERVAL '1' MINUTE) GROUP BY window_start";
/// They have the same result, but store rows, or have two stages.
const LIKE_COUNTS: [&str; 2] = [
    "SELECT window_start, min(m) AS m, cardinality(array_agg(m)) AS n FROM TUMBLE(o, ts, INTERVAL '1' MINUTE) GROUP BY window_start",
    "SELECT window_start, m, n FROM (SELECT window_start, m, count(*) AS n, row_number() OVER (PARTITION BY window_start ORDER BY count(*), m) AS place
        FROM TUMBLE(o, ts, INTERVAL '1' MINUTE) GROUP BY window_start, m) WHERE place = 1",
];

fn script(views: &str) -> Result<Script, Vec<ScriptError>> {
    Script::plan(
        parse(&format!("{SOURCES}{views}")).expect(views),
        &BTreeMap::new(),
    )
}

fn view(query: &str) -> String {
    format!("CREATE MATERIALIZED VIEW v AS {query};")
}

fn final_counts() -> String {
    view(&format!("{COUNTS} EMIT FINAL"))
}

struct Scene {
    log: MemoryLog,
    script: Script,
    /// The time of minute 0.
    zero: i64,
}

impl Scene {
    /// Minute 0 was `age` minutes ago.
    fn new(views: &str, partitions: usize, age: i64) -> Self {
        let log = MemoryLog::default();
        for (topic, count) in [("o", partitions), ("c", 1), ("v", 3)] {
            log.create(topic, count);
        }
        let now = log.client(Faults::None).now();
        Self {
            log,
            script: script(views).expect(views),
            zero: (now / MINUTE - age) * MINUTE,
        }
    }

    fn write(&self, partition: i32, minutes: &str) {
        let (topic, mut client) = (Str::from("o"), self.log.client(Faults::None));
        let events = Vec::from_iter(minutes.split_whitespace().map(|minute| {
            let ts = self.zero + minute.parse::<i64>().expect("a minute") * MINUTE;
            format!(r#"{{"m":{minute},"ts":{ts}}}"#)
        }));
        let timestamp = client.now();
        let records = events.iter().map(|event| NewRecord {
            partition: Some(partition),
            timestamp,
            ..NewRecord::new(&topic, None, Some(event.as_bytes()))
        });
        block_on(client.claim(&topic)).expect("claims");
        block_on(client.commit(records)).expect("commits");
    }

    /// Starts each view, and stops it when it has processed everything. Returns the status of the last.
    fn run(&self, faults: Faults) -> JobStatus {
        let mut status = JobStatus::default();
        for view in self.script.views() {
            let body = || view.plan().expect("plans").0;
            let (job, mut client) = (view.job(&body()), self.log.client(faults));
            status = JobStatus::default();
            status.finish();
            block_on(run(&mut client, &job, body, &status)).expect("runs");
        }
        status
    }

    fn counts(&self) -> String {
        let records = self.log.records("v").into_iter();
        let rows = BTreeMap::from_iter(records.map(|it| (it.key, it.value)));
        let counts = rows.into_values().flatten().map(|row| {
            let row: serde_json::Value = serde_json::from_slice(&row).expect("JSON");
            format!("{}:{}", row["m"], row["n"])
        });
        Vec::from_iter(counts).join(" ")
    }

    fn check(&self, case: &str, faults: Faults) {
        let mut time = mainstem_jobs::EventTime::default();
        for line in case.split(';').map(str::trim) {
            let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
            let found = match word {
                "=" => {
                    time = self.run(faults).event_time().expect("has one");
                    self.counts()
                }
                "late" => time.late.to_string(),
                "waits" => {
                    Vec::from_iter(time.waits_for.iter().map(|(it, at)| format!("{it}-{at}")))
                        .concat()
                }
                _ => {
                    self.act(word, rest);
                    continue;
                }
            };
            assert_eq!(found, rest, "at `{line}` of {case}");
        }
    }

    fn act(&self, word: &str, rest: &str) {
        match (word, rest.split_once(' ')) {
            ("grow", Some((topic, count))) => {
                self.log.create(topic, count.parse().expect("a count"));
            }
            ("pass", _) => self
                .log
                .advance(Duration::from_mins(rest.parse().expect("minutes"))),
            _ => self.write(
                word.trim_end_matches(':').parse().expect("a partition"),
                rest,
            ),
        }
    }

    fn state_entries(&self) -> usize {
        self.log.compact("mainstem.v.state");
        values(&self.log, "mainstem.v.state").len()
    }
}

/// The events are a week old.
fn check(views: &str, partitions: usize, case: &str) {
    Scene::new(views, partitions, 10_000).check(case, Faults::None);
}

#[test]
fn the_events_of_a_quiet_partition_correct_their_windows() {
    let case = "0: 0 1 3; 1: 0; = 0:2 1:1; waits; 1: 0 1 2; = 0:3 1:2 2:1; late 0; 1: 1; = 0:3 1:2 2:1; late 1";
    for query in [COUNTS, LIKE_COUNTS[0], LIKE_COUNTS[1]] {
        check(&view(query), 2, case);
        check(
            &view(query),
            3,
            "0: 0 1 3; = 0:1 1:1; 2: 0 2; = 0:2 1:1 2:1; late 0",
        );
    }
    for seed in 0..3 {
        Scene::new(&view(COUNTS), 2, 10_000).check(case, Faults::Often { seed, every: 150 });
    }
    let changes = view(&format!("{COUNTS} EMIT CHANGES"));
    check(
        &changes,
        2,
        "0: 0 3; 1: 0; = 0:2 3:1; 1: 0; = 0:3 3:1; late 0",
    );
}

#[test]
fn a_final_window_waits_for_a_quiet_partition_but_not_for_an_empty_one() {
    let case =
        "0: 0 1 3; 1: 0; =; waits o-1; 1: 0 1 2; = 0:3 1:2; late 0; 1: 3; = 0:3 1:2 2:1; waits";
    check(&final_counts(), 2, case);
    check(&final_counts(), 12, case);
    check(
        &final_counts(),
        1,
        "0: 0 1; = 0:1; grow o 3; 0: 2; = 0:1 1:1; 2: 1 2; = 0:1 1:1; late 1",
    );
}

#[test]
fn a_declared_timeout_skips_a_quiet_partition() {
    let views = view(COUNTS).replace("v AS", "v WITH (idle.timeout = '5 seconds') AS");
    check(
        &views,
        2,
        "0: 0 1 3; 1: 0; = 0:2 1:1; 1: 0 1 2; = 0:2 1:1; late 3",
    );
}

#[test]
fn a_join_keeps_its_rows_for_a_quiet_partition() {
    let join = "SELECT a.m, count(*) AS n FROM o a JOIN o b ON a.ts = b.ts GROUP BY a.m";
    check(
        &view(join),
        2,
        "0: 0 1 3; 1: 0; = 0:4 1:1 3:1; 1: 1; = 0:4 1:4 3:1; late 0",
    );
}

#[test]
fn views_over_views_wait_only_for_partitions_that_can_get_earlier_events() {
    let next = final_counts().replace("TUMBLE(o,", "TUMBLE(c,");
    let filter = format!("CREATE MATERIALIZED VIEW c AS SELECT * FROM o WHERE m >= 0; {next}");
    let case = "0: 0 2; 1: 0; =; waits c-1; grow c 5; grow o 3; 1: 0 2; = 0:3; late 0";
    check(&filter, 2, case);
    let windows = format!(
        "CREATE MATERIALIZED VIEW c AS {COUNTS} EMIT FINAL; {}",
        next.replace("c, ts", "c, window_start")
    );
    check(
        &windows,
        1,
        "grow c 3; 0: 0 1 2 3 4 5 6; = 0:1 1:1 2:1 3:1 4:1; waits",
    );
}

#[test]
fn an_empty_partition_keeps_a_day_of_windows() {
    let scene = Scene::new(&view(COUNTS), 2, 10_000);
    let hours = Vec::from_iter((0..100).map(|hour| (60 * hour).to_string()));
    scene.write(0, &hours.join(" "));
    scene.run(Faults::None);
    assert!((24..36).contains(&scene.state_entries()));
}

#[test]
fn a_clock_that_is_ahead_makes_no_other_event_late() {
    // Minute 4 has just begun, or was a week ago.
    for (age, ahead) in [(4, 14), (4, 180), (10_000, 14), (10_000, 180)] {
        for case in [
            "0: 0 X 0 1 X X 1 2 4; = 0:2 1:2 2:1; late 0",
            "0: X X 0 1 1 2 4; = 0:1 1:2 2:1; late 0",
            "0: 0 1 X 0 2 4; = 0:1 1:1 2:1; late 1",
        ] {
            for views in [view(COUNTS), final_counts()] {
                Scene::new(&views, 1, age)
                    .check(&case.replace('X', &ahead.to_string()), Faults::None);
            }
        }
    }
}

#[test]
fn steps_and_crashes_change_no_doubt() {
    let minutes = (0..12).map(|minute| format!("{minute} {} {minute}", minute + 20));
    let counts = Vec::from_iter((0..11).map(|minute| format!("{minute}:4"))).join(" ");
    let minutes = Vec::from_iter(minutes).join(" ");
    let case = format!("0: 180 {minutes}; 1: {minutes}; = {counts}; late 0");
    for seed in 0..4 {
        Scene::new(&final_counts(), 2, 10_000).check(&case, Faults::Often { seed, every: 150 });
    }
}

#[test]
fn an_event_from_the_future_closes_nothing_before_its_time() {
    let timeout = view(COUNTS).replace("v AS", "v WITH (idle.timeout = '1 second') AS");
    for views in [view(COUNTS), final_counts(), timeout] {
        for (partitions, case) in [
            (1, "0: 0 6; =; 0: 180; =; 0: 0 1; = 0:2; late 0"),
            (
                2,
                "1: 180; 0: 0 1; = 0:1; pass 60; 1: 240; 0: 1 2; = 0:1 1:2; 1: 2 3; 0: 3; = 0:1 1:2 2:2; late 0",
            ),
            (
                1,
                "0: 10 11 20; =; pass 10; = 10:1 11:1; pass 60; = 10:1 11:1; late 0",
            ),
        ] {
            Scene::new(&views, partitions, 4).check(case, Faults::None);
        }
    }
}

#[test]
fn a_real_gap_closes_windows() {
    for views in [view(COUNTS), final_counts()] {
        check(&views, 1, "0: 0 1 600; = 0:1 1:1; 0: 2; = 0:1 1:1; late 1");
        check(&views, 1, "0: 0 600 780 600 601; = 0:1 600:2; late 0");
    }
    let morning = " 600".repeat(usize::try_from(LEAP_OFFSETS).expect("small") + 1);
    check(
        &final_counts(),
        1,
        &format!("0: 0{morning} 1; = 0:1; late 1"),
    );
}

#[test]
fn only_simple_windows_with_a_key_are_corrected() {
    let cumulating = COUNTS.replace("TUMBLE(o, ts,", "CUMULATE(o, ts, INTERVAL '1' SECOND,");
    for (views, corrects) in [
        (view(COUNTS), true),
        (view(&format!("{COUNTS} HAVING count(*) > 1")), true),
        (final_counts(), false),
        (
            view(COUNTS).replace("v AS", "v WITH (retention = '1 day') AS"),
            false,
        ),
        (
            view(&COUNTS.replace("SELECT window_start,", "SELECT")),
            false,
        ),
        (
            view(&cumulating.replace("window_start", "window_end")),
            false,
        ),
        (
            view(&format!(
                "SELECT c.*, name FROM ({COUNTS}) c LEFT JOIN t USING (n)"
            )),
            false,
        ),
        (
            view(&format!(
                "SELECT *, lag(n) OVER (ORDER BY window_start) AS before FROM ({COUNTS})"
            )),
            false,
        ),
    ] {
        let script = script(&views).expect(&views);
        let result = script
            .get("v")
            .and_then(|it| it.schema.as_ref())
            .expect("has rows");
        assert_eq!(
            (result.has_corrections, result.is_table()),
            (corrects, corrects),
            "{views}"
        );
    }
    let hours = "SELECT window_start, sum(n) AS n FROM TUMBLE(v, window_start, INTERVAL '1' HOUR) GROUP BY 1";
    let refused = script(&format!(
        "{} CREATE MATERIALIZED VIEW h AS {hours}",
        view(COUNTS)
    ));
    let hint = refused
        .err()
        .and_then(|mut all| all.remove(0).error.hint)
        .expect("has a remedy");
    assert!(hint.ends_with("end its query with EMIT FINAL"), "{hint}");
}
