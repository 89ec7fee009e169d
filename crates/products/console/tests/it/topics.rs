//! The list of topics.

use reqwest::Method;
use serde_json::{Value, json};

use crate::groups::{commit, produce};
use crate::site::Site;

#[tokio::test]
async fn topics_are_created_and_found_by_their_figures() {
    let site = Site::start().await;
    let orders =
        json!({"name": "raw.orders", "partitions": 3, "config": {"retention.ms": "3600000"}});
    site.post("/api/topics", orders.clone()).await;
    site.post(
        "/api/topics",
        json!({"name": "prices", "config": {"cleanup.policy": "compact"}}),
    )
    .await;
    produce(&site, "raw.orders", &[600]).await;
    commit(&site, "billing", "raw.orders", 0).await;
    for (query, expected) in [
        ("", "raw.orders prices"),
        ("sort=name", "prices raw.orders"),
        ("prefix=raw.", "raw.orders"),
        ("q=is:problem", "raw.orders"),
        (
            "q=behind>9m readers=1 size>0 parts=3 keeps=1h changed=1",
            "raw.orders",
        ),
        ("q=cleanup=compact keeps>999d", "prices"),
        ("q=consumer", ""),
        ("q=consumer&internal=true", "__consumer_offsets"),
    ] {
        let list = site.get(&format!("/api/topics?{query}")).await;
        let rows = list["rows"].as_array().unwrap();
        let names: Vec<_> = rows.iter().filter_map(|row| row["name"].as_str()).collect();
        assert_eq!(names.join(" "), expected, "{query}");
    }
    for (request, expected) in [
        (orders, 409),
        (json!({"name": "<b>"}), 400),
        (
            json!({"name": "t", "config": {"retention.ms": "soon"}}),
            400,
        ),
    ] {
        let (status, body) = site.call(Method::POST, "/api/topics", request).await;
        assert_eq!(status, expected, "{body}");
    }
    assert_eq!(
        site.call(Method::GET, "/api/topics?sort=colour", Value::Null)
            .await
            .0,
        400
    );
}
