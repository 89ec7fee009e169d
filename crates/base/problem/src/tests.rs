//! The stored form of a problem, and its text.

use serde_json::json;

use super::*;

#[test]
fn the_stored_form_does_not_change() {
    let problem = Problem::new(ProblemKind::WaitsForView, "it waits")
        .about(Subject::topic("a"))
        .reported_by("b");
    let stored = json!({
        "kind": "waits_for_view",
        "subject": {"type": "topic", "name": "a"},
        "ends": "cause_gone",
        "remedy": "wait",
        "cause": "it waits",
        "reporter": "b",
    });
    assert_eq!(json!(problem), stored);
    assert_eq!(Problem::deserialize(stored).unwrap(), problem);
}

#[test]
fn a_problem_of_a_newer_release_is_left_to_a_person() {
    let stored = json!({
        "kind": "new",
        "subject": {"type": "new", "name": "a"},
        "ends": "new",
        "remedy": "new",
        "cause": "something",
        "new": 1,
    });
    let expected = Problem::new(ProblemKind::Other, "something").about(Subject::Unknown);
    assert_eq!(Problem::deserialize(stored).unwrap(), expected);
}

#[test]
fn a_text_has_the_reporter_once_and_each_retry() {
    let down = || Problem::new(ProblemKind::Unavailable, "down");
    let lost = || Problem::new(ProblemKind::RecordsLost, "lost");
    for (problems, text) in [
        (vec![], None),
        (vec![down()], Some("down; retrying")),
        (
            vec![lost().reported_by("a"), down().reported_by("a")],
            Some("a: lost; down; retrying"),
        ),
        (
            vec![lost().reported_by("a"), lost(), lost().reported_by("b")],
            Some("a: lost; lost; b: lost"),
        ),
    ] {
        assert_eq!(describe(&problems).as_deref(), text);
    }
}

#[test]
fn hiding_covers_the_address() {
    let problem = |secret: &str| {
        Problem::new(ProblemKind::Unavailable, format!("no {secret}"))
            .about(Subject::system(secret))
    };
    assert_eq!(
        problem("db").hiding(&|it| it.replace("db", "*")),
        problem("*")
    );
}
