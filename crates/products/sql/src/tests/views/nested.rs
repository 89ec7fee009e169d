//! ARRAY, ROW and MAP in views and queries. `cargo xtask interop duckdb` judges the results of `testdata/nested.sql`.

use mainstem_syntax::planner_error::explain;
use proptest::test_runner::RngSeed;
use proptest::{collection, option, sample};
use serde_json::{Value, json};

use super::*;

const ORDER: &str =
    r#"{"id":1,"user":{"Name":"Ada"},"items":[{"sku":"a","qty":2},null],"m":{"b":1,"a":2,"b":3}}"#;

fn order(id: i64, value: Option<String>) -> Record {
    record("n", &id.to_string(), value)
}

fn row() -> impl Strategy<Value = Value> {
    fn list<S: Strategy>(of: S) -> impl Strategy<Value = Option<Vec<S::Value>>> {
        option::weighted(0.8, collection::vec(of, 0..3))
    }
    let word = || sample::select(vec![None, Some("a"), Some("b"), Some("\0\"")]);
    let number = || option::weighted(0.8, 0..4);
    let user = option::of(
        (word(), word()).prop_map(|(name, city)| json!({"name": name, "home": {"city": city}})),
    );
    let item = option::weighted(
        0.8,
        (word(), number()).prop_map(|(sku, qty)| json!({"sku": sku, "qty": qty})),
    );
    let map = option::of(collection::btree_map("[abc]", number(), 0..3));
    (user, list(item), list(word()), map, list(list(number()))).prop_map(|(user, items, tags, m, grid)| {
        json!({"user": user, "items": items, "tags": tags, "m": m, "grid": grid})
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), max_shrink_iters: 0, ..ProptestConfig::with_cases(2) })]

    #[test]
    fn nested_steps_add_up_to_the_batch_result(changes in collection::vec((0..6_i64, option::weighted(0.8, row())), 40)) {
        check_changes(changes);
    }
}

fn check_changes(changes: Vec<(i64, Option<Value>)>) {
    let (mut records, mut latest) = (Vec::new(), BTreeMap::new());
    for (id, mut row) in changes {
        if let Some(row) = &mut row {
            row["id"] = id.into();
        }
        let record = order(id, row.map(|row| row.to_string()));
        latest.insert(("n", id.to_string()), record.clone());
        records.push(record);
    }
    latest.retain(|_, record| record.value.is_some());
    for query in include_str!("../../../testdata/nested.sql").lines().skip(1) {
        let mut view = Running::new(query);
        for step in records.chunks(4) {
            view.step(step);
        }
        assert_eq!(view.rejected, [""; 0], "{query}");
        let mut found = Vec::from_iter(view.rows.into_values());
        found.sort();
        assert_eq!(found, batch_answer(query, &latest), "{query}");
    }
}

#[test]
fn nested_queries_give_these_rows_or_errors() {
    let latest = BTreeMap::from([(("n", String::new()), order(1, Some(ORDER.into())))]);
    for case in include_str!("../../../testdata/nested.txt")
        .trim()
        .split("\n\n")
    {
        let (query, wanted) = case.split_once('\n').expect(case);
        let found = match try_batch(query, &latest) {
            Ok(rows) => rows.join("\n"),
            Err(error) => explain(&error, &[]).message,
        };
        match wanted.strip_prefix("error: ") {
            Some(cause) => assert!(found.contains(cause), "{query}: {found}"),
            None => assert_eq!(found, wanted, "{query}"),
        }
    }
}

#[test]
fn nested_types_are_parsed_and_shown() {
    let deep = format!("{}INT{}", "ARRAY<".repeat(17), ">".repeat(17));
    for (written, wanted) in [
        (
            r#"array<row<"A b" int, c map<text, array<date>>>>"#,
            r#"ARRAY<ROW<"A b" INT, c MAP<TEXT, ARRAY<DATE>>>>"#,
        ),
        (
            "ROW<a ARRAY<ARRAY<INT>>, b NUMERIC>",
            "ROW<a ARRAY<ARRAY<INT>>, b DECIMAL(38,10)>",
        ),
        (
            "STRUCT(a MAP(INT8, UUID))[]",
            "ARRAY<ROW<a MAP<BIGINT, UUID>>>",
        ),
        ("ARRAY<INT>>", "the type has one \">\" too many"),
        ("ROW<a INT, A INT>", "field \"a\" appears twice"),
        (
            "MAP<DATE, INT>",
            "the key of a MAP must be TEXT, INT or BIGINT",
        ),
        (&deep, "a type has at most 16 levels of ARRAY, ROW and MAP"),
    ] {
        let statement = format!("CREATE SOURCE t (v {written}, w INT)");
        let found = match parse(&statement) {
            Ok(_) => topics_of(&statement)["t"].columns[0]
                .column_type
                .to_string(),
            Err(error) => error.message,
        };
        assert_eq!(found, wanted);
    }
}

#[test]
fn a_nested_value_that_does_not_fit_names_its_path() {
    let fields = Vec::from_iter((0..100).map(|at| format!("f{at} INT"))).join(",");
    let (wide, sparse) = (
        format!("ARRAY<ROW<{fields}>>"),
        format!("[{}]", ["{}"; 99].join(",")),
    );
    for (declared, value, wanted) in [
        (
            "ARRAY<ROW<q INT>>",
            r#"[{"q":1},{"q":1.5}]"#,
            "\"v[].q\" isn't an INT",
        ),
        ("ARRAY<ROW<q INT>>", "[[]]", "\"v[]\" isn't a ROW"),
        ("ARRAY<INT>", "1", "\"v\" isn't an ARRAY"),
        (
            "MAP<INT, INT>",
            r#"{"a":1}"#,
            "\"v\" isn't a MAP with keys of type INT",
        ),
        (&wide, &sparse, "\"v\" has too many values"),
    ] {
        let mut decoder =
            RowDecoder::new(topics_of(&format!("CREATE SOURCE t (v {declared})"))["t"].clone());
        let pushed = decoder.push(&record("t", "", Some(format!(r#"{{"v":{value}}}"#))));
        let cause = pushed.expect_err(value).to_string();
        assert!(cause.starts_with(wanted), "{cause}");
        assert_eq!(decoder.finish().expect("a batch").rows.num_rows(), 0);
    }
}

#[test]
fn a_view_over_a_source_keeps_a_sketch() {
    let mut view = Running::new("SELECT x, approx_distinct(k) AS n FROM s GROUP BY x");
    for step in 0..3 {
        view.step(&Vec::from_iter(
            (0..100).map(|at| event(at, at + step * 50, "x")),
        ));
    }
    assert_eq!(
        Vec::from_iter(view.rows.into_values()),
        [r#"{"x":"x","n":200}"#]
    );
}
