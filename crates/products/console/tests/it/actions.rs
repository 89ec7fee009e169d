//! Changes with a preview: what they say, who may apply them, and what the audit log gets.

use std::collections::BTreeMap;

use mainstem_access::{Principal, Role};
use reqwest::Method;
use serde_json::{Value, json};

use crate::site::Site;
use crate::user::User;

const PREVIEW: &str = "/api/actions/preview";
const APPLY: &str = "/api/actions";

async fn post(user: &User<'_>, path: &str, body: &Value) -> (u16, Value) {
    let response = user
        .request(Method::POST, path)
        .json(body)
        .send()
        .await
        .unwrap();
    (response.status().as_u16(), response.json().await.unwrap())
}

async fn token(user: &User<'_>, action: Value) -> Value {
    let (status, preview) = post(user, PREVIEW, &action).await;
    assert_eq!(status, 200, "{preview}");
    json!({ "token": preview["token"] })
}

async fn produce(site: &Site) {
    site.post(
        "/api/topics/orders/messages",
        json!({ "value": { "text": "1" } }),
    )
    .await;
}

async fn shop() -> Site {
    let site = Site::with_logins().await;
    site.create_topic("orders", 1).await;
    for _ in 0..3 {
        produce(&site).await;
    }
    let offsets = BTreeMap::from([(("orders".into(), 0), 1)]);
    site.cluster
        .set_committed("billing", &offsets)
        .await
        .unwrap();
    site.post(
        "/api/schemas/orders-value/versions",
        json!({ "format": "JSON", "text": "{}" }),
    )
    .await;
    site
}

#[tokio::test]
async fn each_action_is_previewed_refused_to_a_viewer_and_audited() {
    let site = shop().await;
    let viewer = site
        .user("vera", &Role::Viewer.acls(&Principal::user("vera")))
        .await;
    let admin = site.admin();
    let mut events = Vec::new();
    for line in include_str!("actions.txt")
        .lines()
        .filter(|line| line.starts_with('{'))
    {
        let [action, outcome, text] = line.split(" | ").collect::<Vec<_>>()[..] else {
            panic!("{line}");
        };
        let action: Value = serde_json::from_str(action).unwrap();
        assert_eq!(post(&viewer, PREVIEW, &action).await.0, 403, "{line}");
        let (status, preview) = post(&admin, PREVIEW, &action).await;
        assert!(preview.to_string().contains(text), "{line}: {preview}");
        assert_eq!(status, outcome.parse::<u16>().unwrap_or(200), "{line}");
        if status == 200 {
            site.post(APPLY, json!({ "token": preview["token"] })).await;
            events.push(outcome);
        }
    }
    let filter = "part=0&where=data.principal%3DUser:root";
    let mut tail = site
        .stream(&format!(
            "/api/topics/__mainstem_audit/tail?cursor=0:0-0&{filter}"
        ))
        .await;
    while !events.is_empty() {
        let logged = tail.next().await.unwrap().to_string();
        events.retain(|event| !logged.contains(&format!("mainstem.{event}")));
    }
}

#[tokio::test]
async fn a_token_applies_only_what_its_user_saw_and_still_may_do() {
    let site = shop().await;
    let acls = Role::Operator.acls(&Principal::user("otto"));
    let otto = site.user("otto", &acls).await;
    let delete = || json!({"action": "delete_topic", "topic": "orders"});

    let empty = token(&otto, json!({"action": "empty_topic", "topic": "orders"})).await;
    produce(&site).await;
    assert_eq!(post(&otto, APPLY, &empty).await.0, 200);
    assert_eq!(site.get("/api/topics/orders").await["topic"]["records"], 1);
    assert_eq!(post(&otto, APPLY, &empty).await.0, 409);

    let foreign = token(&site.admin(), delete()).await;
    assert_eq!(post(&otto, APPLY, &foreign).await.0, 403);

    let stale = token(&otto, delete()).await;
    site.cluster.delete_topic("orders").await.unwrap();
    site.create_topic("orders", 1).await;
    assert_eq!(post(&otto, APPLY, &stale).await.0, 409);

    let revoked = token(&otto, delete()).await;
    let lost = Role::Viewer.replaces(&Principal::user("otto"), &acls);
    site.cluster.delete_acls(&lost).await.unwrap();
    assert_eq!(post(&otto, APPLY, &revoked).await.0, 403);
    assert!(site.cluster.find_topic("orders").await.unwrap().is_some());
}
