//! Groups, their keys and totals, and ties between rows.

use super::*;

#[test]
fn groups_of_a_source_are_totals() {
    let mut view = Running::new(
        "SELECT k, count(*) AS n, max(x) AS high, min(id) AS low FROM s WHERE x <> 'no' GROUP BY k",
    );
    view.step(&[event(1, 7, "b"), event(2, 7, "c"), event(3, 8, "no")]);
    view.step(&[event(4, 7, "a")]);
    assert_eq!(
        view.rows.values().collect::<Vec<_>>(),
        [r#"{"k":7,"n":3,"high":"c","low":1}"#]
    );
    // The state has the totals of one group, and the layout.
    assert_eq!(view.state.scan(b"").count(), 2);
}

fn amount(id: i64, k: i64, v: f64, m: &str) -> Record {
    let value = format!(r#"{{"id":{id},"k":{k},"x":"x","v":{v},"m":{m}}}"#);
    record("d", &id.to_string(), Some(value))
}

#[test]
fn totals_are_exact_after_deletions() {
    let mut view = Running::new(
        "SELECT k, sum(v) AS v, avg(v) AS mean, sum(m) AS m, avg(m) AS share FROM d GROUP BY k",
    );
    view.step(&[
        amount(1, 7, 0.1, "0.10"),
        amount(2, 7, 0.2, "0.20"),
        amount(3, 7, 1e17, "99999999.99"),
    ]);
    view.step(&[amount(4, 7, 0.7, "0.01"), record("d", "3", None)]);
    view.step(&[record("d", "1", None)]);
    let wanted = r#"{"k":7,"v":0.8999999999999999,"mean":0.44999999999999996,"m":0.21,"share":0.10500000000000000000}"#;
    assert_eq!(view.rows.values().collect::<Vec<_>>(), [wanted]);
    // Both zeros are one group.
    let mut view = Running::new("SELECT v * -1 AS w, count(*) AS n FROM d GROUP BY v * -1");
    view.step(&[amount(1, 7, 0.0, "1"), amount(2, 7, -0.0, "1")]);
    assert_eq!(view.rows.len(), 1);
}

#[test]
fn sums_that_overflow_are_rejected() {
    let mut view = Running::new("SELECT k, sum(id) AS total FROM a GROUP BY k");
    let row = |id, k| {
        Change {
            table: "a",
            id,
            k: Some(k),
            x: Some("x"),
        }
        .record()
    };
    view.step(&[row(i64::MAX, 1), row(1, 1), row(2, 2)]);
    assert_eq!(
        view.rows.values().collect::<Vec<_>>(),
        [r#"{"k":2,"total":2}"#]
    );
    assert_eq!(view.rejected.len(), 1);
    assert!(
        view.rejected[0].starts_with(r#"{"k":1}: the result is out of range"#),
        "{:?}",
        view.rejected
    );
    view.step(&[Change {
        table: "a",
        id: 1,
        k: None,
        x: None,
    }
    .record()]);
    assert_eq!(view.rows.len(), 2);
}

/// Queries for which several results are right. A view must still remove exactly the rows that it has added.
#[test]
fn ties_are_consistent() {
    let queries = [
        "SELECT id, row_number() OVER (PARTITION BY k ORDER BY x) AS n FROM d",
        "SELECT id, sum(v) OVER (PARTITION BY k) AS total FROM d",
        "SELECT id, sum(v) OVER (PARTITION BY k ORDER BY x) AS total FROM d",
        "SELECT id, last_value(id) OVER (PARTITION BY k ORDER BY x) AS last FROM d",
        "SELECT k, first_value(id ORDER BY x) AS first, string_agg(x, ',') AS xs FROM d GROUP BY k",
    ];
    for query in queries {
        let mut view = Running::new(query);
        for step in 0..12 {
            let rows = (0..40).map(|row| (step * 17 + row * 31) % 200);
            let rows = rows.map(|id| match (id + step) % 5 {
                0 => record("d", &id.to_string(), None),
                _ => amount(id, id % 3, 0.1 * id as f64, "1"),
            });
            view.step(&rows.collect::<Vec<_>>());
        }
        let ids: Vec<i64> = (0..200).collect();
        let deletions = ids.iter().map(|id| record("d", &id.to_string(), None));
        view.step(&deletions.collect::<Vec<_>>());
        assert!(view.rows.is_empty(), "{query}: {:?}", view.rows);
    }
}

/// The runtime stops at any call and starts again, and the result stays the same.
#[test]
fn a_total_over_nothing_is_a_row() {
    let change = |id, k| Change {
        table: "a",
        id,
        k: Some(k),
        x: Some("one"),
    };
    let steps = [vec![change(1, 2)], vec![change(2, 1), change(3, 1)]];
    for query in [
        "SELECT 'all' AS name, count(*) AS n FROM a WHERE k = 99",
        "SELECT 'all' AS name, count(*) AS n FROM (SELECT id FROM a WHERE k = 1 UNION ALL SELECT id FROM b WHERE k = 1)",
    ] {
        check(query, &steps);
    }
}

#[test]
fn ambiguous_rows_get_a_hidden_key() {
    let query = "SELECT a.k, b.k IS NULL AS alone, count(*) AS n FROM a LEFT JOIN b ON a.k = b.k AND b.id > a.id GROUP BY a.k, b.k";
    assert!(view(query).unwrap().1.has_hidden_key);
}

#[test]
fn distinct_values_without_a_bound_are_refused() {
    assert!(view("SELECT k, count(DISTINCT id) AS n FROM s GROUP BY k").is_err());
}

#[test]
fn functions_and_casts_can_be_groups() {
    let change = |id, k, x| Change {
        table: "a",
        id,
        k: Some(k),
        x,
    };
    let steps = [
        vec![change(1, 2, Some("one")), change(2, 2, Some("only"))],
        vec![change(2, 1, Some("two")), change(3, 1, Some("three"))],
        vec![change(1, 2, None)],
    ];
    for query in [
        "SELECT CAST(k AS TEXT) AS c, sum(k) AS n FROM a GROUP BY 1",
        "SELECT c, n FROM (SELECT left(x, 1) AS c, count(*) AS n FROM a GROUP BY 1) t",
        "SELECT substr(x, 1, 1) AS c, count(*) AS n FROM a GROUP BY c HAVING c <> 'x'",
        "SELECT c, count(*) AS n FROM (SELECT left(x, 1) AS c FROM a) t GROUP BY c",
        "SELECT k, min(substr(x, 2)) AS least FROM a GROUP BY k",
        "SELECT a.id, b.id AS other FROM a JOIN a b ON left(a.x, 1) = left(b.x, 1)",
        "SELECT to_timestamp(k) AS at, count(*) AS n FROM a GROUP BY 1",
        "SELECT date_trunc('month', make_date(2026, 1, CAST(k AS INT))) AS at, count(*) AS n FROM a GROUP BY 1",
        "SELECT CAST(k AS SMALLINT) AS c, count(*) AS n FROM a GROUP BY 1",
    ] {
        check(query, &steps);
    }
}
