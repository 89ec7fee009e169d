//! The SQL that finds the violations of quality rules. The first column of each query, `rule`, has the rule's name.

use std::time::Duration;

use mainstem_sql::{Column, Planned};

use super::statements::{identifier, literal};
use crate::model::QualityRule;

pub(super) fn view(rule: &QualityRule, query: &str) -> String {
    let (name, topic) = (identifier(&rule.name), literal(&rule.topic));
    format!("CREATE MATERIALIZED VIEW {name} WITH (topic = {topic}) AS\n{query}")
}

/// The rows whose column passes one of the tests, such as `< 0`.
pub(super) fn rows(rule: &str, input: &Planned, column: &Column, tests: &[String]) -> String {
    let columns: Vec<_> = input.columns().iter().map(selected).collect();
    let tests: Vec<_> = tests
        .iter()
        .map(|test| format!("{} {test}", identifier(&column.name)))
        .collect();
    let (rule, input) = (literal(rule), identifier(&input.name));
    format!(
        "SELECT {rule} AS rule, {}\nFROM {input} WHERE {}",
        columns.join(", "),
        tests.join(" OR ")
    )
}

/// The values that several current rows of a table have.
pub(super) fn repeated(rule: &str, input: &Planned, column: &Column) -> String {
    let (rule, input) = (literal(rule), identifier(&input.name));
    let (value, shown) = (identifier(&column.name), selected(column));
    format!(
        "SELECT {rule} AS rule, {shown}, count(*) AS copies\n\
         FROM {input} WHERE {value} IS NOT NULL\n\
         GROUP BY {value} HAVING count(*) > 1"
    )
}

/// The values that a stream repeats. A self-join would give n² rows for n copies, so this counts in windows.
///
/// Windows are twice as long as `within`, and overlap by half. Copies at 10:59 and 11:01 meet in 10:00 to 12:00. Copies at 10:01 and 10:02
/// meet in two windows, but only the window that has one in its first half reports them.
pub(super) fn repeated_within(
    rule: &str,
    input: &Planned,
    column: &Column,
    time: &str,
    within: Duration,
) -> String {
    let (rule, input, time) = (literal(rule), identifier(&input.name), identifier(time));
    let (value, shown) = (identifier(&column.name), selected(column));
    let [slide, size] =
        [1, 2].map(|times| format!("INTERVAL '{}' SECOND", times * within.as_secs()));
    format!(
        "SELECT {rule} AS rule, {shown}, count(*) AS copies, window_start\n\
         FROM HOP({input}, {time}, {slide}, {size}) WHERE {value} IS NOT NULL\n\
         GROUP BY window_start, {value} HAVING count(*) > 1 AND min({time}) < window_start + {slide}\n\
         EMIT CHANGES"
    )
}

/// Renames a column whose name the queries use.
fn selected(column: &Column) -> String {
    match &*column.name {
        name @ ("rule" | "copies") => format!("{} AS row_{name}", identifier(name)),
        name => identifier(name),
    }
}
