//! The cost of a change follows the change. The tests count rows, not time.

use mainstem_client::RecordList;
use mainstem_jobs::{Body, Output};
use mainstem_views::limits::{KEY_ROWS, SPREAD_BYTES};

use super::*;

fn row(table: &str, id: usize, k: usize, x: &str) -> Record {
    let value = format!(r#"{{"id":{id},"k":{k},"x":"{x}"}}"#);
    record(table, &id.to_string(), Some(value))
}

/// A stage reports a key whose rows it computes again.
#[test]
fn a_new_row_leaves_the_other_rows_of_its_key_alone() {
    let many = Vec::from_iter((0..KEY_ROWS + 10).map(|id| row("b", id, 1, "x")));
    for (query, is_whole) in [
        ("SELECT k, median(id) AS m FROM b GROUP BY k", true),
        (
            "SELECT a.id, b.id AS o FROM a LEFT JOIN b ON a.id = b.k AND a.x < b.x",
            true,
        ),
        (
            "SELECT k, count(DISTINCT id % 7) AS kinds, count(*) AS n FROM b GROUP BY k",
            false,
        ),
        (
            "SELECT k, stddev(id) AS s, bool_or(x = 'y') AS y FROM b GROUP BY k",
            false,
        ),
        (
            "SELECT a.id, count(b.id) AS n, sum(b.id) AS s FROM a LEFT JOIN b ON a.id = b.k GROUP BY a.id",
            false,
        ),
        (
            "SELECT a.id, b.id AS o FROM a FULL JOIN b ON a.id = b.k",
            false,
        ),
        (
            "SELECT id FROM a WHERE EXISTS (SELECT 1 FROM b WHERE b.k = a.id AND b.x <> 'no')",
            false,
        ),
        (
            "SELECT id FROM a WHERE NOT EXISTS (SELECT 1 FROM b WHERE b.k = a.id)",
            false,
        ),
        (
            "SELECT * FROM (SELECT k, id, row_number() OVER (PARTITION BY k ORDER BY n DESC) AS place FROM (SELECT k, id, count(*) AS n FROM b GROUP BY k, id)) WHERE place <= 3",
            false,
        ),
    ] {
        let mut view = Running::new(query);
        view.step(&[row("a", 1, 1, "a")]);
        view.step(&many);
        view.step(&[row("b", 2 * KEY_ROWS, 1, "y")]);
        assert_eq!(!view.warnings.is_empty(), is_whole, "{query}");
    }
}

#[test]
fn one_update_of_very_many_rows_takes_several_steps() {
    const ORDERS: usize = 2000;
    let name = |letter: &str| letter.repeat(SPREAD_BYTES / ORDERS);
    for join in ["JOIN", "LEFT JOIN"] {
        let query = format!(
            "SELECT left(name, 1) AS name, count(*) AS n FROM (SELECT a.x AS name FROM a {join} b ON a.id = b.k) GROUP BY name"
        );
        let mut view = Running::new(&query);
        view.step(&[row("a", 1, 0, &name("a")), row("a", 2, 0, "other")]);
        view.step(&Vec::from_iter(
            (0..ORDERS).map(|id| row("b", id, id.min(1), "x")),
        ));
        let changes = [
            row("a", 1, 0, &name("b")),
            row("b", 0, 1, "x"),
            row("b", 1, 2, "x"),
        ];
        view.step(&changes);
        let mut steps = 0;
        while view.body.is_unfinished(&view.state) {
            // As after a crash: only the state says what is left.
            view.body = super::view(&query).unwrap().0;
            view.step(&[]);
            steps += 1;
        }
        assert!((2..5).contains(&steps), "{steps}");
        let mut rows = Vec::from_iter(view.rows.values().map(|it| without_hidden_key(it)));
        rows.sort();
        assert_eq!(rows, [r#"{"name":"b","n":1999}"#, r#"{"name":"o","n":1}"#]);
        let mut output = Output::default();
        let stepped = (view.body).step(
            RecordList::EMPTY,
            &mut mainstem_jobs::Clock::at(0),
            &mut view.state,
            &mut output,
        );
        assert!(stepped.is_ok() && !output.asks_for_step());
    }
}
