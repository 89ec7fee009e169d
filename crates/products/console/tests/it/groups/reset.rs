//! A reset applies exactly its preview, or nothing.

use std::time::Duration;

use mainstem_client::{GroupConsumer, GroupOptions};
use reqwest::Method;
use serde_json::{Value, json};

use super::{commit, produce};
use crate::site::Site;

async fn group_at_two_of_four() -> Site {
    let site = Site::start().await;
    site.create_topic("t", 1).await;
    produce(&site, "t", &[900, 600, 300, 0]).await;
    commit(&site, "g", "t", 2).await;
    site.monitor.refresh().await.unwrap();
    site
}

async fn preview(site: &Site, to: &str) -> Value {
    site.post("/api/groups/g/reset/preview", json!({ "to": to }))
        .await
}

async fn apply(site: &Site, group: &str, token: &Value) -> (u16, Value) {
    site.call(
        Method::POST,
        &format!("/api/groups/{group}/reset"),
        json!({ "token": token }),
    )
    .await
}

async fn committed(site: &Site) -> i64 {
    site.cluster.committed("g").await.unwrap()[&("t".into(), 0)]
}

#[tokio::test]
async fn a_reset_is_previewed_applied_and_undone() {
    let site = group_at_two_of_four().await;
    for (to, change) in [
        ("earliest", -2),
        ("latest", 2),
        ("offset:99", 2),
        ("shift:1", 1),
        ("time:-12m", -1),
    ] {
        let plan = preview(&site, to).await;
        assert_eq!(plan["partitions"][0]["change"], change.to_string(), "{to}");
        assert_eq!(committed(&site).await, 2);
        let (_, result) = apply(&site, "g", &plan["token"]).await;
        assert_eq!(committed(&site).await, 2 + change, "{to}");
        assert_eq!(apply(&site, "g", &result["undo"]).await.0, 200);
        assert_eq!(apply(&site, "g", &plan["token"]).await.0, 409);
        assert_eq!(committed(&site).await, 2);
    }
}

#[tokio::test]
async fn another_group_a_commit_or_a_member_voids_a_preview() {
    let site = group_at_two_of_four().await;
    let token = async || preview(&site, "latest").await["token"].take();
    assert_eq!(apply(&site, "other", &token().await).await.0, 409);

    let before_commit = token().await;
    commit(&site, "g", "t", 1).await;
    assert_eq!(apply(&site, "g", &before_commit).await.0, 409);

    let before_join = token().await;
    let mut member =
        GroupConsumer::join(&site.cluster, GroupOptions::new("g"), &["t".into()]).unwrap();
    while member
        .poll(Duration::from_secs(1))
        .await
        .unwrap()
        .is_empty()
    {}
    assert_eq!(apply(&site, "g", &before_join).await.0, 409);
    assert_eq!(token().await, Value::Null);
    assert_eq!(committed(&site).await, 1);
}

#[tokio::test]
async fn the_group_of_a_job_is_not_reset() {
    let site = Site::start().await;
    site.create_topic("t", 1).await;
    site.sql("CREATE SOURCE t (n BIGINT) WITH (topic = 't'); CREATE MATERIALIZED VIEW total AS SELECT 'all' AS name, sum(n) AS n FROM t").await;
    site.until("/api/counts", |counts| counts["jobs"] == 1)
        .await;
    let group = site.monitor.refresh().await.unwrap().jobs[0].group.clone();
    commit(&site, &group, "t", 0).await;
    let path = format!("/api/groups/{group}");
    assert_eq!(site.get(&path).await["owner"]["name"], "total");
    let (status, body) = site
        .call(
            Method::POST,
            &format!("{path}/reset/preview"),
            json!({"to": "earliest"}),
        )
        .await;
    assert_eq!(status, 409, "{body}");
}
