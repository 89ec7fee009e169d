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
