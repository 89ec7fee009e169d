//! The translation and the supervisor's decisions. `cargo xtask interop flink` compares results with a real Flink.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_dialect::computed::parse;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Statement;

use super::course::{Action, Checkpoint, Course, InputGap, Phase, Seen};
use super::{Schemas, Script, explain};
use crate::jobs::view::View;

const INPUTS: &str = "
    CREATE SOURCE s (id BIGINT, n INT, word TEXT, ts TIMESTAMP, WATERMARK FOR ts AS ts);
    CREATE TABLE t (id BIGINT PRIMARY KEY, price DECIMAL(8,2));
    CREATE TABLE lists (id BIGINT PRIMARY KEY, tags ARRAY<TEXT>);
    CREATE TABLE changes (id BIGINT PRIMARY KEY, price DECIMAL(8,2)) WITH (format = 'debezium');
    CREATE SOURCE sales (id BIGINT) WITH (format = 'avro');
    CREATE SOURCE lines (line TEXT) WITH (format = 'text');";

fn script(options: &str, query: &str) -> Result<String, SqlError> {
    let mut topics = BTreeMap::new();
    for parsed in parse(&format!(
        "{INPUTS} CREATE MATERIALIZED VIEW v WITH (engine = 'flink', {options}) AS {query}"
    ))? {
        match parsed.statement {
            Statement::CreateTopic { name, schema } => drop(topics.insert(name.text, schema)),
            Statement::CreateView {
                name,
                query,
                options,
            } => {
                let view = View::new(&name, query, options, Arc::new(topics))?;
                let (body, result) = view.plan()?;
                assert_eq!(
                    result.event_times().count(),
                    0,
                    "Flink's rows have no order"
                );
                return Ok(
                    explain(&Script::new(&view, (&body, &result), 7, &Schemas::new())?).join("\n"),
                );
            }
            other => panic!("{other:?}"),
        }
    }
    unreachable!("the last statement is a view")
}

#[test]
fn a_view_is_translated_or_refused() {
    for line in include_str!("../../../testdata/flink.txt").lines().skip(1) {
        let [options, query, expected] = Vec::from_iter(line.split('¦').map(str::trim))[..] else {
            panic!("{line}");
        };
        let found = script(options, query).unwrap_or_else(|error| format!("error: {error}"));
        match expected.strip_prefix("not ") {
            Some(absent) => assert!(
                !found.starts_with("error") && !found.contains(absent),
                "{line}\n{found}"
            ),
            None => assert!(found.contains(expected), "{line}\n{found}"),
        }
    }
}

#[test]
fn no_job_starts_from_a_stale_checkpoint() {
    use Action::{Cancel, Enter, Stop, Submit, Wait};
    use Phase::{Accepted, Committed, Lost, Resting, Submitting};
    let at = |path: &str| {
        Some(Checkpoint {
            path: path.to_owned(),
            open_since: None,
        })
    };
    let cause = || Some("cause".to_owned());
    let ended = |last| Seen::Ended {
        last,
        failure: cause(),
    };
    let rest = |from, failure| Action::Rest { from, failure };
    let running = || Seen::Running { last: at("new") };
    // The phase, what Flink reports, the growth of the result, and whether the view should run.
    for (phase, seen, written, should_run, expected) in [
        (Resting, Seen::Unknown, 9, true, Submit),
        (Resting, Seen::Unknown, 0, false, Wait),
        (Submitting, Seen::Unknown, 0, false, Submit),
        (Submitting, Seen::Unknown, 1, true, Enter(Lost)),
        (Submitting, running(), 1, true, Enter(Accepted)),
        (Accepted, Seen::Unknown, 0, true, Enter(Lost)),
        (Accepted, running(), 0, true, Enter(Committed)),
        (Accepted, ended(None), 0, true, rest(at("old"), cause())),
        (Committed, ended(None), 0, true, Enter(Lost)),
        (Committed, ended(at("new")), 0, false, rest(at("new"), None)),
        (Committed, running(), 0, true, Wait),
        (Committed, running(), 0, false, Stop),
        (
            Committed,
            Seen::Changing { failure: cause() },
            0,
            false,
            Cancel,
        ),
        (Lost, Seen::Unknown, 0, true, Enter(Lost)),
        (Lost, running(), 0, true, Enter(Committed)),
    ] {
        let course = Course {
            phase,
            from: at("old"),
            is_strict: true,
            ..Course::default()
        };
        assert_eq!(
            course.decide(&seen, (written, &InputGap::None), should_run),
            expected,
            "{phase:?} {seen:?}"
        );
    }
}

#[test]
fn only_a_confirmed_gap_is_passed() {
    use Action::{Cancel, Stop, Wait};
    let unconfirmed = || InputGap::Unconfirmed {
        offsets: 1,
        description: String::new(),
    };
    let running = || Seen::Running { last: None };
    let failing = || Seen::Changing {
        failure: Some(String::new()),
    };
    for (is_strict, seen, gap, expected) in [
        (true, running(), unconfirmed(), Wait),
        (true, failing(), unconfirmed(), Cancel),
        (true, failing(), InputGap::Accepted, Cancel),
        (true, failing(), InputGap::None, Wait),
        (false, running(), unconfirmed(), Cancel),
        (false, running(), InputGap::Accepted, Wait),
        (false, failing(), InputGap::Accepted, Wait),
        (false, running(), InputGap::None, Stop),
    ] {
        let course = Course {
            phase: Phase::Committed,
            is_strict,
            ..Course::default()
        };
        let action = course.decide(&seen, (0, &gap), true);
        assert_eq!(action, expected, "{is_strict} {seen:?} {gap:?}");
    }
}
