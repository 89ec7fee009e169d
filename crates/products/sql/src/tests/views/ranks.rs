//! Top-N and hidden keys: results against the batch query, and how much a step writes.

use super::*;

fn ranked(columns: &str, function: &str, table: &str, condition: &str) -> String {
    let partition = if table == "s" {
        "PARTITION BY id % 2"
    } else {
        ""
    };
    format!(
        "SELECT {columns} FROM (SELECT *, {function}() OVER ({partition} ORDER BY k DESC, x) AS n FROM {table}) WHERE {condition}"
    )
}

/// A row of the table `a` or the source `s`. Larger seeds tend to rank first, so the top keeps changing.
fn drawn(table: &'static str, seed: u64) -> Change {
    let bits = (seed + 1)
        .wrapping_mul(0x9E37_79B9_7F4A_7C15)
        .wrapping_pow(3)
        .to_be_bytes();
    let k = i64::from(bits[1] % 5) + seed.cast_signed() / 16 - 3;
    let x = ["", "a", "ab"].get(usize::from(bits[2]) % if table == "s" { 3 } else { 4 });
    Change {
        table,
        id: i64::from(bits[0] % 16),
        k: (bits[3] > 8).then_some(k),
        x: x.copied(),
    }
}

#[test]
fn steps_add_up_to_the_ranks_of_the_batch_query() {
    let shapes = [
        ("k, x", "n = 1"),
        ("k, x", "n <= 6"),
        ("k, x, n", "n <= 4"),
        ("k, x", "n BETWEEN 3 AND 5"),
    ];
    for function in ["row_number", "rank", "dense_rank"] {
        for (table, (columns, condition)) in ["a", "s"]
            .into_iter()
            .flat_map(|table| shapes.map(|it| (table, it)))
        {
            let query = ranked(columns, function, table, condition);
            let (mut view, mut latest, mut seeds) = (Running::new(&query), BTreeMap::new(), 0..);
            for size in [2, 20, 1, 1, 3, 1, 2, 9, 3, 30, 1, 3] {
                let mut records = Vec::new();
                for seed in seeds.by_ref().take(size) {
                    let change = drawn(table, seed);
                    let key = (
                        table,
                        if table == "s" {
                            seed.to_string()
                        } else {
                            change.key()
                        },
                    );
                    match change.x {
                        Some(_) => latest.insert(key, change.record()),
                        None => latest.remove(&key),
                    };
                    records.push(change.record());
                }
                view.step(&records);
                // The batch query is slow, and a wrong row outlasts its step.
                if size != 3 {
                    continue;
                }
                let mut found =
                    Vec::from_iter(view.rows.values().map(|row| without_hidden_key(row)));
                found.sort();
                assert_eq!(found, batch_answer(&query, &latest), "{query}, {seeds:?}");
            }
        }
    }
}

#[test]
fn a_source_stores_only_its_top_and_writes_only_what_moves() {
    // The entries besides the layout, and the records for a new leader.
    for (columns, function, condition, entries, records) in [
        ("x, k", "row_number", "n = 1", 1, 1),
        ("x, k, n", "row_number", "n <= 5", 5 + 1, 5),
        ("x, k", "row_number", "n <= 5", 2 * 5 + 1, 2),
        ("x, k", "rank", "n <= 5", 3 * 5 + 1, 2),
    ] {
        let query = ranked(columns, function, "s", condition).replace("id % 2", "x");
        let mut view = Running::new(&query);
        view.step(&Vec::from_iter((0..100).map(|at| event(at, at, "x"))));
        assert_eq!(view.step(&[event(100, 7, "x")]), [], "{query}");
        assert_eq!(view.step(&[event(101, 500, "x")]).len(), records, "{query}");
        assert_eq!(view.state.scan(b"").count() - 1, entries, "{query}");
    }
}

/// Another hash couldn't delete the rows that a stored view has written.
#[test]
fn hidden_keys_never_change() {
    let row = |id, x| {
        Change {
            table: "a",
            id,
            k: None,
            x,
        }
        .record()
    };
    let key = |copy| format!(r#"{{"_row":"93c20efa376e82865b254642fdd1bec7-{copy}"}}"#);
    let mut view = Running::new("SELECT x FROM a");
    view.step(&[row(1, Some("x")), row(2, Some("x"))]);
    assert_eq!(view.step(&[row(1, None)]), [(key(2), None)]);
    assert_eq!(view.step(&[row(2, None), row(3, Some("x"))]), []);
    assert_eq!(Vec::from_iter(view.rows.into_keys()), [key(1)]);
}
