//! A source that joins a table: below an aggregate, the view equals its query, whenever the table changes.

use mainstem_dialect::meaning::Edition;

use super::*;

const SALES: &str = "SELECT a.x, sum(s.id) AS total FROM s JOIN a ON s.k = a.id GROUP BY a.x";

pub(super) fn product(id: i64, x: Option<&'static str>) -> Record {
    let (table, k) = ("a", None);
    Change { table, id, k, x }.record()
}

/// Returns the rows after a sale of 100 that comes before its product, and one of 1 that comes after it.
fn early_sale(mut view: Running) -> Vec<String> {
    view.step(&[event(100, 7, "")]);
    view.step(&[product(7, Some("tea"))]);
    view.step(&[event(1, 7, "")]);
    view.rows.into_values().collect()
}

#[test]
fn a_sale_before_its_product_counts_unless_the_view_asks_for_a_lookup() {
    assert_eq!(
        early_sale(Running::new(SALES)),
        [r#"{"x":"tea","total":101}"#]
    );

    let lookup = SALES.replace("JOIN a", "JOIN a FOR SYSTEM_TIME AS OF PROCTIME()");
    let mut stored = Running::new(SALES);
    stored.body = plan::view_by(&select(SALES), &topics(), "v", Edition::Incremental)
        .unwrap()
        .0;
    let explicit = Running::new(&lookup);
    assert_eq!(explicit.body.pipeline.layout, stored.body.pipeline.layout);
    assert!(explicit.body.edition < Edition::Complete);
    for view in [stored, explicit] {
        assert_eq!(early_sale(view), [r#"{"x":"tea","total":1}"#]);
    }
}

#[test]
fn the_state_has_a_row_for_each_key_and_not_for_each_event() {
    for query in [
        SALES,
        "SELECT a.x, count(*) AS n, avg(s.id) AS mean, min(s.id) AS low, count(s.x) AS texts FROM s JOIN a ON s.k = a.id GROUP BY a.x",
        "SELECT a.x, s.id / 500 AS part, sum(s.id * 2) AS n, sum(s.k * a.id) AS m FROM s LEFT JOIN a ON s.k = a.id GROUP BY 1, 2",
        "SELECT count(*) FILTER (WHERE s.id > 500) AS n FROM s JOIN a ON s.id % 3 = a.id",
    ] {
        let mut view = Running::new(query);
        view.step(&[product(0, Some("tea")), product(1, Some("rice"))]);
        view.step(&Vec::from_iter((0..1000).map(|id| event(id, id % 3, "x"))));
        let entries = view.state.scan(b"").count();
        assert!(entries < 30, "{entries}: {query}");
    }
}

#[test]
fn a_partial_sum_may_exceed_the_type_of_the_result() {
    let mut view = Running::new(SALES);
    let sale = |id, k| record("s", "", Some(format!(r#"{{"id":{id},"k":{k}}}"#)));
    view.step(&[product(1, Some("tea")), product(2, Some("tea"))]);
    view.step(&[
        sale(i64::MAX, 1),
        sale(i64::MAX, 1),
        sale(-i64::MAX, 2),
        sale(1 - i64::MAX, 2),
    ]);
    assert_eq!(
        Vec::from_iter(view.rows.into_values()),
        [r#"{"x":"tea","total":1}"#]
    );
    assert!(view.rejected.is_empty(), "{:?}", view.rejected);
}

#[test]
fn a_text_is_parsed_only_in_the_rows_that_the_join_keeps() {
    let mut view = Running::new(
        "SELECT a.id, sum(CAST(s.x AS BIGINT)) AS n FROM s JOIN a ON s.k = a.id GROUP BY a.id",
    );
    view.step(&[event(1, 7, "5"), event(2, 8, "five"), product(7, Some(""))]);
    assert_eq!(
        Vec::from_iter(view.rows.into_values()),
        [r#"{"id":7,"n":5}"#]
    );
    assert!(view.rejected.is_empty(), "{:?}", view.rejected);
}

#[test]
fn an_aggregate_that_cant_follow_a_table_is_refused_with_a_remedy() {
    let query = "SELECT approx_distinct(s.id) AS n FROM s JOIN a ON s.k = a.id";
    let hint = view(query).err().and_then(|error| error.hint.clone());
    assert!(hint.unwrap().contains("FOR SYSTEM_TIME AS OF PROCTIME()"));
    assert!(view(&query.replace("JOIN a", "JOIN a FOR SYSTEM_TIME AS OF PROCTIME()")).is_ok());
}

#[test]
fn distinct_values_follow_the_table_for_the_ttl() {
    let script =
        format!("{TOPICS} CREATE SOURCE o (id BIGINT, k BIGINT, WATERMARK FOR _time AS _time)");
    let query =
        select("SELECT a.x, count(DISTINCT o.id) AS n FROM o JOIN a ON o.k = a.id GROUP BY a.x");
    let rules = plan::Rules {
        ttl: Some(mainstem_rows::limits::DAY),
        ..Edition::Complete.into()
    };
    let mut view = Running::new(SALES);
    view.body = plan::view_by(&query, &topics_of(&script), "v", rules)
        .unwrap()
        .0;
    view.step(&[1, 1, 2].map(|id| Record {
        topic: "o".into(),
        ..event(id, 7, "")
    }));
    view.step(&[product(7, Some("tea"))]);
    view.step(&[product(7, Some("rice"))]);
    assert_eq!(
        Vec::from_iter(view.rows.into_values()),
        [r#"{"x":"rice","n":2}"#]
    );
}

/// Compares the view with its query after the steps. A change of `c` stands for an event of `s`, and equal events are frequent.
fn check(query: &str, steps: &[Vec<Change>]) {
    let (mut view, mut latest) = (Running::new(query), BTreeMap::new());
    for (number, step) in steps.iter().enumerate() {
        let mut records = Vec::new();
        for (at, change) in step.iter().enumerate() {
            let key = (change.table, change.key());
            if change.table != "c" {
                records.push(change.record());
                match change.x {
                    Some(_) => drop(latest.insert(key, change.record())),
                    None => drop(latest.remove(&key)),
                }
                continue;
            }
            let (table, x) = ("s", change.x.or(Some("one")));
            for copy in 0..=at % 3 {
                let event = Change {
                    table,
                    x,
                    ..*change
                }
                .record();
                latest.insert((table, format!("{number} {at} {copy}")), event.clone());
                records.push(event);
            }
        }
        view.step(&records);
    }
    let mut found = Vec::from_iter(view.rows.values().map(|row| without_hidden_key(row)));
    found.sort();
    assert_eq!(found, batch_answer(query, &latest), "{query}");
    assert!(view.rejected.is_empty(), "{query}: {:?}", view.rejected);
}

fn change_or_event() -> impl Strategy<Value = Change> {
    prop_oneof![
        change(),
        change().prop_map(|it| Change { table: "c", ..it })
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3))]

    #[test]
    fn an_aggregated_join_equals_its_query(steps in prop::collection::vec(prop::collection::vec(change_or_event(), 2..10), 3..8)) {
        let lines = include_str!("../../../testdata/stream-joins.sql").lines();
        for query in lines.filter(|line| !line.starts_with("--")) {
            check(query, &steps);
        }
    }
}
