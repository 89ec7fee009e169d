//! `/api/connectors` and `/api/connector-plugins`.

use reqwest::Method;
use serde_json::{Value, json};

use crate::site::Site;

const VALIDATE: &str = "/api/connector-plugins/validate";

#[tokio::test]
async fn a_connector_is_created_paused_and_deleted_under_any_name() {
    let site = Site::start().await;
    site.create_topic("notes", 1).await;
    let url = "/api/connectors/..%2F%3Cb%3E%3F%23";
    let config = json!({"name": "../<b>?#", "connector.class": "file-sink", "topics": "notes", "file": site.dir.path().join("out")});
    let body = json!({ "config": config });
    site.post("/api/connectors", body.clone()).await;
    assert_eq!(
        site.call(Method::POST, "/api/connectors", body).await.0,
        409
    );
    for (action, state) in [
        ("pause", "paused"),
        ("resume", "running"),
        ("restart", "running"),
    ] {
        site.post(&format!("{url}/{action}"), Value::Null).await;
        site.until(url, |connector| connector["state"] == state)
            .await;
    }
    assert_eq!(site.call(Method::DELETE, url, Value::Null).await.0, 200);
    assert_eq!(site.call(Method::GET, url, Value::Null).await.0, 404);
}

#[tokio::test]
async fn every_plugin_has_a_form() {
    let site = Site::start().await;
    for plugin in site.get("/api/connector-plugins").await["plugins"]
        .as_array()
        .unwrap()
    {
        let form = site
            .post(
                VALIDATE,
                json!({"config": {"connector.class": plugin["class"]}}),
            )
            .await;
        let first = &form["options"][0];
        assert!(
            first["name"] == "name"
                && first["is_required"] == true
                && first["errors"][0].is_string(),
            "{first}"
        );
    }
}

#[tokio::test]
async fn secrets_stay_in_connect() {
    let site = Site::start().await;
    let mut config = json!({
        "name": "db",
        "connector.class": "jdbc-sink",
        "topics": "notes",
        "connection.url": "jdbc:postgresql://127.0.0.1:1/app?user=app&password=s3cr3t-url",
        "connection.password": "s3cr3t-own",
    });
    let url = "/api/connectors/db/config";
    let mut seen = vec![
        site.post("/api/connectors", json!({ "config": config }))
            .await,
    ];
    let shown = site.get(url).await;
    for (option, value, status) in [
        ("connection.url", "jdbc:postgresql://elsewhere/app", 400),
        ("topics", "[hidden]", 400),
        ("tasks.max", "s3cr3t-own", 400),
        ("tasks.max", "2", 200),
    ] {
        let mut edited = shown["config"].clone();
        edited[option] = json!(value);
        let form = site
            .post(VALIDATE, json!({"config": edited, "existing": "db"}))
            .await;
        let mut options = form["options"].as_array().unwrap().iter();
        assert_eq!(
            options.all(|option| option["errors"] == json!([])),
            status == 200,
            "{option}"
        );
        let (found, body) = site
            .call(Method::PUT, url, json!({ "config": edited }))
            .await;
        assert_eq!(found, status, "{body}");
        seen.extend([form, body]);
    }
    seen.extend([
        shown,
        site.get("/api/connectors").await,
        site.get("/api/connectors/db").await,
    ]);
    assert!(!json!(seen).to_string().contains("s3cr3t"), "{seen:?}");

    for rest in ["messages", "messages/0/0", "tail"] {
        let url = format!("/api/topics/connect-configs/{rest}");
        assert_eq!(site.call(Method::GET, &url, Value::Null).await.0, 403);
    }

    let direct = format!(
        "{}/connectors/db/config",
        site.options.connect.as_ref().unwrap().url()
    );
    let stored: Value = site
        .http
        .get(direct)
        .send()
        .await
        .unwrap()
        .json()
        .await
        .unwrap();
    config["tasks.max"] = json!("2");
    assert_eq!(stored, config);
}
