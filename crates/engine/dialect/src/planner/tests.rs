//! What the planner refuses, and in which words.

use mainstem_syntax::error::ErrorClass;
use mainstem_syntax::error_text::{self, ErrorText};

use super::*;

#[tokio::test]
async fn statements_that_could_end_the_node_are_refused() {
    for (sql, wanted) in [
        ("SELECT * INTO t FROM range(9)", "SELECT INTO"),
        ("SELECT arrow_cast(1, 'List(Int8)')", "Invalid function"),
        ("SELECT arrow_typeof(1)", "Invalid function"),
        ("SELECT arrow_field(1)", "Invalid function"),
        ("SELECT arrow_metadata(1)", "Invalid function"),
        ("SELECT arrow_try_cast(1, 'List(Int8)')", "Invalid function"),
    ] {
        let context = planner();
        let plan = context.state().create_logical_plan(sql).await;
        let refusal = plan
            .and_then(|plan| frame_of(context.state(), plan))
            .unwrap_err();
        assert!(refusal.to_string().contains(wanted), "{sql}: {refusal}");
    }
}

/// Runs the query on DataFusion as it comes, without our rules.
async fn check_error_text(row: ErrorText, sql: &str) -> std::result::Result<(), String> {
    let context = SessionContext::new();
    // With this rule, few plans keep their ANY.
    assert!(context.remove_optimizer_rule("rewrite_set_comparison"));
    let table = "CREATE TABLE t AS SELECT * FROM (VALUES (1, 'a'), (300, 'b')) v (n, s)";
    context.sql(table).await.unwrap();
    let result = async { context.sql(sql).await?.collect().await }.await;
    let error = result.err().ok_or("the query succeeds")?;
    let (message, class) = (
        error_text::message(error.find_root()),
        error_text::class(error.find_root()),
    );
    match row.is_in(&message) && [ErrorClass::Other, class].contains(&row.class()) {
        true => Ok(()),
        false => Err(format!("{class:?}: {message}")),
    }
}

#[tokio::test]
async fn datafusion_produces_each_known_error_text() {
    let cases = std::fs::read_to_string("testdata/error_texts.txt").unwrap();
    let mut failures = Vec::new();
    for row in ErrorText::ALL {
        let name = format!("{row:?}: ");
        let checked = match cases.lines().find_map(|line| line.strip_prefix(&name)) {
            Some(sql) => check_error_text(*row, sql).await,
            None => Err("the row has no query".to_owned()),
        };
        failures.extend(checked.err().map(|cause| name + &cause));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
