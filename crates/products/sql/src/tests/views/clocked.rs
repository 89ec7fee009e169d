//! Views that compare with `now()` equal the query in which that is a constant.

use super::*;

/// The time of a step in seconds, and its rows: an id with a time, or without one to delete it.
type Step = (i64, Vec<(i64, Option<i64>)>);

fn check(query: &str, table: &'static str, steps: &[Step]) {
    let (mut view, mut latest, mut now) = (Running::new(query), BTreeMap::new(), 0);
    for (pause, rows) in steps {
        now += pause;
        let mut records = Vec::new();
        for (id, at) in rows.iter().filter(|it| table == "t" || it.1.is_some()) {
            let value = at.map(|at| format!(r#"{{"id":{id},"at":{}}}"#, at * 1000));
            let key = if table == "t" {
                id.to_string()
            } else {
                latest.len().to_string()
            };
            let record = record(table, &key, value);
            match at {
                Some(_) => drop(latest.insert((table, key), record.clone())),
                None => drop(latest.remove(&(table, key))),
            }
            records.push(record);
        }
        view.now = now * 1000;
        view.step(&records);
        let rows = view.rows.values().chain(&view.events);
        let mut rows = Vec::from_iter(rows.map(|it| without_hidden_key(it)));
        rows.sort();
        let fixed = query.replace("now()", &format!("to_timestamp({now})"));
        assert_eq!(rows, batch_answer(&fixed, &latest), "{query} at {now}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4))]

    #[test]
    fn rows_leave_and_enter_as_time_passes(steps in prop::collection::vec((0..4_i64, prop::collection::vec((0..5_i64, prop::option::weighted(0.8, 0..20_i64)), 0..6)), 8)) {
        for (query, table) in [
            ("SELECT id, at FROM t WHERE at > now() - INTERVAL '3' SECOND", "t"),
            ("SELECT id, at FROM t WHERE id > 0 AND now() >= at", "t"),
            ("SELECT id FROM e WHERE at < now() + INTERVAL '1' SECOND", "e"),
            ("SELECT id FROM e WHERE at >= now()", "e"),
            ("SELECT id % 2 AS k, count(DISTINCT id) AS n FROM e WHERE at > now() - INTERVAL '5' SECOND GROUP BY id % 2", "e"),
            ("SELECT id, count(*) AS n FROM e WHERE at BETWEEN now() - INTERVAL '5' SECOND AND now() GROUP BY id", "e"),
            ("SELECT id, max(at) AS seen FROM e GROUP BY id HAVING max(at) < now() - INTERVAL '2' SECOND", "e"),
        ] {
            check(query, table, &steps);
        }
    }
}

#[test]
fn other_uses_of_now_name_the_form_that_works() {
    for (condition, wanted) in [
        ("now() - at < INTERVAL '1' HOUR", "at > now() - INTERVAL"),
        ("at > now() OR id = 1", "between ANDs"),
        ("at > now() - INTERVAL '1' MONTH", "INTERVAL '30' DAY"),
        ("id > now()", "to_timestamp"),
    ] {
        let refused = view(&format!("SELECT id FROM t WHERE {condition}")).err();
        let hint = refused.and_then(|it| it.hint).unwrap_or_default();
        assert!(hint.contains(wanted), "{condition}: {hint}");
    }
}
