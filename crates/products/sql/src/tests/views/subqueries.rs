//! What a subquery costs, and what happens while it has no value. `testdata/views.sql` has the results.

use mainstem_views::limits::KEY_ROWS;

use super::*;

fn row(table: &'static str, id: i64, k: i64) -> Record {
    let (k, x) = (Some(k), Some("one"));
    Change { table, id, k, x }.record()
}

#[test]
fn only_a_value_outside_a_comparison_computes_all_rows_again() {
    let rows = Vec::from_iter((0..).take(KEY_ROWS).map(|id| row("a", id, id)));
    for (rest, is_warned) in [
        ("WHERE k < (SELECT max(k) FROM b)", false),
        (", (SELECT max(k) AS high FROM b) WHERE k < high", false),
        ("WHERE x = 'two' OR k < (SELECT max(k) FROM b)", true),
    ] {
        let mut view = Running::new(&format!("SELECT id FROM a {rest}"));
        view.step(&[row("b", 1, 255)]);
        assert_eq!(view.step(&rows).len(), 255, "{rest}");
        assert_eq!(view.step(&[row("b", 1, 258)]).len(), 3, "{rest}");
        assert_eq!(!view.warnings.is_empty(), is_warned, "{rest}");
    }
}

#[test]
fn a_record_is_a_dead_letter_while_its_subquery_has_several_rows() {
    let mut view = Running::new("SELECT id FROM s WHERE k > (SELECT k FROM b WHERE k < 5)");
    view.step(&[event(1, 7, "no value")]);
    view.step(&[row("b", 1, 1), row("b", 2, 2), event(2, 7, "two values")]);
    view.step(&[row("b", 2, 9), event(3, 7, "one value")]);
    assert_eq!(view.events, [r#"{"id":3}"#]);
    let [cause, record] = &view.rejected[..] else {
        panic!("{:?}", view.rejected);
    };
    assert!(cause.contains("more than one row"), "{cause}");
    assert!(
        record.contains(r#""id":2"#) && record.contains("can't be computed"),
        "{record}"
    );
}

#[test]
fn nested_not_in_has_a_limit() {
    let nest = |inner, _| format!("SELECT k FROM a WHERE k NOT IN ({inner})");
    let query = (0..8).fold("SELECT k FROM b".to_owned(), nest);
    let error = view(&query).err().expect("refused");
    assert!(error.message.contains("too many subqueries"), "{error}");
}
