//! The calls about the whole cluster: its report, counts, search and time series.

use reqwest::Method;
use serde_json::{Value, json};

use crate::site::Site;

#[tokio::test]
async fn one_node_has_the_only_copy_of_everything() {
    let site = Site::start().await;
    site.create_topic("orders", 3).await;
    let report = site.get("/api/cluster").await;
    assert_eq!(
        report["partitions"],
        json!({ "total": 3, "offline": 0, "under_replicated": 0 })
    );
    assert_eq!(report["nodes"][0]["sole_copies"], 3);
    assert!(report["nodes"][0]["disk"]["total_bytes"].as_u64() > Some(0));
    assert!(
        report["health"]["apis"]
            .to_string()
            .contains("CreateTopics")
    );
    let counts = site.get("/api/counts").await;
    for (name, count) in [("topics", 1), ("nodes", 1), ("groups", 0), ("jobs", 0)] {
        assert_eq!(counts[name], count, "{name}");
    }
}

#[tokio::test]
async fn search_ranks_names_and_forgives_typos() {
    let site = Site::start().await;
    for topic in ["dlq.orders", "orders.enriched", "orders", "payments"] {
        site.create_topic(topic, 1).await;
    }
    let registry = site.options.registry.as_ref().unwrap().url();
    let register = site
        .http
        .post(format!("{registry}/subjects/payments-value/versions"));
    register
        .json(&json!({ "schema": "\"long\"" }))
        .send()
        .await
        .unwrap();
    for (text, expected) in [
        ("ORD", "topic:orders topic:orders.enriched topic:dlq.orders"),
        ("paymnts", "topic:payments subject:payments-value"),
        ("nothing", ""),
    ] {
        let result = site.get(&format!("/api/search?q={text}")).await;
        let hits = result["hits"].as_array().unwrap().iter();
        let hits: Vec<_> = hits
            .map(|hit| format!("{}:{}", hit["kind"], hit["name"]))
            .collect();
        assert_eq!(hits.join(" ").replace('"', ""), expected);
    }
}

#[tokio::test]
async fn series_have_the_requested_shape() {
    let site = Site::start().await;
    site.create_topic("orders", 1).await;
    let table = site
        .get("/api/series?m=offline_partitions&subjects=orders,missing")
        .await;
    let has_zero = |index: usize| {
        table["series"][index]["mean"]
            .as_array()
            .unwrap()
            .contains(&json!(0.0))
    };
    assert!(has_zero(0) && !has_zero(1), "{table}");
    for (range, seconds) in [
        ("", 1),
        ("&range=1h", 15),
        ("&range=1h&points=61", 60),
        ("&from=-7d", 3600),
    ] {
        let table = site.get(&format!("/api/series?m=cluster_up{range}")).await;
        assert_eq!(table["step_ms"], seconds * 1000, "{range}");
    }
    for (query, expected) in [
        ("m=nope", "records_in"),
        ("m=requests&range=soon", "range is invalid"),
        ("m=requests&from=-1h&to=-2h", "ends before it starts"),
        ("m=requests&range=1h&from=-1h", "either"),
        (
            &format!("m=requests&subjects={}", ",".repeat(200)),
            "at most 200",
        ),
    ] {
        let (status, body) = site
            .call(Method::GET, &format!("/api/series?{query}"), Value::Null)
            .await;
        assert!(
            status == 400 && body.to_string().contains(expected),
            "{query}: {body}"
        );
    }
}
