//! SQL for the editor.

use mainstem_client::{NewRecord, Producer, ProducerOptions};
use mainstem_protocol::Str;
use reqwest::Method;
use serde_json::json;

use crate::site::{Feed, Site};

#[tokio::test]
async fn a_query_sends_exact_cells_its_progress_and_what_it_left_out() {
    let site = Site::start().await;
    site.create_topic("t", 1).await;
    let (producer, topic) = (
        Producer::new(&site.cluster, ProducerOptions::default()),
        Str::from("t"),
    );
    for value in [r#"{"n":9223372036854775807,"s":""}"#, "{}", "?"] {
        producer
            .send(NewRecord::new(&topic, None, Some(value.as_bytes())))
            .await
            .unwrap()
            .await
            .unwrap();
    }
    let lines = site
        .sql("CREATE SOURCE t (n BIGINT, s TEXT) WITH (topic='t', format='json'); SELECT * FROM t")
        .await;
    let last = |kind: &str| lines.iter().rfind(|line| line["type"] == kind).unwrap();
    assert_eq!(
        last("columns")["columns"],
        json!([{ "name": "n", "numeric": true }, { "name": "s", "numeric": false }])
    );
    let rows = lines
        .iter()
        .filter_map(|line| line["rows"].as_array())
        .flatten();
    assert_eq!(
        json!(rows.collect::<Vec<_>>()),
        json!([["9223372036854775807", ""], [null, null]])
    );
    assert_eq!(last("progress")["records"], 3);
    assert!(
        last("warning")["message"]
            .as_str()
            .unwrap()
            .starts_with("1 record of t left out")
    );
}

#[tokio::test]
async fn a_read_only_request_with_a_write_runs_nothing() {
    let site = Site::start().await;
    let body = json!({ "sql": "SELECT 1;\nDROP SOURCE IF EXISTS t", "read_only": true });
    let lines = Feed::open(site.request(Method::POST, "/api/sql").json(&body))
        .await
        .rest()
        .await;
    assert_eq!(lines.len(), 1);
    assert_eq!(lines[0]["place"]["line"], 2, "{lines:?}");
}

#[tokio::test]
async fn a_query_that_needs_too_much_memory_fails_by_itself() {
    let site = Site::start().await;
    let copies = format!("concat({})", vec!["t"; 30].join(", "));
    for (item, wanted) in [
        ("t", "a row of the result has more than 8 MiB"),
        (copies.as_str(), "one row would need more than 256 MiB"),
        ("length(t)", r#"[["9000000"]]"#),
    ] {
        let sql = format!(
            "SELECT {item} AS n FROM (SELECT repeat('x', 9000000 + value) AS t FROM range(1))"
        );
        let request = site.request(Method::POST, "/api/sql");
        let lines = Feed::open(request.json(&json!({ "sql": sql })))
            .await
            .rest()
            .await;
        let lines = json!(lines).to_string();
        assert!(lines.contains(wanted), "{item:.20}: {lines:.300}");
    }
}
