//! An inner join of a source whose result is a stream: an event waits for its row, and is joined once.

use mainstem_client::RecordList;
use mainstem_dialect::meaning::Edition;
use mainstem_jobs::{Body, Clock, JobState, LogTopic, Output};
use mainstem_views::limits::RELEASED_MAX;

use super::stream_joins::product;
use super::*;
use crate::tests::threads;

const NAMED: &str = "SELECT s.id, a.x FROM s JOIN a ON s.k = a.id";

#[test]
fn an_event_waits_for_its_row_and_is_joined_once() {
    for query in [
        NAMED,
        "SELECT s.id, a.x FROM a JOIN s ON s.k = a.id WHERE a.x <> 'no'",
        "SELECT s.id, a.x FROM s JOIN a ON s.k + 1 = a.id + 1",
        "SELECT s.id, a.x FROM s LEFT JOIN b ON s.k = b.id JOIN a ON s.k = a.id",
        "SELECT s.id, b.x FROM s JOIN a ON s.k = a.id JOIN a AS b ON b.id = s.k",
        "SELECT s.id, a.x FROM (SELECT DISTINCT ON (id, x) id, k FROM s) s JOIN a ON s.k = a.id",
        "SELECT s.id, t.x FROM s JOIN (SELECT id % 100 AS k, max(x) AS x FROM a GROUP BY 1) t ON s.k = t.k",
    ] {
        let mut view = Running::new(query);
        view.step(&[event(1, 7, ""), event(2, 8, ""), event(3, 7, "")]);
        view.step(&[event(4, 7, ""), product(7, Some("tea"))]);
        view.step(&[product(7, Some("rice"))]);
        view.step(&[product(7, None), event(5, 7, "")]);
        view.step(&[product(7, Some("salt"))]);
        let wanted = [(1, "tea"), (3, "tea"), (4, "tea"), (5, "salt")];
        assert_eq!(
            view.events,
            wanted.map(|(id, x)| format!(r#"{{"id":{id},"x":"{x}"}}"#)),
            "{query}"
        );
        assert_eq!(view.body.edition, Edition::Complete);
    }
}

#[test]
fn only_a_plain_inner_join_of_a_new_view_waits() {
    let lookup = NAMED.replace("JOIN a", "JOIN a FOR SYSTEM_TIME AS OF PROCTIME()");
    for (query, edition, written) in [
        (
            "SELECT id FROM s WHERE k IN (SELECT id FROM a)",
            Edition::Complete,
            1,
        ),
        (
            "SELECT id FROM s WHERE EXISTS (SELECT 1 FROM a WHERE a.id = s.k)",
            Edition::Complete,
            1,
        ),
        (
            "SELECT s.id FROM s LEFT JOIN a ON s.k = a.id",
            Edition::Complete,
            1,
        ),
        (&lookup, Edition::Complete, 0),
        (NAMED, Edition::Incremental, 0),
    ] {
        let mut view = Running::new(query);
        view.body = plan::view_by(&select(query), &topics(), "v", edition)
            .unwrap()
            .0;
        view.step(&[event(1, 7, "")]);
        view.step(&[product(7, Some("tea"))]);
        assert_eq!(view.events.len(), written, "{query}");
    }
}

#[test]
fn a_null_key_waits_only_if_it_can_match() {
    for (comparison, written) in [("=", 0), ("IS NOT DISTINCT FROM", 1)] {
        let mut view = Running::new(&format!(
            "SELECT s.id FROM s JOIN a ON s.k {comparison} a.k"
        ));
        view.step(&[record("s", "", Some(r#"{"id":1}"#.to_owned()))]);
        assert_eq!(view.state.scan(b"").count() > 1, written > 0);
        view.step(&[product(7, Some("tea"))]);
        assert_eq!(view.events.len(), written);
    }
}

#[test]
fn many_events_are_released_in_several_steps() {
    let (mut view, count) = (Running::new(NAMED), 2 * RELEASED_MAX as i64 + 5);
    view.step(&Vec::from_iter((0..count).map(|id| event(id, 7, ""))));
    view.step(&[product(7, Some("tea"))]);
    for _ in 0..2 {
        assert!(view.body.is_unfinished(&view.state));
        view.step(&[]);
    }
    assert!(!view.body.is_unfinished(&view.state));
    assert!(
        (0..count)
            .map(|id| format!(r#"{{"id":{id},"x":"tea"}}"#))
            .eq(view.events)
    );
    // The layout, the product and the last serial number
    assert_eq!(view.state.scan(b"").count(), 3);
}

#[test]
fn an_event_waits_as_long_as_its_source_keeps_it() {
    let mut view = Running::new(NAMED);
    let mut step = |hour: i64, offsets, record: Record| {
        let (name, id, partitions) = ("s".into(), "".into(), [(0, offsets)].into());
        let logs = [(
            "s".into(),
            LogTopic {
                name,
                id,
                growths: 0,
                partitions,
            },
        )]
        .into();
        let records = [record];
        view.now = hour * 3_600_000;
        view.body.step_size(&RecordList::copy_from(&records), &logs);
        view.step(&records);
    };
    // The log end offset lags behind the records.
    step(0, 0..0, event(0, 7, ""));
    step(1, 0..1, event(1, 7, ""));
    step(9000, 1..2, product(7, Some("tea")));
    assert_eq!(view.events, [r#"{"id":1,"x":"tea"}"#]);
}

#[test]
fn a_released_event_that_fails_is_rejected_as_its_record() {
    let mut view = Running::new("SELECT s.id, a.id / (s.id - 2) AS n FROM s JOIN a ON s.k = a.id");
    view.step(&[event(2, 7, ""), event(3, 7, "")]);
    view.step(&[product(7, Some("tea"))]);
    assert_eq!(view.events, [r#"{"id":3,"n":7}"#]);
    assert_eq!(view.rejected, ["2: Divide by zero error"]);
}

/// A sale in partition 1. Its offset, key and timestamp are its second.
fn timed(second: i64, k: i64) -> Record {
    let value = format!(r#"{{"k":{k},"ts":{}}}"#, second * 1000);
    Record {
        partition: 1,
        offset: second,
        timestamp: second * 1000,
        headers: vec![("trace".into(), None), ("user".into(), Some("ada".into()))],
        ..record("o", &second.to_string(), Some(value))
    }
}

fn outputs(query: &str, steps: &[&[Record]]) -> Vec<Output> {
    let script =
        format!("{TOPICS} CREATE SOURCE o (k BIGINT, ts TIMESTAMP, WATERMARK FOR ts AS ts)");
    let (mut body, _) = plan::view(&select(query), &topics_of(&script), "v").unwrap();
    let (mut clock, mut state) = (Clock::at(0), JobState::default());
    clock.add(("o".into(), 1));
    let step = |records: &&[Record]| {
        let [_, output] = threads::step(&mut body, records, &mut clock, &mut state, 1 << 20);
        output
    };
    steps.iter().map(step).collect()
}

#[test]
fn a_released_event_keeps_its_partition_and_timestamp() {
    let query = "SELECT o.ts, a.x FROM o JOIN a ON o.k = a.id";
    let outputs = outputs(
        query,
        &[&[timed(3, 7)], &[product(7, Some("tea")), timed(4, 7)]],
    );
    let written = outputs[1].records().map(|it| (it.partition, it.timestamp));
    assert_eq!(Vec::from_iter(written), [(Some(1), 3000), (Some(1), 4000)]);
}

#[test]
fn a_released_event_counts_in_an_open_window_and_is_late_for_a_closed_one() {
    let query = "WITH named AS (SELECT o.ts, a.x FROM o JOIN a ON o.k = a.id)
        SELECT window_start, count(*) AS n FROM TUMBLE(named, ts, INTERVAL '10' SECOND) GROUP BY window_start";
    let steps: [&[Record]; 3] = [
        &[timed(3, 7), timed(12, 7)],
        &[product(7, Some("tea"))],
        &[timed(25, 7)],
    ];
    let outputs = outputs(query, &steps);
    assert_eq!(outputs[1].late(), [timed(3, 7)]);
    let written = outputs
        .iter()
        .flat_map(Output::records)
        .filter_map(|it| it.value);
    assert_eq!(
        Vec::from_iter(written),
        [br#"{"window_start":"1970-01-01T00:00:10Z","n":1}"#]
    );
}
