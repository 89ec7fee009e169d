//! `mainstem mcp` against a node. `cargo xtask connect mcp` adds logins, the official SDK and the conformance suite.

use serde_json::{Value, json};

use crate::node::Node;

#[test]
fn an_assistant_reads_and_changes_only_with_the_flag() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let console = node.url("console").unwrap();
    let insert = json!({"sql": "INSERT INTO notes VALUES (7)"});
    node.run_with(&["sql", "-e", "CREATE SOURCE notes (id BIGINT)"], "");
    for (flag, tool, arguments, wanted) in [
        (None, "query", &insert, r#""isError":true"#),
        (None, "execute_sql", &insert, "--allow-changes"),
        (
            Some("--allow-changes"),
            "execute_sql",
            &insert,
            "inserted 1 row",
        ),
        (
            None,
            "query",
            &json!({"sql": "SELECT id FROM notes"}),
            r#""rows":[["7"]]"#,
        ),
        (
            None,
            "sample_records",
            &json!({"topic": "notes"}),
            r#""records_read":1"#,
        ),
        (
            None,
            "sample_records",
            &json!({"topic": "notes", "limit": 5.0}),
            r#""records_read":1"#,
        ),
        (
            None,
            "describe_topic",
            &json!({"topic": "no/such"}),
            r#""isError":true"#,
        ),
        (
            None,
            "pipeline_lint",
            &json!({"folder": "--rules"}),
            r#""exit_code":2"#,
        ),
    ] {
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": arguments}});
        let words = Vec::from_iter(["mcp", "--console-url", console].into_iter().chain(flag));
        let done = node.run_with(&words, &format!("{request}\n"));
        let response: Value = serde_json::from_str(&done.out).unwrap();
        assert!(
            response["id"] == 1 && done.out.contains(wanted),
            "{request}: {done:?}"
        );
    }
}

#[test]
fn a_batch_gets_one_array_of_responses() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let notification = json!({"jsonrpc": "2.0", "method": "notifications/initialized"});
    let batch = json!([
        {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "query", "arguments": {"sql": "SELECT 7"}}},
        notification,
        {"jsonrpc": "2.0", "id": 2, "method": "ping"},
    ]);
    let words = ["mcp", "--console-url", node.url("console").unwrap()];
    let done = node.run_with(&words, &format!("[{notification}]\n{batch}\n"));
    let responses: Vec<Value> = serde_json::from_str(&done.out).expect(&done.out);
    assert_eq!(Vec::from_iter(responses.iter().map(|it| &it["id"])), [1, 2]);
    assert!(done.out.contains(r#""rows":[["7"]]"#), "{done:?}");
}
